"""Builds the images that the nodes import, under the names that the manual uses."""

from __future__ import annotations

import hashlib
import json
import os
import re
import shutil
import subprocess
import tarfile
import tempfile
from pathlib import Path

from lib.cargo import ROOT, Json

PAUSE = "localhost/pause:1"
BUSYBOX = "busybox:1.37"


def installed(name: str) -> Path:
    found = shutil.which(name)
    assert found, f"{name} is missing"
    return Path(found)


def add_program(root: Path, program: Path, path: str) -> None:
    """Copies a program into a file tree, with the libraries that it needs."""
    libraries = subprocess.run(["ldd", program], capture_output=True, text=True).stdout
    files = {path: program} | {it[1:]: Path(it) for it in re.findall(r"/\S+", libraries)}
    for place, file in files.items():
        (root / place).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, root / place)


def write(folder: Path, name: str, root: Path, settings: Json) -> None:
    """Writes a file tree as an image, in the format of `docker save`."""
    with tempfile.TemporaryDirectory(dir=folder) as temporary:
        parts = Path(temporary)
        with tarfile.open(parts / "layer.tar", "w") as layer:
            for entry in root.iterdir():
                layer.add(entry, entry.name)
        digest = hashlib.sha256((parts / "layer.tar").read_bytes()).hexdigest()
        config = {
            "architecture": subprocess.getoutput("dpkg --print-architecture"),
            "os": "linux",
            "config": settings,
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
        }
        manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
        (parts / "config.json").write_text(json.dumps(config))
        (parts / "manifest.json").write_text(json.dumps(manifest))
        with tarfile.open(folder / (re.sub(r"\W", "-", name) + ".tar"), "w") as image:
            for part in parts.iterdir():
                image.add(part, part.name)


def write_agent(folder: Path, program: Path, manifest: str) -> None:
    """Writes the image that a manifest names, with the settings of the Containerfile."""
    text = (ROOT / "deploy/Containerfile").read_text()
    last = dict(re.findall(r"(?m)^([A-Z]+) (.*)", text))
    settings = {
        "Entrypoint": json.loads(last["ENTRYPOINT"]),
        "Cmd": json.loads(last["CMD"]),
        "Env": last["ENV"].split(),
        "User": last["USER"],
        "Volumes": {last["VOLUME"]: {}},
        "StopSignal": last["STOPSIGNAL"],
    }
    root = Path(tempfile.mkdtemp(dir=folder))
    add_program(root, program, "usr/local/bin/swim")
    state = root / last["VOLUME"].lstrip("/")
    state.mkdir(0o700, parents=True)
    os.chown(state, *map(int, last["USER"].split(":")))
    write(folder, re.findall(r"image: (\S+)", manifest)[0], root, settings)


def write_program(folder: Path, name: str, program: Path) -> None:
    root = Path(tempfile.mkdtemp(dir=folder))
    add_program(root, program, "program")
    write(folder, name, root, {"Entrypoint": ["/program"]})


def write_busybox(folder: Path) -> None:
    """Also writes the image of the process that keeps a pod's namespaces."""
    root = Path(tempfile.mkdtemp(dir=folder))
    add_program(root, installed("busybox"), "bin/busybox")
    (root / "tmp").mkdir()
    for applet in ("sh", "sleep", "httpd", "nslookup", "wget"):
        (root / "bin" / applet).symlink_to("busybox")
    write(folder, BUSYBOX, root, {"Env": ["PATH=/bin"]})
    write(folder, PAUSE, root, {"Entrypoint": ["/bin/sleep", "999d"], "User": "65535:65535"})
