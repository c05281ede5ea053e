"""A cluster with agents of the last release and of this checkout."""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from lab import Agent, Failure, Lab, wait


class Cluster:
    """Agents of both kinds. The lab has the old program, which runs all commands."""

    def __init__(self, lab: Lab, today: Path, *, has_quic: bool) -> None:
        self.old, self.today = lab.program, today
        self.lab, self.place, self.has_quic = lab, lab.folder, has_quic
        self.agents: dict[str, Agent] = {}
        self.first_key = self.keygen("first.key")

    def keygen(self, name: str, *arguments: str) -> str:
        """Writes a new key to a file, by the old program, and returns its id."""
        return self.lab.swim("keygen", "--out", name, *arguments).strip()

    def add(self, name: str, *arguments: str) -> Agent:
        """Starts an agent. Its name begins with its kind. A restart finds the files it left."""
        shutil.copy(self.place / "first.key", self.place / f"{name}.keyring")
        agent = self.agents[name] = self.lab.agent(
            name,
            *("--profile", "local", "--data-dir", f"{self.place / name}.data"),
            *("--keyring-file", f"{self.place / name}.keyring"),
            *("--event-handler", f"user:deploy=cat >> '{self.place / name}.received'"),
            *("--event-handler", "query:load=echo $SWIM_SELF_NAME"),
            *(self.lab.quic_flags(name) if self.has_quic else ()),
        )
        agent.program, agent.client = self.old if name.startswith("old") else self.today, self.old
        return agent.start("--meta", f"kind={name[:3]}", *arguments)

    def agree(
        self, what: str, *, among: Sequence[Agent], condition: Callable[[Agent], bool]
    ) -> None:
        """Waits until the condition holds on each of these agents."""
        for agent in among:
            try:
                # An agent that has just started gives errors for the keys of the others.
                wait(f"{agent.name} sees that {what}", partial(condition, agent), ignore=(Failure,))
            except Failure as failure:
                raise Failure(f"{failure}. It reports {agent.states()}") from None


@contextmanager
def step(what: str) -> Iterator[None]:
    """Prints what is tried and how long it took."""
    began = time.monotonic()
    print(f"{what} ...", end=" ", flush=True)
    yield
    print(f"{time.monotonic() - began:.1f} s", flush=True)
