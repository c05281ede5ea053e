"""Describes each command by the program's own help."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

from lab.processes import environment

from .markup import paragraph, table

# A heading such as `Options:`, and the indented lines below it.
SECTION = re.compile(r"^(\w[^\n:]*):\n((?: +.*\n)+)", re.MULTILINE)
# A command, an argument or an option. Its text follows on the same line or on the next one.
ENTRY = re.compile(r"^ {2,6}(\S.*?)(?: {2,}|\n {8,})(\S.*(?:\n {8,}\S.*)*)", re.MULTILINE)
# The page describes these once, in its own words.
COMMON = re.compile(r"-h, --help|help$|--(format|http-addr|token-file|ca-file) ")

# The names and texts of the arguments of one command.
Options = list[tuple[str, str]]


def short_help(swim: Path, words: list[str]) -> str:
    """Returns what `-h` prints, with the name `swim` whatever the file is called."""
    command = ["swim", *words, "-h"]
    return subprocess.check_output(command, executable=swim, env=environment(), encoding="utf-8")


def entries(section: str) -> list[tuple[str, str]]:
    """Returns the names and texts of a section, without the common ones."""
    found = [(name, " ".join(text.split())) for name, text in ENTRY.findall(section)]
    if not found:
        raise ValueError(f"this part of the help has an unknown form:\n{section}")
    return [(name, text) for name, text in found if not COMMON.match(name)]


def arguments(command: str, options: Options, earlier: dict[str, Options]) -> str:
    """Returns the table of a command's arguments, or a link if an `earlier` command has them."""
    if command == "agent":
        return "[Configuration](configuration.md) lists its options.\n\n"
    if not options:
        return ""
    if set(options) <= set(earlier.get("agent", [])):
        flags = ", ".join(f"`{name.split()[0]}`" for name, _ in options)
        return paragraph(f"It has these [options of the agent](configuration.md): {flags}.")
    same = [name for name in earlier if earlier[name] == options]
    # A link would be no shorter than a single row.
    if same and len(options) > 1:
        anchor = same[0].replace(" ", "-")
        return paragraph(f"It has the arguments of [`swim {same[0]}`](#swim-{anchor}).")
    return table(["argument", "meaning"], ((f"`{name}`", it) for name, it in options))


def describe(swim: Path, words: list[str], earlier: dict[str, Options]) -> str:
    """Returns the sections of a command and its subcommands, and adds them to `earlier`."""
    about, usage, *blocks = short_help(swim, words).split("\n\n")
    subcommands: list[str] = []
    options: Options = []
    notes: list[str] = []
    for block in blocks:
        section = SECTION.fullmatch(block.rstrip("\n") + "\n")
        if notes or not section:
            notes.append(block.rstrip("\n"))
        elif section[1] == "Commands":
            subcommands = [name for name, _ in entries(section[2])]
        else:
            options += entries(section[2])

    text = f"{'#' * (len(words) + 2)} swim {' '.join(words)}\n\n" + paragraph(about + ".")
    text += "```text\n" + "\n\n".join([usage, *notes]) + "\n```\n\n"
    command = " ".join(words)
    text += arguments(command, options, earlier)
    earlier[command] = options
    return text + "".join(describe(swim, [*words, it], earlier) for it in subcommands)


def markdown(swim: Path) -> str:
    """Returns a table of all commands, and then their sections in the groups of the help."""
    rows: list[tuple[str, str]] = []
    sections = ""
    earlier: dict[str, Options] = {}
    for group, section in SECTION.findall(short_help(swim, [])):
        if group == "Options":
            continue
        sections += f"## {group}\n\n"
        for name, about in entries(section):
            rows.append((f"[`{name}`](#swim-{name})", about + "."))
            sections += describe(swim, [name], earlier)
    return "## All commands\n\n" + table(["command", "purpose"], rows) + sections
