#!/usr/bin/env python3
"""Floods an agent from a host that is no member, and measures the effects.

    cargo build --release
    tools/scripts/flooding_host.py [--seconds 5] [--rate 20000] [--hosts 1]

The script runs twice, each time with a new cluster: with the default rate limits, and without any
(--unknown-peer-datagrams 0). First it sends pings at a fixed rate and measures the processor time of
each. Then it sends as many as a thread can, with 200 idle streams. Meanwhile it kills a member,
starts a new one, and requests the agent's status.

It fails if one of these happens with the rate limits: a live member is declared dead, the killed
one is not detected, the new one cannot join, or a request fails. Linux only; needs Python 3.11 and
no packages.
"""
import argparse
import os
import socket
import statistics
import sys
import threading
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from figures import ROWS, Node, all_report, isolate, row

from lab import Failure, Lab, seconds_until

# `ping` in swim-wire/testdata/v1.txt
PING = bytes.fromhex("08011a047377696d220d0a0b08ac0212066e6f64652d31")
NO_LIMITS = ("--unknown-peer-datagrams", "0", "--unknown-peer-streams", "0")


class Flood(threading.Thread):
    """Sends pings from hosts that are no members, at a fixed rate or as fast as possible."""

    def __init__(self, to, hosts, rate=None):
        super().__init__(daemon=True)
        self.to, self.rate, self.sent, self.stopped = to, rate, 0, threading.Event()
        self.sockets = []
        for host in range(hosts):
            sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
            sender.bind((f"127.43.9.{host + 1}", 0))
            sender.setblocking(False)
            self.sockets.append(sender)

    def run(self):
        start = time.monotonic()
        while not self.stopped.is_set():
            due = self.sent + 200 if self.rate is None else int((time.monotonic() - start) * self.rate)
            while self.sent < due:
                try:
                    self.sockets[self.sent % len(self.sockets)].sendto(PING, self.to)
                except OSError:
                    pass
                self.sent += 1
            if self.rate is not None:
                time.sleep(0.002)

    def stop(self):
        self.stopped.set()
        self.join()
        for sender in self.sockets:
            sender.close()


def silent_streams(to, count):
    """Opens connections from a host that is no member, and sends nothing."""
    streams = []
    for _ in range(count):
        try:
            streams.append(socket.create_connection(to, 1, ("127.43.9.200", 0)))
        except OSError:
            pass
    return streams


class StatusRequests(threading.Thread):
    """Requests the agent's status repeatedly."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.node, self.durations, self.failed, self.stopped = node, [], 0, threading.Event()

    def run(self):
        while not self.stopped.wait(0.1):
            at = time.monotonic()
            try:
                self.node.get("/v1/info")
                self.durations.append((time.monotonic() - at) * 1000)
            except (OSError, Failure):
                self.failed += 1


def received(node):
    counters = node.get("/v1/info")["counters"]
    return counters["datagrams_received"], counters["unknown_peer_datagrams_dropped"]


def cost(node, to, args):
    """Returns the processor time per datagram in microseconds, and the share that was dropped."""
    at = node.usage()[0]
    time.sleep(args.seconds)
    idle = node.usage()[0] - at
    flood, (received_before, dropped_before), at = Flood(to, args.hosts, args.rate), received(node), node.usage()[0]
    flood.start()
    time.sleep(args.seconds)
    flood.stop()
    spent = node.usage()[0] - at - idle
    received_now, dropped_now = received(node)
    count = max(received_now - received_before, 1)
    return spent * 1e6 / count, (dropped_now - dropped_before) / count


def measure(args, lab, variant, options):
    nodes, errors = [], []
    for index in range(5):
        nodes.append(Node(lab, index, f"127.43.1.{index + 1}", nodes and nodes[0].bind, options))
        nodes[-1].wait_for("up")
    alive = lambda node, count: node.get("/v1/info")["members"]["alive"] == count
    if not seconds_until(lambda: all(alive(node, 5) for node in nodes), 60):
        sys.exit("the agents did not join each other")
    to = ("127.43.1.1", 7946)
    each, share = cost(nodes[0], to, args)
    row(f"{variant}: processor time for each ping of an unknown peer, {args.rate:,.0f} per second",
        f"{each:.2f} us, {share:.0%} dropped by the rate limiter")
    flood, requests = Flood(to, args.hosts), StatusRequests(nodes[0])
    streams = silent_streams(to, 200)
    flood.start()
    requests.start()
    began = time.monotonic()
    time.sleep(2)
    killed = time.time()
    nodes[-1].end()
    newcomer = Node(lab, 9, "127.43.2.1", nodes[0].bind, options)
    found, missing = all_report(nodes[:-1], "died", nodes[-1].name, killed)
    newcomer.wait_for("up")
    joined = seconds_until(lambda: newcomer.get("/v1/info")["ready"], 60)
    known, unaware = all_report(nodes[:-1], "joined", newcomer.name, newcomer.started)
    requests.stopped.set()
    requests.join()
    flood.stop()
    passed, sent = time.monotonic() - began, flood.sent
    for stream in streams:
        stream.close()
    died = {event[2] for node in nodes for event in node.events() if event[1] == "died"} - {nodes[-1].name}
    suspected = sum(event[1] == "suspected" and event[2] != nodes[-1].name for node in nodes for event in node.events())
    row(f"{variant}: with {sent / passed:,.0f} datagrams per second and 200 idle streams, kill -9 until dead for all",
        f"{max(found) - killed:.2f} s" if found and not missing else "not detected")
    row(f"{variant}: new member known to all", f"{max(known) - newcomer.started:.2f} s" if known and not unaware else "never")
    durations = sorted(requests.durations) or [float("nan")]
    row(f"{variant}: /v1/info meanwhile", f"{statistics.median(durations):.1f} ms, worst {durations[-1]:.1f} ms, {requests.failed} failed")
    row(f"{variant}: live members suspected, declared dead", f"{suspected}, {len(died)}")
    for failed, error in [(died, f"declared dead: {sorted(died)}"), (missing, "the killed member was not detected"),
                          (not joined or unaware, "the new member could not join"), (requests.failed, "status requests failed")]:
        if failed:
            errors.append(error)
    return errors


def main():
    isolate()
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--binary", default="target/release/swim")
    parser.add_argument("--seconds", type=float, default=5, help="seconds for which processor time is measured")
    parser.add_argument("--rate", type=float, default=20_000, help="pings per second in that time")
    parser.add_argument("--hosts", type=int, default=1, help="number of source addresses")
    args = parser.parse_args()
    print(f"5 agents, {os.cpu_count()} cores")
    with Lab(args.binary) as lab:
        measure(args, lab, "without limits", NO_LIMITS)
    with Lab(args.binary) as lab:
        errors = measure(args, lab, "with limits", ())
    print("\n| measured | result |\n|---|---|")
    for what, reached in ROWS:
        print(f"| {what} | {reached} |")
    sys.exit("\n".join(errors) or None)


if __name__ == "__main__":
    main()
