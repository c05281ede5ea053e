"""What agents exchange since release 0.3.0: keys with their values, and services."""

from __future__ import annotations

from compatibility_lib.cluster import Cluster, step
from lab import Agent

# More than a datagram holds.
LARGE = "x" * 20_000


def values(agent: Agent) -> dict[tuple[str, str], str]:
    """The values by member and key, as this agent holds them."""
    entries = agent.get("/v1/kv?prefix=test/")["entries"]
    return {(entry["member"], entry["key"]): entry["value"] for entry in entries}


def try_values(cluster: Cluster) -> None:
    """Each kind sets, changes and removes keys. Members that join later fetch them."""
    old = cluster.add("old-a")
    writers = old, cluster.add("new-a", "--join", old.gossip)

    def agree(what: str, keys: dict[str, str]) -> None:
        expected = {(agent.name, key): keys[key] for agent in writers for key in keys}
        cluster.agree(
            what, among=cluster.lab.running(), condition=lambda it: values(it) == expected
        )

    with step("keys and values"):
        keys = {"test/small": "1", "test/large": LARGE, "test/removed": "soon"}
        for agent in writers:
            for key, value in keys.items():
                agent.swim("kv", "set", key, value)
        agree("the keys are set", keys)
        for agent in writers:
            agent.swim("kv", "set", "test/small", "2")
            agent.swim("kv", "rm", "test/removed")
        cluster.add("old-late", "--join", writers[1].gossip)
        cluster.add("new-late", "--join", writers[0].gossip)
        agree("the keys have changed", {"test/small": "2", "test/large": LARGE})


def try_services(cluster: Cluster) -> None:
    """Each kind sees every field and status of the other's services, and their removal."""
    owners = cluster.agents["old-a"], cluster.agents["new-a"]
    fields = {"address": "127.0.0.1:8080", "tags": ["v2"], "metadata": {"zone": "a"}, "weight": 3}

    def change(*words: str, status: str | None) -> None:
        for agent in owners:
            agent.swim("service", *words)
        instance = fields | {"service": "web", "id": "web-1", "status": status}
        expected = {agent.name: instance for agent in owners if status}

        def has_instances(agent: Agent) -> bool:
            instances = agent.get("/v1/services")["instances"]
            seen = {it["member"]: {key: it[key] for key in instance} for it in instances}
            return seen == expected

        what = f"the services are {status or 'gone'}"
        cluster.agree(what, among=cluster.lab.running(), condition=has_instances)

    with step("services"):
        flags = "--id web-1 --port 8080 --tag v2 --meta zone=a --weight 3 --check-ttl 1h"
        change("add", "web", *flags.split(), status="starting")
        change("pass", "web-1", status="passing")
        change("fail", "web-1", status="critical")
        change("maintenance", "web-1", "on", status="maintenance")
        change("rm", "web-1", status=None)
