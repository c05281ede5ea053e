#!/usr/bin/env python3
"""Restarts ten agents in turn, three times, and counts the requests through HAProxy that fail.

    tools/scripts/restarts.py swim PROGRAM
    tools/scripts/restarts.py consul PROGRAM

Each host has an instance of `web`, and the last one has the only instance of `db`. Their checks
need three successes. HAProxy has the manual's configuration, and asks the first agent.
Needs network namespaces and HAProxy.
"""

from __future__ import annotations

import json
import re
import signal
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from lab import Lab, Process, http_client, sandbox, wait

MANUAL = Path(__file__).resolve().parents[2] / "docs/tasks/load-balancers.md"
HOSTS = [f"127.0.0.{number}" for number in range(1, 11)]
SEEDS = HOSTS[1:4]
PROXY_PORTS = {"web": 8000, "db": 8001}
SERVER_PORT = 8080
ROUNDS = 3
# Seconds for which an agent is away, and from its return until the next one stops.
GAP = 1


class Server(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response_only(204)
        self.end_headers()


def services_of(host: str) -> list[str]:
    return ["web", "db"] if host == HOSTS[-1] else ["web"]


def start_swim(lab: Lab, host: str) -> Process:
    config = "leave_on_stop = false\n"
    for name in services_of(host):
        config += f'[[services]]\nname = "{name}"\nport = {SERVER_PORT}\n[[services.checks]]\n'
        config += f'tcp = "{host}:{SERVER_PORT}"\ninterval = "2s"\nsuccesses = 3\n'
    (lab.folder / f"{host}.toml").write_text(config)
    flags = [f"--config={host}.toml", f"--data-dir={host}", f"--dns-listen={host}:8600"]
    agent = lab.agent_at(host, host.replace(".", "-"), *flags, *(f"--join={it}" for it in SEEDS))
    return agent.start().process


def is_swim_ready(host: str) -> bool:
    return bool(http_client.request(f"{host}:7373", "/v1/services").json()["synced"])


def start_consul(lab: Lab, host: str) -> Process:
    check = {"tcp": f"{host}:{SERVER_PORT}", "interval": "2s", "success_before_passing": 3}
    # Consul stores no result of such a check, so it has to offer the instance unchecked.
    check["status"] = "passing"
    config = {
        "node_name": host.replace(".", "-"),
        "bind_addr": host,
        "client_addr": host,
        "data_dir": host,
        "retry_join": SEEDS,
        "retry_interval": "1s",
        "domain": "swim",
        "leave_on_terminate": False,
        "disable_update_check": True,
        "dns_config": {"allow_stale": True},
        "performance": {"raft_multiplier": 1},
        "services": [{"name": it, "port": SERVER_PORT, "check": check} for it in services_of(host)],
    }
    if host in SEEDS:
        config |= {"server": True, "bootstrap_expect": len(SEEDS)}
    (lab.folder / f"{host}.json").write_text(json.dumps(config))
    return lab.start(host, [lab.program, "agent", f"-config-file={host}.json"])


def is_consul_ready(host: str) -> bool:
    return http_client.request(f"{host}:8500", "/v1/catalog/nodes?consistent").status == 200


def start_haproxy(lab: Lab) -> None:
    config = re.findall(r"```haproxy\n(.*?)```", MANUAL.read_text(), re.DOTALL)[0]
    listener = config[config.index("listen web") :]
    config += listener.replace("web", "db").replace(":8000", f":{PROXY_PORTS['db']}")
    (lab.folder / "haproxy.cfg").write_text(config)
    lab.start("haproxy", ["haproxy", "-n", "100", "-f", "haproxy.cfg"])


def is_served(service: str) -> bool:
    try:
        return http_client.request(f"127.0.0.1:{PROXY_PORTS[service]}", "/", limit=2).status == 204
    except OSError:
        return False


def measure(
    lab: Lab, start: Callable[[Lab, str], Process], is_ready: Callable[[str], bool]
) -> None:
    agents = {host: start(lab, host) for host in HOSTS}
    start_haproxy(lab)
    wait("HAProxy has both services", lambda: all(map(is_served, PROXY_PORTS)))
    time.sleep(10)
    results: Counter[tuple[str, bool]] = Counter()
    is_over = threading.Event()

    def send_requests() -> None:
        while not is_over.wait(0.02):
            results.update((service, is_served(service)) for service in PROXY_PORTS)

    def restart(host: str) -> None:
        agents[host].end(signal.SIGTERM)
        time.sleep(GAP)
        agents[host] = start(lab, host)
        wait(f"{host} is ready", lambda: is_ready(host), ignore=(OSError,))
        time.sleep(GAP)

    threading.Thread(target=send_requests, daemon=True).start()
    for host in HOSTS * ROUNDS:
        restart(host)
    time.sleep(10)
    is_over.set()
    for service in PROXY_PORTS:
        failed, served = results[service, False], results[service, True]
        print(f"{service}: {failed} of {failed + served} requests failed")


if __name__ == "__main__":
    KINDS = {"swim": (start_swim, is_swim_ready), "consul": (start_consul, is_consul_ready)}
    if len(sys.argv) != 3 or sys.argv[1] not in KINDS:
        sys.exit(__doc__)
    sandbox.isolate("haproxy")
    server = ThreadingHTTPServer(("", SERVER_PORT), Server)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with Lab(sys.argv[2]) as lab, lab.logs_on_failure():
        measure(lab, *KINDS[sys.argv[1]])
