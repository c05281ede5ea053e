"""The example of a bare core, beside agents of both kinds."""

from __future__ import annotations

import signal
import subprocess
from contextlib import ExitStack

from compatibility_lib.cluster import Cluster, step
from lab import Agent, wait


class Bare:
    """A running example `bare`, which the stack ends."""

    def __init__(self, stack: ExitStack, cluster: Cluster, name: str, *seeds: str) -> None:
        self.name, self.output = name, cluster.place / f"{name}.out"
        command = [str(cluster.today.with_name("bare")), name, "127.0.0.1:0", *seeds]
        with self.output.open("w") as output:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output)
        stack.enter_context(self.process)
        stack.callback(self.process.kill)
        wait(f"{name} listens", lambda: "\n" in self.output.read_text())
        self.address = self.output.read_text().splitlines()[0].split()[-1]

    def states(self) -> dict[str, str]:
        """Returns the last state that it has printed for each member."""
        lines = self.output.read_text().splitlines()[1:]
        return {name: state for name, _, state in (line.partition(" is ") for line in lines)}

    def leave(self) -> None:
        """Ends its standard input."""
        assert self.process.stdin
        self.process.stdin.close()


def try_bare_cores(cluster: Cluster) -> None:
    """Agents and bare cores join each other, and both report crashes and leaves of the other."""
    with step("bare cores"), ExitStack() as stack:
        seed = Bare(stack, cluster, "seed")
        old, new, killed, stopped = (
            cluster.add(name, "--sealing", "accept", "--join", seed.address)
            for name in ("old-observer", "new-observer", "new-killed", "new-stopped")
        )
        crashing = Bare(stack, cluster, "crashing", old.gossip)
        leaving = Bare(stack, cluster, "leaving", new.gossip)

        def agree(states: dict[str, str]) -> None:
            def lists(member: Agent | Bare) -> bool:
                return states.items() <= member.states().items()

            wait(f"the bare seed lists {states}", lambda: lists(seed))
            cluster.agree(f"the states are {states}", among=[old, new], condition=lists)

        ends = {"crashing": "dead", "new-killed": "dead", "leaving": "left", "new-stopped": "left"}
        agree(dict.fromkeys([old.name, new.name, *ends], "alive"))
        for core in (crashing, leaving):
            wait(f"{core.name} lists the seed", lambda: core.states().get("seed") == "alive")
        leaving.leave()
        stopped.end(signal.SIGTERM)
        crashing.process.kill()
        killed.end()
        agree(ends)
