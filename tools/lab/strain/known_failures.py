"""Matches violations with the list in `known_failures.toml`."""

from __future__ import annotations

import math
import re
import tomllib
from dataclasses import dataclass
from pathlib import Path

from lab.strain.checker.violation import Violation


@dataclass(frozen=True)
class KnownFailure:
    name: str
    description: str
    kinds: list[str]
    during: list[str]
    text: str
    longest: float = math.inf

    def matches(self, violation: Violation) -> bool:
        return (
            violation.kind in self.kinds
            and all(violation.during & set(it.split("|")) for it in self.during)
            and re.search(self.text, violation.text) is not None
            and violation.until - violation.at <= self.longest
        )


def load() -> list[KnownFailure]:
    entries = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
    return [KnownFailure(name, **entry) for name, entry in entries.items()]
