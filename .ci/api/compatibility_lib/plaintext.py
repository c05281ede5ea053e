"""Upgrades a plaintext cluster by the steps of docs/upgrading.md, and rolls it back.

Loopback needs no key, so the agents run on hosts in a sandbox, and this module runs itself there.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from compatibility_lib.cluster import Cluster, step
from lab import Agent, Failure, Lab, Network, sandbox, wait
from lab.processes import environment

IPS = ("10.77.0.1", "10.77.0.2", "10.77.0.3")
VARIABLE = "SWIM_ALLOW_PLAINTEXT"
# Each of these would show that two members could not communicate.
HARMS = ("deaths", "refused_plain", "refused_sealed", "refused_key", "refused_forged")


class Site:
    """Three hosts of a release. After each change of one host, all must still communicate."""

    def __init__(self, lab: Lab, network: Network, bridge: str) -> None:
        self.lab, self.changes = lab, 0
        self.agents = [
            lab.agent(f"{bridge}-{number}", host=network.host(ip, bridge))
            for number, ip in enumerate(IPS)
        ]
        lab.swim("keygen", "--out", "keyring")
        for agent in self.agents:
            # The lab would set the variable. An empty one counts as not set.
            agent.bind, agent.env = None, {VARIABLE: ""}
            agent.flags = ["--config", str(self.file(agent, "toml"))]
            self.configure(agent, sealing=None)
            agent.start(until="ready")
        self.check(self.agents[0])

    def file(self, agent: Agent, suffix: str) -> Path:
        return self.lab.folder / f"{agent.name}.{suffix}"

    def configure(self, agent: Agent, sealing: str | None) -> None:
        lines = ["bind = 'eth0'", f"join = {list(IPS[:2])}"]
        lines += [f"data_dir = '{self.file(agent, 'data')}'"]
        if sealing:
            keyring = shutil.copy(self.lab.folder / "keyring", self.file(agent, "keyring"))
            lines += [f"keyring_file = '{keyring}'", f"sealing = '{sealing}'"]
        self.file(agent, "toml").write_text("\n".join(lines))

    def check_config(self, program: Path, expected: int) -> None:
        for agent in self.agents:
            command = [str(program), "check-config", str(self.file(agent, "toml"))]
            done = subprocess.run(command, env=environment(agent.env), capture_output=True)
            if done.returncode != expected:
                raise Failure(f"check-config ends with {done.returncode}: {done.stderr!r}")

    def check(self, changed: Agent) -> None:
        """Waits until all have a new value of the changed agent, and list each other as alive."""
        self.changes += 1
        changed.swim("meta", "set", f"change={self.changes}")
        for agent in self.agents:
            wait(f"{agent.name} has change {self.changes}", lambda: self.has_change(agent, changed))
            if harms := [it for it in HARMS if agent.metric(f"swim_{it}_total")]:
                raise Failure(f"after change {self.changes}, {agent.name} counts {harms}")

    def has_change(self, agent: Agent, changed: Agent) -> bool:
        if list(agent.states().values()) != ["alive"] * len(self.agents):
            return False
        return bool(agent.members()[changed.name]["metadata"].get("change") == str(self.changes))

    def on_each(self, change: Callable[[Agent], object]) -> None:
        """Changes one host after the other, and the seeds last."""
        for agent in reversed(self.agents):
            change(agent)
            self.check(agent)

    def restart_as(self, program: Path) -> None:
        def restart(agent: Agent) -> None:
            agent.end(signal.SIGTERM)
            agent.program = program
            agent.start(until="ready")

        self.check_config(program, 0)
        self.on_each(restart)

    def set_variable(self, value: str) -> None:
        for agent in self.agents:
            agent.env = {VARIABLE: value}

    def set_sealing(self, sealing: str | None) -> None:
        for agent in self.agents:
            self.configure(agent, sealing)

    def reload_with(self, sealing: str) -> None:
        self.set_sealing(sealing)
        self.on_each(lambda agent: agent.swim("reload"))
        if {agent.get("/v1/info")["sealing"] for agent in self.agents} != {sealing}:
            raise Failure(f"a reload has not applied the mode {sealing}")


def try_variable(site: Site, old: Path, today: Path) -> None:
    with step("plaintext by the variable, and a rollback"):
        site.check_config(today, 2)
        site.set_variable("true")
        site.restart_as(today)
        site.restart_as(old)
    with step("a key after that upgrade"):
        site.restart_as(today)
        site.set_sealing("accept")
        site.restart_as(today)
        site.reload_with("send")
        site.reload_with("require")


def try_key(site: Site, old: Path, today: Path) -> None:
    with step("a key with the upgrade, and a rollback in each mode"):
        site.set_sealing("accept")
        for next_mode in ("send", "require"):
            for program in (today, old, today):
                site.restart_as(program)
            site.reload_with(next_mode)
        site.restart_as(old)
    with step("back to plaintext"):
        site.reload_with("send")
        site.reload_with("accept")
        site.set_sealing(None)
        site.restart_as(old)


def try_plaintext(cluster: Cluster) -> None:
    """Tries both ways, if this machine can make a sandbox."""
    if obstacle := sandbox.obstacle():
        has_failed = sandbox.report_skipped(f"a plaintext cluster: no namespaces: {obstacle}")
    else:
        command = [sys.executable, "-m", __name__, str(cluster.old), str(cluster.today)]
        env = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
        has_failed = subprocess.run(sandbox.wrap(command), env=env).returncode
    if has_failed:
        raise Failure("the upgrade of a plaintext cluster has not passed")


def main(old: Path, today: Path) -> None:
    network = Network()
    for bridge, way in (("variable", try_variable), ("key", try_key)):
        with Lab(old) as lab, lab.logs_on_failure(20):
            way(Site(lab, network, bridge), old, today)


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
