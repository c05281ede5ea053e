"""The parts of `.ci/budgets/figures` on a small page and a small report."""

from __future__ import annotations

import json
import unittest
from pathlib import Path
from xml.etree import ElementTree

from figures_lib import budgets, page, plots
from figures_lib.budgets import Budget
from figures_lib.entries import entries
from figures_lib.page import Passage
from figures_lib.record import Record
from figures_lib.sources import sim

PAGE = "| crash of 3 | 0.28 s | 1,445 B/s |\n\nA node\nneeds 64 KiB.\n"
ROWS = [{"nodes": 2, "all": 7}, {"nodes": 5, "all": {"mean": 6.5}}, {"nodes": 9, "all": None}]
REPORT = json.dumps({"tables": [{"rows": ROWS}]})
FIGURE = sim("crash").cell("all")
DATA = '[times]\n"one crash" = { 2 = 0.40, 100 = 1200 }\nremoved = { 2 = 1 }\n'
PLOT = plots.Plot(
    "times.svg",
    "times",
    {"one crash": plots.BLUE},
    plots.Axis("members", (2, 100), is_logarithmic=True),
    plots.Axis("time & more", (0, 2000)),
    " s",
)


def record(*listed: Passage | Budget) -> Record:
    return Record(listed, lambda file: DATA if file == budgets.FILE else PAGE)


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

    def test_figure_can_be_relative_to_another(self) -> None:
        run = sim("crash")
        self.assertEqual(run.printed("b #").relative_to(run.printed("a #")).read("a 4, b 10"), 2.5)


class Files(unittest.TestCase):
    def test_budget_keeps_its_decimals(self) -> None:
        places = record(Budget("times", "one crash", {2: FIGURE, 100: FIGURE})).places()
        self.assertEqual([it.rounded(0.5) for it in places], ["0.50", "0.5"])

    def test_new_budget_gets_three_digits(self) -> None:
        (place,) = record(Budget("times", "new", {"mean": FIGURE})).places()
        self.assertIsNone(place.number)
        numbers = [place.rounded(value) for value in (0, 0.01234, 6.5, 1444.6)]
        self.assertEqual(numbers, ["0", "0.0123", "6.50", "1445"])

    def test_new_numbers_reach_page_data_and_plot(self) -> None:
        budget = Budget("times", "one crash", {2: FIGURE, 100: FIGURE})
        written = record(Passage("of 3 |", [None, FIGURE]), budget)
        for place in written.places():
            place.write(place.rounded(1500))
        files = dict(written.files([PLOT]))
        self.assertEqual(files["docs/results.md"], PAGE.replace("1,445", "1,500"))
        expected = {("times", "one crash", "2"): "1500.00", ("times", "one crash", "100"): "1500"}
        self.assertEqual(budgets.parse(files[budgets.FILE]), expected)
        self.assertIn("one crash: 1500 s", ElementTree.fromstring(files["times.svg"]).itertext())

    def test_two_budgets_with_one_name_fail(self) -> None:
        budget = Budget("times", "one crash", {2: FIGURE})
        self.assertRaises(LookupError, list, record(budget, budget).places())

    def test_missing_or_clipped_line_fails(self) -> None:
        for numbers in [{}, {("times", "one crash", "2"): "2001"}]:
            self.assertRaises(LookupError, plots.draw, PLOT, numbers)

    def test_repository_has_all_numbers_and_current_plots(self) -> None:
        def read(file: str) -> str:
            return (Path(__file__).resolve().parents[2] / file).read_text("utf-8")

        written = Record(entries(), read)
        self.assertEqual([it.name for it in written.places() if it.number is None], [])
        for file, text in written.files(plots.PLOTS):
            self.assertEqual(read(file), text, f"`.ci/budgets/figures draw` writes {file}")
