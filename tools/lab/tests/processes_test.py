"""What a process uses."""

from __future__ import annotations

import signal
import sys
import tempfile
import unittest
from pathlib import Path

from lab import wait
from lab.processes import Process, Usage

KIB = 32 * 1024


class Memory(unittest.TestCase):
    def usage_after(self, statement: str) -> Usage:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "file").write_bytes(bytes(KIB * 1024))
        program = f"import mmap, signal; {statement}; print('done', flush=True); signal.pause()"
        process = Process([sys.executable, "-c", program], folder / "log")
        self.addCleanup(process.end, signal.SIGKILL)
        wait("the statement has run", lambda: process.log.read_text() == "done\n")
        return process.usage()

    def test_mapped_file_is_resident_but_not_anonymous(self) -> None:
        used = self.usage_after("f = open('file', 'r+'); m = mmap.mmap(f.fileno(), 0); m[::512]")
        self.assertLess(used.anonymous_kib, KIB)
        self.assertGreater(used.resident_kib, used.anonymous_kib)

    def test_heap_is_anonymous(self) -> None:
        used = self.usage_after("kept = open('file', 'rb').read()")
        self.assertGreater(used.anonymous_kib, KIB)
