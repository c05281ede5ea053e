"""A rolling deploy, as an agent of the last release sees it and takes it over."""

from __future__ import annotations

import signal

from compatibility_lib.cluster import Cluster, step
from lab import Agent, Failure, wait

CONFIG = """[[services]]
name = "web"
port = 80

[[event_handlers]]
filter = "query:update"
command = "sh"
drain = "web"
drain_wait = "0s"

[[event_handlers]]
filter = "query:deploy"
command = "true"
drain = "web"
drain_wait = "0s"
"""
FAILED = "deploy failed: command ended with exit status: 3"


def states(agent: Agent) -> list[str]:
    """Returns the reason or the status of each instance."""
    return [it.get("reason", it["status"]) for it in agent.get("/v1/services")["instances"]]


def has_whole_view(agent: Agent) -> bool:
    services = agent.get("/v1/services")
    return bool(services["synced"] and not services["stale"])


def try_deploys(cluster: Cluster) -> None:
    """The release reads neither a failure nor a refusal as a success, and keeps a mark."""
    config = cluster.place / "deploys.toml"
    config.write_text(CONFIG)
    old = cluster.add("old-sender")
    arguments = ("--config", str(config), "--join", old.gossip)
    host = cluster.add("new-host", *arguments)

    def expect(*wanted: str) -> None:
        cluster.agree(
            f"the instances are {wanted}",
            among=(old, host),
            condition=lambda agent: states(agent) == list(wanted),
        )

    def deploy(command: str, *, error: str = "") -> None:
        wait("the host knows all instances", lambda: has_whole_view(host))
        words = ("query", "update", command, "--member", host.name, "--relay=1", "--batch=1")
        done = old.run(*words, "--timeout=20s")
        if bool(done.returncode) != bool(error) or error not in done.stderr:
            raise Failure(f"the deploy of {command!r} ends with {done.returncode}: {done.stderr}")

    def restart(*, is_old: bool) -> None:
        host.end(signal.SIGTERM)
        host.program = cluster.old if is_old else cluster.today
        host.start(*arguments, until="ready")

    def expect_version(version: str | None) -> None:
        def versions() -> list[str | None]:
            return [it["version"] for it in host.get("/v1/deploys")["deploys"]]

        wait("the host knows all instances", lambda: has_whole_view(host))
        wait(f"the version is {version}", lambda: versions() == [version])

    with step("the version of a host after a rollback"):
        expect("passing")
        expect_version(None)
        # The release has no such command.
        host.client = cluster.today
        host.swim("deploy", "web", "v1", "--watch=0s")
        host.client = cluster.old
        restart(is_old=False)
        expect_version("v1")
        restart(is_old=True)
        restart(is_old=False)
        expect_version(None)
    with step("a rolling deploy"):
        expect("passing")
        deploy("exit 3", error="failed")
        expect(FAILED)
    with step("its mark after a rollback"):
        restart(is_old=True)
        expect(FAILED)
        restart(is_old=False)
        deploy("true")
        expect("passing")
        old.swim("service", "add", "web", "--port=80")
        old.swim("service", "maintenance", "web", "on")
        expect("passing", "maintenance")
        deploy("true", error="the last healthy instance")
        old.swim("service", "maintenance", "web", "off")
        expect("passing", "passing")
        deploy("exit 3", error="failed")
        restart(is_old=True)
        host.swim("service", "maintenance", "web", "off")
        restart(is_old=False)
        expect("passing", "passing")
