"""Measures how long the machine keeps the run and its hosts waiting for a processor."""

from __future__ import annotations

import contextlib
import subprocess
import time
from pathlib import Path

from lab import Agent, Process
from lab.strain.applications import Application
from lab.strain.history import Recorder, Stall
from lab.strain.tasks import Tasks

# Shorter waits within a second are normal, and are not recorded.
NOTABLE = 0.25
TICK = 0.05


class StallMeter:
    def __init__(
        self, agents: list[Agent], applications: list[Application], recorder: Recorder, tasks: Tasks
    ) -> None:
        self._agents, self._applications, self._recorder = agents, applications, recorder
        self._waited: dict[Path, int] = {}
        self._last_sample = recorder.now()
        tasks.repeat(0, self._measure_run)
        tasks.repeat(1, self._measure_hosts)

    def _measure_run(self) -> None:
        """Adds up late wake-ups for a second. That also shows a pause of the whole machine.

        The start of a process counts too, because checks and handlers wait for the same.
        """
        at = self._recorder.now()
        subprocess.run(["true"], check=True)
        late = self._recorder.now() - at
        while (before := self._recorder.now()) < at + 1:
            time.sleep(TICK)
            late += self._recorder.now() - before - TICK
        if late >= NOTABLE:
            self._recorder.add(Stall(at, self._recorder.now(), "run", round(late, 3)))

    def _measure_hosts(self) -> None:
        at, self._last_sample = self._last_sample, self._recorder.now()
        for agent in self._agents:
            processes = [it.server for it in self._applications if it.agent is agent and it.server]
            if agent.is_running():
                processes.append(agent.process)
            seconds = round(max(map(self._longest_wait, processes), default=0), 3)
            if seconds >= NOTABLE:
                self._recorder.add(Stall(at, self._recorder.now(), agent.name, seconds))

    def _longest_wait(self, process: Process) -> float:
        """Reads each thread's time in the run queue. A stopped process is not in that queue."""
        longest = 0
        with contextlib.suppress(OSError):
            for thread in Path(f"/proc/{process.pid}/task").iterdir():
                nanoseconds = int((thread / "schedstat").read_text().split()[1])
                longest = max(longest, nanoseconds - self._waited.get(thread, 0))
                self._waited[thread] = nanoseconds
        return longest / 1e9
