#!/usr/bin/env python3
"""Measures what a write of one key costs an agent that has few or many stored keys.

    cargo build --release
    tools/scripts/stored_keys.py [--binary FILE] [--keys 100 10000] [--clients 1 16] [--writes 4000]

Each client keeps one connection, and replaces values of 64 bytes one after another. CPU time is
that of the whole agent. Bytes are those that Linux sends to the disk, in whole pages. The data
directory is in `TMPDIR`, which must be on the disk that you want to measure.

The cost hardly depends on the number of keys. Concurrent writes share one sync: a single client
sends about 4,200 bytes to the disk for each write, and each of 16 clients about 600.
"""

from __future__ import annotations

import argparse
import http.client
import itertools
import json
import re
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from lab import Agent, Failure, Lab

RELEASE = Path(__file__).resolve().parents[2] / "target/release/swim"


def write(address: str, bodies: list[dict[str, object]]) -> list[float]:
    """Sends the requests one after another, and returns the seconds of each."""
    connection, times = http.client.HTTPConnection(address), []
    for body in bodies:
        start = time.perf_counter()
        connection.request("PUT", "/v1/kv", json.dumps(body), {"Content-Type": "application/json"})
        answer = connection.getresponse()
        text = answer.read().decode()
        if answer.status != 200:
            raise Failure(f"a write gets status {answer.status}: {text}")
        times.append(time.perf_counter() - start)
    connection.close()
    return times


def disk_bytes(agent: Agent) -> int:
    counters = Path(f"/proc/{agent.process.pid}/io").read_text("ascii")
    return int(re.findall(r"(?m)^write_bytes: (\d+)", counters)[0])


def measure(lab: Lab, keys: int, clients: int, writes: int, is_stored: bool) -> str:
    """Returns one row of the table."""
    name = f"{keys}-{clients}-{is_stored}"
    agent = lab.agent(name, f"--data-dir={name}").start()

    def body(numbers: range) -> dict[str, object]:
        # The factor spreads the writes over all keys.
        values = {f"shard/{it * 7919 % keys}": f"{it:064}" for it in numbers}
        return {"set": values, "ephemeral": not is_stored}

    write(agent.http, [body(range(keys)[it : it + 1_000]) for it in range(0, keys, 1_000)])
    bodies = [body(range(it, it + 1)) for it in range(keys, keys + writes)]
    shares = [bodies[client::clients] for client in range(clients)]
    cpu, disk, start = agent.process.usage().cpu_seconds, disk_bytes(agent), time.perf_counter()
    with ThreadPoolExecutor(clients) as pool:
        times = list(itertools.chain(*pool.map(partial(write, agent.http), shares)))
    rate = writes / (time.perf_counter() - start)
    cpu, disk = agent.process.usage().cpu_seconds - cpu, disk_bytes(agent) - disk
    agent.end()
    return (
        f"| {'stored' if is_stored else 'ephemeral'} | {keys:,} | {clients} | {rate:,.0f} "
        f"| {statistics.median(times) * 1e3:.2f} ms | {cpu / writes * 1e3:.2f} ms "
        f"| {disk / writes:,.0f} |"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=Path, default=RELEASE)
    parser.add_argument("--keys", type=int, nargs="+", default=[100, 10_000])
    parser.add_argument("--clients", type=int, nargs="+", default=[1, 16])
    parser.add_argument("--writes", type=int, default=4_000)
    args = parser.parse_args()
    print("| write | keys | clients | writes a second | median time | CPU time | bytes to disk |")
    print("|---|---|---|---|---|---|---|")
    with Lab(args.binary) as lab:
        for is_stored, clients, keys in itertools.product((True, False), args.clients, args.keys):
            print(measure(lab, keys, clients, args.writes, is_stored), flush=True)


if __name__ == "__main__":
    try:
        main()
    except Failure as failure:
        sys.exit(f"error: {failure}")
