"""Faults of a host: its descriptors, disk and processor. Each lasts for a `with` block."""

from __future__ import annotations

import contextlib
import ctypes
import errno
import os
import resource
import signal
import threading
import time
from collections.abc import Iterator
from pathlib import Path

from lab import sandbox
from lab.hosts import LOOPBACK, system_call
from lab.processes import Process
from lab.waiting import Failure

# From fanotify_init(2) and fanotify_mark(2).
FAN_CLOEXEC, FAN_CLASS_CONTENT = 0x1, 0x4
FAN_MARK_ADD, FAN_MARK_MOUNT = 0x1, 0x10
FAN_OPEN_PERM, FAN_ACCESS_PERM, FAN_ONDIR = 0x10000, 0x20000, 0x40000000
AT_FDCWD = -100


@contextlib.contextmanager
def few_descriptors(process: Process, spare: int) -> Iterator[None]:
    """Lets the process open only about `spare` more files and sockets."""
    before = resource.prlimit(process.pid, resource.RLIMIT_NOFILE)
    limit = process.usage().descriptors + spare if spare else 3
    resource.prlimit(process.pid, resource.RLIMIT_NOFILE, (min(limit, before[1]), before[1]))
    try:
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            resource.prlimit(process.pid, resource.RLIMIT_NOFILE, before)


@contextlib.contextmanager
def paused(process: Process) -> Iterator[None]:
    process.send(signal.SIGSTOP)
    try:
        yield
    finally:
        process.send(signal.SIGCONT)


@contextlib.contextmanager
def little_cpu(process: Process, percent: int) -> Iterator[None]:
    """Lets the process run for a share of every 200 ms, as the CPU limit of a container does.

    It uses signals, because a control group would outlive a killed script.
    """
    over = threading.Event()

    def throttle() -> None:
        while not over.wait(0.2 * percent / 100):
            with paused(process):
                time.sleep(0.2 * (100 - percent) / 100)

    thread = threading.Thread(target=throttle, daemon=True)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


class Disk:
    """A file system in memory. Make it only in a sandbox, whose end unmounts it."""

    def __init__(self, path: Path, kib: int) -> None:
        if not sandbox.is_inside():
            raise Failure("a disk needs a sandbox, or its mount would outlive the script")
        self.path = path
        path.mkdir(exist_ok=True)
        LOOPBACK.run(f"mount -t tmpfs -o size={kib}k disk '{path}'")

    @contextlib.contextmanager
    def full(self) -> Iterator[None]:
        filler = self.path / "filler"
        with filler.open("wb", buffering=0) as file:
            try:
                while True:
                    file.write(bytes(1 << 16))
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
        try:
            yield
        finally:
            filler.unlink()

    @contextlib.contextmanager
    def stalled(self) -> Iterator[None]:
        """Makes each open and read wait until the end. Writes to open files go on. Needs root.

        The kernel waits for a permission that never comes, and grants it when the descriptor
        closes. A frozen file system would stall writes too, but would outlive a killed script.
        """
        group = system_call("fanotify_init", FAN_CLOEXEC | FAN_CLASS_CONTENT, os.O_RDONLY)
        try:
            events = ctypes.c_uint64(FAN_OPEN_PERM | FAN_ACCESS_PERM | FAN_ONDIR)
            how = FAN_MARK_ADD | FAN_MARK_MOUNT
            system_call("fanotify_mark", group, how, events, AT_FDCWD, bytes(self.path))
            yield
        finally:
            os.close(group)
