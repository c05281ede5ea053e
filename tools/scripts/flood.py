#!/usr/bin/env python3
"""Sends a flood of user events to a cluster of real agents.

    cargo build --release
    tools/scripts/flood.py [--nodes 5] [--rate 2000] [--seconds 30]

The script submits an equal share of the events to each agent by HTTP, and reads `/v1/events` of
each agent. It fails if an event is lost without being counted, if a member is suspected, or if the
admin endpoint does not answer. Linux only; needs Python 3.11 and no packages.
"""
import argparse
import json
import os
import selectors
import socket
import statistics
import sys
import threading
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from figures import ROWS, isolate, row, seconds_of, start_cluster

from lab import Failure, Lab

TICK = 0.01


class Submitter:
    """Connection that submits events without waiting for answers."""

    def __init__(self, node):
        self.node, self.submitted, self.accepted, self.rejected = node, 0, 0, 0
        self.out, self.tail = b"", b""
        self.socket = socket.create_connection((node.host.ip, 7373), 10)
        self.socket.setblocking(False)

    def submit(self):
        body = json.dumps({"name": "flood", "payload": f"{self.node.name}:{self.submitted}:{time.time():.4f}"})
        self.submitted += 1
        head = f"POST /v1/event HTTP/1.1\r\nHost: {self.node.host.ip}\r\nContent-Type: application/json\r\n"
        self.out += f"{head}Content-Length: {len(body)}\r\n\r\n{body}".encode()

    def transfer(self):
        """Writes and reads as much as possible without waiting."""
        try:
            if self.out:
                self.out = self.out[self.socket.send(self.out):]
            while True:
                data = self.socket.recv(1 << 16)
                if not data:
                    raise RuntimeError(f"{self.node.name} closed the connection")
                # The first line of an answer may arrive in two parts.
                seen = self.tail + data
                self.accepted += seen.count(b"HTTP/1.1 200")
                self.rejected += seen.count(b"HTTP/1.1 503")
                self.tail = seen[-11:]
        except BlockingIOError:
            pass

    def unanswered(self):
        return self.submitted - self.accepted - self.rejected


class Reader(threading.Thread):
    """Stores the output of `/v1/events` of all agents."""

    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.chunks, self.stopped = {node.name: [] for node in nodes}, threading.Event()
        self.selector = selectors.DefaultSelector()
        for node in nodes:
            connection = socket.create_connection((node.host.ip, 7373), 10)
            connection.sendall(f"GET /v1/events HTTP/1.1\r\nHost: {node.host.ip}\r\n\r\n".encode())
            connection.recv(4096)
            self.selector.register(connection, selectors.EVENT_READ, node.name)

    def run(self):
        while not self.stopped.is_set():
            for key, _ in self.selector.select(0.2):
                data = key.fileobj.recv(1 << 18)
                if data:
                    self.chunks[key.data].append(data)
                else:
                    self.selector.unregister(key.fileobj)

    def deliveries(self, node):
        """Returns the deliveries by payload, all delays, and the number of missed events."""
        text = b"".join(self.chunks[node.name]).decode()
        counts, delays, missed = {}, [], 0
        for line in text.splitlines():
            if not line.startswith("data:"):
                continue
            item = json.loads(line[5:])
            if item["type"] == "missed":
                missed += item["missed"]
            elif item["type"] == "user":
                payload = item["payload"]
                counts[payload] = counts.get(payload, 0) + 1
                delays.append(seconds_of(item["time"]) - float(payload.rsplit(":", 1)[1]))
        return counts, delays, missed


class Monitor(threading.Thread):
    """Requests the status of one agent after the other, and measures their memory."""

    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.nodes, self.durations, self.failed, self.resident = nodes, [], 0, 0.0
        self.stopped = threading.Event()

    def run(self):
        turn = 0
        while not self.stopped.wait(0.1):
            node = self.nodes[turn % len(self.nodes)]
            at = time.monotonic()
            try:
                node.get("/v1/info" if turn % 2 else "/v1/members")
                self.durations.append((time.monotonic() - at) * 1000)
            except (OSError, Failure):
                self.failed += 1
            self.resident = max(self.resident, node.usage()[1])
            turn += 1


def submit_all(nodes, rate, duration):
    submitters = [Submitter(node) for node in nodes]
    start = time.monotonic()
    while time.monotonic() - start < duration:
        due = int((time.monotonic() - start) * rate / len(nodes))
        for submitter in submitters:
            while submitter.submitted < due:
                submitter.submit()
            submitter.transfer()
        time.sleep(TICK)
    end = time.monotonic() + 60
    while any(submitter.unanswered() for submitter in submitters) and time.monotonic() < end:
        for submitter in submitters:
            submitter.transfer()
        time.sleep(TICK)
    return submitters


def wait_until_idle(nodes):
    """Waits until no agent receives new events."""
    before = None
    for _ in range(120):
        now = [node.get("/v1/info")["counters"]["events_received"] for node in nodes]
        if now == before:
            return
        before = now
        time.sleep(2)


def check_deliveries(nodes, submitters, reader):
    """Prints one row per agent and returns the errors."""
    accepted, errors, all_delays = sum(submitter.accepted for submitter in submitters), [], []
    for node in nodes:
        counters = node.get("/v1/info")["counters"]
        counts, delays, missed = reader.deliveries(node)
        all_delays += delays
        reached = counters["events_received"] + counters["events_sent"]
        uncounted, repeated = accepted - reached, sum(times > 1 for times in counts.values())
        lost = {name: counters[name] for name in ("events_missed", "events_old", "events_refused",
                                                  "events_dropped", "events_disordered")}
        row(f"{node.name}: received of {accepted:,} accepted",
            f"{reached:,}; read from the stream {sum(counts.values()):,}, reported as missed {missed:,}; "
            + ", ".join(f"{name} {value:,}" for name, value in lost.items() if value))
        if repeated:
            errors.append(f"{node.name} delivered {repeated} events twice")
        if len(counts) + missed != reached:
            errors.append(f"{node.name}: {reached} received, {len(counts)} in the stream, {missed} reported as missed")
        if uncounted > lost["events_missed"] + lost["events_old"] + lost["events_refused"]:
            errors.append(f"{node.name} misses {uncounted} events without counting them")
    row("from submission to an event stream", f"{statistics.median(all_delays) * 1000:.0f} ms, "
        f"99 % {sorted(all_delays)[len(all_delays) * 99 // 100] * 1000:.0f} ms, worst {max(all_delays) * 1000:.0f} ms")
    return errors


def main():
    isolate()
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--binary", default="target/release/swim")
    parser.add_argument("--nodes", type=int, default=5)
    parser.add_argument("--rate", type=float, default=2000, help="events per second, all agents together")
    parser.add_argument("--seconds", type=float, default=30)
    args = parser.parse_args()
    with Lab(args.binary) as lab:
        print(f"{args.nodes} agents, {os.cpu_count()} cores")
        nodes, _ = start_cluster(lab, args.nodes)
        reader, monitor, idle = Reader(nodes), Monitor(nodes), max(node.usage()[1] for node in nodes)
        reader.start()
        monitor.start()
        cpu = sum(node.usage()[0] for node in nodes)
        start = time.monotonic()
        submitters = submit_all(nodes, args.rate, args.seconds)
        passed = time.monotonic() - start
        spent = sum(node.usage()[0] for node in nodes) - cpu
        wait_until_idle(nodes)
        monitor.stopped.set()
        reader.stopped.set()
        reader.join()
        monitor.join()
        errors = report(nodes, submitters, reader, monitor, (idle, spent / passed, passed))
    print("\n| measured | result |\n|---|---|")
    for what, reached in ROWS:
        print(f"| {what} | {reached} |")
    sys.exit("\n".join(errors) or None)


def report(nodes, submitters, reader, monitor, figures):
    idle, cores, passed = figures
    submitted, accepted, rejected = (sum(getattr(submitter, name) for submitter in submitters) for name in ("submitted", "accepted", "rejected"))
    row("events offered", f"{submitted:,} in {passed:.1f} s; accepted {accepted:,}, rejected with 503 {rejected:,}")
    errors = check_deliveries(nodes, submitters, reader)
    if accepted + rejected != submitted:
        errors.append(f"{submitted - accepted - rejected} submissions were not answered")
    accusations = [event for node in nodes for event in node.events() if event[1] in ("suspected", "died")]
    row("suspicions and deaths", str(len(accusations)))
    durations = sorted(monitor.durations)
    row("/v1/info and /v1/members meanwhile",
        f"{statistics.median(durations):.1f} ms, 99 % {durations[len(durations) * 99 // 100]:.1f} ms, worst {durations[-1]:.1f} ms, "
        f"{len(durations)} times, {monitor.failed} failed")
    row("resident memory, before and maximum", f"{idle:.1f} and {monitor.resident:.1f} MiB")
    row("processor time of all agents", f"{cores:.2f} cores")
    if accusations:
        errors.append(f"suspected or dead: {accusations[:5]}")
    if monitor.failed:
        errors.append(f"{monitor.failed} status requests failed")
    return errors


if __name__ == "__main__":
    main()
