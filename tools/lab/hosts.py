"""Hosts: the caller's own loopback, or network namespaces on bridges.

A namespace is held by a file descriptor, so it vanishes with the script and its processes. A thread
enters it for a moment, and the sockets and processes that it creates there stay there.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import shlex
import socket
import subprocess
from collections.abc import Iterator

from lab import sandbox
from lab.waiting import Failure

CLONE_NEWNET = 0x40000000
OWN_NAMESPACE = "/proc/thread-self/ns/net"


def system_call(name: str, *arguments: object) -> int:
    """Calls a function of the C library that Python 3.11 lacks."""
    result: int = getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments)
    if result < 0:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")
    return result


@contextlib.contextmanager
def _returning() -> Iterator[None]:
    """Moves the calling thread back into its present namespace afterwards."""
    with open(OWN_NAMESPACE, "rb") as home:
        try:
            yield
        finally:
            system_call("setns", home.fileno(), CLONE_NEWNET)


class Host:
    """A place for processes and sockets. Without a namespace, it is the caller's own network."""

    def __init__(self, ip: str, namespace: int | None = None, port: str = "") -> None:
        self.ip = ip
        self.namespace = namespace
        # The bridge's end of the link. The host's end is `eth0`.
        self.port = port

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Puts the sockets and processes that this thread creates meanwhile on this host."""
        if self.namespace is None:
            yield
            return
        with _returning():
            system_call("setns", self.namespace, CLONE_NEWNET)
            yield

    def socket(self, kind: int = socket.SOCK_STREAM) -> socket.socket:
        with self.entered():
            return socket.socket(socket.AF_INET, kind)

    def run(self, command: str, stdin: str = "") -> str:
        """Runs a command without a shell, and returns its output. It must succeed."""
        with self.entered():
            done = subprocess.run(shlex.split(command), input=stdin, capture_output=True, text=True)
        if done.returncode:
            raise Failure(f"{command}: {done.stderr.strip()}")
        return done.stdout

    def change_address(self, ip: str) -> None:
        self.run(f"ip address delete {self.ip}/16 dev eth0")
        self.run(f"ip address add {ip}/16 dev eth0")
        self.ip = ip


LOOPBACK = Host("127.0.0.1")


class Network:
    """Bridges with hosts. All addresses must be in one /16, and no route leads elsewhere."""

    def __init__(self) -> None:
        if not sandbox.is_inside():
            raise Failure("a network needs a sandbox: call sandbox.isolate() first")
        self.hosts: list[Host] = []
        self.bridges: set[str] = set()

    def bridge(self, name: str) -> str:
        """Creates the bridge unless it exists, and returns its name."""
        if name not in self.bridges:
            LOOPBACK.run(f"ip link add name {name} up type bridge")
            self.bridges.add(name)
        return name

    def host(self, ip: str, bridge: str = "lan") -> Host:
        with _returning():
            system_call("unshare", CLONE_NEWNET)
            namespace = os.open(OWN_NAMESPACE, os.O_RDONLY)
        host = Host(ip, namespace, f"port{len(self.hosts)}")
        self.hosts.append(host)
        LOOPBACK.run(
            f"ip link add name {host.port} master {self.bridge(bridge)} up type veth"
            f" peer name eth0 netns /proc/{os.getpid()}/fd/{namespace}"
        )
        host.run("ip -batch -", f"link set lo up\naddress add {ip}/16 dev eth0\nlink set eth0 up\n")
        return host
