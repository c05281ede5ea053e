"""Runs cargo-semver-checks. It is built at the first use, and kept in the user's cache folder.

As a program, this only builds it, and prints its path.
"""

from __future__ import annotations

import copy
import json
import os
import subprocess
import tempfile
from pathlib import Path

from lib.cargo import Json

VERSION = "0.52.0"
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "swim-ci"


def program() -> Path:
    """Returns the program, and builds it if it is missing."""
    root = CACHE / f"cargo-semver-checks-{VERSION}"
    program = root / "bin/cargo-semver-checks"
    if not program.exists():
        print(f"building cargo-semver-checks {VERSION} in {root}", flush=True)
        root.mkdir(parents=True, exist_ok=True)
        command = ["cargo", "install", "--quiet", "--locked", "--debug", "--root", str(root)]
        # Its own profile optimizes all dependencies, which takes three times as long.
        for setting in ("debug=false", "incremental=false", 'package."*".opt-level=0'):
            command += ["--config", f"profile.dev.{setting}"]
        with tempfile.TemporaryDirectory(dir=root) as builds:
            command += ["--target-dir", builds, f"cargo-semver-checks@{VERSION}"]
            subprocess.run(command, check=True)
    return program


def add_private_field(api: Json, struct: Json) -> None:
    """Gives a struct one private field if rustdoc has left some out."""
    kind = struct["inner"]["struct"]["kind"]
    if kind == "unit":
        return
    fields = kind["tuple"] if "tuple" in kind else kind["plain"]["fields"]
    if None in fields or kind.get("plain", {}).get("has_stripped_fields"):
        number = max(map(int, api["index"].keys() | api["paths"].keys())) + 1
        field = {"id": number, "name": "private", "visibility": "crate", "attrs": []}
        api["index"][str(number)] = struct | field | {"inner": {"struct_field": "infer"}}
        fields.append(number)


def prepared(api: Json) -> Json:
    """Returns an API without what makes the program report changes that break nothing."""
    api = copy.deepcopy(api)
    for item in list(api["index"].values()):
        if "struct" in item["inner"]:
            add_private_field(api, item)
        # An item that is hidden now still works for the programs of the release.
        item["attrs"] = [it for it in item["attrs"] if it != {"other": "#[doc(hidden)]"}]
        ids = item["inner"].get("enum", {}).get("variants", [])
        variants = [api["index"][str(id)]["inner"]["variant"] for id in ids]
        # An enum with fields cannot be cast to a number, so the order of its variants is free.
        if any(variant["kind"] != "plain" for variant in variants):
            for variant in variants:
                variant["discriminant"] = {"expr": "0", "value": "0"}
    return api


def compare(released: Json, today: Json) -> tuple[bool, str]:
    """Returns whether today's API needs no new major version, and the report."""
    with tempfile.TemporaryDirectory() as folder:
        command: list[str | Path] = [program(), "semver-checks", "--release-type", "minor"]
        for name, api in (("baseline", released), ("current", today)):
            file = Path(folder, f"{name}.json")
            file.write_text(json.dumps(prepared(api)), "utf-8")
            command += [f"--{name}-rustdoc", file]
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    return done.returncode == 0, done.stdout


if __name__ == "__main__":
    print(program())
