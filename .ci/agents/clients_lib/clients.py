"""Real clients follow a new instance, a failing check and a killed host.

Prometheus must keep the targets that fail, because it could not raise an alert for them otherwise.

Run by .ci/agents/clients in an empty network namespace: clients.py SWIM CLIENT...
The configurations are those of the manual.
"""

from __future__ import annotations

import contextlib
import http.server
import json
import resource
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable

from lab import Agent, Failure, Lab, http_client, wait
from lab.waiting import LIMIT
from lib.manual import block, configuration, replaced

BLOCKING_QUERIES = 1_000
Ports = Callable[[], set[int]]
NOT_YET = (OSError, Failure, subprocess.CalledProcessError)
# Stands in for Debian's main file, and keeps nginx in the test's folder.
NGINX_MAIN = """daemon off; user root; pid nginx.pid; events {}
http {
  access_log off; client_body_temp_path tmp; proxy_temp_path tmp;
  fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
  include site.conf;
}"""


def get(port: int, path: str, **headers: str) -> str:
    answer = http_client.request(f"127.0.0.1:{port}", path, headers=headers, limit=5)
    if answer.status != 200:
        raise Failure(f"port {port} answers {answer.status} to GET {path}")
    return answer.text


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


def start_host(lab: Lab, number: int, *flags: str) -> Agent:
    """Starts an agent with an instance of `web` on port 8080 + number."""
    ip, port = f"127.0.0.{number}", 8080 + number
    server = http.server.ThreadingHTTPServer((ip, port), Backend)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    agent = lab.agent_at(ip, f"n{number}", "--join=127.0.0.1:7946", *flags).start()
    wait(f"n{number} is ready", lambda: agent.request("/readyz").status == 200)
    check = (f"--check-http=http://{ip}:{port}/health", "--check-interval=1s")
    agent.swim("service", "add", "web", f"--port={port}", *check)
    return agent


def start_nginx(lab: Lab, stack: contextlib.ExitStack) -> str:
    """Starts it without servers. Returns the flag that gives an agent the handler."""
    folder = lab.folder / "nginx"
    (folder / "swim").mkdir(parents=True)
    command = ["nginx", "-e", "stderr", "-p", str(folder), "-c", "nginx.conf"]

    def text_of(file: str) -> str:
        text = block("tasks/load-balancers", f"# {file}\n")
        return text.replace("/etc/nginx", str(folder)).replace("/usr/local/bin", str(folder))

    script = replaced(text_of("/usr/local/bin/swim-nginx"), "$(swim ", f"$({lab.program} ")
    script = replaced(script, "systemctl reload nginx", " ".join([*command, "-s", "reload"]))
    site = replaced(text_of("/etc/nginx/conf.d/web.conf"), "listen 8000", "listen 8002")
    (folder / "swim-nginx").write_text(script)
    (folder / "swim-nginx").chmod(0o755)
    (folder / "site.conf").write_text(site)
    (folder / "nginx.conf").write_text(NGINX_MAIN)
    (folder / "handler.toml").write_text(text_of("/etc/swim/conf.d/nginx.toml"))
    # SIGKILL would leave its workers running.
    stack.callback(lab.start("nginx", command).end, signal.SIGTERM)
    wait("nginx has started", (folder / "nginx.pid").exists)
    return f"--config={folder}/handler.toml"


def start_client(lab: Lab, client: str) -> dict[str, Ports]:
    """Returns functions for the ports of the instances that the client uses."""
    if client == "dig":
        return {"dig": lambda: dig("+notcp"), "dig by TCP": lambda: dig("+tcp")}
    if client == "nginx":
        # It runs already, because its agent's handler reloads it.
        return {client: lambda: proxied(8002)}
    file = "haproxy.cfg" if client == "haproxy" else f"{client}.yml"
    (lab.folder / file).write_text(configuration(file))
    if client == "haproxy":
        lab.start(client, [client, "-db", "-f", file])
        return {client: lambda: proxied(8000)}
    if client == "traefik":
        lab.start(client, [client, f"--configfile={file}"])
        return {client: lambda: proxied(8001)}
    lab.start(client, [client, f"--config.file={file}"])
    return {
        "http_sd": lambda: scraped("services"),
        "consul_sd": lambda: scraped("consul"),
        "http_sd of hosts": scraped_hosts,
    }


def dig(carrier: str) -> set[int]:
    command = ("dig", "@127.0.0.1", "-p8600", "+short", carrier, "web.service.swim", "SRV")
    lines = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
    return {int(line.split()[2]) for line in lines}


def proxied(port: int) -> set[int]:
    return {int(get(port, "/", Host="web")) for _ in range(12)}


def targets_of(job: str) -> list[str]:
    targets = json.loads(get(9090, "/api/v1/targets"))["data"]["activeTargets"]
    return [it["labels"]["instance"] for it in targets if it["labels"]["job"] == job]


def scraped(job: str) -> set[int]:
    return {int(target.rpartition(":")[2]) for target in targets_of(job)}


def scraped_hosts() -> set[int]:
    """Returns the port of the instance on each host whose exporter is a target."""
    targets = targets_of("hosts")
    return {8080 + number for number in (1, 2, 3) if f"127.0.0.{number}:9100" in targets}


def follow(
    what: str, clients: dict[str, Ports], healthy: set[int], kept: dict[str, set[int]] | None = None
) -> None:
    """`kept` has the ports of the clients that must use more than the healthy instances."""
    start = time.monotonic()
    for name, ports in clients.items():
        expected = (kept or {}).get(name, healthy)
        wait(f"{name} follows {what}", lambda: ports() == expected, step=0.1, ignore=NOT_YET)
        print(f"{name} has followed {what} after {time.monotonic() - start:.1f} s", flush=True)


def block_queries(stack: contextlib.ExitStack) -> list[socket.socket]:
    path = "/v1/health/service/web?passing"
    index = http_client.request("127.0.0.1:8500", path).headers["x-consul-index"]
    request = f"GET {path}&index={index} HTTP/1.0\r\n\r\n"
    queries = []
    for _ in range(BLOCKING_QUERIES):
        queries.append(stack.enter_context(socket.create_connection(("127.0.0.1", 8500), LIMIT)))
        queries[-1].sendall(request.encode())
    return queries


def run(lab: Lab, stack: contextlib.ExitStack, names: list[str]) -> None:
    flags = [start_nginx(lab, stack)] if "nginx" in names else []
    start_host(lab, 1, "--dns-listen=127.0.0.1:8600", "--consul-listen=127.0.0.1:8500", *flags)
    start_host(lab, 2)
    names = [name for name in names if name not in ("named", "unbound", "dnsmasq")]
    clients = {key: ports for name in names for key, ports in start_client(lab, name).items()}
    follow("the start", clients, {8081, 8082})
    third = start_host(lab, 3)
    follow("a new instance", clients, {8081, 8082, 8083})
    wait(
        "three are healthy",
        lambda: get(7373, "/v1/sd/prometheus").count("targets") == 3,
        ignore=NOT_YET,
    )
    queries = block_queries(stack)
    Backend.failing.add(8082)
    everything = {8081, 8082, 8083}
    kept = {"http_sd": everything, "consul_sd": everything, "http_sd of hosts": everything}
    follow("a failing check", clients, {8081, 8083}, kept)
    for query in queries:
        answer = query.makefile().read()
        assert '"Port":8083' in answer and '"Port":8082' not in answer, answer
    print(f"{len(queries)} blocking queries have followed it too")
    third.end()
    # Once the killed host's instance is gone, Prometheus has a list from after both failures.
    kept |= {"http_sd": {8081, 8082}, "consul_sd": {8081, 8082}}
    follow("a killed host", clients, {8081}, kept)


def main(swim: str, *names: str) -> None:
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(most, 4_096), most))
    with Lab(swim) as lab, lab.logs_on_failure(), contextlib.ExitStack() as stack:
        run(lab, stack, list(names))


if __name__ == "__main__":
    main(*sys.argv[1:])
