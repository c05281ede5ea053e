#!/usr/bin/env python3
"""Compares UDP, UDP with a shared key, and QUIC, for docs/results.md.

    cargo build --release
    tools/scripts/transports.py [--nodes 32] [--kills 9] [--idle 60] [--steady 180]

For each transport, N agents start at once. A silent host is an agent that is stopped by SIGSTOP.
The idle agents are measured from 20 s after the join, and again in the steady state. With QUIC,
`swim reachability` connects each pair before that, so its row of handshakes must show 0.
Linux only; needs Python 3.11, iproute2 and nftables.
"""
import argparse
import signal
import statistics
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from figures import Node, all_report, isolate, lo_bytes

from lab import LOOPBACK, Lab, sandbox, seconds_until

# Pause before the idle time, in seconds: the gossip about the start ends within it.
SETTLE = 20
# QUIC pads the first datagrams of a handshake to 1,200 bytes. Idle agents send no others that long.
HANDSHAKE_COUNTER = """
add table ip quic
add chain ip quic input { type filter hook input priority 0; }
add rule ip quic input udp length > 1200 counter
"""


def flags(lab: Lab, transport: str, name: str) -> list[str]:
    """Returns the flags of one agent."""
    if transport == "udp":
        return []
    if transport == "sealed":
        return ["--keyring-file", "keyring"]
    return lab.quic_flags(name)


def handshake_packets() -> int:
    return int(LOOPBACK.run("nft list table ip quic").partition("packets")[2].split()[0])


def connect_all_pairs(nodes: list[Node]) -> None:
    """Lets each agent get an answer from all others. Probes alone need 8 s for each member."""
    for node in nodes:
        if all(node.run("reachability").returncode for _ in range(5)):
            sys.exit(f"{node.name} does not reach all agents")


def measure_idle(nodes: list[Node], seconds: float, phase: str) -> dict[str, str]:
    """Returns the mean figures of an idle agent."""
    time.sleep(SETTLE)
    handshakes = handshake_packets()
    usage, (octets, packets), start = [node.usage() for node in nodes], lo_bytes(), time.time()
    time.sleep(seconds)
    passed, (octets2, packets2) = time.time() - start, lo_bytes()
    usage2 = [node.usage() for node in nodes]
    cpu = statistics.mean(b[0] - a[0] for a, b in zip(usage, usage2)) / passed * 1000
    return {
        f"{phase}: CPU": f"{cpu:.2f} ms/s",
        f"{phase}: traffic, with IP and UDP headers":
            f"{(octets2 - octets) / passed / len(nodes):.0f} B/s in "
            f"{(packets2 - packets) / passed / len(nodes):.2f} packets/s",
        f"{phase}: anonymous memory": f"{statistics.mean(u[2] for u in usage2):.1f} MiB",
        f"{phase}: long packets of handshakes, all agents": str(handshake_packets() - handshakes),
    }


def measure(lab: Lab, transport: str, args: argparse.Namespace) -> dict[str, str]:
    """Returns the figures of one transport."""
    names = [f"node-{index:06}" for index in range(args.nodes)]
    more = [flags(lab, transport, name) for name in names]
    nodes = [Node(lab, 0, more=more[0])]
    nodes[0].wait_for("up")
    nodes += [Node(lab, index, join=nodes[0].bind, more=more[index])
              for index in range(1, args.nodes)]
    started = nodes[-1].started

    def complete(node: Node) -> float | None:
        joined = {member: at for at, kind, member in node.events() if kind == "joined"}
        return max(joined.values()) if len(joined) == args.nodes - 1 else None

    if not seconds_until(lambda: all(complete(node) for node in nodes), 300, 1):
        sys.exit(f"{transport}: the agents did not join each other")
    joined = max(complete(node) or 0 for node in nodes) - started
    idle = measure_idle(nodes, args.idle, "after the start")
    if transport == "quic":
        connect_all_pairs(nodes)
    idle |= measure_idle(nodes, args.steady, "steady")
    false = sum(kind in ("suspected", "died") for node in nodes for _, kind, _ in node.events())
    detected = []
    for victim in nodes[1:args.kills + 1]:
        others = nodes[:1] + nodes[nodes.index(victim) + 1:]
        at = time.time()
        victim.process.send(signal.SIGSTOP)
        died, missing = all_report(others, "died", victim.name, at, 60)
        detected.append(max(died) - at if not missing else float("inf"))
    return {
        "start of all until all know all": f"{joined:.1f} s",
        **idle,
        "false suspicions and deaths": str(false),
        "silent host known to all, median": f"{statistics.median(detected):.2f} s",
    }


def main() -> None:
    if not isolate():
        sys.exit(f"needs a network namespace of its own: {sandbox.obstacle()}")
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--binary", default="target/release/swim")
    parser.add_argument("--nodes", type=int, default=32)
    parser.add_argument("--kills", type=int, default=9)
    parser.add_argument("--idle", type=float, default=60)
    # Agents renew their watches every three minutes, and those that start together do it together.
    parser.add_argument("--steady", type=float, default=180)
    parser.add_argument("--only", choices=["udp", "sealed", "quic"])
    args = parser.parse_args()
    LOOPBACK.run("nft -f -", HANDSHAKE_COUNTER)
    results = {}
    for transport in [args.only] if args.only else ["udp", "sealed", "quic"]:
        with Lab(args.binary) as lab:
            lab.swim("keygen", "--out", "keyring")
            results[transport] = measure(lab, transport, args)
        print(transport, results[transport], flush=True)
    print(f"\n| {args.nodes} agents | " + " | ".join(results) + " |")
    print("|---" * (len(results) + 1) + "|")
    for what in next(iter(results.values())):
        print(f"| {what} | " + " | ".join(result[what] for result in results.values()) + " |")


if __name__ == "__main__":
    main()
