"""Collects the licence texts of everything that is linked into the program."""

from __future__ import annotations

import json
import re
import subprocess
from collections import defaultdict
from pathlib import Path

LICENCE_FILE = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)
# A static program contains the C library too. These are the places of its licence on Debian.
C_LIBRARIES = {
    "linux-musl": ("musl", Path("/usr/share/doc/musl/copyright")),
    "linux-gnu": ("glibc", Path("/usr/share/doc/libc6/copyright")),
}
HEADING = """\
The program swim contains the following software of others, and Rust's standard library, which is
under MIT or Apache-2.0. Each text stands once, after the list of the packages that have it.
"""


def linked_packages(root: Path, target: str) -> list[dict[str, str]]:
    """Returns what `cargo metadata` knows about the dependencies of the program."""

    def cargo(*arguments: str) -> str:
        return subprocess.check_output(["cargo", *arguments, "--locked"], cwd=root).decode()

    edges = "--edges=normal,no-proc-macro"
    tree = cargo("tree", "--package=swim-agent", edges, "--prefix=none", f"--target={target}")
    linked = {" ".join(line.split()[:2]) for line in tree.splitlines()}
    metadata = json.loads(cargo("metadata", "--format-version=1", f"--filter-platform={target}"))
    return [
        package
        for package in metadata["packages"]
        if package["source"] and f"{package['name']} v{package['version']}" in linked
    ]


def collect(root: Path, target: str) -> str:
    """Returns the contents of the file THIRD-PARTY-LICENSES."""
    users: defaultdict[str, list[str]] = defaultdict(list)
    for package in linked_packages(root, target):
        name = f"{package['name']} {package['version']} ({package['license']})"
        folder = Path(package["manifest_path"]).parent
        files = [it for it in folder.iterdir() if it.is_file() and LICENCE_FILE.match(it.name)]
        for file in sorted(files):
            users[file.read_text("utf-8", "replace").strip()].append(name)
        if not files:
            users[f"The package has no licence file. See {package['repository']}"].append(name)
    for system, (library, file) in C_LIBRARIES.items():
        if target.endswith(system):
            if not file.is_file():
                raise SystemExit(f"error: the licence of {library} is not at {file}")
            users[file.read_text("utf-8").strip()].append(library)
    parts = [HEADING, *("\n".join(names) + f"\n\n{text}\n" for text, names in users.items())]
    return f"\n{'=' * 100}\n".join(parts)
