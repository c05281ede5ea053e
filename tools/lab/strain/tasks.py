"""Threads whose exceptions end the run, so that a broken client cannot pass for a quiet one."""

from __future__ import annotations

import threading
from collections.abc import Callable


class Tasks:
    def __init__(self) -> None:
        self.over = threading.Event()
        self._threads: list[threading.Thread] = []
        self._errors: list[Exception] = []

    def start(self, work: Callable[..., object], *arguments: object) -> None:
        def run() -> None:
            try:
                work(*arguments)
            except Exception as error:
                self._errors.append(error)

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        self._threads.append(thread)

    def repeat(self, pause: float, work: Callable[..., object], *arguments: object) -> None:
        """Calls a function again and again until `finish`."""

        def loop() -> None:
            work(*arguments)
            while not self.over.wait(pause):
                work(*arguments)

        self.start(loop)

    def finish(self) -> None:
        """Ends the loops, waits for all threads, and raises the first exception of any."""
        self.over.set()
        for thread in self._threads:
            thread.join()
        if self._errors:
            raise self._errors[0]
