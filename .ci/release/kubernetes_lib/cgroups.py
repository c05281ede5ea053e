"""Makes cgroups (v1) below those of this process, whose limits so stay in force."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lab import wait

MOUNTS = Path("/sys/fs/cgroup")


def own() -> dict[str, Path]:
    """Returns the cgroup of this process in each hierarchy, by the hierarchy's mount option."""
    lines = (it.split(":", 2) for it in Path("/proc/self/cgroup").read_text().splitlines())
    return {
        option: MOUNTS / option.removeprefix("name=") / path.lstrip("/")
        for _, option, path in lines
        if option
    }


def remove(cgroup: Path) -> bool:
    for folder, _, _ in os.walk(cgroup, topdown=False):
        os.rmdir(folder)
    return True


@contextmanager
def children(name: str) -> Iterator[None]:
    """Adds a cgroup of this name to each hierarchy. At the end, it waits for their processes."""
    made = []
    try:
        for parent in own().values():
            (parent / name).mkdir()
            made.append(parent / name)
            # A cpuset starts without processors and memory, and then accepts no process.
            if (parent / "cpuset.cpus").exists():
                for file in ("cpuset.cpus", "cpuset.mems"):
                    (parent / name / file).write_text((parent / file).read_text())
                (parent / name / "cgroup.clone_children").write_text("1")
        yield
    finally:
        for cgroup in made:
            wait(f"{cgroup} is removed", lambda: remove(cgroup), ignore=(OSError,))


def enter(name: str) -> None:
    """Moves this process into the cgroups that `children` has made."""
    for parent in own().values():
        (parent / name / "cgroup.procs").write_text("0")
