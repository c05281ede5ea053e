"""Copies the shipped crates into a workspace in which they have their names on crates.io.

Only the packages are renamed. Libraries and the keys of dependencies keep their names, so the
sources, the features and the log targets are those of the repository.
"""

from __future__ import annotations

import graphlib
import json
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

CRATES_IO = "crates-io"
# On crates.io, the names on the left belong to other projects.
RENAMED = {"swim-core": "swim-cluster-core", "swim-util": "swim-cluster-util"}
# The READMEs of the crates have this in place of an address.
GIT_URL = '"URL of the swim repository"'


@dataclass(frozen=True)
class Crate:
    """A package under its published name."""

    name: str
    version: str
    description: str


def shipped(workspace: Path) -> dict[str, Any]:
    """Returns Cargo's metadata of the packages that are published, each after its dependencies."""
    command = ["cargo", "metadata", "--no-deps", "--format-version", "1"]
    listed = json.loads(subprocess.check_output(command, cwd=workspace))["packages"]
    packages = {it["name"]: it for it in listed if it["publish"] is None}
    # A registry must have the dev-dependencies too, but Cargo drops those without a version.
    graph = {
        name: [it["name"] for it in package["dependencies"] if "path" in it and it["req"] != "*"]
        for name, package in packages.items()
    }
    return {name: packages[name] for name in graphlib.TopologicalSorter(graph).static_order()}


def replace(file: Path, pattern: str, new: str) -> None:
    """Replaces the matches of a pattern that starts a line. The file must have one."""
    text, count = re.subn(f"^{pattern}", new, file.read_text("utf-8"), flags=re.M)
    if not count:
        sys.exit(f"error: {file.parent.name}/{file.name} has no line that matches {pattern}")
    file.write_text(text, "utf-8")


def published_readme(text: str, version: str) -> str:
    """Returns a README that leads to the published packages, and not to git or other projects."""
    text = text.replace(f'git = {GIT_URL}, rev = "COMMIT"', f'version = "{version}"')
    text = text.replace(f"--git {GIT_URL} ", "")
    for old, new in RENAMED.items():
        text = re.sub(rf"\b{old}\b(?!/)", new, text)
        hint = f"Your code imports this crate as `{old.replace('-', '_')}`."
        text = re.sub(rf"^On crates.io, the name `{new}`(.+\n)+", f"{hint}\n", text, flags=re.M)
    return text


def write_renamed(root: Path, out: Path, registry: str = CRATES_IO) -> list[Crate]:
    """Writes the workspace from the files that git tracks. Returns its crates in upload order."""
    packages = shipped(root)
    folders = {
        name: Path(it["manifest_path"]).parent.relative_to(root.resolve()).as_posix()
        for name, it in packages.items()
    }
    command = ["git", "ls-files", "-z", "Cargo.toml", "Cargo.lock", *folders.values()]
    for file in subprocess.check_output(command, cwd=root, encoding="utf-8").split("\0")[:-1]:
        (out / file).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(root / file, out / file)

    workspace = out / "Cargo.toml"
    members = json.dumps(list(folders.values()))
    replace(workspace, r"((default-)?members) = \[[^]]*\]", rf"\1 = {members}")
    for old, new in RENAMED.items():
        manifest = out / folders[old] / "Cargo.toml"
        replace(manifest, f'name = "{old}"', f'name = "{new}"')
        replace(manifest, r"\[lib\]", f'[lib]\nname = "{old.replace("-", "_")}"')
        replace(workspace, rf"{old} = \{{", rf'\g<0> package = "{new}",')
        replace(out / "Cargo.lock", f'(name = | )"{old}"', rf'\1"{new}"')
    for name, package in packages.items():
        if registry != CRATES_IO:
            replace(workspace, rf"{name} = \{{", rf'\g<0> registry = "{registry}",')
        readme = out / folders[name] / "README.md"
        readme.write_text(published_readme(readme.read_text("utf-8"), package["version"]), "utf-8")
    return [Crate(name, it["version"], it["description"]) for name, it in shipped(out).items()]


def link_repository(workspace: Path, url: str) -> None:
    """Makes the page of each crate link to the repository."""
    for package in shipped(workspace).values():
        manifest = Path(package["manifest_path"])
        replace(manifest, r"\[package\]", f'[package]\nrepository = "{url}"')
