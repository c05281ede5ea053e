"""Six hosts behind HAProxy, nginx and Traefik lose no request in the manual's rolling deploy.

Each update restarts a web server. A broken version answers all requests with status 500. The
hosts have a second service, which must keep its version.

Run by .ci/agents/clients in an empty network namespace: deploys.py SWIM CLIENT...
"""

from __future__ import annotations

import collections
import contextlib
import http.server
import shlex
import sys
import threading
import time
from pathlib import Path

from clients_lib.clients import NOT_YET, get, start_client, start_nginx
from lab import Agent, Failure, Lab, wait
from lib.manual import block, replaced

PORTS = {"haproxy": 8000, "traefik": 8001, "nginx": 8002}
SERVICE = """
[[services]]
name = "web"
port = 8080
checks = [{{ http = "http://{ip}:8080/health", interval = "1s" }}]

[[services]]
name = "api"
port = 9090

[[event_handlers]]
filter = "query:deploy"
command = "touch '{folder}/api-updated'"
drain = "api"
"""
UPDATE = """#!/bin/sh
version=$(cat)
echo restarting > "$SWIM_SELF_NAME.version"
sleep 1
echo "$version" > "$SWIM_SELF_NAME.version"
"""


def serve(ip: str, version_file: Path) -> None:
    """Starts a server that answers with its address and version, or fails unless that is good."""

    class Backend(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            version = version_file.read_text().strip()
            self.send_response(200 if version.startswith("v") else 500)
            self.end_headers()
            if self.path != "/health":
                self.wfile.write(f"{ip} {version}".encode())

        def log_message(self, *_: object) -> None:
            pass

    server = http.server.ThreadingHTTPServer((ip, 8080), Backend)
    threading.Thread(target=server.serve_forever, daemon=True).start()


def start_host(lab: Lab, number: int) -> Agent:
    ip, name = f"127.0.1.{number}", f"web-{number}"
    (lab.folder / f"{name}.version").write_text("v41")
    serve(ip, lab.folder / f"{name}.version")
    handler = block("tasks/rolling-deploy", "# /etc/swim/conf.d/deploy.toml\n")
    handler = replaced(handler, "/usr/local/bin/update-web", f"cd '{lab.folder}' && sh update-web")
    config = lab.folder / f"{name}.toml"
    services = SERVICE.format(ip=ip, folder=lab.folder)
    config.write_text(replaced(handler, '"4m"', '"10s"') + services)
    return lab.agent_at(ip, name, "--join=127.0.0.1:7946", f"--config={config}").start()


class Load:
    """Sends requests through a proxy, until the end of the block."""

    def __init__(self, port: int) -> None:
        self.port, self.is_over = port, False
        self.results: collections.Counter[str] = collections.Counter()
        self.thread = threading.Thread(target=self.send)

    def __enter__(self) -> Load:
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.is_over = True
        self.thread.join()

    def send(self) -> None:
        while not self.is_over:
            try:
                get(self.port, "/", Host="web")
                self.results["ok"] += 1
            except NOT_YET as error:
                self.results[str(error)] += 1
            time.sleep(0.02)


def until_served(port: int, version: str) -> None:
    expected = {f"127.0.1.{number} {version}" for number in range(1, 7)}
    wait(
        f"port {port} leads to {version} on all hosts",
        lambda: {get(port, "/", Host="web") for _ in range(24)} == expected,
        ignore=NOT_YET,
    )


def run(lab: Lab, stack: contextlib.ExitStack, proxies: list[str]) -> None:
    (lab.folder / "update-web").write_text(UPDATE)
    flags = [start_nginx(lab, stack)] if "nginx" in proxies else []
    flags += ["--dns-listen=127.0.0.1:8600", "--consul-listen=127.0.0.1:8500"]
    sender = lab.agent_at("127.0.0.1", "proxy", *flags).start()
    for number in range(1, 7):
        start_host(lab, number)
    for proxy in proxies:
        start_client(lab, proxy)
        until_served(PORTS[proxy], "v41")
    loads = {proxy: stack.enter_context(Load(PORTS[proxy])) for proxy in proxies}
    record, command = block("tasks/rolling-deploy", "swim deploy web v42\n").splitlines()
    sender.swim(*shlex.split(record, comments=True)[1:])
    command += " --batch=2"

    broken = sender.run(*shlex.split(replaced(command, "v42", "broken"))[1:], limit=300)
    print(broken.stdout + broken.stderr, flush=True)
    if broken.returncode != 1 or broken.stdout.count("-> broken") != 2:
        raise Failure("the broken version must stop the run after one batch")
    good = sender.run(*shlex.split(command)[1:], limit=300)
    if good.returncode != 0:
        raise Failure(f"the good version has failed: {good.stdout}{good.stderr}")
    if (lab.folder / "api-updated").exists():
        raise Failure("the deploy of web has updated api")
    for proxy, load in loads.items():
        until_served(load.port, "v42")
        print(f"{proxy}: {dict(load.results)}")
        if set(load.results) != {"ok"}:
            raise Failure(f"{proxy} has lost requests")


def main(swim: str, *names: str) -> None:
    with Lab(swim) as lab, lab.logs_on_failure(), contextlib.ExitStack() as stack:
        run(lab, stack, [name for name in names if name in PORTS])


if __name__ == "__main__":
    main(*sys.argv[1:])
