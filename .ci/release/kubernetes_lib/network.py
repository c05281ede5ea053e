"""The addresses of the cluster, and the links between its control plane and its nodes."""

from __future__ import annotations

import subprocess
from dataclasses import dataclass

NODES = (1, 2, 3)


@dataclass(frozen=True)
class Addresses:
    is_ipv6: bool

    def host(self, node: int) -> str:
        """Node 0 is the control plane."""
        return f"fd00:9::1{node}" if self.is_ipv6 else f"10.9.0.1{node}"

    def pods(self, node: int) -> str:
        return f"fd00:244:{node}::/64" if self.is_ipv6 else f"10.244.{node}.0/24"

    @property
    def all_pods(self) -> str:
        return "fd00:244::/32" if self.is_ipv6 else "10.244.0.0/16"

    def service(self, number: int) -> str:
        return f"fd00:96::{number}" if self.is_ipv6 else f"10.96.0.{number}"

    @property
    def services(self) -> str:
        return self.service(0) + ("/112" if self.is_ipv6 else "/16")

    @property
    def dns(self) -> str:
        return self.service(10)


def with_port(address: str, port: int) -> str:
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def ip(words: str) -> None:
    subprocess.run(["ip", *words.split()], check=True)


def connect(addresses: Addresses) -> None:
    """Gives each node a network namespace on one bridge, with routes to all pods."""
    prefix = "/64 nodad" if addresses.is_ipv6 else "/24"
    # Keeps the names of the network namespaces out of the machine's /run.
    subprocess.run(["mount", "-t", "tmpfs", "none", "/run"], check=True)
    ip("link add lan up address 02:00:00:00:00:01 type bridge")
    ip(f"address add {addresses.host(0)}{prefix} dev lan")
    ip(f"route add {addresses.services} via {addresses.host(1)}")
    for node in NODES:
        name = f"node{node}"
        ip(f"netns add {name}")
        ip(f"link add {name} up master lan type veth peer name eth0 netns {name}")
        ip(f"route add {addresses.pods(node)} via {addresses.host(node)}")
        ip(f"-n {name} link set lo up")
        ip(f"-n {name} link set eth0 up")
        ip(f"-n {name} address add {addresses.host(node)}{prefix} dev eth0")
        ip(f"-n {name} route add default via {addresses.host(0)}")
        for other in set(NODES) - {node}:
            ip(f"-n {name} route add {addresses.pods(other)} via {addresses.host(other)}")
