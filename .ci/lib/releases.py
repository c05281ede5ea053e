"""The releases whose programs, data and agents must keep working, and their sources.

As a program, this builds the last release and prints the path of its `swim`.
"""

from __future__ import annotations

import argparse
import shutil
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from lib.cargo import (
    FEATURES_PACKAGE,
    ROOT,
    TARGET,
    cargo,
    packages,
    write_features_package,
    write_workspace,
)

FIRST_CRATES = ("swim-core", "swim-wire", "swim-transport", "swim-agent")
SECOND_CRATES = (*FIRST_CRATES, "swim-quic", "swim-cluster")
THIRD_CRATES = (*SECOND_CRATES, "swim-node", "swim-kv", "swim-catalog")
FOURTH_CRATES = (*THIRD_CRATES, "swim-admin", "swim-handlers", "swim-cli")
NAMED = ("swim_cluster::Node::shutdown", "swim_cluster::Node::change_metadata")


@dataclass(frozen=True)
class Release:
    """A commit that was released, and its libraries."""

    version: str
    commit: str
    crates: tuple[str, ...]
    # Variants of `GossipMessage` that a later release added (CHANGELOG.md, 0.2.0).
    # These are the only accepted breaks.
    later_variants: tuple[str, ...] = ()
    # The hidden items that must stay, because the manual names them. With None, all must stay.
    kept_hidden: tuple[str, ...] | None = None

    @property
    def folder(self) -> Path:
        """The place of everything that is made from this release."""
        return TARGET / "released" / self.version

    def is_since(self, version: str) -> bool:
        """Returns true if this is that release or a later one."""
        return [*map(int, self.version.split("."))] >= [*map(int, version.split("."))]

    def unpack(self, name: str) -> Path:
        """Writes the files of the release to a new folder, as a workspace of its libraries."""
        source = self.folder / name
        shutil.rmtree(source, ignore_errors=True)
        source.mkdir(parents=True)
        archive = subprocess.check_output(["git", "archive", self.commit], cwd=ROOT)
        # With the times of the commit, Cargo could take other builds of these paths for current.
        subprocess.run(["tar", "-xm", "-C", source], input=archive, check=True)
        write_workspace(source, self.crates)
        print(f"release {self.version}: built with today's lock file and profile", file=sys.stderr)
        return source

    def build(self) -> Path:
        """Builds the programs of the release unless they are there, and returns its `swim`."""
        program = self.folder / "swim"
        if program.exists():
            return program
        source = self.unpack("source")
        # A build reuses the dependencies of `cargo test`, and not those of the linter.
        tested = packages(ROOT, only_default=True).values()
        write_features_package(source / FEATURES_PACKAGE, tested)
        # Under their own names, the programs would replace those of the checkout.
        manifest = source / "swim-agent/Cargo.toml"
        manifest.write_text(manifest.read_text("utf-8").replace('= "swim"', '= "old"'), "utf-8")
        if self.is_since("0.3.0"):
            shutil.copy(ROOT / "swim-quic/examples/shout.rs", source / "swim-quic/examples/old.rs")
            cargo(source, "build", "--workspace", "--bin=old", "--example=old")
            shutil.move(TARGET / "debug/examples/old", self.folder / "shout")
        else:
            cargo(source, "build", "--workspace", "--bin=old")
        shutil.move(TARGET / "debug/old", program)
        return program


RELEASES = (
    Release(
        "0.1.0",
        "6e0e9b35f8138c263d837b14d6e462a57b9503aa",
        FIRST_CRATES,
        later_variants=("Reachability", "Signatures"),
    ),
    Release("0.2.0", "b25c57971cb3f9208cdb2cf1156672a6662fc262", SECOND_CRATES),
    Release("0.3.0", "fea295480fdf279a10d92a1aeb03e14a61d16691", THIRD_CRATES),
    Release("0.4.0", "77b81af75edb468cc2c082b097037d3f5df243ac", FOURTH_CRATES, kept_hidden=NAMED),
    Release("0.5.0", "ebc2c1e224b16404eaf8936e52d0807fbc2c289e", FOURTH_CRATES, kept_hidden=NAMED),
    Release("0.6.0", "0aeb667c1f9aa06726d02ebd8e7a0e0815482e91", FOURTH_CRATES, kept_hidden=NAMED),
    Release("0.7.0", "f3f463b2b92724aff41ef4a4c09b40de49478724", FOURTH_CRATES, kept_hidden=NAMED),
    Release("0.8.0", "7a73ce559f5414120ca9f316afada91401303df5", FOURTH_CRATES, kept_hidden=NAMED),
    Release("0.9.0", "c53c85aa6ea2ba9a2dbdd355ca84a14832ce04bf", FOURTH_CRATES, kept_hidden=NAMED),
)


def from_arguments(description: str | None) -> Sequence[Release]:
    """Returns the releases that the command line asks for."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--older", action="store_true", help="check all releases but the last")
    return RELEASES[:-1] if parser.parse_args().older else RELEASES[-1:]


if __name__ == "__main__":
    print(RELEASES[-1].build())
