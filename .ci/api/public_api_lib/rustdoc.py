"""Reads the API of a workspace from rustdoc's JSON, as if all its libraries were one crate.

cargo-semver-checks looks at one crate at a time. It reports an item that has moved to another
crate as removed, although a re-export keeps its path, and it does not compare that item. Here each
library becomes a module of one crate, so that all re-exports are local.
"""

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from lib.cargo import TARGET, Json, cargo

# Keys whose numbers are the IDs of items.
ID_KEYS = {"id", "parent", "items", "impls", "variants", "fields", "implementations", "tuple"}
# Private items are left out, because rustdoc takes several times as long with them.
OPTIONS = "-Z unstable-options --output-format json --cap-lints allow --document-hidden-items"


def write_wrapper() -> Path:
    """Writes a rustdoc that has the unstable JSON output, whatever its channel.

    Its variable is set for rustdoc alone: cargo would build every dependency anew.
    """
    rustup = ["rustup", "which", "rustdoc"]
    rustdoc = subprocess.check_output(rustup, text=True).strip() if shutil.which("rustup") else None
    wrapper = TARGET / "public-api/rustdoc"
    wrapper.parent.mkdir(parents=True, exist_ok=True)
    wrapper.write_text(f'#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec {rustdoc or "rustdoc"} "$@"\n')
    wrapper.chmod(0o755)
    return wrapper


def read(workspace: Path, crates: Iterable[str], *options: str) -> Json:
    """Returns the API of these libraries with all their features."""
    files = [TARGET / "doc" / f"{crate.replace('-', '_')}.json" for crate in crates]
    # Cargo would take those of another version for current ones.
    for file in files:
        file.unlink(missing_ok=True)
    arguments = ["--workspace", "--lib", "--no-deps", "--all-features", *options]
    cargo(workspace, "doc", *arguments, RUSTDOC=str(write_wrapper()), RUSTDOCFLAGS=OPTIONS)
    return merge([json.loads(file.read_text("utf-8")) for file in files])


def renumber(node: Any, new_id: Callable[[int], int], key: str = "") -> Any:
    """Returns a copy of a part of the JSON with other IDs."""
    if isinstance(node, dict):
        return {name: renumber(value, new_id, name) for name, value in node.items()}
    if isinstance(node, list):
        return [renumber(value, new_id, key) for value in node]
    return new_id(node) if key in ID_KEYS and isinstance(node, int) else node


def merge(crates: list[Json]) -> Json:
    """Returns one crate that has each of these as a module."""
    names = [crate["index"][str(crate["root"])]["name"] for crate in crates]
    numbers = dict.fromkeys(names, 0)
    merged: Json = crates[0] | {"root": 0, "index": {}, "paths": {}, "external_crates": {}}
    ids: dict[tuple[object, ...], int] = {}
    modules = []
    for name, crate in zip(names, crates):
        new_crate_id = {0: 0}
        for old, other in crate["external_crates"].items():
            number = new_crate_id[int(old)] = numbers.setdefault(other["name"], len(numbers))
            if number:
                merged["external_crates"][str(number)] = other

        def new_id(old: int) -> int:
            # All crates know an item by the path of its definition.
            summary = crate["paths"].get(str(old))
            key = (summary["kind"], *summary["path"]) if summary else (name, old)
            return ids.setdefault(key, len(ids) + 1)

        for old, summary in crate["paths"].items():
            crate_id = new_crate_id[summary["crate_id"]]
            merged["paths"][str(new_id(int(old)))] = summary | {"crate_id": crate_id}
        for item in crate["index"].values():
            crate_id = new_crate_id[item["crate_id"]]
            # rustdoc copies foreign traits, also those that another of these crates defines.
            if crate_id or not item["crate_id"]:
                item = renumber(item, new_id) | {"crate_id": crate_id, "docs": None, "links": {}}
                merged["index"][str(item["id"])] = item
        modules.append(merged["index"][str(new_id(crate["root"]))])
    for module in modules:
        module["inner"]["module"]["is_crate"] = False
    root = {"is_crate": True, "is_stripped": False, "items": [module["id"] for module in modules]}
    merged["index"]["0"] = modules[0] | {"id": 0, "name": "swim", "inner": {"module": root}}
    merged["paths"]["0"] = {"crate_id": 0, "path": ["swim"], "kind": "module"}
    return merged
