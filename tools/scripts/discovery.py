#!/usr/bin/env python3
"""Measures service discovery among five agents, and DNS beside one Consul server.

    tools/scripts/discovery.py SWIM CONSUL

Needs network namespaces, dnsperf and two cores: the DNS server gets the first, and dnsperf the
second.
"""

from __future__ import annotations

import re
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1]))

from lab import Agent, Failure, Lab, Process, http_client, sandbox, wait

HOSTS = [f"127.0.0.{number}" for number in range(1, 6)]
QUESTION = b"\0\0\0\0\0\x01\0\0\0\0\0\0\x03web\x07service\x06consul\0\0\x21\0\x01"
CONSUL = "127.0.0.9"
ROUNDS = 7
FIRST_CORE = ("taskset", "-c", "0")


def call(address: str, path: str, method: str = "GET", body: object = None) -> Any:
    answer = http_client.request(address, path, method, body)
    if answer.status != 200:
        raise Failure(f"{address} answers {answer.status} to {method} {path}: {answer.text}")
    return answer.json() if answer.text else None


def instances(host: str) -> int:
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(1)
        client.connect((host, 8600))
        client.send(QUESTION)
        return client.recv(512)[7]


def until_all_have(hosts: list[str], count: int) -> float:
    def all_have() -> bool:
        return all(instances(host) == count for host in hosts)

    began = time.monotonic()
    wait(f"all have {count} instances", all_have, step=0.002, ignore=(OSError,))
    return time.monotonic() - began


def report(host: str, *, passing: bool) -> None:
    call(f"{host}:7373", "/v1/services/report", "POST", {"id": "web", "passing": passing})


def start_agent(lab: Lab, host: str) -> Agent:
    flags = [f"--join={HOSTS[0]}:7946", f"--dns-listen={host}:8600", "--dns-domain=consul"]
    # One host is killed in each round, and would be avoided for minutes.
    flags.append("--avoid-hosts=false")
    agent = lab.agent_at(host, f"n{host[-1]}", *flags)
    agent.prefix = FIRST_CORE
    agent.start().swim("service", "add", "web", "--port=80", "--check-ttl=1h")
    report(host, passing=True)
    return agent


def flood(name: str, host: str, process: Process) -> None:
    memory = process.usage().resident_kib
    with tempfile.NamedTemporaryFile("w") as questions:
        print("web.service.consul SRV\n" * 1_000, end="", file=questions, flush=True)
        dnsperf = ("dnsperf", "-s", host, "-p8600", "-l10", "-d", questions.name)
        said = subprocess.check_output(("taskset", "-c", "1", *dnsperf), text=True)
    rate = float(re.findall(r"Queries per second:\s*([\d.]+)", said)[0])
    print(f"{name}: {memory / 1024:.1f} MiB with 20 services, {rate:.0f} queries a second")


def measure_swim(lab: Lab) -> None:
    agents = [start_agent(lab, host) for host in HOSTS]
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
        agents[4].process.popen.kill()
        kills.append(until_all_have(HOSTS[:4], 4))
        agents[4].end()
        agents[4] = start_agent(lab, HOSTS[4])
    for what, times in (("a failed check", failures), ("kill -9", kills)):
        print(f"{what}: median {statistics.median(times):.3f} s, at most {max(times):.3f} s")
    for number in range(19):
        service = {"name": f"s{number}", "port": 80, "checks": [{"tcp": f"{HOSTS[0]}:7373"}]}
        call(agents[0].http, "/v1/services", "PUT", service)
    until_all_have(HOSTS, 5)
    time.sleep(3)

    def suspicions() -> int:
        return sum(it.get("/v1/info")["counters"]["suspicions"] for it in agents)

    before = suspicions()
    flood("swim", HOSTS[0], agents[0].process)
    print(f"suspicions meanwhile: {suspicions() - before}")
    for agent in agents[2:]:
        agent.end()
    until_all_have(HOSTS[:2], 2)
    report(HOSTS[1], passing=False)
    print(f"a failed check while three are down: {until_all_have(HOSTS[:2], 1):.3f} s")


def measure_consul(lab: Lab) -> None:
    api = f"{CONSUL}:8500"
    flags = [f"-bind={CONSUL}", f"-client={CONSUL}", "-data-dir=data", "-bootstrap"]
    flags += ["-hcl=disable_update_check=true", "-hcl=dns_config{allow_stale=true use_cache=true}"]
    flags += ["-server", "-log-level=err"]
    server = lab.start("consul", [*FIRST_CORE, lab.program, "agent", *flags])
    wait("Consul leads", lambda: call(api, "/v1/status/leader"), ignore=(OSError, Failure))
    for number in range(20):
        service = {"ID": str(number), "Name": "web" if number < 5 else f"s{number}"}
        body = service | {"Port": 80 + number}
        call(api, "/v1/agent/service/register", "PUT", body)
    wait("Consul has all", lambda: len(call(api, "/v1/catalog/service/web")) == 5)
    flood("Consul", CONSUL, server)


if __name__ == "__main__":
    sandbox.isolate("dnsperf", "taskset")
    for measure, program in zip((measure_swim, measure_consul), sys.argv[1:], strict=True):
        with Lab(shutil.which(program) or program) as lab:
            measure(lab)
