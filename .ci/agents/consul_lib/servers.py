"""Starts an agent of swim or of Consul, with Consul's API on port 8500 of a loopback address."""

from __future__ import annotations

from lab import Lab, http_client, wait
from lab.processes import Process

FIRST = "127.0.0.1"


def start_swim(lab: Lab, ip: str, name: str, seed: str = FIRST) -> Process:
    flags = ["--cluster=dc1", f"--consul-listen={ip}:8500", "--consul-writes"]
    flags += [f"--data-dir={lab.folder / f'swim-{name}'}"]
    flags += [f"--join={seed}"] if ip != seed else []
    process = lab.agent_at(ip, name, *flags).start().process
    wait_until_listed(ip, name)
    return process


def start_consul(lab: Lab, ip: str, name: str, seed: str = FIRST) -> Process:
    """The seed is the only server."""
    flags = [f"-node={name}", f"-bind={ip}", f"-client={ip}", "-hcl=disable_update_check=true"]
    flags += [f"-data-dir=consul-{name}", f"-retry-join={seed}"] if ip != seed else ["-dev"]
    process = lab.start(f"consul-{name}", ["consul", "agent", *flags])
    wait_until_listed(ip, name)
    return process


def wait_until_listed(ip: str, name: str) -> None:
    def is_listed() -> bool:
        return "serfHealth" in http_client.request(f"{ip}:8500", f"/v1/health/node/{name}").text

    wait(f"{name} lists itself", is_listed, ignore=(OSError,))
