#!/usr/bin/env python3
"""Measures service discovery among five agents, and DNS beside one Consul server.

    unshare --map-root-user --net tools/scripts/discovery.py SWIM CONSUL

Needs dnsperf and two cores: the DNS server gets the first, and dnsperf the second.
"""

from __future__ import annotations

import contextlib
import json
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

HOSTS = [f"127.0.0.{number}" for number in range(1, 6)]
QUESTION = b"\0\0\0\0\0\x01\0\0\0\0\0\0\x03web\x07service\x06consul\0\0\x21\0\x01"
CONSUL = "127.0.0.9"
ROUNDS = 7


def call(url: str, method: str = "GET", body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"content-type": "application/json"}, method=method)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as answer:
        return json.loads(answer.read() or "null")


def instances(host: str) -> int:
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(1)
        client.connect((host, 8600))
        client.send(QUESTION)
        return client.recv(512)[7]


def until(holds: Callable[[], object]) -> float:
    start = time.monotonic()
    while time.monotonic() - start < 60:
        with contextlib.suppress(OSError):
            if holds():
                return time.monotonic() - start
        time.sleep(0.002)
    raise TimeoutError


def until_all_have(hosts: list[str], count: int) -> float:
    return until(lambda: all(instances(host) == count for host in hosts))


def start(stack: contextlib.ExitStack, *command: str) -> subprocess.Popen[bytes]:
    quiet = subprocess.DEVNULL
    process = subprocess.Popen(("taskset", "-c", "0", *command), stdout=quiet, stderr=quiet)
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


def report(host: str, *, passing: bool) -> object:
    body = {"id": "web", "passing": passing}
    return call(f"http://{host}:7373/v1/services/report", "POST", body)


def start_agent(stack: contextlib.ExitStack, swim: str, host: str) -> subprocess.Popen[bytes]:
    flags = [f"--name=n{host[-1]}", f"--bind={host}:7946", f"--join={HOSTS[0]}:7946"]
    flags += [f"--http-addr={host}:7373", f"--dns-listen={host}:8600", "--dns-domain=consul"]
    agent = start(stack, swim, "agent", *flags)
    web = {"name": "web", "port": 80, "checks": [{"ttl": "1h"}]}
    until(lambda: call(f"http://{host}:7373/v1/services", "PUT", web))
    report(host, passing=True)
    return agent


def flood(name: str, host: str, process: subprocess.Popen[bytes]) -> None:
    memory = re.findall(r"VmRSS:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())[0]
    with tempfile.NamedTemporaryFile("w") as questions:
        print("web.service.consul SRV\n" * 1_000, end="", file=questions, flush=True)
        dnsperf = ("dnsperf", "-s", host, "-p8600", "-l10", "-d", questions.name)
        said = subprocess.check_output(("taskset", "-c", "1", *dnsperf), text=True)
    rate = float(re.findall(r"Queries per second:\s*([\d.]+)", said)[0])
    print(f"{name}: {int(memory) / 1024:.1f} MiB with 20 services, {rate:.0f} queries a second")


def measure_swim(stack: contextlib.ExitStack, swim: str) -> None:
    agents = [start_agent(stack, swim, host) for host in HOSTS]
    failures, kills = [], []
    for _ in range(ROUNDS):
        until_all_have(HOSTS, 5)
        time.sleep(3)
        began = time.monotonic()
        report(HOSTS[4], passing=False)
        until_all_have(HOSTS, 4)
        failures.append(time.monotonic() - began)
        report(HOSTS[4], passing=True)
        until_all_have(HOSTS, 5)
        agents[4].kill()
        kills.append(until_all_have(HOSTS[:4], 4))
        agents[4] = start_agent(stack, swim, HOSTS[4])
    for what, times in (("a failed check", failures), ("kill -9", kills)):
        print(f"{what}: median {statistics.median(times):.3f} s, at most {max(times):.3f} s")
    for number in range(19):
        service = {"name": f"s{number}", "port": 80, "checks": [{"tcp": f"{HOSTS[0]}:7373"}]}
        call(f"http://{HOSTS[0]}:7373/v1/services", "PUT", service)
    until_all_have(HOSTS, 5)
    time.sleep(3)

    def suspicions() -> int:
        return sum(call(f"http://{it}:7373/v1/info")["counters"]["suspicions"] for it in HOSTS)

    before = suspicions()
    flood("swim", HOSTS[0], agents[0])
    print(f"suspicions meanwhile: {suspicions() - before}")
    for agent in agents[2:]:
        agent.kill()
    until_all_have(HOSTS[:2], 2)
    report(HOSTS[1], passing=False)
    print(f"a failed check while three are down: {until_all_have(HOSTS[:2], 1):.3f} s")


def measure_consul(stack: contextlib.ExitStack, consul: str) -> None:
    folder = stack.enter_context(tempfile.TemporaryDirectory())
    flags = [f"-bind={CONSUL}", f"-client={CONSUL}", f"-data-dir={folder}", "-bootstrap"]
    flags += ["-hcl=disable_update_check=true", "-hcl=dns_config{allow_stale=true}"]
    server = start(stack, consul, "agent", "-server", "-log-level=err", *flags)
    until(lambda: call(f"http://{CONSUL}:8500/v1/status/leader"))
    for number in range(20):
        service = {"ID": str(number), "Name": "web" if number < 5 else f"s{number}"}
        body = service | {"Port": 80 + number}
        call(f"http://{CONSUL}:8500/v1/agent/service/register", "PUT", body)
    until(lambda: len(call(f"http://{CONSUL}:8500/v1/catalog/service/web")) == 5)
    flood("Consul", CONSUL, server)


if __name__ == "__main__":
    subprocess.run(("ip", "link", "set", "lo", "up"), check=True)
    for measure, program in zip((measure_swim, measure_consul), sys.argv[1:], strict=True):
        with contextlib.ExitStack() as processes:
            measure(processes, program)
