"""Members that embed the libraries."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

from lib.compatibility.agents import LIMIT, Cluster, Failure, step, wait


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
        if not re.search(r"^swim_skipped_fields_total 0$", old.get("/metrics"), re.MULTILINE):
            raise Failure("the old agent has received frames")
