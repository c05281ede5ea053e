"""Agents of the package, the image, the archive and the static program form a cluster.

Run by .ci/installed in its folder, in an empty network namespace.
"""

from __future__ import annotations

import json
import re
import shutil
import signal
import subprocess
from pathlib import Path

from lab import LOOPBACK, Lab, wait

CONFIGURATION = Path("root/etc/swim/swim.toml")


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


def unit(key: str) -> str:
    """Returns the commands of the installed unit for a key, with the paths of the empty root."""
    text = Path("root/lib/systemd/system/swim.service").read_text().replace("\\\n", "")
    commands = "\n".join(re.findall(rf"^{key}=(.*)", text, re.MULTILINE))
    # systemd ignores the failure of a command that begins with "-".
    commands = re.sub(r"^-(.*)", r"\1 || true", commands, flags=re.MULTILINE)
    return re.sub(r"/(etc|usr/bin)/swim", r"root\g<0>", commands)


def configure(pattern: str, line: str) -> None:
    CONFIGURATION.write_text(re.sub(pattern, line, CONFIGURATION.read_text(), flags=re.MULTILINE))


def run(lab: Lab) -> None:
    def count(pattern: str) -> int:
        return len(re.findall(pattern, lab.swim("members", "--format", "json")))

    if has_image := Path("image").is_dir():
        agent, health_check = image_commands()
        image = lab.start("image", agent)
        wait("the image's agent is up", lambda: "up" in image.output().splitlines())
        assert not succeeds(health_check), "the health check passes before the join"
    runtime = lab.folder / "runtime"
    runtime.mkdir()
    env = {"RUNTIME_DIRECTORY": str(runtime), "SWIM_NAME": "package", "STATE_DIRECTORY": "state"}
    # Nothing listens at this socket, which the agent only logs.
    env["NOTIFY_SOCKET"] = str(lab.folder / "notify")
    main = lab.start("package", ["bash", "-c", f"exec {unit('ExecStart')}"], env=env)
    for name, program, port in (("static", "./swim", 7947), ("archive", "archive/swim", 7948)):
        flags = f"--name={name} --bind=127.0.0.1:{port} --http-addr=none --join=127.0.0.1:7946"
        lab.start(name, [program, "agent", *flags.split()])
    agents, not_yet = 4 if has_image else 3, (subprocess.CalledProcessError,)
    wait("all are alive", lambda: count('"state": *"alive"') == agents, ignore=not_yet)
    if has_image:
        wait("the health check passes", lambda: succeeds(health_check))
    print(lab.swim("members"), end="")

    reload = ["env", f"RUNTIME_DIRECTORY={runtime}", f"MAINPID={main.pid}"]
    reload += ["bash", "-ec", unit("ExecReload")]
    configure("^#role = .*", 'role = "reloaded"')
    subprocess.run(reload, check=True, timeout=60)
    wait("the reload is applied", lambda: count("reloaded") == 1)
    service = CONFIGURATION.with_name("conf.d") / "shop.toml"
    service.write_text('[[services]]\nname = "shop"\n')
    subprocess.run(reload, check=True, timeout=60)
    wait("the service of conf.d is listed", lambda: "shop" in lab.swim("services"))
    service.write_text("[no-such-table]\n")
    errors = subprocess.run(reload, capture_output=True, text=True, timeout=60).stderr
    assert "shop.toml:1" in errors, "the reload does not list an error in conf.d"
    assert "the last reload has failed" in lab.swim("info"), "the agent misses a failed reload"
    service.unlink()
    # The file is valid, but the agent has no room for its metadata.
    lab.swim("meta", "set", f"large={0:0300}")
    configure("^#zone = .*", f'zone = "{0:0300}"')
    lab.swim("check-config", CONFIGURATION)
    assert not succeeds(reload), "a reload succeeds that the agent rejects"
    assert "rejected" in (runtime / "reload").read_text().splitlines(), "no rejection is reported"
    configure(r"\Z", "[no-such-table]\n")
    assert not succeeds(reload), "the reload of an invalid file succeeds"
    assert main.end(signal.SIGTERM) == 0, "the agent of the package fails at its end"


if __name__ == "__main__":
    LOOPBACK.run("ip link set lo up")
    with Lab("root/usr/bin/swim", Path.cwd()) as lab, lab.logs_on_failure():
        run(lab)
