"""Finds the checks that the stages run, by the names that promises.txt can give them.

Rust is read as text, so a `cfg` is taken as true. A `cargo test` with a filter, or with an option
that CARGO_TEST lacks, counts as no check.
"""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from lib.cargo import Json, packages

# Prints the steps of all stages. No program is found, so none of them runs.
DRY_RUN = """
source .ci/stages.sh
PATH=/nonexistent
command_not_found_handle() { echo "$*"; }
source() { :; }
step() { case $1 in with_* | optimized) "$@" ;; *) echo "$*" ;; esac; }
for stage in "${default_stages[@]}" "${release_stages[@]}"; do "stage_${stage//-/_}"; done
"""
CARGO_TEST = re.compile(
    r"cargo test( --(package|exclude|config|test|bin)[= ]\S+"
    r"| --(quiet|workspace|lib|tests| --include-ignored))*"
)
JUDGES = (
    "accuracy",
    "agreement",
    "completeness",
    "deliveries",
    "leader",
    "leaves",
    "replacements",
    "revivals",
    "standing",
)
MODULE = re.compile(r"^(?:pub\S* )?mod (\w+);", re.MULTILINE)
FUNCTION = re.compile(r"((?:^ *(?:#\[|//).*\n)+) *(?:async )?fn (\w+)", re.MULTILINE)


def commands(root: Path, text: str) -> Iterator[str]:
    """Yields the unindented commands of a text, and those of the shell scripts that they call."""
    for line in re.findall(r"(?m)^[\w.].*", text.replace("\\\n", "")):
        command = re.sub(r"^((\w+=[^\s{(]*|exec|judged|\S*as-user|\S*python3) )*", "", line)
        yield command
        if command.startswith(".ci/"):
            script = (root / command.split()[0]).read_text()
            if script.startswith("#!/usr/bin/env bash"):
                yield from commands(root, script)


def tested_targets(root: Path, command: str) -> Iterator[Json]:
    """Yields the targets whose tests a `cargo test` runs."""

    def values(option: str) -> list[str]:
        return re.findall(rf"--{option}[= ](\S+)", command)

    if not CARGO_TEST.fullmatch(command):
        return
    known = packages(root, only_default=not re.search("--(workspace|package)", command))
    names = set(values("package") or known) - set(values("exclude"))
    for file in values("config"):
        if runner := re.search(r"(?m)^runner = .*", (root / file).read_text()):
            names &= set(runner[0].replace(")", " ").split())
    runs_all = not re.search(r"--(lib|bin|test)\b", command)
    for target in (it for name in names for it in known[name]["targets"]):
        kind = target["kind"][0]
        is_named = "--lib" in command if kind == "lib" else target["name"] in values(kind)
        if is_named or (runs_all and target["test"]):
            yield target


def rust_tests(file: Path, folder: Path, *, with_ignored: bool) -> Iterator[str]:
    """Yields the tests of a module, and the ends of its path that have a folder."""
    text = file.read_text("utf-8")
    for attributes, name in FUNCTION.findall(text):
        is_test = re.search(r"(?m)^ *#\[(tokio::)?test\b", attributes)
        if is_test and (with_ignored or "#[ignore" not in attributes):
            yield name
            yield from ("/".join(file.parts[it:]) for it in range(len(file.parts) - 1))
    for name in MODULE.findall(text):
        for child in filter(Path.exists, (folder / f"{name}.rs", folder / name / "mod.rs")):
            yield from rust_tests(child, folder / name, with_ignored=with_ignored)


def running_checks(root: Path) -> Iterator[str]:
    """Yields the name of each check that a default stage or a stage before a release runs."""
    steps = subprocess.check_output(["bash", "-ec", DRY_RUN], cwd=root, text=True)
    for command in commands(root, steps):
        program, *arguments = command.split()
        if "/" in program:
            yield from (program, *(f"{program} {it}" for it in arguments if it[0] != "-"))
        for target in tested_targets(root, command):
            file = Path(target["src_path"])
            yield from rust_tests(file, file.parent, with_ignored="--include-ignored" in arguments)
        if folder := re.match(r"-m unittest discover.* -s (\S+)", command):
            for file in (root / folder[1]).glob("*_test.py"):
                yield from re.findall(r"def (test_\w+)", file.read_text("utf-8"))
        if program == ".ci/budgets/search":
            for judge in JUDGES:
                text = (root / f"tools/sim/src/search/judge/{judge}.rs").read_text("utf-8")
                yield from (f"search:{it}" for it in re.findall(r"Kind::(\w+)", text))
