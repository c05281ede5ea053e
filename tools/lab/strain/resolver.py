"""The DNS server that a host uses for the names in checks."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Iterator
from pathlib import Path

from lab import LOOPBACK, Host
from lab.strain import dns

ADDRESS = "127.0.0.53"


def use_in_sandbox(folder: Path) -> None:
    """Makes each host of this sandbox ask the server on its own loopback."""
    files = {
        "resolv.conf": f"nameserver {ADDRESS}",
        "hosts": "127.0.0.1 localhost",
        "nsswitch.conf": "hosts: files dns",
    }
    for name, text in files.items():
        (folder / name).write_text(f"{text}\n")
        if Path("/etc", name).exists():
            LOOPBACK.run(f"mount --bind '{folder / name}' /etc/{name}")
    # The C library asks this cache first, which would look names up outside of the sandbox.
    if Path("/run/nscd").is_dir():
        LOOPBACK.run("mount -t tmpfs nscd /run/nscd")


class Resolver:
    def __init__(self, host: Host) -> None:
        self._is_silent = False
        self._socket = host.socket(socket.SOCK_DGRAM)
        self._socket.bind((ADDRESS, 53))
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        while True:
            query, client = self._socket.recvfrom(512)
            if not self._is_silent:
                self._socket.sendto(dns.answer_with_loopback(query), client)

    @contextlib.contextmanager
    def silent(self) -> Iterator[None]:
        self._is_silent = True
        try:
            yield
        finally:
            self._is_silent = False
