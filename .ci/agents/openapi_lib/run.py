"""Runs a scenario and then schemathesis against an agent: run.py SWIM [ARGUMENT...]"""

from __future__ import annotations

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lab import Agent, Lab, wait
from lab.waiting import LIMIT
from lib.cargo import ROOT
from openapi_lib import scenario
from openapi_lib.client import TOKEN, Client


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


def start(lab: Lab, key: str, name: str, *flags: str) -> Agent:
    """Starts an agent with a token and encryption."""
    keyring = lab.secret_file(f"{name}.keys", key)
    agent = lab.agent(name, "--profile=local", f"--keyring-file={keyring}", *flags)
    agent.token_file = lab.secret_file(f"{name}.token", TOKEN)
    return agent.start()


def run(lab: Lab, threads: ThreadPoolExecutor, arguments: list[str]) -> None:
    """Runs all tests. They end with `POST /v1/leave`, which also ends the event streams."""
    key = lab.swim("keygen").strip()
    a = start(lab, key, "a", "--meta=zone=1")
    b = start(lab, key, "b", f"--join={a.gossip}")
    # The only agent that runs a command. It is gone before any request is generated.
    c = start(lab, key, "c", f"--join={a.gossip}", "--event-handler=query:hello=echo hello")
    url = f"http://{a.http}/v1/openapi.json"
    client = Client(url)
    check_manual(client)

    # Each thread has its own client, because those of schemathesis have caches without locks.
    events = threads.submit(Client(url).text, "streamEvents", query={"backlog": 512})
    entries = threads.submit(Client(url).text, "watchEntries")
    wait("both streams are open", lambda: client.json("getInfo")["streams_open"] == 2)
    scenario.use_members(client, b)
    scenario.use_events(client)
    scenario.use_keys(client, lab.swim("keygen").strip())
    scenario.use_entries(client)
    scenario.use_services(client)
    scenario.lose_member(client, c)

    run_schemathesis(url, b, lab.folder, arguments)

    wait("there is a sample", lambda: client.json("getSeries")["samples"])
    client.json("leave")
    assert a.process.popen.wait(LIMIT) == 0
    for kind in ("joined", "died", "user", "query"):
        assert f'"type":"{kind}"' in events.result(LIMIT), f"no event has the type {kind}"
    assert '"key":"bytes"' in entries.result(LIMIT)
    untried = client.operations().keys() - client.succeeded - {"streamEvents", "watchEntries"}
    assert not untried, f"scenario.py has no successful request for {sorted(untried)}"
    print(f"all {len(client.operations())} operations match their description")


def main(swim: str, *arguments: str) -> None:
    """Runs the tests in a temporary folder, and prints the logs if they fail."""
    # The threads end after the agents, whose streams they read.
    with ThreadPoolExecutor() as threads, Lab(swim) as lab, lab.logs_on_failure():
        run(lab, threads, list(arguments))


if __name__ == "__main__":
    main(*sys.argv[1:])
