"""A report fails for every violation that is neither known nor excused, and names the others."""

from __future__ import annotations

import dataclasses
import unittest

from lab.strain import known_failures
from lab.strain.checker.violation import Violation
from lab.strain.history import History, Logged, Record, Request, Stall
from lab.strain.known_failures import KnownFailure
from lab.strain.plan import FAULTS, Fault, Plan
from lab.strain.report import Summary

KNOWN = KnownFailure("rejected", "", ["false death"], ["rejects tcp|rejects all"], "cause crashed")


def report(*records: Record, cause: str = "crashed") -> tuple[bool, str]:
    summary = Summary([KNOWN])
    death = Logged(10, "b", "INFO", "member died", {"member": "a", "cause": cause})
    text = summary.add(History(Plan(7, 60, ["a", "b"]), [death, *records]), "run --seed 7")
    return summary.has_failed(), f"{text}\n{summary}"


class Report(unittest.TestCase):
    def test_violation_has_a_timeline_and_a_command(self) -> None:
        has_failed, text = report(Fault(8, 9, "pause", ["a"]))
        self.assertTrue(has_failed)
        self.assertRegex(text, r"8.00 s  fault: pause on a(.|\n)*VIOLATION(.|\n)*run --seed 7")

    def test_known_failure_needs_its_whole_signature(self) -> None:
        rejects = Fault(9, 11, "rejects all", ["a"])
        has_failed, text = report(rejects)
        self.assertFalse(has_failed)
        self.assertIn("known: rejected: 1 in 1 seeds: 7", text)
        self.assertTrue(report(rejects, cause="silent")[0])
        self.assertTrue(report()[0])

    def test_known_failure_may_limit_its_duration(self) -> None:
        during = frozenset(["rejects all"])
        death = Violation("false death", 10, 40, "a", "b", "cause crashed", during=during)
        self.assertTrue(KNOWN.matches(death))
        self.assertTrue(dataclasses.replace(KNOWN, longest=30).matches(death))
        self.assertFalse(dataclasses.replace(KNOWN, longest=29).matches(death))

    def test_excused_violation_is_printed(self) -> None:
        has_failed, text = report(Stall(5, 9, "run", 3), cause="silent")
        self.assertFalse(has_failed)
        self.assertIn("not judged, because the machine kept run waiting for 3.0 s", text)

    def test_share_counts_requests_during_the_schedule(self) -> None:
        results = ((1, ""), (2, "status 503"), (70, ""))
        _, text = report(*(Request(at, at, "b", "haproxy", error) for at, error in results))
        self.assertIn("1 of 2 requests through HAProxy failed (50.00%)", text)

    def test_known_failures_name_real_circumstances(self) -> None:
        for entry in known_failures.load():
            # The test on virtual time shares the list, and has circumstances of its own.
            if "virtual time" in entry.during:
                continue
            words = {
                word.removesuffix(" elsewhere") for it in entry.during for word in it.split("|")
            }
            self.assertTrue(words or entry.text, entry.name)
            self.assertLessEqual(words, {*FAULTS, "udp", "encrypted", "quic", "old release"})
