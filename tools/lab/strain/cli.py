"""The command line: runs seeds side by side, each in a sandbox, and checks their histories."""

from __future__ import annotations

import argparse
import itertools
import os
import random
import shlex
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path

from lab import sandbox
from lab.strain import known_failures, schedule
from lab.strain.history import History
from lab.strain.plan import Plan
from lab.strain.report import Summary
from lab.strain.tasks import Tasks

# Seconds that a seed may take beyond its schedule, if all of its waits reach their limits.
OVERTIME = 480


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description="Runs real agents under random faults, and checks what users were promised.",
        epilog="Exit codes: 0 passed or skipped, 1 a violation or a broken run, 2 wrong usage.",
    )
    add = parser.add_argument
    add("--program", type=Path, default=Path("target/release/swim"), help="default: %(default)s")
    add("--old", type=Path, help="the last release, to upgrade from (default: --program)")
    add("--seed", type=int, nargs="+", help="seeds to run (default: a random one)")
    add("--minutes", type=float, default=0, help="begin further seeds for so long")
    add("--jobs", type=int, default=1, help="seeds that run side by side, 1 to 16 (default: 1)")
    add("--seconds", type=int, default=60, help="length of a schedule, 10 to 3600 (default: 60)")
    add("--agents", type=int, help="size of the cluster, 5 to 50 (default: 6 to 10, by the seed)")
    add("--no-faults", action="store_true", help="keep the sizes and commands, but cause no fault")
    add("--ignore-known", action="store_true", help="report known failures as violations")
    add("--keep", type=Path, metavar="DIR", help="write logs and history.jsonl to DIR/SEED")
    add("--check", type=Path, nargs="+", metavar="FILE", help="only check these histories again")
    add("--plan", action="store_true", help="only print the schedules")
    options = parser.parse_args()
    if not 10 <= options.seconds <= 3600:
        parser.error(f"--seconds must be 10 to 3600, not {options.seconds}")
    if options.agents is not None and not 5 <= options.agents <= 50:
        parser.error(f"--agents must be 5 to 50, not {options.agents}")
    if not 1 <= options.jobs <= 16:
        parser.error(f"--jobs must be 1 to 16, not {options.jobs}")
    if options.plan and options.minutes:
        parser.error("--plan prints the given seeds, and takes no --minutes")
    options.old = options.old or options.program
    for program in () if options.check or options.plan else (options.program, options.old):
        if not program.is_file() or not os.access(program, os.X_OK):
            parser.error(f"{program} is not a program")
    return options


def plans(options: argparse.Namespace) -> Iterator[Plan]:
    """Yields the given seeds, and then the following ones until the time is over."""
    deadline = time.monotonic() + 60 * options.minutes
    given = options.seed or [random.randrange(1_000_000)]
    more = itertools.takewhile(
        lambda _: time.monotonic() < deadline, itertools.count(max(given) + 1)
    )
    for seed in itertools.chain(dict.fromkeys(given), more):
        yield schedule.draw(seed, options.seconds, not options.no_faults, options.agents)


def repeat_command(options: argparse.Namespace, plan: Plan) -> str:
    words = ["tools/strain.py", "--program", options.program, "--old", options.old]
    words += ["--seed", plan.seed, "--seconds", plan.seconds, "--agents", len(plan.agents)]
    words += [] if plan.faults else ["--no-faults"]
    words += ["--ignore-known"] if options.ignore_known else []
    return shlex.join(map(str, words))


def record(options: argparse.Namespace, plan: Plan) -> tuple[str, str]:
    """Runs a plan in a new sandbox. Returns its history, if any, and why it broke, if it did."""
    paths = [options.program, options.old]
    folder = options.keep and options.keep / str(plan.seed)
    if folder:
        shutil.rmtree(folder, ignore_errors=True)
        paths.append(folder)
    command = [sys.executable, "-B", "-m", "lab.strain.run", *(str(it.absolute()) for it in paths)]
    try:
        done = subprocess.run(
            sandbox.wrap(command),
            input=History(plan).dump(),
            stdout=subprocess.PIPE,
            env=os.environ | {"PYTHONPATH": str(Path(__file__).parents[2])},
            text=True,
            timeout=plan.seconds + OVERTIME,
        )
    except subprocess.TimeoutExpired as error:
        return "", f"no end within {error.timeout:.0f} s"
    # A run that was killed can have printed a part of a line.
    text = done.stdout[: done.stdout.rfind("\n") + 1]
    if folder and text:
        (folder / "history.jsonl").write_text(text)
    return text, f"exit code {done.returncode}" if done.returncode or not text else ""


def run_seeds(options: argparse.Namespace, summary: Summary) -> None:
    if error := sandbox.obstacle("haproxy", "tc", "mount"):
        sandbox.skip(f"no cluster ran under strain: {error}")
    waiting, lock, jobs = plans(options), threading.Lock(), Tasks()

    def next_plan() -> Plan | None:
        with lock:
            return next(waiting, None)

    def work() -> None:
        while plan := next_plan():
            repeat = repeat_command(options, plan)
            text, error = record(options, plan)
            with lock:
                if error:
                    summary.broken.append(plan.seed)
                    print(f"seed {plan.seed}: the run broke ({error}): {repeat}", flush=True)
                if text:
                    print(summary.add(History.load(text), repeat), flush=True)

    for _ in range(options.jobs):
        jobs.start(work)
    jobs.finish()


def main() -> int:
    options = parse()
    if options.plan:
        for plan in plans(options):
            print(f"seed {plan.seed}: {plan}")
            print("".join(f"{it.at:8.1f} s  {it}\n" for it in plan.faults), end="")
        return 0
    summary = Summary([] if options.ignore_known else known_failures.load())
    began = time.monotonic()
    for file in options.check or ():
        try:
            history = History.load(file.read_text())
        except (OSError, ValueError, KeyError, TypeError) as error:
            print(f"error: {file} is not a history: {error}", file=sys.stderr)
            return 2
        print(summary.add(history, repeat_command(options, history.plan)))
    if not options.check:
        try:
            run_seeds(options, summary)
        except KeyboardInterrupt:
            print(f"\ninterrupted: {summary}")
            return 130
    print(f"\nafter {time.monotonic() - began:.0f} s, {summary}")
    codes = [sandbox.report_skipped(it) for it in sorted(summary.skipped)]
    return int(summary.has_failed() or any(codes))
