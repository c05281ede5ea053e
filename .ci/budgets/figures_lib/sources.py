"""Commands, and the ways to read a figure from their output."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from dataclasses import dataclass


@dataclass(frozen=True)
class Figure:
    """A number that a command prints."""

    command: Command
    read: Callable[[str], float]

    def divided_by(self, unit: float) -> Figure:
        """Returns the figure in a larger unit."""
        return Figure(self.command, lambda output: self.read(output) / unit)

    def relative_to(self, base: Figure) -> Figure:
        """Returns the figure as a multiple of another one of the same command."""
        return Figure(self.command, lambda output: self.read(output) / base.read(output))


@dataclass(frozen=True)
class Command:
    """A command whose figures repeat. Slow ones run only before a release."""

    line: str
    is_slow: bool = False

    def cell(self, column: str, **where: object) -> Figure:
        """A cell of the simulator's report, in the row that has the values of `where`.

        An underscore in their names stands for a space. A tuple selects the worst of several rows.
        """
        wanted = {
            name.replace("_", " "): value if isinstance(value, tuple) else (value,)
            for name, value in where.items()
        }

        def read(output: str) -> float:
            cells = [
                row[column]
                for table in json.loads(output)["tables"]
                for row in table["rows"]
                if column in row and all(row.get(name) in wanted[name] for name in wanted)
            ]
            values = [cell["mean"] if isinstance(cell, dict) else cell for cell in cells]
            # The simulator writes null for a goal that a run has not reached.
            if not values or None in values:
                raise LookupError(f"`{self.line}` has no value of {column!r} for {where}")
            return float(max(values))

        return Figure(self, read)

    def printed(self, pattern: str, pick: Callable[[list[float]], float] = max) -> Figure:
        """The number at the `#` of a regular expression. `pick` chooses among several matches."""

        def read(output: str) -> float:
            found = re.findall(pattern.replace("#", r"(\d+(?:\.\d+)?)"), output)
            if not found:
                raise LookupError(f"`{self.line}` prints nothing like {pattern!r}")
            return pick([float(number) for number in found])

        return Figure(self, read)


def sim(arguments: str, is_slow: bool = False) -> Command:
    """A run of the simulator."""
    return Command(f"swim-sim {arguments}", is_slow)
