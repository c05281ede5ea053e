"""Reads from an agent what must be equal on all of them, and what it uses."""

from __future__ import annotations

from lab import Failure
from lab.strain.machines import Machine


def view(machine: Machine) -> dict[str, str]:
    """Returns what the agent lists, by topic."""
    agent = machine.agent
    try:
        members = agent.get("/v1/members", limit=10)["members"]
        keys = agent.get("/v1/kv?prefix=op/", limit=10)["entries"]
        services = agent.get("/v1/services?limit=0", limit=10)["services"]
    except (OSError, Failure) as error:
        return {"error": repr(error)}
    entries = {f"key {it['key']} of {it['member']}": it["value"] for it in keys}
    for it in members:
        entries[f"member {it['name']}"] = it["state"]
        entries[f"metadata of {it['name']}"] = it["metadata"].get("release", "")
    for it in services:
        entries[f"service {it['name']}"] = f"{it['healthy']} of {it['instances']} healthy"
    entries |= {f"handler for {it.member}": it.event for it in machine.handled() if not it.instance}
    # A handler runs for the leave of its own agent, but not for its join.
    entries[f"handler for {machine.name}"] = "member-join"
    return entries


def own_statuses(machine: Machine) -> dict[str, str] | None:
    """Returns the status of the agent's instances by ID, or None if it does not answer soon."""
    try:
        instances = machine.agent.get("/v1/services", limit=1)["instances"]
    except (OSError, Failure):
        return None
    return {it["id"]: it["status"] for it in instances if it["member"] == machine.name}


def usage(machine: Machine) -> dict[str, int]:
    if not machine.agent.is_running():
        return {}
    used = machine.agent.process.usage()
    return {
        "threads": used.threads,
        "descriptors": used.descriptors,
        "MiB of memory": used.resident_kib // 1024,
    }
