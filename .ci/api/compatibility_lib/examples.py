"""Members that embed the libraries."""

from __future__ import annotations

import os
import re
import subprocess
from contextlib import ExitStack
from pathlib import Path

from compatibility_lib.cluster import Cluster, step
from lab import Failure, wait
from lab.waiting import LIMIT


def try_examples(cluster: Cluster) -> None:
    """Members that are no agents form a cluster with an old agent, which does not encrypt."""
    with step("an extension, and a member without Tokio"):
        old = cluster.add("old-plain", "--sealing", "accept")
        examples = cluster.today.parent
        command: list[str | Path] = [examples / "std_net", "std", "127.0.0.1:0", old.gossip]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as member:
            try:
                wait("std_net joins", lambda: old.states().get("std") == "alive")
                # The counters learn of each other's extension through the old agent.
                command = [examples / "counter", old.gossip]
                result = subprocess.run(command, stdout=subprocess.PIPE, timeout=LIMIT).stdout
                events = member.communicate(timeout=LIMIT)[0].decode().splitlines()
            except subprocess.TimeoutExpired as error:
                raise Failure(str(error)) from None
            finally:
                member.kill()
        if result != b"the sum is 321\n" or "counter-300 joined" not in events:
            raise Failure(f"the counters print {result!r}, and std_net prints {events}")
        states = dict.fromkeys(("std", "counter-1", "counter-20", "counter-300"), "left")
        wait("all have left", lambda: states.items() <= old.states().items())
        if not re.search(r"^swim_skipped_fields_total 0$", old.text("/metrics"), re.MULTILINE):
            raise Failure("the old agent has received frames")


class Shouter:
    """A running example `shout`, which the stack ends."""

    def __init__(self, stack: ExitStack, program: Path, name: str, **variables: str) -> None:
        self.name = name
        # If it hangs, its output ends, so that no read waits for ever.
        command: list[str | Path] = ["timeout", str(3 * LIMIT), program, name]
        environment = {"PATH": os.environ["PATH"], **variables}
        self.process = subprocess.Popen(
            command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        stack.enter_context(self.process)
        stack.callback(self.process.terminate)
        self.address = self.read()

    def read(self) -> str:
        """Returns the next line of its output."""
        assert self.process.stdout
        line: str = self.process.stdout.readline()
        if not line:
            raise Failure(f"{self.name} has ended with exit code {self.process.wait()}")
        return line.rstrip("\n")

    def request(self, member: Shouter, name: str, text: str) -> str:
        """Returns the answer of a member, or the error."""
        print(member.name, name, text, file=self.process.stdin, flush=True)
        return self.read()


def try_requests(cluster: Cluster) -> None:
    """One program, built with the libraries of each kind, sends requests in both directions."""
    with step("requests"), ExitStack() as stack:
        tls = {}
        if cluster.has_quic:
            tls = {"TLS_DIR": str(cluster.place)}
            for name in ("old-shout", "new-shout"):
                cluster.lab.swim("tls", "issue", name, "--dir", cluster.place)
        old = Shouter(stack, cluster.old.with_name("shout"), "old-shout", **tls)
        new = Shouter(stack, cluster.today.with_name("shout"), "new-shout", SEED=old.address, **tls)
        # The second text needs a stream.
        cases = [("shout", text, text.upper()) for text in ("hello", "x" * 100_000)]
        cases.append(("whisper", "hello", "error: NoHandler"))
        for asking, asked in ((old, new), (new, old)):
            wait(
                f"{asking.name} knows {asked.name}",
                lambda: "UnknownMember" not in asking.request(asked, "shout", "first"),
            )
            for name, text, expected in cases:
                answer = asking.request(asked, name, text)
                if not answer.startswith(expected):
                    raise Failure(f"{asked.name} answers {name} {text:.20} with {answer:.200}")
