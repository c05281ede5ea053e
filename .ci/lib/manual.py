"""Reads commands and files from the manual, so that the checks run its very text."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Sequence
from pathlib import Path

from lib.cargo import ROOT

BLOCK = re.compile(r"^ *```\w+\n(.*?)^ *```$", re.MULTILINE | re.DOTALL)


def configuration(file: str, pages: Sequence[str] = ("load-balancers.md", "services.md")) -> str:
    """Returns the block of code that begins with the comment `# FILE`."""
    text = "".join((ROOT / "docs/tasks" / page).read_text() for page in pages)
    block = re.search(rf"^# {re.escape(file)}\n.*?(?=^```)", text, re.MULTILINE | re.DOTALL)
    assert block, f"the manual has no {file}"
    return block[0]


def block(page: str, part: str, source: Path = ROOT) -> str:
    """Returns the one block of code of a page below docs/ that contains this text."""
    text = (source / f"docs/{page}.md").read_text("utf-8")
    found = [textwrap.dedent(it) for it in BLOCK.findall(text) if part in it]
    assert len(found) == 1, f"{page}.md has {len(found)} blocks with {part!r}"
    return found[0]


def replaced(text: str, old: str, new: str) -> str:
    assert old in text, f"the manual has no {old!r}"
    return text.replace(old, new)
