"""The operator: runs the commands of a plan, and reads back what they have changed."""

from __future__ import annotations

import json
import re
import subprocess

from lab import Agent, Failure
from lab.strain.history import Change, Event, Query, Reading, Recorder
from lab.strain.plan import Command

LIMIT = 20
# Seconds for the answers to a query. A shorter stall than the checker excuses must not lose one.
QUERY_TIMEOUT = 3
# An error with these words does not claim that nothing has changed.
LEFT_OPEN = re.compile(r"not stored|the outcome is open")


def words(command: Command) -> list[str]:
    name, value = command.name, command.value
    match command.kind:
        case "service" if value:
            port = name.removeprefix("added-")
            return ["service", "add", "added", f"--id={name}", f"--port={port}", f"--tag={value}"]
        case "service":
            return ["service", "rm", name]
        case "maintenance":
            return ["service", "maintenance", name, value or "off"]
        case "key":
            return ["kv", "set", name, value] if value else ["kv", "rm", name]
        case "meta":
            return ["meta", "set", f"{name}={value}"] if value else ["meta", "rm", name]
        case "query":
            return ["query", name, f"--timeout={QUERY_TIMEOUT}s", "--format=json"]
    return [command.kind, name, value or ""]


def operate(agent: Agent, commands: list[Command], recorder: Recorder) -> None:
    """Runs the commands for one agent, one after the other."""
    for command in commands:
        recorder.sleep_until(command.at)
        at, output = recorder.now(), ""
        try:
            done = agent.run(*words(command), limit=LIMIT)
            outcome = {0: "acknowledged", 1: "refused"}.get(done.returncode, "open")
            output, text = done.stdout, done.stderr.strip()
            if done.returncode == 2:
                raise Failure(f"swim {' '.join(words(command))}: {text}")
        except subprocess.TimeoutExpired:
            outcome, text = "open", f"no result within {LIMIT} s"
        if LEFT_OPEN.search(text):
            outcome = "open"
        when = (at, recorder.now(), agent.name)
        if command.kind == "event":
            recorder.add(Event(*when, command.value or "", outcome, text))
        elif command.kind == "query":
            # Missing answers also give the exit code 1. The checker judges those one by one.
            is_complete = '"type":"done"' in output
            error = "" if is_complete else text or outcome
            recorder.add(Query(*when, _answers(output), error))
        else:
            subject = f"{command.kind} {command.name}"
            recorder.add(Change(*when, subject, command.value, outcome, text))


def _answers(output: str) -> list[list[str]]:
    lines = map(json.loads, output.splitlines())
    return [[it["from"], it["payload"]] for it in lines if it["type"] == "answer"]


def read_back(agent: Agent, recorder: Recorder) -> bool:
    """Records the agent's own values, and returns whether it has answered."""
    at = recorder.now()
    try:
        # An agent that has not joined refuses an unknown service, and the keys of the others.
        instances = agent.get("/v1/services", LIMIT)["instances"]
        keys = agent.get(f"/v1/kv?prefix=op/&member={agent.name}", LIMIT)["entries"]
        members = agent.get("/v1/members", LIMIT)["members"]
    except (OSError, Failure):
        return False
    values = {f"key {it['key']}": it["value"] for it in keys}
    for it in (it for it in instances if it["member"] == agent.name):
        if it["service"] == "added":
            values[f"service {it['id']}"] = it["tags"][0]
        if it["service"] == "web" and it["status"] == "maintenance":
            values[f"maintenance {it['id']}"] = "on"
    for it in members:
        if it["name"] == agent.name:
            values |= {f"meta {key}": value for key, value in it["metadata"].items()}
    recorder.add(Reading(at, recorder.now(), agent.name, values))
    return True
