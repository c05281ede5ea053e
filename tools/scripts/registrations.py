#!/usr/bin/env python3
"""Times 100 simultaneous registrations through Consul's API, while each sync takes 20 ms longer.

Usage: registrations.py PROGRAM. Needs strace.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection

COUNT = 100
SYNCS = "fsync,fdatasync"


def register(address: str, number: int) -> int:
    service = {"Name": "web", "ID": f"web-{number}", "Port": 1 + number, "Check": {"TTL": "5m"}}
    connection = HTTPConnection(address, timeout=60)
    connection.request("PUT", "/v1/agent/service/register", json.dumps(service))
    return connection.getresponse().status


def measure(program: str, directory: str) -> float:
    command = ["strace", "-f", "--seccomp-bpf", "-o", os.devnull, f"--trace={SYNCS}"]
    command += [f"--inject={SYNCS}:delay_exit=20ms", program, "agent", "--log-level=error"]
    command += [f"--{flag}=127.0.0.1:0" for flag in ("bind", "http-addr", "consul-listen")]
    command += ["--consul-writes", f"--data-dir={directory}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, process_group=0) as agent:
        try:
            address = next(it.split()[1] for it in agent.stdout or () if it.startswith("consul:"))
            began = time.monotonic()
            with ThreadPoolExecutor(COUNT) as pool:
                statuses = set(pool.map(register, [address] * COUNT, range(COUNT)))
            if statuses != {200}:
                sys.exit(f"error: the agent has answered with {statuses}")
            return time.monotonic() - began
        finally:
            os.killpg(agent.pid, signal.SIGKILL)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as place:
        print(f"{COUNT} registrations take {measure(sys.argv[1], place):.2f} s")
