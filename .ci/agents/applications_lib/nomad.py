"""Nomad places a job with checks and templates, updates it one instance at a time, and stops it.

In between, it gets a new token as the manual says.
"""

from __future__ import annotations

import re
import signal
import sys
from pathlib import Path
from typing import Any

from applications_lib.site import TOKEN, Site
from lab import Failure, Process, http_client, wait
from lab.waiting import LIMIT

HERE = Path(__file__).parent
NEXT_TOKEN = "the-next-token-of-the-applications"


def ask(path: str, method: str = "GET") -> Any:
    return http_client.request("127.0.0.1:4646", f"/v1/{path}", method).json()


def deploy(site: Site, version: int) -> None:
    """Waits until both instances have this version, and their templates list both."""
    command = ["nomad", "job", "run", "-detach", f"-var=release=v{version}"]
    command += [f"-var=python={sys.executable}", str(HERE / "job.hcl")]
    if site.lab.start("job", command).popen.wait(LIMIT):
        raise Failure("Nomad refuses the job")

    def is_deployed() -> bool:
        if version > 0 and not site.passing("web"):
            raise Failure("no instance passes during the update")
        latest = ask("job/web/deployment")
        return bool(latest) and (latest["JobVersion"], latest["Status"]) == (version, "successful")

    wait(f"version {version} is deployed", is_deployed, step=0.2)
    instances = site.passing("web")
    if [it["Tags"] for it in instances] != [[f"v{version}"]] * 2:
        raise Failure(f"version {version} has the instances {instances}")
    peers = {f"{it['Address']}:{it['Port']}" for it in instances}

    def have_all(file: str, words: set[str]) -> bool:
        return all(set(http_client.request(it, file).text.split()) == words for it in peers)

    wait("the templates list the instances", lambda: have_all("/peers", peers), step=0.2)
    names = {"nomad", "nomad-client", "web", "swim"}
    wait("the templates list the catalog", lambda: have_all("/catalog", names), step=0.2)


def expect_quiet_sync(site: Site) -> None:
    """Every 30 s, Nomad reads its services, and registers again those that differ."""
    writes, syncs = site.count("register"), site.count("agent/services")
    wait("Nomad syncs twice", lambda: site.count("agent/services") >= syncs + 2)
    if repeated := site.count("register") - writes:
        raise Failure(f"Nomad has repeated {repeated} registrations: {site.get('agent/services')}")


def start(site: Site, token: str) -> Process:
    command = ["nomad", "agent", f"-config={HERE}/nomad.hcl", f"-data-dir={site.lab.folder}/nomad"]
    # As root, Nomad needs control groups and mounts file systems.
    as_user = ["unshare", "--map-user=1000", "--map-group=1000"]
    # Templates get no token from Nomad's configuration.
    process = site.lab.start("nomad", [*as_user, *command], env={"CONSUL_HTTP_TOKEN": token})
    wait("Nomad's client passes", lambda: site.passing("nomad-client"), step=0.2)
    return process


def stop(process: Process) -> None:
    process.end(signal.SIGINT)
    if complaints := re.findall(r"(?i)\[(?:WARN|ERROR)\].*consul.*", process.output()):
        raise Failure("\n".join(["Nomad has logged:", *complaints]))


def task_starts() -> dict[str, str]:
    """Returns the start time of each running task."""
    tasks = {it["ID"]: it["TaskStates"]["server"] for it in ask("job/web/allocations")}
    return {key: it["StartedAt"] for key, it in tasks.items() if it["State"] == "running"}


def try_nomad(site: Site) -> None:
    process = start(site, TOKEN)
    deploy(site, 0)
    deploy(site, 1)

    before = task_starts()
    site.accept(TOKEN, NEXT_TOKEN)
    stop(process)
    process = start(site, NEXT_TOKEN)
    site.accept(NEXT_TOKEN)
    syncs = site.count("agent/services")
    wait("Nomad syncs", lambda: site.count("agent/services") > syncs)
    expect_quiet_sync(site)
    if len(before) != 2 or task_starts() != before:
        raise Failure(f"the tasks were {before}, and with the new token are {task_starts()}")

    ask("job/web", "DELETE")
    wait("the job is deregistered", lambda: "web" not in site.get("catalog/services"))
    stop(process)


def try_survivor(site: Site) -> None:
    """The survivor of two hosts restarts, and a running template follows a later change."""
    process = start(site, TOKEN)
    deploy(site, 0)
    task = "{Address}:{Port}".format(**site.passing("web")[0])
    other = site.lab.agent("other", "--cluster=dc1", f"--join={site.agent.gossip}")
    other.start(until="ready").end()
    wait("the other host is dead", lambda: site.agent.states().get("other") == "dead")
    site.expect_no_refusal()

    site.agent.end(signal.SIGTERM)
    site.agent.start(until="ready")
    site.agent.swim("service", "add", "later", "--port", "1")
    wait("the template follows", lambda: "later" in http_client.request(task, "/catalog").text)
    # The agent has refused lists while it looked for the other host.
    site.requests[:] = [it for it in site.requests if it.status != 503]

    ask("job/web", "DELETE")
    wait("the job is deregistered", lambda: "web" not in site.get("catalog/services"))
    process.end(signal.SIGINT)
