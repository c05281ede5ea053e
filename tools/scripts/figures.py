#!/usr/bin/env python3
"""Measures N `swim agent` processes on loopback addresses, for docs/results.md.

    cargo build --release
    tools/scripts/figures.py [--nodes 32] [--starts 5] [--kills 9] [--idle 300] [--events 20]
                             [--only-events]

The script runs in its own network namespace if that is permitted, because then the loopback
counters count only the agents. Otherwise it uses the machine's loopback and does not measure bytes.
It reads member events from the agents' JSON logs, so it does not poll the agents while it measures
them. It prints one table. Linux only; needs Python 3.11, iproute2 and nftables.
"""
import argparse
import datetime
import json
import os
import selectors
import signal
import socket
import statistics
import sys
import threading
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from lab import Agent, Failure, Host, Lab, sandbox, seconds_until

EPOCH_MAX = 2**64 - 1


def isolate():
    """Restarts this script in its own network namespace. Returns True if it runs in one."""
    if not sandbox.is_inside() and not sandbox.obstacle():
        sandbox.isolate()
    return sandbox.is_inside()


def lo_bytes():
    with open("/proc/net/dev", encoding="ascii") as f:
        for line in f:
            name, _, rest = line.partition(":")
            if name.strip() == "lo":
                fields = rest.split()
                # Received bytes and packets. Linux counts them on lo from the IP header on.
                return int(fields[0]), int(fields[1])
    raise RuntimeError("no loopback interface")


class Node(Agent):
    """One agent process. It starts at once, and nothing waits for it."""

    def __init__(self, lab, index, host=None, join=None, more=()):
        ip = host or f"127.0.0.{index + 1}"
        super().__init__(lab.program, f"node-{index:06}", lab.folder, Host(ip), ["--log-format", "json", *more],
                         f"{ip}:7946", f"{ip}:7373")
        lab.agents.append(self)
        self.index, self.started = index, time.time()
        self.start(*(["--join", join] if join else []), until=None)

    def events(self):
        """Returns (time, kind, member) of all events of this process so far."""
        found = [(seconds_of(entry["timestamp"]), entry["message"][7:], entry.get("member"))
                 for entry in self.log_entries() if entry.get("message", "").startswith("member ")]
        return [event for event in found if event[0] >= self.started]

    def text(self, path, limit=None):
        """Waits only 10 s for the answer."""
        return super().text(path, 10)

    def usage(self):
        """Returns the CPU seconds so far, and the resident and anonymous MiB."""
        proc, usage = Path(f"/proc/{self.process.pid}"), self.process.usage()
        anonymous = int((proc / "status").read_text().partition("RssAnon:")[2].split()[0])
        cpu = int((proc / "schedstat").read_text().split()[0]) / 1e9
        return cpu or usage.cpu_seconds, usage.resident_kib / 1024, anonymous / 1024


def times_of(nodes, kind, member, after):
    """Returns the time of each node's first report after a moment, or None."""
    times = []
    for node in nodes:
        at = [t for t, k, m in node.events() if k == kind and m == member and t >= after]
        times.append(min(at) if at else None)
    return times


def all_report(nodes, kind, member, after, limit=60):
    seconds_until(lambda: None not in times_of(nodes, kind, member, after), limit, 0.25)
    times = times_of(nodes, kind, member, after)
    return [t for t in times if t is not None], times.count(None)


ROWS = []


def row(what, reached):
    ROWS.append((what, reached))
    print(f"  {what}: {reached}", flush=True)


def span(values, unit="s"):
    if not values:
        return "never"
    return f"{statistics.median(values):.2f} {unit} ({min(values):.2f} to {max(values):.2f}, {len(values)} times)"


def start_cluster(lab, n):
    nodes = [Node(lab, 0)]
    nodes[0].wait_for("up")
    for index in range(1, n):
        nodes.append(Node(lab, index, join=nodes[0].bind))
    last_start = nodes[-1].started
    names = {node.name for node in nodes}

    def last_joined(node):
        first = {}
        for at, kind, member in node.events():
            if kind == "joined":
                first.setdefault(member, at)
        missing = names - first.keys() - {node.name}
        return None if missing else max(first.values())

    if not seconds_until(lambda: all(last_joined(node) for node in nodes), 120, 0.5):
        sys.exit("the agents did not join each other")
    return nodes, max(last_joined(node) for node in nodes) - last_start


def stop(nodes):
    """Stops all agents by SIGTERM. Returns the seconds until the last has ended, and exit codes."""
    at = time.time()
    for node in nodes:
        node.process.send(signal.SIGTERM)
    codes = sorted({node.process.popen.wait(30) for node in nodes})
    return time.time() - at, codes


def measure_starts(lab, n, starts):
    """Measures the start of clusters, and returns the last one, which still runs."""
    durations, stopped, codes = [], [], set()
    for round_ in range(starts):
        nodes, complete = start_cluster(lab, n)
        durations.append(complete)
        if round_ + 1 < starts:
            last, exits = stop(nodes)
            stopped.append(last)
            codes.update(exits)
    row("all members known to all, from the last start", span(durations))
    if stopped:
        row("all agents stopped by SIGTERM at once", f"{span(stopped)}, exit codes {sorted(codes)}")
    return nodes


def measure_joiner(lab, nodes, times):
    reached = []
    for round_ in range(times):
        joiner = Node(lab, len(nodes) + 100 + round_, host=f"127.0.1.{round_ + 1}",
                      join=nodes[round_ % len(nodes)].bind)
        known, missing = all_report(nodes, "joined", joiner.name, joiner.started, 30)
        if not missing:
            reached.append(max(known) - joiner.started)
        joiner.end(signal.SIGTERM, 10)
        time.sleep(1)
    row("new member known to all, from its start", span(reached))


class Streams:
    """Event streams of all agents, read by one thread. Times come from the agents."""

    def __init__(self, nodes):
        self.deliveries, self.stopped = {}, threading.Event()
        self.selector = selectors.DefaultSelector()
        for node in nodes:
            connection = socket.create_connection((node.host.ip, 7373), 10)
            connection.sendall(f"GET /v1/events HTTP/1.1\r\nHost: {node.host.ip}\r\n\r\n".encode())
            # The stream misses no event after its response header.
            if b"200 OK" not in connection.recv(4096):
                sys.exit(f"{node.name} returns no event stream")
            self.selector.register(connection, selectors.EVENT_READ, [node.name, b""])
        self.thread = threading.Thread(target=self.read, daemon=True)
        self.thread.start()

    def read(self):
        while not self.stopped.is_set():
            for key, _ in self.selector.select(0.2):
                data = key.fileobj.recv(1 << 16)
                if not data:
                    self.selector.unregister(key.fileobj)
                *lines, key.data[1] = (key.data[1] + data).split(b"\n")
                for line in lines:
                    if line.startswith(b"data:") and b'"type":"user"' in line:
                        event = json.loads(line[5:])
                        self.deliveries.setdefault(event["name"], {})[key.data[0]] = seconds_of(event["time"])

    def close(self):
        self.stopped.set()
        self.thread.join()
        for key in list(self.selector.get_map().values()):
            key.fileobj.close()


def seconds_of(stamp):
    """Converts RFC 3339 in UTC to seconds since 1970."""
    return datetime.datetime.fromisoformat(stamp.replace("Z", "+00:00")).timestamp()


def measure_events(nodes, times):
    """Measures user events from different senders, until the last agent's stream has each."""
    streams, last, half, lost = Streams(nodes), [], [], 0
    for round_ in range(times):
        name, sender = f"event-{round_}", nodes[(round_ * 5) % len(nodes)]
        at = time.time()
        answer = sender.request("/v1/event", "POST", {"name": name, "payload": "abc123"}, 10)
        if answer.status != 200:
            raise Failure(f"{sender.name} rejects an event: {answer.text}")
        seconds_until(lambda: len(streams.deliveries.get(name, ())) == len(nodes), 30, 0.1)
        received = sorted(streams.deliveries.get(name, {}).values())
        lost += len(nodes) - len(received)
        half.append(received[len(received) // 2] - at)
        last.append(received[-1] - at)
        time.sleep(1)
    streams.close()
    row("user event received by all", span(last) + (f", {lost} LOST" if lost else ""))
    row("user event received by half", span(half))


def measure_kills(lab, nodes, kills):
    first, everywhere, health = [], [], 0
    for round_ in range(kills):
        victim = nodes[(7 * round_ + 3) % len(nodes)]
        others = [node for node in nodes if node is not victim]
        at = time.time()
        victim.end()
        died, missing = all_report(others, "died", victim.name, at, 60)
        health = max([health] + [node.get("/v1/info")["local_health"] for node in others])
        if missing:
            sys.exit(f"{missing} agents never detected the crash of {victim.name}")
        first.append(min(died) - at)
        everywhere.append(max(died) - at)
        nodes[nodes.index(victim)] = Node(lab, victim.index, join=others[0].bind)
        all_report(others, "joined", victim.name, at, 30)
        time.sleep(3)
    row("kill -9 until the first agent reports it dead", span(first))
    row("kill -9 until all agents report it dead", span(everywhere))
    row("worst local health of the other agents", str(health))


def measure_idle(nodes, seconds, own_network):
    time.sleep(10)
    accused = lambda: sum(kind in ("suspected", "died") for node in nodes for _, kind, _ in node.events())
    accusations, usage, (octets, packets) = accused(), [n.usage() for n in nodes], lo_bytes()
    start = time.time()
    time.sleep(seconds)
    passed = time.time() - start
    (octets2, packets2), usage2 = lo_bytes(), [node.usage() for node in nodes]
    row(f"false suspicions and deaths in {passed / 60:.1f} idle minutes", str(accused() - accusations))
    cpu = [(b[0] - a[0]) / passed * 1000 for a, b in zip(usage, usage2)]
    row("idle CPU per agent", f"{statistics.mean(cpu):.2f} ms/s (worst {max(cpu):.2f})")
    if own_network:
        row("idle bytes per agent, headers included",
            f"{(octets2 - octets) / passed / len(nodes):.0f} B/s in "
            f"{(packets2 - packets) / passed / len(nodes):.2f} packets/s")
    else:
        row("idle bytes per agent, headers included", "not measured: no network namespace")
    row("resident memory per agent",
        f"{max(u[1] for u in usage2):.1f} MiB, {max(u[2] for u in usage2):.1f} of it not shared")


def measure_new_address(lab, nodes):
    victim, others = nodes[5], nodes[:5] + nodes[6:]
    victim.end()
    time.sleep(0.5)
    moved = Node(lab, victim.index, host="127.0.2.1", join=others[0].bind)
    accepted = lambda: all(any(m["name"] == moved.name and m["address"] == moved.bind
                               and m["state"] == "alive" for m in node.get("/v1/members")["members"])
                           for node in (others[0], others[len(others) // 2], others[-1]))
    duration = time.time() - moved.started if seconds_until(accepted, 60) else None
    nodes[5] = moved
    row("member accepted at a new address", f"{duration:.2f} s" if duration else "never")


def varint(value):
    out = b""
    while value > 127:
        out += bytes([value & 127 | 128])
        value >>= 7
    return out + bytes([value])


def field(number, payload):
    return varint(number << 3 | 2) + varint(len(payload)) + payload


def forged_accusation(name, cluster="swim"):
    """Returns a packet that reports `name` dead at the highest incarnation. See swim.proto."""
    status = (EPOCH_MAX & 0xFFFFFFFF) << 6 | 2
    zigzag = 2 * 0xFFFFFFFF
    updates = field(1, name.encode()) + field(2, varint(status)) + field(4, varint(zigzag))
    message = field(GOSSIP_FIELD, updates)
    return b"\x08\x01" + field(CLUSTER_FIELD, cluster.encode()) + field(MESSAGES_FIELD, message)


GOSSIP_FIELD, CLUSTER_FIELD, MESSAGES_FIELD = 4, 3, 4


def measure_forgery(nodes):
    target = nodes[9]
    before = int(next(m["incarnation"] for m in nodes[0].get("/v1/members")["members"]
                      if m["name"] == target.name))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        host, port = nodes[3].bind.split(":")
        s.bind((nodes[4].host.ip, 0))
        at = time.time()
        s.sendto(forged_accusation(target.name), (host, int(port)))

    def refuted(node):
        return next((m["state"] == "alive" and int(m["incarnation"]) > before
                     for m in node.get("/v1/members")["members"] if m["name"] == target.name), False)

    everywhere = seconds_until(lambda: all(refuted(node) for node in nodes), 30, 0.05)
    duration = f"{time.time() - at:.2f} s" if everywhere else "never"
    died = [t for t in times_of(nodes, "died", target.name, at) if t]
    back = [t for t in times_of(nodes, "joined", target.name, at) if t]
    outage = max(back) - min(died) if died and back else 0
    row("forged death at the highest incarnation accepted",
        f"by {len(died)} of {len(nodes)}, for {outage:.3f} s; refutation known to all after {duration}")


def main():
    own_network = isolate()
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--binary", default="target/release/swim")
    parser.add_argument("--nodes", type=int, default=32)
    parser.add_argument("--starts", type=int, default=5)
    parser.add_argument("--kills", type=int, default=9)
    parser.add_argument("--idle", type=float, default=300)
    parser.add_argument("--events", type=int, default=20)
    parser.add_argument("--only-events", action="store_true", help="measure only user events")
    args = parser.parse_args()
    with Lab(args.binary) as lab:
        print(f"{args.nodes} agents, {os.cpu_count()} cores")
        if args.only_events:
            nodes, _ = start_cluster(lab, args.nodes)
            measure_events(nodes, args.events)
        else:
            nodes = measure_starts(lab, args.nodes, args.starts)
            measure_idle(nodes, args.idle, own_network)
            measure_events(nodes, args.events)
            measure_joiner(lab, nodes, 5)
            measure_kills(lab, nodes, args.kills)
            measure_new_address(lab, nodes)
            measure_forgery(nodes)
    print("\n| measured | result |\n|---|---|")
    for what, reached in ROWS:
        print(f"| {what} | {reached} |")


if __name__ == "__main__":
    main()
