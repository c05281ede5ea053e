"""The parts of a run that need no agent. Mocks stand in for everything that changes the system."""

from __future__ import annotations

import tempfile
import unittest
from pathlib import Path
from unittest import mock

from lab import Failure, Host, host_faults, sandbox
from lab.strain import run


class OutsideOfSandbox(unittest.TestCase):
    def setUp(self) -> None:
        self.enterContext(mock.patch.object(sandbox, "is_inside", return_value=False))
        self.command = self.enterContext(mock.patch.object(Host, "run"))

    def test_run_is_refused(self) -> None:
        with mock.patch("sys.argv", ["run"]), self.assertRaisesRegex(SystemExit, "tools/strain"):
            run.main()
        self.command.assert_not_called()

    def test_disk_is_refused(self) -> None:
        with tempfile.TemporaryDirectory() as folder, self.assertRaisesRegex(Failure, "sandbox"):
            host_faults.Disk(Path(folder), kib=4)
        self.command.assert_not_called()
