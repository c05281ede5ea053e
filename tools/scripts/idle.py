#!/usr/bin/env python3
"""Measures the CPU time and the wake-ups of idle members of swim, foca, chitchat and Serf.

    cargo build --release && cargo build --profile bench -p swim-idle
    tools/scripts/idle.py [--members 5 30] [--seconds 60] [--rounds 3] [--kinds agent serf]

Each host is a network namespace with one process of each kind. All run at once, so other work on
the machine affects them alike. A wake-up is a voluntary context switch of any thread.
The agents of swim and Serf have a key. The libraries have none, because only swim's could use it.
Needs network namespaces, and `serf` on the search path: compare_serf.py says how to unpack it.
"""

from __future__ import annotations

import argparse
import base64
import contextlib
import os
import statistics
import sys
import time
from dataclasses import dataclass
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from lab import Failure, Host, Lab, Network, Process, sandbox, wait

KINDS = {
    "swim": "swim's `Node`",
    "foca": "foca",
    "foca-quiet": "foca without `periodic_gossip`",
    "chitchat": "chitchat",
    "agent": "swim's agent",
    "serf": "Serf",
}
# Seconds in which the gossip about the joins ends. Without periodic gossip, foca needs the longest.
SETTLE = 60
SERF_KEY = base64.b64encode(os.urandom(32)).decode()


@dataclass(frozen=True)
class Counters:
    at: float
    cpu_seconds: float
    wake_ups_by_thread: dict[str, int]

    @staticmethod
    def read(process: Process) -> Counters:
        wake_ups = {}
        for thread in Path(f"/proc/{process.pid}/task").iterdir():
            with contextlib.suppress(OSError):
                count = (thread / "status").read_text().partition("\nvoluntary_ctxt_switches:")[2]
                wake_ups[thread.name] = int(count.split()[0])
        # The clock of clock_getcpuclockid(3). It has nanoseconds, and includes ended threads.
        return Counters(time.monotonic(), time.clock_gettime(~process.pid << 3 | 2), wake_ups)

    def rates_since(self, before: Counters) -> tuple[float, float]:
        """Returns the milliseconds of CPU time and the wake-ups, per second."""
        seconds, earlier = self.at - before.at, before.wake_ups_by_thread
        wake_ups = sum(count - earlier.get(it, 0) for it, count in self.wake_ups_by_thread.items())
        return (self.cpu_seconds - before.cpu_seconds) * 1000 / seconds, wake_ups / seconds


def make_hosts(network: Network, count: int) -> list[Host]:
    """Their ARP entries are static, because all namespaces share a limit of 1,024 dynamic ones."""
    hosts = [network.host(f"10.77.{count}.{it + 1}", f"lan{count}") for it in range(count)]
    links = {host.ip: host.run("ip -brief link show eth0").split()[2] for host in hosts}
    entries = "".join(f"neighbour add {ip} lladdr {links[ip]} dev eth0\n" for ip in links)
    for host in hosts:
        host.run("ip -batch -", entries)
    return hosts


class Cluster:
    """One process of a kind on each host."""

    def __init__(self, lab: Lab, libraries: Path, kind: str, hosts: list[Host]) -> None:
        self.kind = kind
        self.processes: list[Process] = []
        port = 8000 + 10 * list(KINDS).index(kind)
        for host in hosts:
            bind, seed = f"{host.ip}:{port}", f"{hosts[0].ip}:{port}"
            flags = [f"--bind={bind}", f"--join={seed}"]
            if kind == "agent":
                flags.append(f"--keyring-file={lab.folder / 'keyring'}")
                command = [str(lab.program), "agent", f"--name={host.ip}", *flags]
            elif kind == "serf":
                flags.append(f"--encrypt={SERF_KEY}")
                command = ["serf", "agent", f"--node={host.ip}", "--rpc-addr=127.0.0.1:0", *flags]
            else:
                command = [str(libraries), kind, bind, seed, str(len(hosts))]
            # Linux shares busy cores by session, and a starved process merges its wake-ups.
            self.processes.append(lab.start(f"{kind}-{host.ip}", ["setsid", *command], host))
            wait(f"{kind} starts", self.processes[-1].output)
            # The timers of real hosts are not in step.
            time.sleep(1 / len(hosts))

    def live_members(self, process: Process) -> int:
        """Reads the log, because a request would wake the process."""
        log = process.output()
        if not process.is_running():
            raise Failure(f"{process.log.stem} has ended: {log[-500:]}")
        if self.kind == "agent":
            return 1 + log.count("member joined") - log.count("member died")
        if self.kind == "serf":
            return log.count("EventMemberJoin") - log.count("EventMemberFailed")
        return int(log.split()[-1])

    def is_complete(self) -> bool:
        return all(self.live_members(it) == len(self.processes) for it in self.processes)


def measure(clusters: list[Cluster], seconds: float) -> dict[Cluster, list[float]]:
    """Returns the mean rates of the members of each cluster."""
    before = {it: Counters.read(it) for cluster in clusters for it in cluster.processes}
    time.sleep(seconds)
    means = {}
    for cluster in clusters:
        if not cluster.is_complete():
            raise Failure(f"{cluster.kind} has lost a member: is the machine overloaded?")
        rates = [Counters.read(it).rates_since(before[it]) for it in cluster.processes]
        means[cluster] = [statistics.mean(it) for it in zip(*rates, strict=True)]
    return means


def median_and_range(values: tuple[float, ...]) -> str:
    return f"{statistics.median(values):.2f} ({min(values):.2f} to {max(values):.2f})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--binary", type=Path, default="target/release/swim")
    parser.add_argument("--libraries", type=Path, default="target/release/swim-idle")
    parser.add_argument("--members", type=int, nargs="+", default=[5, 30])
    parser.add_argument("--seconds", type=float, default=60, help="of one round")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=list(KINDS))
    args = parser.parse_args()
    needed = {args.binary if it == "agent" else args.libraries for it in args.kinds if it != "serf"}
    for program in needed:
        if not program.exists():
            parser.error(f"{program} is missing: the top of this script says how to build it")
    sandbox.isolate("setsid", *{"serf"}.intersection(args.kinds))
    with Lab(args.binary) as lab:
        if "agent" in args.kinds:
            lab.swim("keygen", "--out", "keyring")
        network, libraries = Network(), args.libraries.absolute()
        groups = [make_hosts(network, count) for count in args.members]
        clusters = [Cluster(lab, libraries, it, hosts) for hosts in groups for it in args.kinds]
        for cluster in clusters:
            wait(f"all members of {cluster.kind} know each other", cluster.is_complete, step=1)
        time.sleep(SETTLE)
        rounds = [measure(clusters, args.seconds) for _ in range(args.rounds)]
    print("| idle member | among | ms of CPU time a second | wake-ups a second |")
    print("|---|---|---|---|")
    for cluster in clusters:
        cpu, wake_ups = map(median_and_range, zip(*(it[cluster] for it in rounds), strict=True))
        print(f"| {KINDS[cluster.kind]} | {len(cluster.processes)} | {cpu} | {wake_ups} |")


if __name__ == "__main__":
    main()
