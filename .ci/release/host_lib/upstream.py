"""A site's own name server, as a program. It knows one name, and denies all others."""

from __future__ import annotations

import socket
import struct

ADDRESS = "10.9.0.53"
NAME = "intranet.example.com"
ANSWER, NXDOMAIN = 0x8180, 0x8183


def reply(query: bytes) -> bytes:
    """See RFC 1035, section 4.1."""
    end = query.index(0, 12)
    labels = b"".join(bytes([len(it)]) + it for it in NAME.encode().split(b"."))
    is_known = query[12:end].lower() == labels
    record = b""
    if is_known and query[end + 1 : end + 3] == b"\0\1":
        record = struct.pack("!3HIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(ADDRESS)
    header = struct.pack("!5H", ANSWER if is_known else NXDOMAIN, 1, bool(record), 0, 0)
    return query[:2] + header + query[12 : end + 5] + record


if __name__ == "__main__":
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind((ADDRESS, 53))
        while True:
            packet, client = server.recvfrom(4096)
            server.sendto(reply(packet), client)
