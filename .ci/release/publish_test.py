"""Tests the parts of `tools/release/publish` that need no registry. `packages` has the rest."""

from __future__ import annotations

import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import crates
from registry import DEFAULT_WAIT_SECONDS, MIN_WAIT_SECONDS, Registry, seconds_to_wait

from lib.cargo import ROOT

LIMITED = (
    "the remote server responded with an error (status 429 Too Many Requests): You have published "
    "too many new crates in a short period of time. Please try again after "
    "Thu, 01 Jan 1970 00:10:00 GMT or email us to have your limit increased."
)


class RenamingTest(unittest.TestCase):
    def setUp(self) -> None:
        self.out = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.order = [crate.name for crate in crates.write_renamed(ROOT, self.out)]

    def test_renamed_packages_keep_their_library_names(self) -> None:
        packages = crates.shipped(self.out)
        for old, new in crates.RENAMED.items():
            self.assertNotIn(old, packages)
            self.assertEqual(packages[new]["targets"][0]["name"], old.replace("-", "_"))

    def test_dev_dependencies_are_published_first(self) -> None:
        self.assertLess(self.order.index("swim-cluster"), self.order.index("swim-quic"))

    def test_readmes_lead_to_the_published_packages(self) -> None:
        for readme in self.out.glob("**/README.md"):
            for wrong in (crates.GIT_URL, "another project", *crates.RENAMED):
                self.assertNotIn(wrong, readme.read_text("utf-8"))


class RateLimitTest(unittest.TestCase):
    def test_wait_ends_after_the_named_time(self) -> None:
        self.assertEqual(seconds_to_wait(LIMITED, 100), 501)

    def test_clock_that_is_ahead_still_waits(self) -> None:
        self.assertEqual(seconds_to_wait(LIMITED, 9000), MIN_WAIT_SECONDS)

    def test_limit_without_a_time_waits_the_default(self) -> None:
        self.assertEqual(seconds_to_wait("200 OK response, got 429", 0), DEFAULT_WAIT_SECONDS)

    def test_other_errors_are_not_retried(self) -> None:
        self.assertIsNone(seconds_to_wait("Packaged 429 files\n(status 403 Forbidden)", 0))


class NamesTest(unittest.TestCase):
    CRATES = [crates.Crate("low", "0.2.0", "Ours"), crates.Crate("high", "0.2.0", "Ours")]

    def missing(self, published: dict[str, str], error: str = "could not find") -> list[str]:
        """`published` has the owner of each name, and the description of each version."""

        def cargo(*words: str) -> str:
            if words[-1] not in published:
                raise subprocess.CalledProcessError(101, words, stderr=f"{error} `{words[-1]}`")
            return published[words[-1]]

        with mock.patch.object(Registry, "cargo", side_effect=cargo):
            return [crate.name for crate in Registry("fake", ROOT).missing(self.CRATES)]

    def test_later_release_resumes(self) -> None:
        self.assertEqual(self.missing({"low": "us", "high": "us", "low@0.2.0": "Ours"}), ["high"])

    def test_taken_name_stops_the_first_release(self) -> None:
        with self.assertRaisesRegex(SystemExit, "high belongs to them"):
            self.missing({"high": "them"})

    def test_foreign_crate_of_our_version_is_refused(self) -> None:
        with self.assertRaisesRegex(SystemExit, "low belongs to them"):
            self.missing({"low": "them", "low@0.2.0": "Theirs"})

    def test_outage_does_not_mean_a_free_name(self) -> None:
        with self.assertRaises(subprocess.CalledProcessError):
            self.missing({}, error="failed to download")
