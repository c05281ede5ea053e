"""Reads `.ci/api/accepted-breaks.toml`: what the next release breaks on purpose."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Collection
from typing import Literal

from lib.cargo import ROOT
from lib.releases import LAST

FILE = ".ci/api/accepted-breaks.toml"

Kind = Literal["library", "program"]


def accepted(kind: Kind, changed: Collection[str]) -> set[str]:
    """Returns the changed names that the list accepts. Exits if the list is out of date."""
    listed = tomllib.loads((ROOT / FILE).read_text("utf-8"))
    if listed["since"] != LAST.version:
        raise SystemExit(f'error: empty {FILE}, and set `since = "{LAST.version}"` there')
    changelog = (ROOT / "CHANGELOG.md").read_text("utf-8")
    steps = changelog.partition(f"\n## {LAST.version}\n")[0]
    found = set()
    for entry in listed.get("break", []):
        if entry["step"] not in steps:
            raise SystemExit(f"error: the changelog lacks this step of {FILE}: {entry['step']}")
        for pattern in entry.get(kind, []):
            names = {name for name in changed if re.fullmatch(pattern, name)}
            if not names:
                raise SystemExit(f"error: {FILE} accepts {pattern}, which has not changed")
            found |= names
    return found
