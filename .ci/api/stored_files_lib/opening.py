"""Lets a program open a sample, and checks that nothing of it is lost."""

from __future__ import annotations

import json
import shutil
import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from compatibility_lib.extended import expect, has_all, send, stored_services
from lab import Agent, Failure, Lab, seconds_until, wait
from stored_files_lib import sample


@contextmanager
def copied(
    program: Path, version: str, folder: Path, faketime: Path | None
) -> Iterator[tuple[Lab, Agent, Agent]]:
    """Yields a lab with a copy of the sample, its running peer, and its owner, not started yet.

    Stored members, reports and events expire. With the library `faketime`, the agents' clocks go on
    from the time of the sample.
    """
    with Lab(program) as lab, lab.logs_on_failure():
        shutil.copytree(folder / "data", lab.folder / "data")
        lab.secret_file("keyring", (folder / "keyring").read_text())
        peer, owner = sample.member(lab, "peer"), sample.owner(lab, version)
        if sample.is_since(version, "0.12.0"):
            lab.secret_file("owner.keyring.history", (folder / "keyring.history").read_text())
        if faketime:
            offset = shown_before(folder)["unix_time"] + 2 - int(time.time())
            clock = {"FAKETIME": f"{offset:+}", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
            peer.env = owner.env = {"LD_PRELOAD": str(faketime), **clock}
        yield lab, peer.start(), owner


def shown_before(folder: Path) -> Any:
    """Returns `shown.json` of a sample."""
    return json.loads((folder / "shown.json").read_bytes())


def open_sample(
    program: Path, version: str, folder: Path, faketime: Path | None, upgrade: Path | None = None
) -> None:
    """Starts the owner on a copy of the sample. The program `upgrade` runs once in between."""
    before = shown_before(folder)
    with copied(program, version, folder, faketime) as (lab, peer, owner):
        owner.start()
        wait("the owner rejoins without seeds", lambda: peer.states().get("owner") == "alive")
        if sample.is_since(version, "0.6.0") and not sample.misses_member(owner):
            raise Failure("the mark of a missing member is lost")
        if sample.is_since(version, "0.4.0"):
            wait("the maintenance stays", lambda: sample.MAINTENANCE in owner.text("/v1/services"))
            send(owner, "POST", "/v1/maintenance", on=False)
        expect_answers(owner, version, before["answers"])
        for words in missed_events(version):
            wait(f"the handler gets {words}", lambda: sample.has_handled(lab, *words))
        if sample.is_since(version, "0.12.0"):
            expect_events(lab, before["waiting_events"])
        if upgrade:
            # Its journal still lists the events that have just run.
            for next_program in (upgrade, program):
                owner.end(signal.SIGTERM)
                owner.program = next_program
                expect_answers(owner.start(), version, before["answers"])

        # No answer shows the options of a check, so the program must write them again.
        owner.swim("service", "add", "later", "--port", "1", "--check-ttl", "1h")
        owner.swim("service", "add", "later-portless")
        owner.end(signal.SIGTERM)
        if sample.has_handled(lab, "member-failed crashed"):
            raise Failure("the handler gets a death again that it had before the restart")
        if sample.is_since(version, "0.8.0") and death_record(lab.folder) != death_record(folder):
            raise Failure("the record of a dead member, with its incarnation, has changed")
        expect_stored(lab, folder, "later", "later-portless")
        expect_answers(owner.start(), version, before["answers"])
        if sample.is_since(version, "0.12.0"):
            repeat_deploy(owner)
            extend_history(lab, peer, owner, folder)
            restore_metadata(lab, owner, folder)
            # None of these starts may have repeated an event.
            owner.end(signal.SIGTERM)
            expect_events(lab, before["waiting_events"])


def expect_events(lab: Lab, expected: list[str]) -> None:
    """Waits until the handler has got exactly these user events, each once."""
    if seconds_until(lambda: sorted(sample.user_events(lab)) == sorted(expected)) is None:
        raise Failure(f"the handler has got {sample.user_events(lab)}, and not {expected}")


def repeat_deploy(owner: Agent) -> None:
    """The next deploy ends the mark of the failed one. It never ends a maintenance."""
    wait("the next deploy succeeds", lambda: sample.deploy(owner, "true"))
    expect(owner, {sample.DEPLOYED: {"status": "passing"}})


def extend_history(lab: Lab, peer: Agent, owner: Agent, folder: Path) -> None:
    """Replaces the keyrings. The owner then writes all IDs that it has read, and the new one."""
    key = lab.swim("keygen", "--out", "next.key").strip()
    for agent in (owner, peer):
        agent.end(signal.SIGTERM)
        shutil.copy(lab.folder / "next.key", lab.folder / f"{agent.name}.keyring")
    owner.start()
    peer.start(f"--join={owner.gossip}")
    file, before = lab.folder / "owner.keyring.history", (folder / "keyring.history").read_text()
    wait("the history has the new key", lambda: key in file.read_text())
    if file.read_text().split() != [*before.split(), key]:
        raise Failure(f"the history {before.split()} has become {file.read_text().split()}")


def restore_metadata(lab: Lab, owner: Agent, folder: Path) -> None:
    """Deletes `state`, as a rename does. Only `metadata.state` has the metadata then."""
    owner.end(signal.SIGTERM)
    (lab.folder / "data/state").unlink()
    shutil.copy(folder / "data/metadata.state", lab.folder / "data")
    expected = shown_before(folder)["answers"]["metadata"]
    metadata = owner.start().members()[owner.name]["metadata"]
    if {key: metadata.get(key) for key in expected} != expected:
        raise Failure(f"metadata.state has restored {metadata}, and not {expected}")


def expect_stored(lab: Lab, folder: Path, *added: str) -> None:
    """Checks that the lab's files have each service of the sample whole, and the added ones."""
    before, now = (stored_services(it / "data") for it in (folder, lab.folder))
    if not has_all(now, before) or now.keys() != {*before, *added}:
        raise Failure(f"the stored services of {folder} have become {json.dumps(now)}")


def death_record(folder: Path) -> bytes:
    """Returns the last record of `crashed` in the file `state`. No answer shows all its fields."""
    state = (folder / "data/state").read_bytes()
    # The name is the first field. The length and the checksum precede it, with four bytes each.
    start = state.rindex(b"\x0a\x07crashed")
    return state[start : start + int.from_bytes(state[start - 8 : start - 4], "little")]


def expect_answers(owner: Agent, version: str, expected: Any) -> None:
    """Waits until the agent shows all that it showed when the sample was written."""
    if seconds_until(lambda: has_all(sample.shown(owner, version), expected)) is None:
        found = sample.shown(owner, version)
        wrong = {key: found[key] for key in expected if not has_all(found[key], expected[key])}
        raise Failure(f"these answers differ from shown.json: {json.dumps(wrong)}")


def missed_events(version: str) -> list[tuple[str, ...]]:
    """Returns the words of each event that the owner can know only from its files."""
    # `state` has the address, and `handlers.json` the metadata.
    events: list[tuple[str, ...]] = [("member-failed absent", sample.ADDRESSES["absent"])]
    if sample.is_since(version, "0.3.0"):
        events.append(("member-failed absent", "role=absent"))
    if sample.is_since(version, "0.5.0"):
        events += [("kv remove former-key",), ("service gone former-service",)]
    return events
