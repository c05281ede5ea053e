"""What services have since release 0.5.0: gRPC checks, tagged addresses and long tags."""

from __future__ import annotations

import json
import signal
from pathlib import Path
from typing import Any

from compatibility_lib.cluster import Cluster, step
from compatibility_lib.extended import TAGGED, expect, has_all, send
from lab import Agent, Failure, wait


def expect_only(agent: Agent, statuses: dict[str, str]) -> None:
    """Waits until the agent lists exactly these instances, all at their main address."""
    expected = {id: (status, "127.0.0.1:80") for id, status in statuses.items()}

    def listed() -> dict[str, Any]:
        answer = agent.get("/v1/services")
        rows = answer["instances"] + answer.get("other_instances", [])
        return {it["id"]: (it["status"], it.get("address")) for it in rows}

    try:
        wait("the instances are as expected", lambda: listed() == expected)
    except Failure:
        raise Failure(f"{agent.name} has {listed()}, and not {expected}") from None


def try_registrations(cluster: Cluster) -> None:
    """An older peer reads such a service rightly or skips it. A rollback keeps it for later."""
    with step("gRPC checks, tagged addresses and long tags"):
        old = cluster.add("old-peer")
        agent = cluster.add("new-owner", "--join", old.gossip)
        # The port is open but has no gRPC, so the check would pass as one by TCP.
        grpc = {"grpc": {"checks": [{"grpc": old.http, "interval": "200ms"}]}}
        for name, fields in (grpc | TAGGED).items():
            send(agent, "PUT", "/v1/services", name=name, port=80, **fields)
        readable = {"grpc": "critical", "tagged": "passing", "plain": "passing"}
        expect_only(old, readable)
        # The peer must not keep the earlier form of an instance that it now skips.
        send(agent, "PUT", "/v1/services", name="plain", port=80, **TAGGED["long-tag"])
        expect_only(old, {"grpc": "critical", "tagged": "passing"})
        send(agent, "PUT", "/v1/services", name="plain", port=80)
        file = cluster.place / f"{agent.name}.data/services.extended.json"
        stored = json.loads(file.read_bytes())["services"]
        stored.pop("plain", None)

        def restart(program: Path) -> None:
            agent.end(signal.SIGTERM)
            agent.program = program
            agent.start("--join", old.gossip)

        restart(cluster.old)
        # These make the release write all files that it knows.
        send(agent, "PUT", "/v1/services", name="added", port=80)
        if cluster.release.is_since("0.4.0"):
            send(agent, "POST", "/v1/maintenance", on=True, reason="rollback")
            send(agent, "POST", "/v1/maintenance", on=False)
        for member in (agent, old):
            expect_only(member, {"plain": "passing", "added": "passing"})

        restart(cluster.today)
        expect(agent, TAGGED | {"grpc": {"checks": [{"kind": "grpc"}]}})
        expect_only(old, readable | {"added": "passing"})
        if not has_all(json.loads(file.read_bytes())["services"], stored):
            raise Failure(f"services before the rollback: {stored}; now: {file.read_text()}")
