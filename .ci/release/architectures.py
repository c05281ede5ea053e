"""Agents for x86-64 and for Arm form one cluster, and read each other's data directories.

Run by .ci/release/arm, with the two programs as arguments.
"""

from __future__ import annotations

import shlex
import sys

from lab import Agent, Lab, wait


def wait_for_data(agent: Agent, names: list[str]) -> None:
    def has_all() -> bool:
        services = [it["name"] for it in agent.get("/v1/services")["services"]]
        return services == names and agent.states() == dict.fromkeys(names, "alive")

    wait(f"{agent.name} has all members and their services", has_all)


def run(lab: Lab, arm: str, transport: str) -> None:
    emulated = lab.folder / "swim-arm"
    emulated.write_text(f'#!/bin/sh\nexec qemu-aarch64 {shlex.quote(arm)} "$@"\n')
    emulated.chmod(0o755)
    keyring = lab.secret_file("keyring", lab.swim("keygen"))
    programs = {"a": lab.program, "b": emulated, "c": emulated}
    for name, program in programs.items():
        flags = lab.quic_flags(name) if transport == "quic" else [f"--keyring-file={keyring}"]
        flags += [f"--join={seed.gossip}" for seed in lab.agents[:1]]
        # qemu has no sock_diag, so the agent cannot find out which user has connected.
        flags += ["--trust-local-users"]
        agent = lab.agent(name, f"--data-dir={lab.folder / name}", *flags)
        agent.program = program
        agent.start().swim("service", "add", name, "--port=80")
    for agent in lab.agents:
        wait_for_data(agent, list(programs))
    first, second, moved = lab.agents
    moved.end()
    wait("both report the crash", lambda: first.states()["c"] == second.states()["c"] == "dead")
    moved.program = lab.program
    moved.start()
    for agent in lab.agents:
        wait_for_data(agent, list(programs))
    wait("views agree", lambda: len({it.get("/v1/info")["view_hash"] for it in lab.agents}) == 1)
    print(f"both architectures form one cluster by {transport}")


if __name__ == "__main__":
    for kind in "udp", "quic":
        with Lab(sys.argv[1]) as session, session.logs_on_failure():
            run(session, sys.argv[2], kind)
