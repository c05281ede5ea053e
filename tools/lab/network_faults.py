"""Faults of the network. Each lasts for a `with` block, and any of them can overlap."""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager

from lab.hosts import LOOPBACK, Host

_tables = itertools.count()


@contextlib.contextmanager
def firewall(
    host: Host, incoming: Sequence[str] = (), outgoing: Sequence[str] = ()
) -> Iterator[str]:
    """Adds rules of nftables in a table of their own, and yields its name.

    A sender gets an error for a packet that an outgoing rule drops. Loss on the way is therefore an
    incoming rule of the receiver.
    """
    table = f"inet fault{next(_tables)}"
    lines = [f"table {table} {{"]
    for hook, rules in (("input", incoming), ("output", outgoing)):
        lines += [f"chain {hook} {{ type filter hook {hook} priority 0;", *rules, "}"]
    host.run("nft -f -", "\n".join([*lines, "}\n"]))
    try:
        yield table
    finally:
        host.run(f"nft delete table {table}")


@contextlib.contextmanager
def one_way(senders: Sequence[Host], receivers: Sequence[Host], match: str = "") -> Iterator[None]:
    """Drops the packets from the senders to the receivers, or those of them that match."""
    rule = f"ip saddr {{ {', '.join(it.ip for it in senders)} }} {match} drop"
    with contextlib.ExitStack() as stack:
        for host in receivers:
            stack.enter_context(firewall(host, [rule]))
        yield


@contextlib.contextmanager
def cut(one: Sequence[Host], other: Sequence[Host], match: str = "") -> Iterator[None]:
    """Drops the packets between two groups, or those of them that match."""
    with one_way(one, other, match), one_way(other, one, match):
        yield


def loss(one: Sequence[Host], other: Sequence[Host], percent: int) -> AbstractContextManager[None]:
    """Drops a share of the packets in each direction."""
    return cut(one, other, f"numgen random mod 100 < {percent}")


def blocked(
    one: Sequence[Host], other: Sequence[Host], protocol: str, port: int = 7946
) -> AbstractContextManager[None]:
    """Drops what is sent to a port by `udp` or `tcp`, in each direction."""
    return cut(one, other, f"{protocol} dport {port}")


def rejecting(
    host: Host, protocols: Sequence[str], port: int = 7946
) -> AbstractContextManager[str]:
    """Rejects datagrams and new connections to a port. Open connections stay."""
    rules = {
        "udp": f"udp dport {port} reject",
        "tcp": f"tcp dport {port} tcp flags & (syn | ack) == syn reject with tcp reset",
    }
    return firewall(host, [rules[it] for it in protocols])


def tunnel(host: Host, port: int = 7946) -> AbstractContextManager[str]:
    """Drops a port's packets above 1,280 bytes without notice. All hosts need it."""
    # The kernel would otherwise pass many segments as one packet.
    host.run("ip link set eth0 gso_max_segs 1")
    return firewall(host, [f"th {it} {port} meta length > 1280 drop" for it in ("sport", "dport")])


@contextlib.contextmanager
def slow_link(host: Host, kbit: int) -> Iterator[None]:
    """Limits each direction, with a queue of 400 ms. A host can have one such limit at a time."""
    ends = ((host, "eth0"), (LOOPBACK, host.port))
    for place, device in ends:
        place.run(f"tc qdisc add dev {device} root tbf rate {kbit}kbit burst 4kb latency 400ms")
    try:
        yield
    finally:
        for place, device in ends:
            place.run(f"tc qdisc delete dev {device} root")
