"""Requests that generated input hardly ever gets right, because they depend on the cluster.

The client is that of the agent `a`. The members `b` and `c` have joined it.
"""

from __future__ import annotations

from lab import Agent, wait
from openapi_lib.client import Client


def use_members(client: Client, b: Agent) -> None:
    """Reads and changes the state of a healthy cluster."""
    alive = {"state": ["alive"]}
    wait("all are alive", lambda: len(client.json("listMembers", query=alive)["members"]) == 3)
    wait("a is ready", lambda: client.send("getReadiness").status_code == 200)
    to_b = {"to": "b"}
    wait("a has probed b", lambda: client.send("getRoundTrip", query=to_b).status_code == 200)
    client.json("getLiveness")
    client.json("getOpenApi")
    client.text("getMetrics")
    client.json("getInfo", query={"explain": "true"})
    client.json("join", body={"addresses": [b.gossip, "no port"]})
    client.json("reload")
    client.json("getSettings")
    client.json("changeMetadata", body={"set": {"role": "db"}, "remove": ["zone"]})
    client.json("changeMetadata", 413, body={"remove": ["x" * 70_000]})


def use_events(client: Client) -> None:
    """Sends an event and a query. Only `c` has a handler for the query."""
    client.json("sendEvent", body={"name": "deploy", "payload_base64": "/w=="})
    kinds = {"query", "ack", "answer", "declined", "done"}
    wait("a query has all replies", lambda: client.query(name="hello") >= kinds)


def use_keys(client: Client, new_key: str) -> None:
    """Replaces the encryption key."""
    old = {"id": client.json("listKeys")["keys"][0]["id"]}
    client.json("removeKey", 409, body=old)
    install = {"key": new_key}
    wait("all have the key", lambda: not client.json("installKey", body=install)["unconfirmed"])
    new = {"id": client.json("installKey", body=install)["id"]}
    wait("the key is used", lambda: client.send("useKey", body=new).status_code == 200)
    wait("the key is removed", lambda: client.send("removeKey", body=old).status_code == 200)


def use_entries(client: Client) -> None:
    """Writes, reads and removes keys with text and with bytes."""
    client.json("writeEntries", body={"set": {"text": "x"}, "set_base64": {"bytes": "/w=="}})
    assert client.json("listEntries")["total"] == 2
    assert client.text("getValue", query={"member": "a", "key": "text"}) == "x"
    client.json("writeEntries", body={"remove": ["text"]})


def use_services(client: Client) -> None:
    """Takes a service through its life, and leaves another one for the generated requests."""
    for name in ("web", "db"):
        service = {"name": name, "port": 8080, "tags": ["v1"], "checks": [{"ttl": "1h"}]}
        client.json("registerService", body=service)
    client.json("reportHealth", body={"id": "web", "passing": True, "output": "fine"})
    client.json("setMaintenance", body={"id": "db", "on": True})
    wait("both are listed", lambda: len(client.json("listServices")["instances"]) == 2)
    wait("a has synced", lambda: client.send("listPrometheusTargets").status_code == 200)
    assert client.json("listPrometheusTargets", query={"all": "true"})
    client.json("listDeploys", query={"service": "web"})
    client.json("removeService", body={"id": "db"})
    client.json("registerService", body={"name": "job", "address": "job.example", "tags": ["v2"]})
    v2 = {"tag": ["v2"]}
    wait("job is listed", lambda: client.json("listServices", query=v2)["other_instances"])
    client.json("setHostMaintenance", body={"on": True, "reason": "kernel"})
    client.json("setHostMaintenance", 400, body={"on": False, "reason": "kernel"})
    client.json("setHostMaintenance", body={"on": False})
    assert client.json("getMember", path_parameters={"name": "a"})["instances"]


def lose_member(client: Client, c: Agent) -> None:
    """Kills a member, reads its history and removes it."""
    c.end()
    name = {"name": "c"}
    wait(
        "c is dead",
        lambda: client.json("getMember", path_parameters=name)["member"]["state"] == "dead",
    )
    client.json("getInfo")
    past = {"since_ms": 3_600_000, "member": "c", "once": "true"}
    assert '"died"' in client.text("streamEvents", query=past)
    unknown = {"service": "misspelt", "once": "true"}
    assert '"is_service_unknown":true' in client.text("streamEvents", query=unknown)
    client.json("forceLeave", body=name)
