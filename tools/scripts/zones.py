#!/usr/bin/env python3
"""Measures which zone gets the requests of HAProxy beside an agent with `--prefer-zone`.

    tools/scripts/zones.py SWIM

Six agents in three zones have one web server each. Needs network namespaces and HAProxy.
"""

from __future__ import annotations

import http.server
import re
import statistics
import sys
import threading
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from lab import Agent, Lab, http_client, sandbox, wait

HOSTS = [f"127.0.0.{number}" for number in range(1, 7)]
OWN_ZONE = HOSTS[:2]
MANUAL = Path(__file__).resolve().parents[2] / "docs/tasks/load-balancers.md"
ROUNDS = 10
REQUESTS = 300


class Handler(http.server.BaseHTTPRequestHandler):
    """Answers with the address of its host."""

    def do_GET(self) -> None:
        host = self.connection.getsockname()[0].encode()
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(host), host))


def request() -> str:
    """Returns the host that serves a request through HAProxy, or an empty text."""
    time.sleep(0.005)
    answer = http_client.request("127.0.0.1:8000", "/")
    return answer.text if answer.status == 200 else ""


def report(agents: list[Agent], *, passing: bool) -> None:
    for agent in agents:
        body = {"id": "web", "passing": passing}
        assert http_client.request(agent.http, "/v1/services/report", "POST", body).status == 200


def start_agent(lab: Lab, host: str, zone: int) -> Agent:
    flags = [f"--join={HOSTS[0]}:7946", f"--dns-listen={host}:8600", f"--meta=zone=z{zone}"]
    agent = lab.agent_at(host, f"n{host[-1]}", *flags, "--prefer-zone").start()
    agent.swim("service", "add", "web", "--port=8080", "--check-ttl=1h")
    return agent


def measure(lab: Lab) -> None:
    server = http.server.HTTPServer(("0.0.0.0", 8080), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    agents = [start_agent(lab, host, at // 2) for at, host in enumerate(HOSTS)]
    report(agents, passing=True)
    configuration = re.findall(r"```haproxy\n(.*?)```", MANUAL.read_text(), re.DOTALL)[0]
    (lab.folder / "haproxy.cfg").write_text(configuration)
    lab.start("haproxy", ["haproxy", "-db", "-f", "haproxy.cfg"])
    wait("HAProxy has servers", request, ignore=(OSError,))

    steady, failovers, failed = [], [], 0
    for _ in range(ROUNDS):
        time.sleep(2)
        steady += [request() for _ in range(REQUESTS)]
        began = last_wrong = time.monotonic()
        report(agents[:2], passing=False)
        while time.monotonic() < began + 3:
            host = request()
            failed += not host
            if host in ("", *OWN_ZONE):
                last_wrong = time.monotonic()
        failovers.append(last_wrong - began)
        report(agents[:2], passing=True)
    print(f"in the own zone: {sum(it in OWN_ZONE for it in steady)} of {len(steady)} requests")
    print(f"failover: median {statistics.median(failovers):.2f} s, at most {max(failovers):.2f} s")
    print(f"failed requests meanwhile: {failed}")


if __name__ == "__main__":
    sandbox.isolate("haproxy")
    with Lab(sys.argv[1]) as lab:
        measure(lab)
