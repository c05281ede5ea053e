"""Steps that run a whole cluster in the guest, from a copy of the checkout."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterable

from host_lib.site import PROFILE, Site
from lib.cargo import ROOT
from lib.manual import block, replaced

CHECKOUT = "/srv/checkout"
FILES = (".cargo", ".ci/agents", ".ci/lib", "Cargo.toml", "deploy", "docs")
# What each service of the Compose file needs in this guest.
OVERRIDES: dict[str, Iterable[str]] = {
    # The first stage of the Containerfile would need a registry.
    "build": {"additional_contexts": {"build": "/root/stage"}},
    # The program under test need not be static.
    "volumes": ["/usr/lib:/lib:ro", "/usr/lib64:/lib64:ro"],
}


def prepare(site: Site) -> None:
    """Copies the checkout, and frees the guest's processor."""
    site.need_agent()
    files = subprocess.check_output(["tar", "-c", "--mode=a+rX", *FILES], cwd=ROOT)
    site.guest.run(f"mkdir -p {CHECKOUT}; tar -xC {CHECKOUT}; systemctl stop swim", files)
    site.guest.run("mkdir -p stage/out/state")
    site.guest.run("cp /usr/bin/swim /etc/ssl/certs/ca-certificates.crt stage/out")


def compose(site: Site) -> None:
    """The commands at the top of the Compose file work."""
    guest = site.guest
    prepare(site)
    guest.write("overrides.yaml", json.dumps({"services": dict.fromkeys("abc", OVERRIDES)}))
    text = (ROOT / "deploy/compose.yaml").read_text("utf-8")
    up, members, kill, down = (
        f"cd {CHECKOUT}; " + replaced(it, "compose.yaml", "compose.yaml -f /root/overrides.yaml")
        for it in re.findall(r"^# +(docker compose .*)", text, re.MULTILINE)
    )
    guest.run(up)
    guest.until(f"{members} | grep -cE '^[abc] .* alive'", "3")
    guest.run(kill)
    guest.until(f"{members} | grep '^c '", "dead")
    guest.run(down)


def image(site: Site) -> None:
    """The manual's container joins with an invitation."""
    prepare(site)
    commands = block("tasks/deployment", "podman build")
    build = "docker build --build-context build=/root/stage"
    commands = replaced(commands, "podman build --format docker", build)
    volumes = " ".join(f"-v {it}" for it in OVERRIDES["volumes"])
    commands = replaced(commands, "podman run", f"docker run {volumes} -e SWIM_PROFILE={PROFILE}")
    container = site.invited(f"cd {CHECKOUT}\n{commands}").split()[-1]
    site.wait_for_state("alive")
    site.guest.run(f"docker exec {container} swim invite > /dev/null; docker stop {container}")


def tutorial(site: Site) -> None:
    """A user without root follows "Go to production" with the program of the package."""
    prepare(site)
    site.guest.run(f"useradd --create-home reader; chown -R reader {CHECKOUT}")
    command = f"{CHECKOUT}/.ci/agents/tutorials {CHECKOUT}/docs/tutorials/go-to-production.md"
    site.guest.run(f"cd /; runuser -u reader -- env SWIM=/usr/bin/swim SWIM_REQUIRE=1 {command}")
