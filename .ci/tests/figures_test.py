"""The parts of `.ci/figures` on a small page and a small report."""

from __future__ import annotations

import json
import unittest

from lib.figures import page
from lib.figures.sources import sim

PAGE = "| crash of 3 | 0.28 s | 1,445 B/s |\n\nA node\nneeds 64 KiB.\n"
ROWS = [{"nodes": 2, "all": 7}, {"nodes": 5, "all": {"mean": 6.5}}, {"nodes": 9, "all": None}]
REPORT = json.dumps({"tables": [{"rows": ROWS}]})


class Figures(unittest.TestCase):
    def test_only_the_number_is_replaced(self) -> None:
        self.assertEqual(page.replace(PAGE, "of 3 |", 1, "980"), PAGE.replace("1,445", "980"))
        self.assertEqual(page.replace(PAGE, "node needs", 0, "7"), PAGE.replace("64", "7"))

    def test_missing_or_ambiguous_passage_fails(self) -> None:
        for after, place in [("pause", 0), ("|", 0), ("of 3 |", 2)]:
            self.assertRaises(LookupError, page.find, PAGE, after, place)

    def test_new_number_keeps_the_decimals(self) -> None:
        self.assertEqual(page.format_like("0.28", 0.3), "0.30")
        self.assertEqual(page.format_like("980", 1444.6), "1,445")

    def test_small_change_passes(self) -> None:
        for written, value in [("1,000", 1040), ("0.1", 0.14), ("0", 0)]:
            self.assertTrue(page.is_close(written, value))

    def test_larger_change_fails_in_both_directions(self) -> None:
        for written, value in [("1,000", 1060), ("1,000", 940), ("0", 0.2)]:
            self.assertFalse(page.is_close(written, value))

    def test_cell_is_the_worst_of_its_rows(self) -> None:
        self.assertEqual(sim("crash").cell("all", nodes=5).read(REPORT), 6.5)
        self.assertEqual(sim("crash").cell("all", nodes=(2, 5)).read(REPORT), 7)

    def test_missing_or_unreached_value_fails(self) -> None:
        run = sim("crash")
        for figure in [run.cell("all", nodes=3), run.cell("all", nodes=9), run.printed("# kB")]:
            self.assertRaises(LookupError, figure.read, REPORT)
