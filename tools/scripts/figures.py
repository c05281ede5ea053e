"""Shared parts of the scripts that measure `swim agent` processes on loopback addresses.

Member events come from the agents' JSON logs, so nothing polls the agents while they are measured.
"""
import datetime
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from lab import Agent, Host, sandbox, seconds_until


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
        cpu = int((proc / "schedstat").read_text().split()[0]) / 1e9
        return cpu or usage.cpu_seconds, usage.resident_kib / 1024, usage.anonymous_kib / 1024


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


def seconds_of(stamp):
    """Converts RFC 3339 in UTC to seconds since 1970."""
    return datetime.datetime.fromisoformat(stamp.replace("Z", "+00:00")).timestamp()
