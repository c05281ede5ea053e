#!/usr/bin/env python3
"""Tests eight real agents in network namespaces with faults of networks and hosts.

    cargo build --release
    tools/scripts/netns.py [--only CASE...] [--quic] [--logs DIR] [--binary target/debug/swim]

Run it after a change to transports, joining or the data directory.

The hosts use bridges, veth and nftables, all within one outer namespace of this script. One cluster
runs through all cases. After each case, all eight views must be equal, and no live member may be
dead.

A case fails if the agents do not agree within two minutes, or after a panic or a forbidden
suspicion. It also fails if an agent keeps more than 8 tasks, 2 threads, 8 file descriptors or 4 MiB
of anonymous memory above what it had before. On an overloaded machine, which
`swim_late_wakeups_total` shows, false deaths are reported but fail no case.

The script prints one table, and fails if a case fails. `faults.py` has the cases. Needs Linux,
iproute2, nftables, libfaketime, Python 3.11 without packages, and either root or user namespaces.
"""
import argparse
import os
import signal
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from faults import CASES, FALSE_DEATH, count
from hosts import LIMIT, Host, Network, wait_for_agreement

from lab import Lab, sandbox, seconds_until

KINDS = ("tasks", "threads", "descriptors", "KiB")
# A watch whose close was lost in a fault keeps its task and its descriptor for up to an hour. One
# case can leave four of them for each of a member's two watchers.
LOST_WATCHES = 2 * 4
TOLERANCES = (LOST_WATCHES, 2, LOST_WATCHES, 4096)  # tolerance for each after a case
# Two members that connect to each other at once keep both connections, with two tasks for each.
QUIC_TOLERANCES = (LOST_WATCHES + 2 * 7, 2, LOST_WATCHES, 4096)
# Maximum rate of late wake-ups per agent and second. Above it the agents had too little processor
# time, so their false deaths do not count.
TOO_LATE = 0.2
ROWS = []
FAILURES = []


class World:
    """All hosts, and the events of their agents since the start of a case."""

    def __init__(self, session):
        self.network, self.session = Network(), session
        self.hosts = [Host(self.network, session, index) for index in range(1, 9)]
        self.marks, self.before, self.tolerances = {}, {}, TOLERANCES

    def __getitem__(self, index):
        return self.hosts[index - 1]

    def use_quic(self):
        for host in self.hosts:
            host.flags += self.session.quic_flags(host.name)
        self.tolerances = QUIC_TOLERANCES

    def start(self):
        for host in self.hosts:
            host.start()
        if wait_for_agreement(self.hosts) is None:
            sys.exit("the agents did not join each other")
        time.sleep(5)
        self.first = max((host.usage() for host in self.hosts), key=lambda usage: usage[-1])

    def mark(self):
        self.marks = {host.name: len(host.events()) for host in self.hosts}

    def events(self, kind, *hosts):
        """Returns the logged events of a kind since the mark: (agent, member, by, reason)."""
        return [(host.name, *event[1:]) for host in hosts or self.hosts
                for event in host.events()[self.marks[host.name]:] if event[0] == kind]

    def start_case(self):
        self.mark()
        for host in self.hosts:
            host.lost = 0
        self.before = {host.name: (host.process.pid, host.usage()) for host in self.hosts}
        self.late_before = self.late()

    def late(self):
        """Returns how often the timers of each running process fired late."""
        return {(host.name, host.process.pid): count(host, "late_wakeups") for host in self.hosts}

    def counts(self):
        """Counts suspicions and deaths, once for each pair of member and accuser."""
        return ", ".join(f"{len({event[1:3] for event in self.events(kind)})} {kind}" for kind in ("suspected", "died"))

    def restore(self):
        self.network.remove_delays()
        for host in self.hosts:
            host.set_drop_rules()
            if host.is_running():
                host.process.send(signal.SIGCONT)
            else:
                host.start()

    def leaks(self):
        """Returns the agents that use more than before, after up to 90 seconds.

        Restarted agents are compared with a new one.
        """
        def found():
            more = []
            for host in self.hosts:
                pid, usage = self.before[host.name]
                had, has = usage if pid == host.process.pid else self.first, host.usage()
                for what, old, new, tolerance in zip(KINDS, had, has, self.tolerances):
                    if new > old + tolerance:
                        more.append(f"{host.name}: {new} {what}, {old} before")
            return more
        return [] if seconds_until(lambda: not found(), 90, 1) else found()

    def resource_use(self):
        """Describes the dropped packets, and the maximum use of each resource by any agent."""
        lost = sum(host.lost for host in self.hosts)
        tasks, threads, files, memory = (max(column) for column in zip(*(host.usage() for host in self.hosts)))
        lost = f"{lost:,} packets dropped; " if lost else ""
        return f"{lost}{tasks} tasks, {threads} threads, {files} descriptors, {memory / 1024:.1f} MiB"


def run_case(world, case):
    """Runs a case, checks the cluster afterwards, and prints the row."""
    world.start_case()
    began = time.monotonic()
    what, errors = case(world)
    world.restore()
    verdict = "ok" if errors is not None else "skipped"
    if errors is None:
        errors = [what] if sandbox.report_skipped(what) else []
    if wait_for_agreement(world.hosts) is None:
        errors.append(f"views differ after {LIMIT} s: " + str({host.name: host.states() for host in world.hosts}))
    late = sum(times - world.late_before.get(life, 0) for life, times in world.late().items())
    deaths = [line for line in errors if line.startswith(FALSE_DEATH)]
    if deaths and late > TOO_LATE * len(world.hosts) * (time.monotonic() - began):
        errors = [line for line in errors if line not in deaths]
        what += f"; {len(deaths)} false deaths ignored, because timers fired late {late} times"
    errors += world.leaks() + [f"{host.name}: {line}" for host in world.hosts if (line := host.logged("panicked"))]
    row = f"| {case.__name__.replace('_', '-')} | {what}; {world.resource_use()} | {'**FAILS**' if errors else verdict} |"
    ROWS.append(row)
    print(f"{row}  [{time.monotonic() - began:.0f} s]", flush=True)
    for line in errors:
        print(f"    {line}", flush=True)
    FAILURES.extend(f"{case.__name__}: {line}" for line in errors)
    return not errors


def main():
    named = {case.__name__.replace("_", "-"): case for case in CASES}
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--binary", default="target/release/swim")
    parser.add_argument("--only", nargs="+", choices=named, metavar="CASE", help=" ".join(named))
    parser.add_argument("--quic", action="store_true", help="connect the agents by QUIC, with certificates")
    parser.add_argument("--logs", type=Path, help="directory for the agents' logs, which are deleted otherwise")
    args = parser.parse_args()
    if not os.access(args.binary, os.X_OK):
        sys.exit(f"{args.binary} is not executable: run cargo build --release, or set --binary")
    sandbox.isolate()
    cases = [named[name] for name in args.only] if args.only else CASES
    with Lab(args.binary, args.logs) as session:
        world = World(session)
        if args.quic:
            world.use_quic()
        world.start()
        failed = sum(not run_case(world, case) for case in cases)
    print("\n| case | result | verdict |\n|---|---|---|", *ROWS, sep="\n")
    sys.exit("\n".join([*FAILURES, f"{failed} of {len(cases)} cases failed"]) if failed else 0)


if __name__ == "__main__":
    main()
