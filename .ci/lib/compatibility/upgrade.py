"""Today's program takes over the files of a release, and the release takes them back."""

from __future__ import annotations

import json
import signal

from lib.compatibility.agents import Agent, Cluster, Failure, step
from lib.compatibility.membership import check_keys


def try_upgrade(cluster: Cluster) -> None:
    """An agent of today takes over the files of an old one, without seeds."""
    old, new = cluster.agents["old-a"], cluster.agents["new-a"]
    with step("files of an old agent"):
        keyring, metadata = old.keyring.read_bytes(), old.metadata(old.name)
        old.end(signal.SIGTERM)
        new.end(signal.SIGKILL)
        upgraded = cluster.agents[old.name] = Agent(
            cluster.today, cluster.old, cluster.place, old.name
        )
        upgraded.gossip = old.gossip
        upgraded.start("--meta", "kind=old")
        if upgraded.metadata(old.name) != metadata:
            raise Failure(
                f"metadata before the upgrade: {metadata}; after: {upgraded.metadata(old.name)}"
            )
        missing = upgraded.get(f"/v1/members/{new.name}")["missing"]
        if not missing or new.gossip not in json.dumps(missing):
            raise Failure(
                f"{new.name} at {new.gossip} is not remembered after the upgrade: {missing}"
            )
        if upgraded.keyring.read_bytes() != keyring:
            raise Failure("the keyring file has changed with the upgrade")
        new.start("--meta", "kind=new")
        both = {old.name: "alive", new.name: "alive"}
        cluster.agree(
            "both are alive again",
            among=(upgraded, new),
            condition=lambda agent: both.items() <= agent.states().items(),
        )
        check_keys(upgraded, upgraded.get("/v1/keys")["keys"][0]["id"], 2)
    with step("a rollback"):
        upgraded.swim("meta", "set", "rolled=back")
        upgraded.end(signal.SIGTERM)
        former = cluster.agents[old.name] = Agent(cluster.old, cluster.old, cluster.place, old.name)
        former.gossip = old.gossip
        former.start("--meta", "kind=old")
        metadata |= {"rolled": "back"}
        if former.metadata(old.name) != metadata:
            raise Failure(
                f"metadata before the rollback: {metadata}; after: {former.metadata(old.name)}"
            )
        cluster.agree(
            "both are alive after the rollback",
            among=(former, new),
            condition=lambda agent: both.items() <= agent.states().items(),
        )
