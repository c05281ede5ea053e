"""A process on a host, with its output in a file."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.hosts import LOOPBACK, Host
from lab.waiting import LIMIT, Failure

Command = Sequence[str | Path]

# Agents of the lab need no key in their namespaces, and write nothing to the home directory.
DEFAULTS = {"SWIM_ALLOW_PLAINTEXT": "true", "SWIM_EPHEMERAL": "true"}


def environment(more: Mapping[str, str] | None = None) -> dict[str, str]:
    """Returns the caller's environment without its settings for swim, and with `more`."""
    inherited = {key: it for key, it in os.environ.items() if not key.startswith("SWIM_")}
    return inherited | DEFAULTS | dict(more or {})


@dataclass(frozen=True)
class Usage:
    threads: int
    descriptors: int
    resident_kib: int
    # Shows leaks. The rest is mostly program code, which the kernel maps and unmaps at any time.
    anonymous_kib: int
    cpu_seconds: float


class Process:
    """Starts at once, and appends its output and errors to `log`.

    With `timed`, `lines` also has each line with the `time.monotonic()` of its arrival.
    """

    def __init__(
        self,
        command: Command,
        log: Path,
        host: Host = LOOPBACK,
        env: Mapping[str, str] | None = None,
        timed: bool = False,
    ) -> None:
        self.log = log
        self.lines: list[tuple[float, str]] = []
        with log.open("ab") as file, host.entered():
            self._offset = file.tell()
            self.popen = subprocess.Popen(
                command,
                cwd=log.parent,
                env=environment(env),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE if timed else file,
                stderr=subprocess.STDOUT,
            )
        self.pid = self.popen.pid
        if timed:
            threading.Thread(target=self._copy_lines, daemon=True).start()

    def _copy_lines(self) -> None:
        assert self.popen.stdout
        with self.popen.stdout, self.log.open("ab", buffering=0) as file:
            for line in self.popen.stdout:
                self.lines.append((time.monotonic(), line.decode(errors="replace")))
                file.write(line)

    def output(self) -> str:
        """Returns what this process has written, without that of earlier ones in the same log."""
        with self.log.open("rb") as file:
            file.seek(self._offset)
            return file.read().decode(errors="replace")

    def when(self, pattern: str, after: float = 0.0) -> float | None:
        """Returns the time of the first line that matches. Needs `timed`."""
        found = (at for at, line in list(self.lines) if at >= after and re.search(pattern, line))
        return next(found, None)

    def is_running(self) -> bool:
        return self.popen.poll() is None

    def send(self, how: signal.Signals) -> None:
        """Sends a signal, unless the process has ended."""
        self.popen.send_signal(how)

    def end(self, how: signal.Signals = signal.SIGKILL, limit: float = LIMIT) -> int:
        """Sends a signal, waits for the end, and returns the exit code."""
        self.send(how)
        try:
            return self.popen.wait(limit)
        except subprocess.TimeoutExpired:
            raise Failure(f"{self.log.stem} does not end on {how.name}") from None

    def usage(self) -> Usage:
        """Needs Linux."""
        # The fields after the name, which may contain spaces: see proc_pid_stat(5).
        stat = Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        pages = Path(f"/proc/{self.pid}/statm").read_text().split()
        resident, shared = (int(it) * os.sysconf("SC_PAGE_SIZE") // 1024 for it in pages[1:3])
        return Usage(
            threads=int(stat[17]),
            descriptors=len(os.listdir(f"/proc/{self.pid}/fd")),
            resident_kib=resident,
            anonymous_kib=resident - shared,
            cpu_seconds=(int(stat[11]) + int(stat[12])) / os.sysconf("SC_CLK_TCK"),
        )
