"""The steps of `compare_serf.py --agents N`: hundreds of agents of one kind on shared cores.

The agents' logs show what each of them lists, so observing starts no process. A time is when the
script read the line, because Serf's log has only whole seconds.
"""

from __future__ import annotations

import os
import re
import signal
import statistics
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Protocol

from lab import Failure, Process

STEPS = ["idle", "crash", "silent", "pause"]
# Seconds without a fault before each step, and after a pause, so that late reports are counted.
REST = 10


class Kind(Protocol):
    """swim or Serf."""

    name: str
    # Matches a log line about a member. The group `dead` is set if the line removes the member.
    change: bytes
    # A log with more such lines can have gaps, because the agent limits their rate.
    complete_lines: float

    def start(self, index: int, join: int | None, *, timed: bool) -> Process: ...

    def listed(self, index: int) -> set[int] | None: ...


class Observer:
    """An agent, and the other members that it lists as alive or suspect."""

    def __init__(self, kind: Kind, index: int, seed: int | None) -> None:
        self.index = index
        self.process = kind.start(index, seed, timed=False)
        self.listed: set[int] = set()
        self.lines = 0
        self._change = re.compile(kind.change)
        self._log = self.process.log.open("rb", buffering=0)
        self._unfinished = b""

    def read(self) -> list[int]:
        """Applies the new lines of the log, and returns the members that they report dead."""
        if not (new := self._log.read()):
            return []
        whole, _, self._unfinished = (self._unfinished + new).rpartition(b"\n")
        dead = []
        for line in self._change.finditer(whole):
            self.lines += 1
            member = int(line["index"])
            if line["dead"]:
                self.listed.discard(member)
                dead.append(member)
            elif member != self.index:
                self.listed.add(member)
        return dead


class Crowd:
    """The column of one kind of agent."""

    def __init__(self, kind: Kind, size: int, rate: float, pause: float, limit: float) -> None:
        self.kind, self.size, self.rate, self.pause, self.limit = kind, size, rate, pause, limit
        self.column: dict[str, str] = {}
        self.running: dict[int, Observer] = {}
        # The member of each report of a death in this step, unless it has really failed.
        self.false_reports: list[int] = []

    def run(self, steps: list[str], times: int) -> None:
        print(f"{self.kind.name}:", flush=True)
        try:
            self.start()
            for step in steps:
                self.watch(REST)
                if step == "idle":
                    with self.step("idle"):
                        self.watch(REST)
                elif step == "pause":
                    self.pause_a_third()
                else:
                    self.fail(step, times)
        except Failure as error:
            self.row("ended early", str(error))
        self.row("CPU time of the running agents", f"{sum(self.cpu_seconds().values()):.1f} s")

    def row(self, what: str, reached: str) -> None:
        self.column[what] = reached
        print(f"  {what}: {reached}", flush=True)

    @contextmanager
    def step(self, name: str) -> Iterator[None]:
        """Adds the rows that all steps have. The false deaths include those of the rest before."""
        began, own = time.monotonic(), time.process_time()
        before = self.cpu_seconds()
        try:
            yield
        finally:
            available = (time.monotonic() - began) * len(os.sched_getaffinity(0))
            agents = sum(now - before.get(it, 0) for it, now in self.cpu_seconds().items())
            own = time.process_time() - own
            self.row(f"{name}: false deaths", deaths(self.false_reports))
            shares = f"{agents / available:.1%} (this script: {own / available:.1%})"
            self.row(f"{name}: share of the cores", shares)
            self.false_reports = []

    def cpu_seconds(self) -> dict[int, float]:
        # The clock of a process has this ID on Linux: see clock_getcpuclockid(3).
        return {
            index: time.clock_gettime(~it.process.pid << 3 | 2)
            for index, it in self.running.items()
            if it.process.is_running()
        }

    def read(self) -> None:
        for observer in self.running.values():
            self.false_reports += [it for it in observer.read() if it in self.running]

    def watch(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0:
            time.sleep(min(left, 1))
            self.read()

    def until(self, what: str, is_right: Callable[[Observer], bool], began: float) -> float:
        """Returns the seconds from `began` until the lists of all agents are right at once."""
        asked = began
        while True:
            self.read()
            wrong = [it for it in self.running.values() if not is_right(it)]
            if time.monotonic() - asked > 2:
                while wrong and self.correct(wrong[-1]) and is_right(wrong[-1]):
                    wrong.pop()
                asked = time.monotonic()
            took = time.monotonic() - began
            if not wrong:
                return took
            if ended := [it.index for it in wrong if not it.process.is_running()]:
                raise Failure(f"agent n{ended[0]} has ended by itself")
            if took > self.limit:
                raise Failure(f"{what}: not at {len(wrong)} agents within {self.limit:g} s")
            time.sleep(min(0.02 + took / 50, 1))

    def correct(self, observer: Observer) -> bool:
        """Asks an agent for its list if its log can have gaps. Returns whether it has answered."""
        if observer.lines < self.kind.complete_lines:
            return False
        listed = self.kind.listed(observer.index)
        if listed is not None:
            observer.listed = listed - {observer.index}
        return listed is not None

    def until_all_list_all(self, began: float) -> float:
        members = set(self.running)
        return self.until(
            "all list all",
            lambda it: len(it.listed) == len(members) - 1 and it.listed <= members,
            began,
        )

    def start(self) -> None:
        with self.step("start"):
            first = self.running[1] = Observer(self.kind, 1, None)
            self.watch(1)
            began = time.monotonic()
            for index in range(2, self.size + 1):
                time.sleep(max(0, began + (index - 2) / self.rate - time.monotonic()))
                self.running[index] = Observer(self.kind, index, first.index)
                if index % 20 == 0:
                    self.read()
            last = time.monotonic()
            self.row("start: agents a second", f"{(self.size - 1) / (last - began):.1f}")
            took = self.until_all_list_all(last)
            self.row("start: all list all after the last start", f"{took:.1f} s")

    def fail(self, step: str, times: int) -> None:
        """Kills or stops one agent at a time, for good."""
        took = []
        with self.step(step):
            for _ in range(times):
                self.watch(2)
                _, failed = self.running.popitem()
                began = time.monotonic()
                failed.process.send(signal.SIGKILL if step == "crash" else signal.SIGSTOP)
                took.append(
                    self.until("dead at all", lambda it: failed.index not in it.listed, began)
                )
            spread = f"worst {max(took):.2f}, {times} times"
            self.row(f"{step}: dead at all agents", f"{statistics.median(took):.2f} s ({spread})")

    def pause_a_third(self) -> None:
        paused = {it.index: it.process for it in list(self.running.values())[2::3]}
        name = f"a third pauses for {self.pause:g} s"
        with self.step(name):
            for process in paused.values():
                process.send(signal.SIGSTOP)
            time.sleep(self.pause)
            for process in paused.values():
                process.send(signal.SIGCONT)
            self.watch(REST)
            self.row(
                f"{name}: all list all, counted from {REST} s after its end",
                f"{self.until_all_list_all(time.monotonic()):.1f} s",
            )
            others = [it for it in self.false_reports if it not in paused]
            self.row(f"{name}: false deaths of members that did not pause", deaths(others))


def deaths(reports: list[int]) -> str:
    return f"{len(set(reports))} members, in {len(reports):,} reports"
