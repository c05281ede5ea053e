#!/usr/bin/env python3
"""Lets nine tenths of an agent's 4,096 services hang at once, and watches the others.

    tools/scripts/hanging_checks.py SWIM [--kind http|command] [--interval SECONDS] [--files N...]

Each limit of open files takes about ten intervals. Exits with 1 if a healthy instance has left the
answers, or if a new failure was not noticed within two intervals. Needs Linux and `prlimit`.
"""

from __future__ import annotations

import argparse
import contextlib
import math
import socket
import sys
import threading
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from lab import Lab, seconds_until, wait

SERVICES = 4096
HEALTHY = SERVICES // 10
# Healthy services that fail one after the other. The first does so when the others begin to hang.
FAILING = 5


def serve(listener: socket.socket, folder: Path, *, can_hang: bool) -> None:
    """Answers with 503 if the path names a file. The file `hang` ends a server that can hang."""
    with contextlib.suppress(OSError):
        while not (can_hang and (folder / "hang").exists()):
            with listener.accept()[0] as client, contextlib.suppress(OSError, IndexError):
                name = client.recv(4096).split()[1][1:].decode()
                status = 503 if (folder / name).exists() else 200
                client.sendall(f"HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n".encode())


def configuration(kind: str, interval: int, folder: Path, ports: list[int]) -> str:
    tables = []
    for number in range(SERVICES):
        can_hang = number >= HEALTHY
        name = f"hangs{number}" if can_hang else f"web{number}"
        if kind == "http":
            target = f"http://127.0.0.1:{ports[can_hang]}/{name}"
        elif can_hang:
            target = f"test ! -e {folder}/hang || exec sleep 600"
        else:
            target = f"test ! -e {folder}/{name}"
        check = f'{{ {kind} = "{target}", interval = "{interval}s" }}'
        tables.append(f'[[services]]\nname = "{name}"\nport = 80\nchecks = [{check}]\n')
    return "".join(tables)


def measure(program: Path, kind: str, interval: int, files: int) -> bool:
    with Lab(program) as lab, contextlib.ExitStack() as listeners:
        folder, ports = lab.folder, []
        for can_hang in (False, True):
            listener = socket.create_server(("127.0.0.1", 0), backlog=SERVICES)
            ports.append(listeners.enter_context(listener).getsockname()[1])
            options = {"can_hang": can_hang}
            threading.Thread(None, serve, None, (listener, folder), options, daemon=True).start()
        (folder / "swim.toml").write_text(configuration(kind, interval, folder, ports))
        agent = lab.agent("a", "--config", str(folder / "swim.toml"))
        agent.prefix = ("prlimit", f"--nofile=1024:{files}")
        agent.start()

        def are_all_healthy() -> bool:
            return len(agent.get("/v1/services?healthy=true")["instances"]) == SERVICES

        wait("all pass", are_all_healthy, 10 * interval, step=1)
        time.sleep(interval)
        (folder / "hang").touch()
        noticed, descriptors = [], 0
        for name in (f"web{number}" for number in range(FAILING)):

            def has_failed(name: str = name) -> bool:
                nonlocal descriptors
                descriptors = max(descriptors, agent.process.usage().descriptors)
                return not agent.get(f"/v1/services?healthy=true&name={name}")["instances"]

            (folder / name).touch()
            noticed.append(seconds_until(has_failed, 10 * interval, 0.1) or math.inf)
            time.sleep(interval / 2)
        lines = [it for it in agent.log.read_text().splitlines() if "check fails" in it]
        wrong = len({it.split("service=")[-1] for it in lines if "service=web" in it}) - FAILING
        failing = agent.metric("swim_own_services_failing") - FAILING - wrong
        print(
            f"{files} files: {wrong} healthy instances failed, {failing:.0f} hanging ones are out, "
            f"a new failure took up to {max(noticed):.1f} s, {descriptors} descriptors were open"
        )
        return wrong == 0 and max(noticed) <= 2 * interval


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("swim", type=Path)
    parser.add_argument("--kind", choices=("http", "command"), default="http")
    parser.add_argument("--interval", type=int, default=10)
    parser.add_argument("--files", type=int, nargs="+", default=[1024, 8192])
    given = parser.parse_args()
    met = [measure(given.swim.resolve(), given.kind, given.interval, it) for it in given.files]
    return 0 if all(met) else 1


if __name__ == "__main__":
    sys.exit(main())
