#!/usr/bin/env python3
"""Measures the bytes and the CPU time that a user event costs each real agent, above idle.

    cargo build --release
    tools/scripts/event_cost.py [--serf FILE] [--old FILE] [--quic] [--fault crash|pause]

The agents have a key, or certificates with `--quic`. They take turns to send events of 64 bytes
with their own command. `--old` runs another swim on half of them, and `--serf` runs Serf on all
(`compare_serf.py` says where to get it). A fault hits one agent after a third of the events.
Commands use IPv6, so that the count of IPv4 bytes has only the cluster's traffic, with all headers.
Linux only; needs Python 3.11 and iproute2.
"""

from __future__ import annotations

import argparse
import base64
import os
import signal
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from lab import Lab, Process, http_client, sandbox, wait

PAYLOAD = "x" * 64
# The gossip about the start ends within this many seconds, and that of an event within SPREAD.
SETTLE, SPREAD = 20, 5
PAUSE = 3


@dataclass(frozen=True)
class Member:
    process: Process
    # The command that sends an event, and the address of its agent.
    command: list[str]
    address: str


def start(lab: Lab, args: argparse.Namespace, number: int, serf_key: str) -> Member:
    name, ip, address = f"n{number}", f"127.0.1.{number}", f"[::1]:{7_000 + number}"
    if args.serf:
        flags = [f"-node={name}", f"-bind={ip}", f"-rpc-addr={address}", f"-encrypt={serf_key}"]
        join = ["-retry-join=127.0.1.1", "-retry-interval=1s"] if number > 1 else []
        process = lab.start(name, [args.serf, "agent", *flags, *join])
        return Member(process, [args.serf, "event", "-coalesce=false", f"-rpc-addr={address}"], "")
    program = args.old if args.old and number % 2 == 0 else args.binary
    flags = lab.quic_flags(name) if args.quic else ["--keyring-file=keyring"]
    flags += [f"--name={name}", f"--bind={ip}", f"--http-addr={address}", "--join=127.0.1.1"]
    process = lab.start(name, [program, "agent", f"--data-dir={name}.data", *flags])
    wait(f"{name} has started", lambda: "ready" in process.output())
    return Member(process, [program, "event", f"--http-addr={address}"], address)


def sent_bytes() -> int:
    lines = Path("/proc/net/netstat").read_text("ascii").splitlines()
    names, values = (it.split() for it in lines if it.startswith("IpExt:"))
    return int(values[names.index("OutOctets")])


def cpu_seconds(members: list[Member]) -> float:
    tasks = (Path(f"/proc/{it.process.pid}/task") for it in members)
    files = (it for folder in tasks for it in folder.glob("*/schedstat"))
    return sum(int(it.read_text("ascii").split()[0]) for it in files) / 1e9


def counter(member: Member, name: str) -> int:
    lines = http_client.request(member.address, "/metrics").text.splitlines()
    start = f"swim_events_{name}_total "
    return sum(int(float(it.removeprefix(start))) for it in lines if it.startswith(start))


def send_events(args: argparse.Namespace, senders: list[Member], victim: Member) -> None:
    began, faulty = time.monotonic(), args.events // 3
    for number in range(args.events):
        time.sleep(max(0, began + number / args.rate - time.monotonic()))
        if args.fault and number == faulty:
            victim.process.send(signal.SIGKILL if args.fault == "crash" else signal.SIGSTOP)
        if args.fault == "pause" and number == faulty + int(PAUSE * args.rate):
            victim.process.send(signal.SIGCONT)
        command = [*senders[number % len(senders)].command, "e", PAYLOAD]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    time.sleep(SPREAD)


def measure(lab: Lab, args: argparse.Namespace) -> None:
    lab.swim("keygen", "--out", "keyring")
    key = base64.b64encode(os.urandom(32)).decode()
    members = [start(lab, args, number, key) for number in range(1, args.agents + 1)]
    *others, victim = members
    time.sleep(SETTLE)

    def totals() -> tuple[float, float, float]:
        return time.monotonic(), sent_bytes(), cpu_seconds(others)

    first = totals()
    time.sleep(SETTLE)
    second = totals()
    send_events(args, others, victim)
    third = totals()
    share = (third[0] - second[0]) / (second[0] - first[0])
    sent, cpu = (third[it] - second[it] - share * (second[it] - first[it]) for it in (1, 2))
    print(f"bytes for each event and member: {sent / args.events / len(members):.0f}")
    print(f"CPU time for each event and member: {cpu * 1e6 / args.events / len(others):.0f} us")
    if not args.serf:
        running = others if args.fault == "crash" else members
        lost = sum(args.events - counter(it, "received") - counter(it, "sent") for it in running)
        print(f"copies lost: {lost}")
        for name, label in [("by_tree", "along the tree"), ("fallen_back", "gossiped too")]:
            print(f"copies {label}: {sum(counter(it, name) for it in running)}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--binary", type=os.path.abspath, default="target/release/swim")
    parser.add_argument("--old", type=os.path.abspath, help="the swim of every second agent")
    parser.add_argument("--serf", type=os.path.abspath, help="measure this program of Serf")
    parser.add_argument("--quic", action="store_true", help="use certificates instead of a key")
    parser.add_argument("--fault", choices=["crash", "pause"])
    parser.add_argument("--agents", type=int, default=24)
    parser.add_argument("--events", type=int, default=60)
    parser.add_argument("--rate", type=float, default=2, help="events a second (default: 2)")
    args = parser.parse_args()
    if not sandbox.is_inside():
        sandbox.isolate()
    with Lab(args.binary) as lab, lab.logs_on_failure():
        measure(lab, args)


if __name__ == "__main__":
    main()
