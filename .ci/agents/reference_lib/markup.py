"""Writes plain text as Markdown."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterable, Sequence


def escaped(text: str) -> str:
    """Escapes what Markdown would take for markup, except in code spans."""
    return re.sub(r"(`[^`]*`)|[*<]", lambda found: found[1] or "\\" + found[0], text)


def paragraph(text: str) -> str:
    """Returns a wrapped paragraph, and the empty line after it."""
    lines = textwrap.fill(escaped(text), 100, break_long_words=False, break_on_hyphens=False)
    return lines + "\n\n"


def table(titles: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Returns a table, and the empty line after it."""

    def line(cells: Sequence[str]) -> str:
        return "| " + " | ".join(escaped(it).replace("|", "\\|") for it in cells) + " |\n"

    return line(titles) + "|---" * len(titles) + "|\n" + "".join(map(line, rows)) + "\n"
