"""The cluster of a sample, and the part of an agent's answers that its files must keep.

A sample is a folder with the `data` directory and the `keyring` of the member `owner`, and
`shown.json`, which has the answers of that agent. Since 0.4.0, its host is then put into
maintenance, which hides those answers until it ends. The keys protect no real cluster.

Since 0.12.0, a sample also has `keyring.history`, user events that wait for a handler, and a
service whose deploy has failed.

| other member | when the sample is written | when it is opened |
|---|---|---|
| `peer` | runs, with a key and a service | runs without them |
| `absent` | runs | is gone |
| `crashed` | is dead, and had the only instance of a service | is gone |
| `missed`, since 0.6.0 | is missing since an earlier restart | is gone |
"""

from __future__ import annotations

import json
import shutil
from typing import Any

from compatibility_lib.extended import instances
from compatibility_lib.upgrade import has_line
from lab import Agent, Lab

# The files have these addresses.
MEMBERS = ("owner", "peer", "absent", "crashed")
ADDRESSES = {name: f"127.0.81.{number}" for number, name in enumerate((*MEMBERS, "missed"), 1)}
MAINTENANCE = "new kernel"
OWN_KEY = ("own-key", "für später")
REPORT_EVENT = (
    "echo $SWIM_EVENT $SWIM_KV_ACTION $SWIM_KV_KEY $SWIM_SERVICE_STATUS $SWIM_SERVICE_ID $(cat)"
)
DEPLOYED = "deployed"
# The handler of user events finishes none of them while the file `hold` exists.
HANDLERS = f"""
[[event_handlers]]
filter = "user"
command = '''
echo $SWIM_USER_NAME $SWIM_USER_ORIGIN $SWIM_USER_LTIME $(base64) >> user-events.log
while [ -e hold ]; do sleep 0.1; done
'''
timeout = "10m"

[[event_handlers]]
filter = "query:update"
command = "sh"
drain = "{DEPLOYED}"
drain_wait = "0s"
"""


def numbers(version: str) -> list[int]:
    """Returns the numbers by which releases are ordered."""
    return [*map(int, version.split("."))]


def is_since(version: str, first: str) -> bool:
    """Returns true if a release is that one or a later one."""
    return numbers(version) >= numbers(first)


def member(lab: Lab, name: str, *flags: str) -> Agent:
    """Returns an agent with a copy of the lab's keyring, not started yet."""
    shutil.copy(lab.folder / "keyring", lab.folder / f"{name}.keyring")
    keyring = f"--keyring-file={name}.keyring"
    agent = lab.agent(name, "--profile=local", keyring, *flags)
    agent.bind, agent.http = f"{ADDRESSES[name]}:17946", f"{ADDRESSES[name]}:17373"
    return agent


def owner(lab: Lab, version: str) -> Agent:
    """Returns the agent that has the data directory, not started yet. It has no seeds."""
    (lab.folder / "events.log").touch()
    events = "member-join,member-failed" + (",kv,service" if is_since(version, "0.5.0") else "")
    handler = f"--event-handler={events}={REPORT_EVENT} >> events.log"
    flags = ["--data-dir=data", "--meta=removed=no", handler]
    if is_since(version, "0.12.0"):
        (lab.folder / "user-events.log").touch()
        (lab.folder / "handlers.toml").write_text(HANDLERS)
        flags.append("--config=handlers.toml")
    return member(lab, "owner", *flags)


def user_events(lab: Lab) -> list[str]:
    """Returns the name, sender, Lamport time and payload in base64 of each handled user event."""
    return (lab.folder / "user-events.log").read_text().splitlines()


def deploy(agent: Agent, command: str) -> bool:
    """Runs a step of a rolling deploy on the owner, and returns whether it has succeeded."""
    return agent.run("query", "update", command, "--member=owner", "--timeout=20s").returncode == 0


def has_handled(lab: Lab, *words: str) -> bool:
    """Returns true if the owner's handler has got an event with all these words."""
    return has_line(lab.folder / "events.log", *words)


def misses_member(agent: Agent) -> bool:
    """Returns true if the owner lists `missed` as missing, and does not await it."""
    info = agent.get("/v1/info")
    missing, awaited = (info[key]["names"] for key in ("members_missing", "members_awaited"))
    return "missed" in missing and "missed" not in awaited


def shown(agent: Agent, version: str) -> dict[str, Any]:
    """Returns the answers of the owner, as far as the release stores them."""
    metadata = agent.members()[agent.name]["metadata"]
    answers: dict[str, Any] = {
        "metadata": {key: metadata.get(key) for key in ("zone", "note", "removed")},
        "is_primary": {key["id"]: key["primary"] > 0 for key in agent.get("/v1/keys")["keys"]},
    }
    if is_since(version, "0.3.0"):
        own = {id: it for id, it in instances(agent).items() if it["member"] == agent.name}
        for instance in own.values():
            # No file has these. The agent works them out, and 0.12.0 does not show them.
            for computed in ("role", "failed_deploy"):
                instance.pop(computed, None)
            checks = instance.get("checks", [])
            # The agent runs the other checks again, and their output can change with a release.
            if any(check["kind"] != "ttl" for check in checks):
                instance["checks"] = [{"kind": check["kind"]} for check in checks]
                instance.pop("reason", None)
        answers["instances"] = own
    if is_since(version, "0.5.0"):
        answers["lost"] = agent.get("/v1/services")["lost"]
    if is_since(version, "0.11.0"):
        answers["own_key"] = agent.swim("kv", "get", agent.name, OWN_KEY[0])
    if is_since(version, "0.12.0"):
        # An operator's maintenance with the same reason would have no such key.
        mark = agent.swim("kv", "get", agent.name, f"swim.deploy/{DEPLOYED}")
        answers["failed_deploy"] = json.loads(mark)
    return answers
