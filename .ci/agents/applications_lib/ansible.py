"""Ansible adds, edits and removes a service. A task that runs again must report no change."""

from __future__ import annotations

import json
import sys
from typing import Any

from applications_lib.site import TOKEN, Site
from lab import Failure
from lab.waiting import LIMIT


def task(module: str, arguments: dict[str, Any], *, changes: bool) -> dict[str, Any]:
    return {
        f"community.general.consul_agent_{module}": {"token": TOKEN, **arguments},
        "register": "result",
        "failed_when": f"result is failed or result.changed != {changes}",
    }


def try_ansible(site: Site) -> None:
    web = {"name": "web", "service_port": 80, "tags": ["v1"], "meta": {"zone": "a"}}
    edited = web | {"service_port": 81, "address": "127.0.0.2", "enable_tag_override": True}
    edited["weights"] = {"passing": 10, "warning": 1}
    services: list[dict[str, Any]] = [web, edited, {"name": "db"}, {"id": "db", "state": "absent"}]
    tasks = [task("service", it, changes=changes) for it in services for changes in (True, False)]
    check = {"id": "port", "name": "port", "service_id": "web", "tcp": ":1", "interval": "1s"}
    tasks.append(task("check", check, changes=True))
    play = {"hosts": "localhost", "gather_facts": False, "tasks": tasks}
    (site.lab.folder / "play.json").write_text(json.dumps([play]))
    process = site.lab.start("ansible", [sys.executable, "-m", "ansible", "playbook", "play.json"])
    if process.popen.wait(LIMIT):
        raise Failure("the playbook has failed")
    ports = {id: it["Port"] for id, it in site.get("agent/services").items()}
    if ports != {"web": 81} or "port" not in site.get("agent/checks"):
        raise Failure(f"the playbook has left {ports} with {site.get('agent/checks')}")
