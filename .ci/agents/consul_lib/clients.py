"""Three applications on three agents find each other, and Consul's own program operates them.

Run by .ci/agents/consul in an empty network namespace: clients.py SWIM [--against-consul]
"""

from __future__ import annotations

import json
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

from consul_lib.servers import FIRST, start_consul, start_swim
from lab import Lab, wait
from lab.processes import Command, Process
from lab.waiting import LIMIT

PYTHON: Command = (sys.executable, Path(__file__).with_name("application.py"))
NODE: Command = ("node", Path(__file__).with_name("application.js"))
HOSTS = {"a": (FIRST, PYTHON), "b": ("127.0.0.2", NODE), "c": ("127.0.0.3", PYTHON)}
ALL = ("node/b", "python-a", "python-c")
SECONDS_TO_LOSE_A_HOST = 8.0


def follow(what: str, applications: list[Process], *expected: str, limit: float = LIMIT) -> None:
    def sees(application: Process) -> bool:
        assert application.is_running(), f"{application.log.stem} has ended"
        return application.output().endswith(" ".join(("sees", *expected)) + "\n")

    start = time.monotonic()
    wait(f"the applications follow {what}", lambda: all(map(sees, applications)), limit)
    print(f"the applications have followed {what} after {time.monotonic() - start:.1f} s")


def consul(command: str, *words: str) -> str:
    """Runs Consul's program against the first agent, which is its default."""
    return subprocess.check_output(("consul", *command.split(), *words), text=True, timeout=LIMIT)


def expect(pattern: str, command: str) -> None:
    def shows() -> bool:
        output = consul(command)
        assert re.search(pattern, output, re.MULTILINE | re.DOTALL), output
        return True

    wait(f"`consul {command}` shows {pattern!r}", shows, 20, ignore=(AssertionError,))


def operate(lab: Lab, applications: list[Process]) -> None:
    expect(r"^a +127.0.0.1:\d+ +alive .*^c +127.0.0.3:\d+ +alive +client .* dc1", "members")
    expect(r"\Adc1$", "catalog datacenters")
    expect(r"^b +\S+ +127.0.0.2 +dc1", "catalog nodes -detailed")
    expect(r"^c +\S+ +127.0.0.3 +dc1", "catalog nodes -service=Shop_API")

    check = {"id": "port", "tcp": f"{FIRST}:8500", "interval": "1s"}
    (lab.folder / "db.json").write_text(json.dumps({"service": {"name": "db", "check": check}}))
    consul("services register", str(lab.folder / "db.json"))
    consul("services register -name=cache -port=6379 -tag=v7 -meta=team=shop")
    expect(r"^Shop_API *\ncache +v7$.*^db", "catalog services -tags")
    expect(r"^cache$", "catalog services -node=a")
    consul("services deregister", str(lab.folder / "db.json"))
    consul("services deregister -id=cache")
    expect(r"\AShop_API\n(consul\n)?\Z", "catalog services")

    for flag, shown in (("-service=python-a", "ID: +python-a"), ("", "Name: +a")):
        consul(f"maint -enable -reason=upgrade {flag}")
        expect(rf"{shown}\n +Reason: upgrade", "maint")
        follow("a maintenance", applications, "node/b", "python-c")
        consul(f"maint -disable {flag}")
        expect(r"\A\Z", "maint")
        follow("its end", applications, *ALL)

    # The next report fails, and the application registers again.
    consul("services deregister -id=python-a")
    expect(r"^Shop_API$", "catalog services -node=a")


def run(lab: Lab, is_against_consul: bool) -> None:
    start = start_consul if is_against_consul else start_swim
    agents = [start(lab, ip, name) for name, (ip, _) in HOSTS.items()]
    applications = [
        lab.start(f"application-{name}", command, env={"CONSUL_HTTP_ADDR": f"{ip}:8500"})
        for name, (ip, command) in HOSTS.items()
    ]
    follow("the start", applications, *ALL)
    operate(lab, applications)
    follow("a new registration", applications, *ALL)

    applications.pop().end()
    agents.pop().end()
    limit = LIMIT if is_against_consul else SECONDS_TO_LOSE_A_HOST
    follow("a killed host", applications, "node/b", "python-a", limit=limit)
    expect(r"^c +\S+ +failed", "members")
    applications.pop().end(signal.SIGTERM)
    follow("a deregistration", applications, "python-a")


def main(swim: str, *flags: str) -> None:
    with Lab(swim) as lab, lab.logs_on_failure():
        run(lab, "--against-consul" in flags)


if __name__ == "__main__":
    main(*sys.argv[1:])
