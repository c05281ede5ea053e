"""Reads the configurations of other programs from the manual, so that the tests run those."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path

TASKS = Path(__file__).parents[2] / "docs/tasks"


def configuration(file: str, pages: Sequence[str] = ("load-balancers.md", "services.md")) -> str:
    """Returns the block of code that begins with the comment `# FILE`."""
    text = "".join((TASKS / page).read_text() for page in pages)
    block = re.search(rf"^# {re.escape(file)}\n.*?(?=^```)", text, re.MULTILINE | re.DOTALL)
    assert block, f"the manual has no {file}"
    return block[0]


def script(page: str, part: str) -> str:
    """Returns the first block of shell commands of a page that contains this text."""
    blocks = re.findall(r"```sh\n(.*?)```", (TASKS / page).read_text(), re.DOTALL)
    found: list[str] = [block for block in blocks if part in block]
    assert found, f"{page} has no commands with {part!r}"
    return found[0]


def replaced(text: str, old: str, new: str) -> str:
    assert old in text, f"the manual has no {old!r}"
    return text.replace(old, new)
