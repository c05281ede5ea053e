"""Builds the Debian package from the contents of the archive and from deploy/debian."""

from __future__ import annotations

import gzip
import os
import re
import shutil
import subprocess
from pathlib import Path

ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
# The place in the package of each file of the archive.
PLACES = {
    "swim": "usr/bin/swim",
    "deploy/swim.toml": "usr/share/swim/swim.toml",
    "deploy/swim.sysusers": "usr/lib/sysusers.d/swim.conf",
    "deploy/swim.service": "usr/lib/systemd/system/swim.service",
    "deploy/prometheus-rules.yaml": "usr/share/doc/swim/examples/prometheus-rules.yaml",
    "deploy/grafana.json": "usr/share/doc/swim/examples/grafana.json",
    "completions/swim.bash": "usr/share/bash-completion/completions/swim",
    "completions/_swim": "usr/share/zsh/vendor-completions/_swim",
    "completions/swim.fish": "usr/share/fish/vendor_completions.d/swim.fish",
    "CHANGELOG.md": "usr/share/doc/swim/changelog.gz",
}
LICENCES = ("LICENSE-MIT", "LICENSE-APACHE", "THIRD-PARTY-LICENSES")
SCRIPTS = ("postinst", "prerm", "postrm")


def write(file: Path, contents: bytes, *, is_program: bool = False) -> None:
    """Writes a file of the package, compressed if its name says so."""
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(gzip.compress(contents, mtime=0) if file.suffix == ".gz" else contents)
    file.chmod(0o755 if is_program else 0o644)


def build(root: Path, archive: Path, version: str, target: str, out: Path) -> None:
    """Writes the package into the folder `out`. DEBEMAIL sets its maintainer's address."""
    tree, templates = archive.with_name("debian"), root / "deploy/debian"
    for name, place in PLACES.items():
        write(tree / place, (archive / name).read_bytes(), is_program=name == "swim")
    (tree / "etc/swim/conf.d").mkdir(parents=True)
    # systemd would prefer another program of that name in /usr/local/bin.
    unit = tree / PLACES["deploy/swim.service"]
    write(unit, re.sub(rb"(=-?)swim ", rb"\1/usr/bin/swim ", unit.read_bytes()))
    for page in (archive / "man").iterdir():
        write(tree / f"usr/share/man/man1/{page.name}.gz", page.read_bytes())
    shutil.copytree(archive / "docs", tree / "usr/share/doc/swim/docs")
    texts = [(archive / name).read_bytes() for name in LICENCES]
    write(tree / "usr/share/doc/swim/copyright", b"\n".join(texts))

    control = (templates / "control").read_text("utf-8")
    control = control.format(
        # Debian sorts 1.0.0~rc.1 before 1.0.0.
        version=version.replace("-", "~"),
        architecture=ARCHITECTURES[target.split("-")[0]],
        email=os.environ.get("DEBEMAIL") or "swim@example.invalid",
        size=sum(file.stat().st_size for file in tree.rglob("*")) // 1024,
    )
    write(tree / "DEBIAN/control", control.encode())
    for name in SCRIPTS:
        write(tree / "DEBIAN" / name, (templates / name).read_bytes(), is_program=True)
    # Every dpkg reads gzip. Debian 11 does not read zstd, which is the default on Ubuntu.
    command = ["dpkg-deb", "--root-owner-group", "-Zgzip", "--build", str(tree), str(out)]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
