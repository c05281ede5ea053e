"""Ports that stay free while their agent is down."""

from __future__ import annotations

import itertools
import os
import socket

from lab.waiting import Failure

# Below the ports that the system assigns on its own, and below those of the Rust tests. Browsers
# refuse to connect to 10080.
PORTS = range(10_100, 17_000)
# Scripts that run side by side mostly begin far apart.
_places = itertools.count(os.getpid() * 101)


def free_port() -> int:
    """Returns the next port that is free for TCP and UDP."""
    for _ in PORTS:
        port = PORTS[next(_places) % len(PORTS)]
        with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            try:
                tcp.bind(("", port))
                udp.bind(("", port))
            except OSError:
                continue
        return port
    raise Failure(f"no port from {PORTS[0]} to {PORTS[-1]} is free")
