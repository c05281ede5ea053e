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

from compatibility_lib.extended import has_all, send, stored_services
from lab import Agent, Failure, Lab, seconds_until, wait
from stored_files_lib import sample


@contextmanager
def copied(
    program: Path, version: str, folder: Path, faketime: Path | None
) -> Iterator[tuple[Lab, Agent, Agent]]:
    """Yields a lab with a copy of the sample, its running peer, and its owner, not started yet.

    Stored members and reports expire. With the library `faketime`, the agents' clocks go on from
    the time of the sample.
    """
    with Lab(program) as lab, lab.logs_on_failure():
        shutil.copytree(folder / "data", lab.folder / "data")
        lab.secret_file("keyring", (folder / "keyring").read_text())
        peer, owner = sample.member(lab, "peer"), sample.owner(lab, version)
        if faketime:
            offset = shown_before(folder)["unix_time"] + 2 - int(time.time())
            clock = {"FAKETIME": f"{offset:+}", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
            peer.env = owner.env = {"LD_PRELOAD": str(faketime), **clock}
        yield lab, peer.start(), owner


def shown_before(folder: Path) -> Any:
    """Returns `shown.json` of a sample."""
    return json.loads((folder / "shown.json").read_bytes())


def open_sample(program: Path, version: str, folder: Path, faketime: Path | None) -> None:
    """Starts the owner on a copy of the sample."""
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
