"""Agents of the package, the image, the archive and the static program form a cluster.

Run by .ci/release/installed in its folder, in an empty network namespace.
"""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from pathlib import Path

from lab import LOOPBACK, Lab, wait


def succeeds(command: list[str]) -> bool:
    return subprocess.run(command, capture_output=True, timeout=60).returncode == 0


def image_commands() -> tuple[list[str], list[str]]:
    """Returns the commands that run the agent and the health check in the image, as its user."""
    config = json.loads(Path("image.json").read_text())["Docker"]["config"]
    inside = ["env", "-i", *config["Env"], "SWIM_NAME=image", "SWIM_JOIN=127.0.0.1:7947"]
    inside += ["SWIM_BIND=127.0.0.1:7949", "SWIM_HTTP_LISTEN=127.0.0.1:7376"]
    inside += ["SWIM_HTTP_ADDR=127.0.0.1:7376"]
    inside += [shutil.which("chroot"), "--userspec=65532:65532", "image/"]
    return inside + config["Entrypoint"] + config["Cmd"], inside + config["Healthcheck"]["Test"][1:]


def run(lab: Lab) -> None:
    def count(pattern: str) -> int:
        return len(re.findall(pattern, lab.swim("members", "--format", "json")))

    if has_image := Path("image").is_dir():
        agent, health_check = image_commands()
        image = lab.start("image", agent)
        wait("the image's agent is up", lambda: "up" in image.output().splitlines())
        assert not succeeds(health_check), "the health check passes before the join"
    lab.start("package", [lab.program, "agent", "--name=package"])
    for name, program, port in (("static", "./swim", 7947), ("archive", "archive/swim", 7948)):
        flags = f"--name={name} --bind=127.0.0.1:{port} --http-addr=none --join=127.0.0.1:7946"
        lab.start(name, [program, "agent", *flags.split()])
    agents, not_yet = 4 if has_image else 3, (subprocess.CalledProcessError,)
    wait("all are alive", lambda: count('"state": *"alive"') == agents, ignore=not_yet)
    if has_image:
        wait("the health check passes", lambda: succeeds(health_check))
    print(lab.swim("members"), end="")


if __name__ == "__main__":
    LOOPBACK.run("ip link set lo up")
    with Lab("root/usr/bin/swim", Path.cwd()) as lab, lab.logs_on_failure():
        run(lab)
