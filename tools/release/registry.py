"""Asks a registry which crates it lacks, and uploads them within its rate limit.

All requests go through Cargo, which has the token. The registry is the only record of progress, so
a run can resume on any machine.
"""

from __future__ import annotations

import re
import subprocess
import sys
import time
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from pathlib import Path

from crates import Crate

# After five new crates, crates.io accepts one in this time.
DEFAULT_WAIT_SECONDS = 600
# A clock that is ahead must not cause a flood of uploads.
MIN_WAIT_SECONDS = 15


def seconds_to_wait(error: str, now: float) -> float | None:
    """Returns the wait that an error of Cargo asks for, or None if it is no rate limit."""
    if not re.search(r"\b(status|got) 429\b", error):
        return None
    date = re.search(r"try again after (\w+, \d+ \w+ \d+ [\d:]+ GMT)", error)
    if not date:
        return DEFAULT_WAIT_SECONDS
    # The date is rounded down to a second.
    return max(parsedate_to_datetime(date[1]).timestamp() + 1 - now, MIN_WAIT_SECONDS)


@dataclass(frozen=True)
class Registry:
    """A registry by its name in Cargo's configuration, and the workspace to publish there."""

    name: str
    workspace: Path

    def cargo(self, *words: str) -> str:
        """Returns the output of a command. Its exception has Cargo's messages."""
        command = ["cargo", *words, "--registry", self.name, "--color", "never"]
        return subprocess.check_output(
            command, cwd=self.workspace, stderr=subprocess.PIPE, encoding="utf-8"
        )

    def info(self, spec: str) -> str | None:
        """Describes `NAME` or `NAME@VERSION`, if the registry has it."""
        try:
            return self.cargo("info", spec)
        except subprocess.CalledProcessError as error:
            if f"could not find `{spec}`" in error.stderr:
                return None
            raise

    def owners(self, crate: Crate) -> set[str]:
        """Returns the owners of a name. A free name has none."""
        if self.info(crate.name) is None:
            return set()
        return set(self.cargo("owner", "--list", crate.name).splitlines())

    def missing(self, crates: list[Crate]) -> list[Crate]:
        """Returns the crates that are not published. Exits if another project has a name.

        Cargo cannot say whose token it has. So the owners of the first crate count as us: if they
        are not, the first upload fails and nothing is published.
        """
        owners = {crate: self.owners(crate) for crate in crates}
        missing = []
        for crate in crates:
            published = self.info(f"{crate.name}@{crate.version}") if owners[crate] else None
            has_other_owners = owners[crate] and owners[crate].isdisjoint(owners[crates[0]])
            if has_other_owners or (published and crate.description not in published):
                sys.exit(
                    f"error: {crate.name} belongs to {', '.join(sorted(owners[crate]))}: "
                    "choose a free name in RENAMED of tools/release/crates.py"
                )
            if not published:
                missing.append(crate)
        return missing

    def upload(self, crate: Crate) -> None:
        """Publishes a crate without building it. Cargo then waits until the index lists it."""
        while True:
            try:
                self.cargo("publish", "--package", crate.name, "--no-verify", "--allow-dirty")
                return
            except subprocess.CalledProcessError as error:
                seconds = seconds_to_wait(error.stderr, time.time())
                if seconds is None:
                    raise
            print(f"{crate.name}: rate limit, next attempt in {seconds:.0f} s", flush=True)
            time.sleep(seconds)
