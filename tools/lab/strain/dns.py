"""As much of DNS (RFC 1035) as the run needs: a client for SRV records, and a server for names."""

from __future__ import annotations

import socket
import struct
from dataclasses import dataclass

from lab import Host

A, SRV, OPT = 1, 33, 41
NOERROR, SERVFAIL, NXDOMAIN = 0, 2, 3
TRUNCATED = 0x200
HEADER = 12
# The option of an OPT record for extended errors, and the error "stale answer" (RFC 8914).
EXTENDED_ERROR, STALE = 15, 3


@dataclass(frozen=True)
class Reply:
    code: int
    ports: list[int]
    is_truncated: bool
    is_stale: bool


def ask(host: Host, server: tuple[str, int], name: str, limit: float) -> Reply:
    """Asks by UDP, and again by TCP if the reply is truncated. Raises OSError without a reply."""
    labels = b"".join(bytes([len(it)]) + it for it in name.encode().split(b"."))
    question = struct.pack(">6H", 1, 0, 1, 0, 0, 1) + labels + struct.pack(">BHH", 0, SRV, 1)
    question += struct.pack(">BHHIH", 0, OPT, 1_232, 0, 0)
    with host.socket(socket.SOCK_DGRAM) as client:
        client.settimeout(limit)
        client.connect(server)
        client.send(question)
        reply = parse(client.recv(65_535))
    if not reply.is_truncated:
        return reply
    with host.socket() as client, client.makefile("rb") as stream:
        client.settimeout(limit)
        client.connect(server)
        client.sendall(len(question).to_bytes(2) + question)
        length = int.from_bytes(stream.read(2))
        message = stream.read(length)
    if len(message) < max(length, HEADER):
        raise ConnectionError("the connection ended before the reply")
    return parse(message)


def _after_name(message: bytes, at: int) -> int:
    while 0 < message[at] < 0xC0:
        at += 1 + message[at]
    return at + (2 if message[at] else 1)


def parse(message: bytes) -> Reply:
    _, flags, _, *counts = struct.unpack_from(">6H", message)
    at = _after_name(message, HEADER) + 4
    ports, is_stale = [], False
    for _ in range(sum(counts)):
        at = _after_name(message, at)
        kind, _, _, length = struct.unpack_from(">HHIH", message, at)
        data = message[at + 10 : at + 10 + length]
        at += 10 + length
        if kind == SRV:
            ports.append(int.from_bytes(data[4:6]))
        is_stale |= kind == OPT and _has_stale_mark(data)
    return Reply(flags & 0xF, sorted(ports), bool(flags & TRUNCATED), is_stale)


def _has_stale_mark(options: bytes) -> bool:
    """A text can follow the number of the error."""
    while options:
        code, length = struct.unpack_from(">2H", options)
        if code == EXTENDED_ERROR and int.from_bytes(options[4:6]) == STALE:
            return True
        options = options[4 + length :]
    return False


def answer_with_loopback(query: bytes) -> bytes:
    """Returns the reply of a server for which every name has the address 127.0.0.1."""
    end = _after_name(query, HEADER) + 4
    is_for_address = int.from_bytes(query[end - 4 : end - 2]) == A
    reply = query[:2] + struct.pack(">5H", 0x8180, 1, is_for_address, 0, 0) + query[HEADER:end]
    if is_for_address:
        reply += struct.pack(">HHHIH4B", 0xC000 + HEADER, A, 1, 0, 4, 127, 0, 0, 1)
    return reply
