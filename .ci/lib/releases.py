"""The releases whose programs, data and agents must keep working, and their sources."""

from __future__ import annotations

import shutil
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

from lib.cargo import ROOT, TARGET, write_workspace

FIRST_CRATES = ("swim-core", "swim-wire", "swim-transport", "swim-agent")
SECOND_CRATES = (*FIRST_CRATES, "swim-quic", "swim-cluster")
THIRD_CRATES = (*SECOND_CRATES, "swim-node", "swim-kv", "swim-catalog")


@dataclass(frozen=True)
class Release:
    """A commit that was released, and its libraries."""

    version: str
    commit: str
    crates: tuple[str, ...]
    # Variants of `GossipMessage` that a later release added (docs/upgrading.md). These are the only
    # accepted breaks.
    later_variants: tuple[str, ...] = ()
    # The hidden items that must stay, because the manual names them. With None, all must stay.
    kept_hidden: tuple[str, ...] | None = None
    # Tests that use other hidden items, each with their names. Without names, the whole file is
    # about such items.
    hidden_uses: dict[str, tuple[str, ...]] = field(default_factory=dict)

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
        print(f"release {self.version}: built with today's lock file and profile", flush=True)
        return source


RELEASES = (
    Release(
        "0.1.0",
        "6e0e9b35f8138c263d837b14d6e462a57b9503aa",
        FIRST_CRATES,
        later_variants=("Reachability", "Signatures"),
    ),
    Release("0.2.0", "b25c57971cb3f9208cdb2cf1156672a6662fc262", SECOND_CRATES),
    Release("0.3.0", "fea295480fdf279a10d92a1aeb03e14a61d16691", THIRD_CRATES),
    Release(
        "0.4.0",
        "77b81af75edb468cc2c082b097037d3f5df243ac",
        (*THIRD_CRATES, "swim-admin", "swim-handlers", "swim-cli"),
        kept_hidden=("swim_cluster::Node::shutdown", "swim_cluster::Node::change_metadata"),
        hidden_uses={
            "swim-catalog/tests/it/choice.rs": ("avoided",),
            "swim-catalog/tests/it/edits.rs": ("limit_checks",),
            "swim-catalog/tests/it/reasons.rs": ("dead_listings",),
            "swim-catalog/tests/it/storage.rs": ("start_before", "check_configuration"),
            "swim-cluster/tests/it/firewalls.rs": ("Kind", "Seq"),
            "swim-cluster/tests/it/kv_large.rs": ("views",),
            "swim-cluster/tests/it/support/mod.rs": ("Kind",),
            "swim-core/tests/it/detection/crash.rs": (),
            "swim-wire/tests/it/kinds.rs": (),
        },
    ),
)
