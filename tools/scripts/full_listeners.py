#!/usr/bin/env python3
"""Fills all TCP listeners of an agent at once, under a cap on its memory: full_listeners.py SWIM

Each load gets a new agent in a network namespace. The agent must stay within the load's budget, and
still serve a usual client on each listener. The kernel's socket buffers are not counted.
"""

from __future__ import annotations

import contextlib
import re
import resource
import socket
import sys
import time
from dataclasses import dataclass
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from lab import Agent, Failure, Lab, http_client, sandbox, wait

IP, TOKEN = "127.0.0.1", "the-token-of-the-operator"
API, CONSUL, DNS, GOSSIP = 7373, 8500, 8600, 7946
CONNECTIONS = {CONSUL: 4096, API: 128, DNS: 128, GOSSIP: 256}
# As in deploy/swim.service. An allocation above the cap ends the agent.
FILES, CAP = 16384, 512 << 20
# Seconds for a usual client: less than the time after which idle connections expire.
ANSWER_LIMIT = 45
QUESTION = b"\0\1\0\0\0\1\0\0\0\0\0\0\3web\7service\4swim\0\0\1\0\1"


@dataclass(frozen=True)
class Load:
    name: str
    # MiB by which the resident memory may grow.
    budget: int
    # The bytes that each client sends. INDEX stands for the current index of `web`.
    to_api: str
    to_consul: str
    # The agent closes no request that waits for a change, so these leave room for the usual client.
    spare: int = 0
    # Whether the agent closes most of these connections at once.
    is_refused: bool = False


def head(line: str, length: int = 0, token: str = TOKEN) -> str:
    fields = f"Host: localhost\r\nAuthorization: Bearer {token}\r\nContent-Length: {length}"
    return f"{line} HTTP/1.1\r\n{fields}\r\n\r\n"


def unfinished_head(size: int) -> str:
    return "GET / HTTP/1.1\r\nCookie: ".ljust(size, "x")


def unfinished_body(path: str) -> str:
    return head(f"PUT {path}", 65_000) + " " * 64_000


PIPELINE = head("GET /v1/members", token="x" * 3_000) * 3
LOADS = [
    Load("short heads", 90, unfinished_head(100), unfinished_head(100)),
    Load("heads below 8 KiB", 110, unfinished_head(8_100), unfinished_head(8_100)),
    Load("large heads", 50, unfinished_head(80_000), unfinished_head(80_000), is_refused=True),
    Load("pipelined requests", 120, PIPELINE, PIPELINE),
    Load(
        "bodies",
        240,
        unfinished_body("/v1/services"),
        unfinished_body("/v1/agent/service/register"),
    ),
    Load(
        "blocking queries",
        135,
        head("GET /v1/events"),
        head("GET /v1/health/service/web?index=INDEX"),
        spare=1,
    ),
    Load("unread answers", 200, head("GET /v1/services"), head("GET /v1/health/service/web")),
]


def start(lab: Lab) -> Agent:
    """Starts an agent whose list of instances is larger than all buffers of a connection."""
    agent = lab.agent_at(IP, "a", f"--consul-listen={IP}", "--consul-writes", f"--dns-listen={IP}")
    agent.token_file = lab.secret_file("token", TOKEN)
    agent.prefix = ["prlimit", f"--data={CAP}"]
    agent.start(until="ready")
    for port in range(1, 41):
        service = {"name": "web", "id": f"web-{port}", "port": port, "tags": ["x" * 4_000]}
        agent.request("/v1/services", "PUT", service)
    wait("all instances are listed", lambda: len(ask_consul().json()) == 40)
    return agent


def ask_consul() -> http_client.Response:
    path = f"/v1/health/service/web?token={TOKEN}"
    return http_client.request(f"{IP}:{CONSUL}", path, limit=ANSWER_LIMIT)


def peak_mib(agent: Agent) -> int:
    status = Path(f"/proc/{agent.process.pid}/status").read_text()
    return int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) >> 10


def connect(port: int, number: int, data: bytes) -> socket.socket:
    """Returns a client that has sent these bytes, and never reads."""
    client = socket.socket()
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2_048)
    client.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 200_000)
    client.settimeout(ANSWER_LIMIT)
    # Gossip limits the streams of each address.
    client.bind((f"127.0.1.{1 + number % 4}", 0))
    with contextlib.suppress(ConnectionResetError, BrokenPipeError):
        client.connect((IP, port))
        client.sendall(data)
    return client


def settle(agent: Agent) -> int:
    """Waits until the agent's memory stops growing. Returns the most files that were open."""
    files, peaks = 0, [0] * 5
    while len(set(peaks[-5:])) > 1 or not files:
        files = max(files, agent.process.usage().descriptors)
        peaks.append(peak_mib(agent))
        time.sleep(0.1)
    return files


def expect_service(lab: Lab, agent: Agent) -> None:
    agent.get("/v1/members", ANSWER_LIMIT)
    if len(ask_consul().json()) != 40:
        raise Failure("Consul's API does not list the instances")
    with socket.create_connection((IP, DNS), ANSWER_LIMIT) as client:
        client.sendall(len(QUESTION).to_bytes(2) + QUESTION)
        if socket.inet_aton(IP) not in client.recv(4_096):
            raise Failure("DNS does not give the address")
    peer = lab.agent_at("127.0.0.2", "b", f"--join={IP}").start()
    wait("a member joins", lambda: peer.states().get("a") == "alive", ANSWER_LIMIT)


def try_load(lab: Lab, load: Load) -> None:
    agent = start(lab)
    idle, index = peak_mib(agent), ask_consul().headers["x-consul-index"]
    sent = {
        CONSUL: load.to_consul.replace("INDEX", index).encode(),
        API: load.to_api.encode(),
        DNS: (65_000).to_bytes(2) + bytes(64_000),
        GOSSIP: (65_000).to_bytes(4) + bytes(64_000),
    }
    with contextlib.ExitStack() as clients:
        for port, count in CONNECTIONS.items():
            for number in range(count - load.spare):
                clients.enter_context(connect(port, number, sent[port]))
        files, began = settle(agent), time.monotonic()
        expect_service(lab, agent)
        seconds, growth = time.monotonic() - began, peak_mib(agent) - idle
        files = max(files, agent.process.usage().descriptors)
    print(f"{load.name}: {files} open files, {idle} + {growth} MiB, served in {seconds:.1f} s")
    if growth > load.budget:
        raise Failure(f"{load.name} take {growth} MiB, and may take {load.budget}")
    if files < CONNECTIONS[CONSUL] and not load.is_refused:
        print("  not judged: the agent was too slow to have all connections open at once")


def main(swim: str) -> None:
    sandbox.isolate("prlimit")
    if resource.getrlimit(resource.RLIMIT_NOFILE)[1] < FILES:
        sandbox.skip(f"the listeners were not filled: that needs {FILES} open files")
    resource.setrlimit(resource.RLIMIT_NOFILE, (FILES, FILES))
    # In this namespace only. Otherwise the kernel takes megabytes of each unread answer.
    Path("/proc/sys/net/ipv4/tcp_wmem").write_text("4096 4096 4096")
    for load in LOADS:
        with Lab(swim) as lab, lab.logs_on_failure():
            try_load(lab, load)


if __name__ == "__main__":
    main(*sys.argv[1:])
