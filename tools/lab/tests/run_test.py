"""The parts of a run that need no agent. Mocks stand in for everything that changes the system."""

from __future__ import annotations

import argparse
import contextlib
import io
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from lab import Failure, Host, host_faults, sandbox
from lab.strain import cli, run
from lab.strain.history import Exit, History, Recorder
from lab.strain.injection import Injector
from lab.strain.plan import Fault, Plan
from lab.strain.report import Summary

PLAN = Plan(7, 10, ["a", "b"])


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


class EndedAgent(unittest.TestCase):
    def test_fault_leaves_out_an_ended_agent(self) -> None:
        ended, running, recorder = mock.Mock(), mock.Mock(), Recorder(PLAN)
        ended.agent.is_running.return_value = False
        injector = Injector({"a": ended, "b": running}, [], recorder, Path("swim"))
        injector.inject(Fault(0, 0, "reload", ["a"]))
        injector.inject(Fault(0, 0, "reload", ["a", "b"]))
        ended.reload.assert_not_called()
        ended.record_exit.assert_called()
        self.assertEqual([it.hosts for it in recorder.history().of(Fault)], [["b"]])

    def test_history_of_a_broken_run_is_checked(self) -> None:
        text = History(PLAN, [Exit(5, "a", "exit code 101")]).dump()
        options = argparse.Namespace(program=Path("swim"), old=Path("swim"), keep=None, jobs=1)
        options.ignore_known, summary = False, Summary([])
        with (
            mock.patch.object(sandbox, "obstacle", return_value=None),
            mock.patch.object(cli, "plans", return_value=iter([PLAN])),
            mock.patch("subprocess.run", return_value=subprocess.CompletedProcess([], 1, text)),
            contextlib.redirect_stdout(io.StringIO()),
        ):
            cli.run_seeds(options, summary)
        self.assertEqual(summary.broken, [7])
        self.assertEqual(list(summary.incidents), [("VIOLATION", "agent ends")])
