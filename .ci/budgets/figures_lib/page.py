"""Finds, compares and replaces the numbers in a page of the manual."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from .sources import Figure

NUMBER = re.compile(r"\d+(?:,\d{3})*(?:\.\d+)?")
TOLERANCE = 0.05


@dataclass(frozen=True)
class Passage:
    """The numbers that follow the words `after`, in order. `None` skips a number."""

    after: str
    figures: Sequence[Figure | None]
    file: str = "docs/results.md"


def find(text: str, after: str, place: int) -> re.Match[str]:
    """Returns a number that follows the words `after` in their table or paragraph.

    The first number has the place 0. Line breaks between the words do not matter.
    """
    starts = list(re.finditer(r"\s+".join(map(re.escape, after.split())), text))
    if len(starts) != 1:
        raise LookupError(f"the page has {after!r} {len(starts)} times instead of once")
    start = starts[0].end()
    numbers = list(NUMBER.finditer(text, start, (text + "\n\n").index("\n\n", start)))
    if place >= len(numbers):
        raise LookupError(f"only {len(numbers)} numbers follow {after!r}")
    return numbers[place]


def replace(text: str, after: str, place: int, new: str) -> str:
    """Returns the text with another number in that place."""
    old = find(text, after, place)
    return text[: old.start()] + new + text[old.end() :]


def format_like(written: str, value: float) -> str:
    """Rounds a value to the decimals of the written number."""
    decimals = len(written.partition(".")[2])
    if decimals == 0 and 0.05 <= value < 1:
        # A mean of 0.2 false deaths must not pass as none.
        decimals = 1
    return f"{value:,.{decimals}f}"


def is_close(written: str, value: float) -> bool:
    """Returns true if the written number may stay."""
    old = float(written.replace(",", ""))
    return format_like(written, value) == written or abs(value - old) <= TOLERANCE * old
