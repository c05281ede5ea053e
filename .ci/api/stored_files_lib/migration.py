"""Takes the services of a sample through a killed migration, a rollback and another upgrade."""

from __future__ import annotations

import json
from pathlib import Path

from compatibility_lib.extended import send, stored_services
from lab import Agent, Failure, wait
from lib.releases import LAST
from stored_files_lib import sample
from stored_files_lib.opening import copied, expect_answers, expect_stored, shown_before


def migrate_sample(today: Path, version: str, folder: Path, faketime: Path) -> None:
    """Each program finds all that the sample has, and all that its predecessors have added."""
    answers, last = shown_before(folder)["answers"], LAST.build()
    with copied(today, version, folder, faketime) as (lab, _, owner):
        added: list[str] = []
        has_host_maintenance = sample.is_since(version, "0.4.0")
        kill_in_migration(owner.start(), lab.folder / "data")
        for program in (last, today, last, today):
            owner.program = program
            owner.start()
            if has_host_maintenance:
                wait("the host's reason stays", lambda: sample.MAINTENANCE in services(owner))
                send(owner, "POST", "/v1/maintenance", on=False)
            expect_answers(owner, version, answers)
            for id in added:
                wait(f"the reason of {id} stays", lambda: f"because of {id}" in services(owner))
            added.append(id := f"added-{len(added)}")
            owner.swim("service", "add", id)
            send(
                owner, "POST", "/v1/services/maintenance", id=id, on=True, reason=f"because of {id}"
            )
            send(owner, "POST", "/v1/maintenance", on=True, reason=sample.MAINTENANCE)
            has_host_maintenance = True
            owner.end()
            expect_stored(lab, folder, *added)


def services(agent: Agent) -> str:
    """Returns the agent's answer with all instances and their reasons."""
    return agent.text("/v1/services")


def kill_in_migration(owner: Agent, data: Path) -> None:
    """Removes a service, and kills the agent after the first write of its migration.

    A folder in the place of the second new file holds the agent at that point.
    """
    extended = data / "services.extended.json"
    # Without its entry in the main file, this one is the easiest to lose or to bring back.
    if extended.exists() and "portless" in json.loads(extended.read_bytes()).get("services", {}):
        before, blocked = stored_services(data), data / ".services.extended.json.new"
        blocked.mkdir()
        answer = owner.request("/v1/services/remove", "POST", {"id": "portless"})
        owner.end()
        blocked.rmdir()
        main = json.loads((data / "services.json").read_bytes())["services"]
        if answer.status < 500 or main.keys() != before.keys():
            raise Failure(f"the migration was not under way: {answer.text}")
    else:
        owner.end()
