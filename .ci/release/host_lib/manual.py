"""Reads commands and files from the manual, so that the guest runs its very text."""

from __future__ import annotations

import re
import textwrap
from pathlib import Path

from lab import Failure
from lib.cargo import ROOT

BLOCK = re.compile(r"^ *```\w+\n(.*?)^ *```$", re.MULTILINE | re.DOTALL)


def block(page: str, part: str, source: Path = ROOT) -> str:
    """Returns the one block of code of a page below docs/ that contains this text."""
    text = (source / f"docs/{page}.md").read_text("utf-8")
    found = [textwrap.dedent(it) for it in BLOCK.findall(text) if part in it]
    if len(found) != 1:
        raise Failure(f"{page}.md has {len(found)} blocks with {part!r}")
    return found[0]
