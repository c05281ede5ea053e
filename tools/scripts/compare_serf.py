#!/usr/bin/env python3
"""Compares `swim agent` with HashiCorp's `serf agent` in the same tests.

    cargo build --release
    tools/scripts/compare_serf.py [--quick] [--only serf|swim] [--runs 7] [--steps idle crash ...]
    tools/scripts/compare_serf.py --agents 300 [--rate 8] [--pause 4] [--steps ...]

The script runs four agents of one kind on loopback addresses, then four of the other. Both use
their default LAN profile, their own commands and a key, unless you pass `--plaintext`. With
`--agents`, it starts that many at a given rate, and then measures a crash, a silent host and a pause
of a third (`crowd.py`). `taskset` selects the cores. The script ends all its agents, also when it is
interrupted, and no other process.

Serf need not be installed. On Debian 13, this unpacks 0.10.1 for `--serf serf/usr/bin/serf`:

    apt-get download serf && dpkg-deb -x serf_*.deb serf

That program reports its version as 0.8.2-dev.

Figures are the median and the worst of several runs. The time of a command includes its start.
Linux only; needs Python 3.11 and `setpriv` of util-linux.
"""
import argparse
import os
import random
import re
import resource
import secrets
import shutil
import signal
import statistics
import subprocess
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

import crowd
from serf_and_swim import Serf, Swim

from lab import Failure, Lab, seconds_until, wait


def span(values, unit="s", digits=2):
    """Formats median and worst. None stands for an event that did not happen."""
    known = [value for value in values if value is not None]
    if not known:
        return f"never ({len(values)} times)"
    never = f", {len(values) - len(known)} never" if len(known) < len(values) else ""
    return f"{statistics.median(known):.{digits}f} {unit} (worst {max(known):.{digits}f}, {len(values)} times{never})"


class Comparison:
    """Column of one kind of agent."""

    def __init__(self, kind, quick, runs):
        self.kind, self.quick, self.column, self.agents = kind, quick, {}, {}
        self.times = 2 if quick else runs

    def row(self, what, reached):
        self.column[what] = reached
        print(f"  {what}: {reached}", flush=True)

    STEPS = ["idle", "queries", "events", "crash", "silent", "pause"]

    def marks(self, index):
        directory = self.kind.directory
        path = os.path.join(directory, f"{self.kind.name}-{index}")
        return [f"user:{name}=date +%s.%N >> {path}-{name}" for name in ("small", "big")] + ["query:load=echo 0.7"]

    def launch(self, index, join=None):
        """Starts an agent, and waits until it and all others know each other."""
        at = time.monotonic()
        self.agents[index] = self.kind.start(index, join, self.marks(index))
        wait(f"n{index} has joined", lambda: self.alive(index), step=0.1)
        return time.monotonic() - at

    def alive(self, index):
        states = self.kind.states(self.agents[index])
        return states is not None and all(
            states.get(f"n{other}") == "alive" and (self.kind.states(agent) or {}).get(f"n{index}") == "alive"
            for other, agent in self.agents.items())

    def end(self, index):
        return self.agents.pop(index).end(signal.SIGKILL)

    def others(self, index):
        return [agent for other, agent in self.agents.items() if other != index]

    def run(self, steps):
        print(f"{self.kind.name}:", flush=True)
        self.launch(1)
        for index in (2, 3, 4):
            self.launch(index, 1)
        for step in steps:
            try:
                getattr(self, step)()
            except (Failure, OSError, ValueError, KeyError, subprocess.TimeoutExpired) as error:
                self.row(f"{step} failed", f"{type(error).__name__}: {error}")

    def idle(self):
        settle, measured = (3, 5) if self.quick else (60, 60)
        time.sleep(settle)
        before = [cpu(agent) for agent in self.agents.values()]
        time.sleep(measured)
        spent = [(cpu(agent) - b) * 60 / measured for agent, b in zip(self.agents.values(), before)]
        sizes = [memory(agent) for agent in self.agents.values()]
        self.row(f"resident memory, idle for {settle + measured} s", span([s[0] for s in sizes], "MiB"))
        self.row("proportional share of it (PSS)", span([s[1] for s in sizes], "MiB"))
        self.row("anonymous memory", span([s[3] for s in sizes], "MiB"))
        self.row("processor time, idle", span(spent, "ms per minute", 0))
        self.row("threads", str(max(s[2] for s in sizes)))
        self.row("binary, stripped", f"{stripped(self.kind.binary, self.kind.directory):.1f} MiB")

    def queries(self):
        returned, last, reached = [], [], []
        for _ in range(self.times):
            at = time.monotonic()
            client = self.kind.lab.start("query", [self.kind.binary, *self.kind.query, "load"],
                                         env={self.kind.variable: f"{self.kind.host(1)}:7373"}, timed=True)
            client.popen.wait(60)
            returned.append(time.monotonic() - at)
            seconds_until(lambda: client.popen.stdout.closed, 10)
            answers = [when for when, line in client.lines if re.search(r"(?i)0\.7", line)]
            last.append(max(answers) - at if len(answers) == 4 else None)
            reached.append(self.kind.run(self.agents[1], "reachability").took)
        self.row("query answered by all 4: command returns after", span(returned))
        self.row("query: last answer after", span(last))
        self.row("reachability returns after", span(reached))

    def events(self):
        for name, payload, limit in (("small", "abc123", 20), ("big", secrets.token_hex(1350), 75)):
            took, code = [], 0
            for _ in range(self.times if name == "small" else 1 if self.quick else 3):
                took.append(self.one_event(name, payload, 10 if self.quick else limit))
                if took[-1] is None:
                    code = self.code
            failure = f" (exit code {code})" if None in took else ""
            self.row(f"event of {len(payload):,} bytes: all 4 have run their handlers", span(took) + failure)

    def one_event(self, name, payload, limit):
        paths = [os.path.join(self.kind.directory, f"{self.kind.name}-{i}-{name}") for i in (1, 2, 3, 4)]
        had = [len(read(path)) for path in paths]
        at = time.time()
        self.code = self.kind.run(self.agents[1], *self.kind.event, name, payload).code
        if not seconds_until(lambda: all(read(path)[n:].endswith("\n") for path, n in zip(paths, had)), limit, 0.02):
            return None
        return max(float(read(path)[n:].split()[0]) for path, n in zip(paths, had)) - at

    def crash(self):
        first, everywhere = [], []
        for _ in range(self.times):
            rest()
            at = time.monotonic()
            self.end(4)
            died = self.kind.died.format("n4")
            seconds_until(lambda: all(agent.when(died, at) for agent in self.others(4)), 90, 0.1)
            seen = [agent.when(died, at) for agent in self.others(4)]
            first.append(min((when - at for when in seen if when), default=None))
            everywhere.append(None if None in seen else max(seen) - at)
            self.launch(4, 1)
        self.row("kill -9 until dead at the first agent", span(first))
        self.row("kill -9 until dead at all 3 agents", span(everywhere))

    def silent(self):
        runs = [self.stop(90, until_dead=True) for _ in range(self.times)]
        self.row("silent for good: dead at all 3 agents", span([max(run) if len(run) == 3 else None for run in runs]))

    def pause(self):
        for seconds in (3.5, 5):
            reported = sum(bool(self.stop(seconds, until_dead=False)) for _ in range(self.times))
            self.row(f"pause of {seconds} s: reported dead", f"{reported} of {self.times} times")

    def stop(self, limit, until_dead):
        """Stops n4 for a while. Returns the seconds after which each other agent reported it."""
        died, process = self.kind.died.format("n4"), self.agents[4]
        rest()
        at = time.monotonic()
        process.send(signal.SIGSTOP)
        seconds_until(lambda: until_dead and all(agent.when(died, at) for agent in self.others(4)), limit, 0.01)
        process.send(signal.SIGCONT)
        time.sleep(1)
        wait("n4 is alive again", lambda: self.alive(4), step=0.1)
        return [when - at for agent in self.others(4) if (when := agent.when(died, at))]


def rest():
    """Waits before a fault. A fixed time would put each fault at the same point of a probe interval."""
    time.sleep(2 + random.random())


def read(path):
    try:
        with open(path, encoding="ascii") as f:
            return f.read()
    except FileNotFoundError:
        return ""


def cpu(agent):
    """Returns the processor time of all threads so far, in milliseconds."""
    total = 0
    tasks = f"/proc/{agent.pid}/task"
    for task in os.listdir(tasks):
        with open(f"{tasks}/{task}/schedstat", encoding="ascii") as f:
            total += int(f.read().split()[0])
    return total / 1e6


def memory(agent):
    """Returns resident and proportional MiB, the number of threads, and anonymous MiB."""
    pid, sizes = agent.pid, {}
    for path in (f"/proc/{pid}/smaps_rollup", f"/proc/{pid}/status"):
        with open(path, encoding="ascii", errors="replace") as f:
            for line in f:
                words = line.split()
                if words[0] in ("Rss:", "Pss:", "Threads:", "Anonymous:"):
                    sizes[words[0]] = int(words[1])
    return sizes["Rss:"] / 1024, sizes["Pss:"] / 1024, sizes["Threads:"], sizes["Anonymous:"] / 1024


def stripped(binary, directory):
    """Returns the size of a binary without symbols, in MiB."""
    copy = os.path.join(directory, "stripped")
    if subprocess.run(["strip", "-o", copy, binary], capture_output=True, check=False).returncode:
        copy = binary
    return os.path.getsize(copy) / 2**20


def interrupt(number, _frame):
    """Unwinds to the lab, which ends the agents. A second signal must not stop that."""
    for each in (signal.SIGINT, signal.SIGTERM):
        signal.signal(each, signal.SIG_IGN)
    sys.exit(128 + number)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--binary", default="target/release/swim")
    parser.add_argument("--serf", default="serf", help="path of Serf's program")
    parser.add_argument("--base", default="127.66", help="first half of the loopback addresses")
    parser.add_argument("--only", choices=["serf", "swim"])
    parser.add_argument("--steps", nargs="*", metavar="STEP",
                        help=f"run only these steps: {' '.join(Comparison.STEPS)}; "
                             f"with --agents: {' '.join(crowd.STEPS)}, or none for the start alone")
    parser.add_argument("--runs", type=int, default=7, help="runs of each step among four agents (default: 7)")
    parser.add_argument("--plaintext", action="store_true", help="give the agents no key")
    parser.add_argument("--quick", action="store_true", help="run each step once or twice, as a check")
    parser.add_argument("--logs", type=Path, help="keep the logs in this new folder")
    many = parser.add_argument_group("hundreds of agents")
    many.add_argument("--agents", type=int, help="their number, from 10 to 10,000")
    many.add_argument("--rate", type=float, default=8, help="starts per second (default: 8)")
    many.add_argument("--pause", type=float, default=4, help="seconds for which a third pauses (default: 4)")
    many.add_argument("--limit", type=float, default=180, help="seconds to wait for each result (default: 180)")
    args = parser.parse_args()
    known = Comparison.STEPS if args.agents is None else crowd.STEPS
    steps = known if args.steps is None else args.steps
    if not set(steps) <= set(known):
        parser.error(f"the steps are: {' '.join(known)}")
    if args.agents is not None and not (10 <= args.agents <= 10_000 and args.rate > 0):
        parser.error("--agents must be from 10 to 10,000, and --rate above 0")
    if args.runs < 1:
        parser.error("--runs must be at least 1")
    if args.logs and args.logs.exists():
        parser.error(f"{args.logs} exists already")
    programs = {}
    for kind, given, remedy in ((Serf, args.serf, "--serf PATH, or --only swim"),
                                (Swim, args.binary, "cargo build --release, or --binary PATH")):
        if args.only in (None, kind.name):
            programs[kind] = os.path.abspath(shutil.which(given) or sys.exit(f"{given} is missing: {remedy}"))
    for each in (signal.SIGINT, signal.SIGTERM):
        signal.signal(each, interrupt)
    # The script keeps the log of each agent open.
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    columns = {}
    for kind, program in programs.items():
        with Lab(program, args.logs) as lab:
            agents = kind(program, args.base, lab, not args.plaintext)
            if args.agents is None:
                comparison = Comparison(agents, args.quick, args.runs)
                comparison.run(steps)
            else:
                comparison = crowd.Crowd(agents, args.agents, args.rate, args.pause, args.limit)
                comparison.run(steps, 1 if args.quick else 3)
            columns[kind.name] = comparison.column
    rows = list(dict.fromkeys(row for column in columns.values() for row in column))
    key = "without a key" if args.plaintext else "with a key"
    print(f"\n| {args.agents or 4} agents {key}, {len(os.sched_getaffinity(0))} cores | " + " | ".join(columns) + " |")
    print("|---|" + "---|" * len(columns))
    for what in rows:
        print(f"| {what} | " + " | ".join(column.get(what, "-") for column in columns.values()) + " |")


if __name__ == "__main__":
    main()
