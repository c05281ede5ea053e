"""Packs programs that are already built into the files of a release."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

from lib.cargo import ROOT, TARGET, program_of_checkout
from lib.releases import LAST

NEW = TARGET / "ci/host"
OLD, OLD_SOURCE = LAST.folder / "packages", LAST.folder / "checkout"
# The command line of tools/release/build would compile the program again.
PACK = """
import pathlib, runpy, sys
out = pathlib.Path(sys.argv[1])
runpy.run_path(sys.argv[2])["package"](out / "swim", "x86_64-unknown-linux-gnu", out)
"""


def pack(source: Path, program: Path, out: Path) -> None:
    """Uses the scripts and the folder deploy/ of these sources."""
    shutil.rmtree(out, ignore_errors=True)
    out.mkdir(parents=True)
    subprocess.run(["strip", "-o", out / "swim", program], check=True)
    build = source / "tools/release/build"
    command: list[str | Path] = [sys.executable, "-c", PACK, out, build]
    quickly = os.environ | {"DPKG_DEB_COMPRESSOR_LEVEL": "1"}
    subprocess.run(command, cwd=build.parent, env=quickly, umask=0o022, check=True)


def build() -> None:
    """Writes the files of the checkout to NEW, and those of the last release to OLD."""
    pack(ROOT, program_of_checkout(), NEW)
    # This file is written last.
    if (OLD / "SHA256SUMS").exists():
        return
    OLD_SOURCE.mkdir(parents=True, exist_ok=True)
    archive = subprocess.check_output(["git", "archive", LAST.commit], cwd=ROOT)
    subprocess.run(["tar", "-xC", OLD_SOURCE], input=archive, check=True)
    pack(OLD_SOURCE, LAST.build(), OLD)
