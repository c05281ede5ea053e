"""Runs a scenario and then schemathesis against an agent: run.py SWIM [ARGUMENT...]"""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib.cargo import ROOT
from lib.openapi import scenario
from lib.openapi.agents import TIMEOUT, TOKEN, Agent, Agents, wait
from lib.openapi.client import Client


def check_manual(client: Client) -> None:
    """Checks that the manual lists each operation."""
    manual = (ROOT / "docs/reference/http-api.md").read_text("utf-8")
    missing = [it for it in client.operations().values() if f"`{it}`" not in manual]
    assert not missing, f"docs/reference/http-api.md lacks {missing}"


def run_schemathesis(url: str, peer: Agent, folder: Path, arguments: list[str]) -> None:
    """Sends generated requests. The caches of schemathesis go into the folder."""
    settings = f"--config-file={Path(__file__).with_name('schemathesis.toml')}"
    command = [sys.executable, "-m", "schemathesis.cli", settings, "run", url, *arguments]
    environment = os.environ | {"TOKEN": TOKEN, "PEER_GOSSIP": peer.gossip, "PEER_HTTP": peer.http}
    subprocess.run(command, cwd=folder, env=environment, check=True)


def run(agents: Agents, threads: ThreadPoolExecutor, arguments: list[str]) -> None:
    """Runs all tests. They end with `POST /v1/leave`, which also ends the event streams."""
    a = agents.start("a", "--meta=zone=1")
    b = agents.start("b", f"--join={a.gossip}")
    # The only agent that runs a command. It is gone before any request is generated.
    c = agents.start("c", f"--join={a.gossip}", "--event-handler=query:hello=echo hello")
    url = f"http://{a.http}/v1/openapi.json"
    client = Client(url)
    check_manual(client)

    # Each thread has its own client, because those of schemathesis have caches without locks.
    events = threads.submit(Client(url).text, "streamEvents", query={"backlog": 512})
    entries = threads.submit(Client(url).text, "watchEntries")
    wait("both streams are open", lambda: client.json("getInfo")["streams_open"] == 2)
    scenario.use_members(client, b)
    scenario.use_events(client)
    scenario.use_keys(client, agents.new_key())
    scenario.use_entries(client)
    scenario.use_services(client)
    scenario.lose_member(client, c)

    run_schemathesis(url, b, agents.folder, arguments)

    wait("there is a sample", lambda: client.json("getSeries")["samples"])
    client.json("leave")
    assert a.process.wait(TIMEOUT) == 0
    for kind in ("joined", "died", "user", "query"):
        assert f'"type":"{kind}"' in events.result(TIMEOUT), f"no event has the type {kind}"
    assert '"key":"bytes"' in entries.result(TIMEOUT)
    untried = client.operations().keys() - client.succeeded - {"streamEvents", "watchEntries"}
    assert not untried, f"scenario.py has no successful request for {sorted(untried)}"
    print(f"all {len(client.operations())} operations match their description")


def main(swim: str, *arguments: str) -> None:
    """Runs the tests in a temporary folder, and prints the logs if they fail."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        # The threads end after the agents, whose streams they read.
        threads = stack.enter_context(ThreadPoolExecutor())
        try:
            run(Agents(swim, folder, stack), threads, list(arguments))
        except BaseException:
            for log in sorted(folder.glob("*.log")):
                print(f"--- the end of {log.name}:", *log.read_text().splitlines()[-10:], sep="\n")
            raise


if __name__ == "__main__":
    main(*sys.argv[1:])
