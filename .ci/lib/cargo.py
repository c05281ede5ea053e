"""Runs Cargo on temporary workspaces that use the dependencies that this checkout has built.

Cargo builds a dependency again if its version, profile or features differ. So each temporary
workspace gets the lock file and the profile of the checkout, and an empty package that asks for
the same features.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import tomllib
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent.parent
TARGET = (ROOT / os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
FEATURES_PACKAGE = "same-features"

Json = dict[str, Any]


def cargo(workspace: Path, command: str, *arguments: str, **variables: str) -> None:
    """Runs a command on a workspace, with the `.cargo/config.toml` of the checkout."""
    manifest = ["--manifest-path", str(workspace / "Cargo.toml")]
    environment = os.environ | {"CARGO_TARGET_DIR": str(TARGET)} | variables
    words = ["cargo", command, "--quiet", *manifest, *arguments]
    subprocess.run(words, cwd=ROOT, env=environment, check=True)


def program_of_checkout() -> Path:
    """Returns the program that the variable SWIM names, or else builds one as `cargo test` does."""
    if not os.environ.get("SWIM"):
        cargo(ROOT, "build", "--bin", "swim", "--examples")
    return Path(os.environ.get("SWIM") or TARGET / "debug/swim").resolve()


def packages(workspace: Path, *, only_default: bool = False) -> dict[str, Json]:
    """Returns what the manifests of a workspace declare, by package."""
    command = ["cargo", "metadata", "--no-deps", "--format-version", "1", "--manifest-path"]
    metadata = json.loads(subprocess.check_output([*command, workspace / "Cargo.toml"]))
    members = metadata["workspace_default_members" if only_default else "workspace_members"]
    return {it["name"]: it for it in metadata["packages"] if it["id"] in members}


def shipped_crates(workspace: Path = ROOT) -> list[str]:
    """Returns the packages of a workspace that are published."""
    found = packages(workspace)
    return [it for it in found if found[it]["publish"] is None and it != FEATURES_PACKAGE]


def shipped_folders(workspace: Path) -> list[str]:
    """Returns the folders of the packages that are published."""
    found = packages(workspace)
    return [str(Path(found[it]["manifest_path"]).parent) for it in shipped_crates(workspace)]


def write_manifest(folder: Path, manifest: Mapping[str, Any]) -> None:
    """Writes a `Cargo.toml`, each of its tables on one line."""

    def toml(value: Any) -> str:
        if isinstance(value, dict):
            pairs = (f"{json.dumps(key)} = {toml(item)}" for key, item in value.items())
            return "{ " + ", ".join(pairs) + " }"
        if isinstance(value, list):
            return "[" + ", ".join(map(toml, value)) + "]"
        return json.dumps(value)

    folder.mkdir(parents=True, exist_ok=True)
    lines = [f"{key} = {toml(value)}\n" for key, value in manifest.items()]
    (folder / "Cargo.toml").write_text("".join(lines), "utf-8")


def add_dependency(manifest: Json, dependency: Json, table: str = "dependencies") -> Json:
    """Adds a dependency as `cargo metadata` lists it, and returns its entry. Features add up."""
    if dependency["target"]:
        manifest = manifest.setdefault("target", {}).setdefault(dependency["target"], {})
    new = {"version": dependency["req"], "features": [], "default-features": False}
    if dependency["rename"]:
        new["package"] = dependency["name"]
    name = dependency["rename"] or dependency["name"]
    entry: Json = manifest.setdefault(table, {}).setdefault(name, new)
    entry["features"] += dependency["features"]
    entry["default-features"] |= dependency["uses_default_features"]
    return entry


def write_features_package(folder: Path, like: Iterable[Json]) -> None:
    """Writes a package that has all foreign dependencies of these packages, with their features."""
    package = {"name": FEATURES_PACKAGE, "edition": "2024"}
    manifest: Json = {"package": package, "lib": {"path": "lib.rs", "test": False}}
    for ours in like:
        forwarded = [word.partition("/") for words in ours["features"].values() for word in words]
        for dependency in ours["dependencies"]:
            if "path" not in dependency:
                more = [feature for name, _, feature in forwarded if name == dependency["name"]]
                entry = add_dependency(manifest, dependency | {"rename": None})
                entry["features"] += filter(None, more)
    write_manifest(folder, manifest)
    (folder / "lib.rs").write_text("")


def write_workspace(folder: Path, members: Iterable[str], **tables: Json) -> None:
    """Makes a folder the workspace of these packages. They inherit from its former manifest."""
    former = folder / "Cargo.toml"
    workspace = tomllib.loads(former.read_text("utf-8"))["workspace"] if former.exists() else {}
    members = [*members, FEATURES_PACKAGE]
    workspace |= {"resolver": "3", "members": members, "default-members": members}
    profile = tomllib.loads((ROOT / "Cargo.toml").read_text("utf-8"))["profile"]["dev"]
    write_manifest(folder, {"workspace": workspace, "profile": {"dev": profile}, **tables})
    write_features_package(folder / FEATURES_PACKAGE, packages(ROOT).values())
    shutil.copy(ROOT / "Cargo.lock", folder)
