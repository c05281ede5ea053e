"""Real clients follow a new instance, a failing check and a killed host.

Run by .ci/clients in an empty network namespace: clients.py SWIM CLIENT...
The configurations are those of docs/tasks/services.md.
"""

from __future__ import annotations

import contextlib
import http.client
import http.server
import json
import re
import resource
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path

MANUAL = Path(__file__).parents[2] / "docs/tasks/services.md"
TIMEOUT = 90
BLOCKING_QUERIES = 1_000
Ports = Callable[[], set[int]]


def get(url: str, host: str | None = None) -> str:
    request = urllib.request.Request(url, headers={"Host": host} if host else {})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
        request, timeout=5
    ) as it:
        text: str = it.read().decode()
        return text


class Backend(http.server.BaseHTTPRequestHandler):
    """Answers with its port. Only its health check fails, so only the catalog can remove it."""

    failing: set[int] = set()

    def do_GET(self) -> None:
        port = self.connection.getsockname()[1]
        self.send_response(500 if self.path == "/health" and port in self.failing else 200)
        self.end_headers()
        self.wfile.write(str(port).encode())

    def log_message(self, *_: object) -> None:
        pass


class Lab:
    """The processes, with their files and logs in one folder."""

    def __init__(self, swim: str, folder: Path, stack: contextlib.ExitStack) -> None:
        self.swim, self.folder, self.stack = swim, folder, stack

    def start(self, name: str, *command: str) -> subprocess.Popen[bytes]:
        with (self.folder / f"{name}.log").open("w") as log:
            process = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process

    def start_host(self, number: int, *flags: str) -> subprocess.Popen[bytes]:
        """Starts an agent with an instance of `web` on port 8080 + number."""
        ip, port = f"127.0.0.{number}", 8080 + number
        server = http.server.ThreadingHTTPServer((ip, port), Backend)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        api = f"--http-addr={ip}:7373"
        flags += (f"--name=n{number}", f"--bind={ip}:7946", "--join=127.0.0.1:7946", api)
        agent = self.start(f"n{number}", self.swim, "agent", *flags)
        wait(f"n{number} is ready", lambda: bool(get(f"http://{ip}:7373/readyz")))
        check = (f"--check-http=http://{ip}:{port}/health", "--check-interval=1s")
        add = (self.swim, "service", "add", "web", f"--port={port}", api, *check)
        subprocess.run(add, check=True, stdout=subprocess.DEVNULL)
        return agent

    def start_client(self, client: str) -> dict[str, Ports]:
        """Returns functions for the ports of the instances that the client uses."""
        if client == "dig":
            return {"dig": lambda: dig("+notcp"), "dig by TCP": lambda: dig("+tcp")}
        file = "haproxy.cfg" if client == "haproxy" else f"{client}.yml"
        block = re.search(rf"^# {file}\n.*?(?=^```)", MANUAL.read_text(), re.MULTILINE | re.DOTALL)
        assert block, f"{MANUAL} has no {file}"
        (self.folder / file).write_text(block[0])
        if client == "haproxy":
            self.start(client, client, "-db", "-f", file)
            return {client: lambda: proxied(8000)}
        if client == "traefik":
            self.start(client, client, f"--configfile={file}")
            return {client: lambda: proxied(8001)}
        self.start(client, client, f"--config.file={file}")
        return {"http_sd": lambda: scraped("services"), "consul_sd": lambda: scraped("consul")}


def dig(carrier: str) -> set[int]:
    command = ("dig", "@127.0.0.1", "-p8600", "+short", carrier, "web.service.swim", "SRV")
    lines = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
    return {int(line.split()[2]) for line in lines}


def proxied(port: int) -> set[int]:
    return {int(get(f"http://127.0.0.1:{port}/", "web")) for _ in range(12)}


def scraped(job: str) -> set[int]:
    targets = json.loads(get("http://127.0.0.1:9090/api/v1/targets"))["data"]["activeTargets"]
    labels = [target["labels"] for target in targets]
    return {int(it["instance"].rpartition(":")[2]) for it in labels if it["job"] == job}


def wait(what: str, holds: Callable[[], bool]) -> None:
    deadline, error = time.monotonic() + TIMEOUT, None
    while time.monotonic() < deadline:
        try:
            if holds():
                return
        except (OSError, http.client.HTTPException, subprocess.CalledProcessError) as caught:
            error = caught
        time.sleep(0.1)
    raise TimeoutError(f"not within {TIMEOUT} s: {what} (last error: {error})")


def follow(what: str, clients: dict[str, Ports], expected: set[int]) -> None:
    start = time.monotonic()
    for name, ports in clients.items():

        def has_them(ports: Ports = ports) -> bool:
            return ports() == expected

        wait(f"{name} follows {what}", has_them)
        print(f"{name} has followed {what} after {time.monotonic() - start:.1f} s", flush=True)


def block_queries(stack: contextlib.ExitStack) -> list[socket.socket]:
    path = "/v1/health/service/web?passing"
    first = http.client.HTTPConnection("127.0.0.1", 8500)
    first.request("GET", path)
    request = f"GET {path}&index={first.getresponse().headers['X-Consul-Index']} HTTP/1.0\r\n\r\n"
    queries = []
    for _ in range(BLOCKING_QUERIES):
        queries.append(stack.enter_context(socket.create_connection(("127.0.0.1", 8500), TIMEOUT)))
        queries[-1].sendall(request.encode())
    return queries


def run(lab: Lab, names: list[str]) -> None:
    lab.start_host(1, "--dns-listen=127.0.0.1:8600", "--consul-listen=127.0.0.1:8500")
    lab.start_host(2)
    clients = {key: ports for name in names for key, ports in lab.start_client(name).items()}
    follow("the start", clients, {8081, 8082})
    third = lab.start_host(3)
    follow("a new instance", clients, {8081, 8082, 8083})
    wait(
        "three are healthy",
        lambda: get("http://127.0.0.1:7373/v1/sd/prometheus").count("targets") == 3,
    )
    queries = block_queries(lab.stack)
    Backend.failing.add(8082)
    follow("a failing check", clients, {8081, 8083})
    for query in queries:
        answer = query.makefile().read()
        assert '"Port":8083' in answer and '"Port":8082' not in answer, answer
    print(f"{len(queries)} blocking queries have followed it too")
    third.kill()
    follow("a killed host", clients, {8081})


def main(swim: str, *names: str) -> None:
    subprocess.run(("ip", "link", "set", "lo", "up"), check=True)
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(most, 4_096), most))
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        try:
            run(Lab(swim, Path(folder), stack), list(names))
        except (OSError, AssertionError):
            for log in sorted(Path(folder).glob("*.log")):
                print(f"--- the end of {log.name}:", *log.read_text().splitlines()[-10:], sep="\n")
            raise


if __name__ == "__main__":
    main(*sys.argv[1:])
