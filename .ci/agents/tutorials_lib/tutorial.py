"""Reads the steps of a tutorial from its Markdown, and compares their output with what it shows.

| block | meaning |
|---|---|
| `sh` | Commands. `<!-- not run: REASON -->` before the block excludes it. |
| `text` directly after `sh` | All that the commands print. Without it, they must print nothing. |
| other `text` | A picture. |
| any other language | A file. The sentence before the block ends with its path: "`src/main.rs`:". |
"""

from __future__ import annotations

import difflib
import re
from dataclasses import dataclass

BLOCK = re.compile(r"^```(\w*)\n(.*?)^```$", re.M | re.S)

# The differences between two correct runs. Each line is rewritten in this order.
VARYING = (
    (r"\s+", " "),
    (r"^\d{4}-\d\d-\d\dT[\d:.]+Z", "TIMESTAMP"),
    (r"^[0-9a-f]{8}\b", "KEY_ID"),
    (r"\b(\d+(\.\d+)? ?(µs|ms|s|m))+\b", "TIME"),
    # AGE, SEEN, RTT and STREAM of `swim members`. A dash is a value that was not measured yet.
    (r" TIME (TIME|-) (TIME|-) (ok|failing|-)$", " MEASUREMENTS"),
    # Any member can be the first to detect a failure.
    (r" by host-\d ", " by MEMBER "),
)
# Bash reports a killed background process at a time of its own choice.
JOB_NOTICE = re.compile(r": line \d+: +\d+ Killed")
# The progress of `cargo build`. Its warnings and errors do not match.
CARGO_PROGRESS = re.compile(
    r" +(Adding|Blocking|Compiling|Downloaded|Downloading|Finished|Locking|Updating) "
)


class TutorialError(Exception):
    """A tutorial is malformed, or does not work as written."""


@dataclass
class Commands:
    """A block that the reader pastes into the shell."""

    line: int
    text: str
    shown: str = ""


@dataclass
class File:
    """A block that the reader saves with an editor."""

    line: int
    text: str
    path: str


Step = Commands | File


def parse(markdown: str) -> list[Step]:
    """Returns the steps in the order of the page. No block is ignored by accident."""
    steps: list[Step] = []
    previous_end = 0
    for block in BLOCK.finditer(markdown):
        language, text = block.groups()
        line = markdown.count("\n", 0, block.start()) + 1
        prose = markdown[previous_end : block.start()].strip()
        previous_end = block.end()
        if language == "sh":
            if re.search(r"(^|\s)#", text):
                raise TutorialError(f"line {line}: an interactive zsh does not accept comments")
            if not re.search(r"<!-- not run: .+ -->\Z", prose):
                steps.append(Commands(line, text))
        elif language == "text":
            if not prose and steps and isinstance(steps[-1], Commands):
                steps[-1].shown = text
        elif path := re.search(r"`([\w/-]+\.\w+)`:\Z", prose):
            steps.append(File(line, text, path[1]))
        else:
            raise TutorialError(f"line {line}: the sentence before this block names no file")
    if markdown.count("```") != 2 * len(BLOCK.findall(markdown)):
        raise TutorialError("a block is indented, is not closed, or has more than a language")
    if not steps:
        raise TutorialError("the page has no steps")
    return steps


def parse_first_section(markdown: str) -> list[Step]:
    """Returns the steps of the example with which a page begins."""
    return parse("\n## ".join(markdown.split("\n## ")[:2]))


def comparable(output: str) -> list[str]:
    """Returns the lines of an output without the parts that vary between runs."""
    lines = []
    for line in output.splitlines():
        if JOB_NOTICE.search(line) or CARGO_PROGRESS.match(line):
            continue
        line = line.strip()
        for pattern, replacement in VARYING:
            line = re.sub(pattern, replacement, line)
        lines.append(line)
    return lines


def difference(shown: str, printed: str) -> str:
    """Returns a diff of the two outputs, which is empty if they agree."""
    lines = comparable(shown), comparable(printed)
    return "\n".join(difflib.unified_diff(*lines, "shown", "printed", lineterm=""))
