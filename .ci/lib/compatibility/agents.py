"""Starts agents of a release and of this checkout, and waits for what they report."""

from __future__ import annotations

import http.client
import json
import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from lib.releases import Release

LIMIT = 60.0  # seconds for any one condition: far more than an idle machine needs


class Failure(Exception):
    """Something that a release promised does not hold."""


def wait(what: str, condition: Callable[[], bool]) -> None:
    """Waits until the condition holds."""
    deadline = time.monotonic() + LIMIT
    while not condition():
        if time.monotonic() > deadline:
            raise Failure(f"{what}: not within {LIMIT:.0f} s")
        time.sleep(0.05)


class Agent:
    """A running `swim agent`. A restart finds the files that it left."""

    def __init__(self, program: Path, client: Path, place: Path, name: str) -> None:
        self.program, self.client, self.place, self.name = program, client, place, name
        self.log = place / f"{name}.log"
        self.keyring = place / f"{name}.keyring"
        self.received = place / f"{name}.received"
        self.gossip = "127.0.0.1:0"
        self.http = ""
        self.process: subprocess.Popen[bytes] | None = None

    def start(self, *arguments: str) -> Agent:
        """Starts it, on the address that it had before, and waits until it is up."""
        command: list[str | Path] = [
            self.program,
            "agent",
            "--name",
            self.name,
            "--profile",
            "local",
            "--bind",
            self.gossip,
            "--http-addr",
            "127.0.0.1:0",
            "--data-dir",
            self.place / f"{self.name}.data",
            "--keyring-file",
            self.keyring,
            "--event-handler",
            f"user:deploy=cat >> '{self.received}'",
            "--event-handler",
            "query:load=echo $SWIM_SELF_NAME",
            *arguments,
        ]
        written = self.log.stat().st_size if self.log.exists() else 0
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

        def banner() -> str:
            return self.log.read_bytes()[written:].decode(errors="replace")

        def is_up() -> bool:
            if self.process is not None and self.process.poll() is not None:
                raise Failure(
                    f"{self.name} ended with exit code {self.process.returncode} at its start"
                )
            return "\nup\n" in banner()

        wait(f"{self.name} is up", is_up)
        addresses = dict(re.findall(r"^(advertise|http): (\S+)$", banner(), re.MULTILINE))
        self.gossip, self.http = addresses["advertise"], addresses["http"]
        return self

    def end(self, how: signal.Signals) -> None:
        """Sends a signal and waits for the end of the process."""
        if self.process is not None and self.process.poll() is None:
            self.process.send_signal(how)
            try:
                self.process.wait(LIMIT)
            except subprocess.TimeoutExpired:
                raise Failure(f"{self.name} does not end on {how.name}") from None

    def get(self, path: str) -> Any:
        """The answer of the admin API."""
        connection = http.client.HTTPConnection(self.http, timeout=LIMIT)
        try:
            connection.request("GET", path)
            answer = connection.getresponse()
            text = answer.read().decode()
        finally:
            connection.close()
        if answer.status != http.HTTPStatus.OK:
            raise Failure(f"{self.name} answers {answer.status} to GET {path}: {text}")
        return json.loads(text) if path != "/metrics" else text

    def swim(self, *words: str) -> str:
        """Runs a command of the old program about this agent. It must succeed."""
        done = subprocess.run(
            [self.client, *words],
            env=dict(os.environ, SWIM_HTTP_ADDR=self.http),
            text=True,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=LIMIT,
            check=False,
        )
        if done.returncode:
            raise Failure(
                f"swim {' '.join(words)}, asked of {self.name}, ends with {done.returncode}: "
                f"{done.stderr.strip()}"
            )
        return done.stdout

    def members(self) -> dict[str, Any]:
        """All members by name, as this agent holds them."""
        return {member["name"]: member for member in self.get("/v1/members")["members"]}

    def states(self) -> dict[str, str]:
        """The state of each member by name."""
        return {name: member["state"] for name, member in self.members().items()}

    def metadata(self, name: str) -> dict[str, str]:
        """The metadata of a member, as this agent holds it."""
        metadata: dict[str, str] = self.members()[name]["metadata"]
        return metadata


class Cluster:
    """Agents of both kinds, in a folder of their own."""

    def __init__(self, release: Release, today: Path, place: Path, *, has_quic: bool) -> None:
        self.release, self.old, self.today = release, release.folder / "swim", today
        self.place, self.has_quic = place, has_quic
        self.agents: dict[str, Agent] = {}
        self.first_key = self.keygen("first.key")
        if has_quic:
            self.tls("init")

    def tls(self, *words: str) -> None:
        """Runs `swim tls` of the old program."""
        command: list[str | Path] = [self.old, "tls", *words, "--dir", self.place]
        subprocess.run(command, check=True, capture_output=True)

    def keygen(self, name: str) -> str:
        """Writes a new key to a file, by the old program, and returns its id."""
        command: list[str | Path] = [self.old, "keygen", "--out", self.place / name]
        done = subprocess.run(command, check=True, text=True, stdout=subprocess.PIPE)
        return done.stdout.strip()

    def add(self, name: str, *arguments: str) -> Agent:
        """Starts an agent. Its name begins with its kind."""
        agent = Agent(
            self.old if name.startswith("old") else self.today, self.old, self.place, name
        )
        shutil.copy(self.place / "first.key", agent.keyring)
        self.agents[name] = agent
        if self.has_quic:
            self.tls("issue", name)
            files = {"ca": "ca.pem", "cert": f"{name}.pem", "key": f"{name}.key"}
            arguments += ("--transport", "quic")
            arguments += tuple(f"--tls-{flag}={self.place / file}" for flag, file in files.items())
        return agent.start("--meta", f"kind={name[:3]}", *arguments)

    def running(self) -> tuple[Agent, ...]:
        """The agents that have not ended."""
        return tuple(it for it in self.agents.values() if it.process and it.process.poll() is None)

    def agree(
        self, what: str, *, among: tuple[Agent, ...], condition: Callable[[Agent], bool]
    ) -> None:
        """Waits until the condition holds on each of these agents."""
        for agent in among:
            try:
                wait(f"{agent.name} sees that {what}", partial(condition, agent))
            except Failure as failure:
                raise Failure(f"{failure}. It reports {agent.states()}") from None


@contextmanager
def step(what: str) -> Iterator[None]:
    """Prints what is tried and how long it took."""
    began = time.monotonic()
    print(f"{what} ...", end=" ", flush=True)
    yield
    print(f"{time.monotonic() - began:.1f} s", flush=True)
