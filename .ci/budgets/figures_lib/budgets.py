"""Reads and writes the data file, which has the figures that are not in the manual's text."""

from __future__ import annotations

import json
import math
import re
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from .sources import Figure

FILE = "benches/budgets/figures.toml"
HEADER = """\
# Figures that repeat: budgets against regressions, and the points of the plots in docs/results.md.
# `.ci/budgets/figures accept` writes this file from .ci/budgets/figures_lib/entries.py.
"""

# A table, a row and a column.
Key = tuple[str, str, str]
# Numbers stay text, because their decimals say how they are rounded.
Numbers = dict[Key, str]


@dataclass(frozen=True)
class Budget:
    """A row of a table in the data file. Its columns are names, or sizes of a cluster."""

    table: str
    row: str
    columns: Mapping[str, Figure] | Mapping[int, Figure]

    def figures(self) -> dict[Key, Figure]:
        """Returns the figures by their place in the file."""
        return {(self.table, self.row, str(name)): it for name, it in self.columns.items()}


def parse(text: str) -> Numbers:
    """Returns all numbers of the file."""
    return {
        (table, row, column): str(number)
        for table, rows in tomllib.loads(text, parse_float=str).items()
        for row, columns in rows.items()
        for column, number in columns.items()
    }


def render(budgets: Sequence[Budget], numbers: Numbers) -> str:
    """Returns the file, with the commands of each table. Numbers without a budget are dropped."""
    lines = []
    for table in dict.fromkeys(budget.table for budget in budgets):
        rows = [budget for budget in budgets if budget.table == table]
        commands = (figure.command.line for row in rows for figure in row.columns.values())
        lines += ["", f"[{quoted(table)}]", *(f"# {line}" for line in dict.fromkeys(commands))]
        for row in rows:
            keys = [key for key in row.figures() if key in numbers]
            cells = [f"{quoted(key[2])} = {numbers[key].replace(',', '')}" for key in keys]
            lines.append(f"{quoted(row.row)} = {{ {', '.join(cells)} }}")
    return HEADER + "\n".join(lines) + "\n"


def quoted(name: str) -> str:
    """Returns a name as a key of TOML."""
    return name if re.fullmatch(r"\w+", name, re.ASCII) else json.dumps(name)


def first_number(value: float) -> str:
    """Rounds the value of a new budget to three digits, or to a whole number."""
    decimals = max(0, 2 - math.floor(math.log10(value))) if value else 0
    return f"{value:.{decimals}f}"
