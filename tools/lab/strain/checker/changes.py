"""Promise: an acknowledged change survives, and a refused one has changed nothing.

Each subject of an agent is a register with one writer. A reading must show a possible value.

That holds after a crash too. A command without a clear result needs a fault that explains it.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Iterator

from lab.strain.checker.facts import SPREAD, Facts
from lab.strain.checker.spans import Spans
from lab.strain.checker.violation import Violation
from lab.strain.history import Change, Reading

# Seconds after which a request without an answer can no longer take effect.
LATEST_EFFECT = 40
# The answer to a change of maintenance that applies at once, but that a restart may undo.
NOT_STORED_YET = "changed, but not stored yet"


def _writes(facts: Facts, agent: str, subject: str) -> list[Change]:
    """Returns the changes of a subject, after one that stands for its absence at the start."""
    writes = [Change(-math.inf, -math.inf, agent, subject, None, "acknowledged")]
    for it in facts.changes.get((agent, subject), ()):
        if NOT_STORED_YET in it.text:
            writes += _undone_by_restart(facts, it, writes)
            it = dataclasses.replace(it, outcome="acknowledged")
        # An error is no refusal if the agent may have been unable to answer.
        is_cut_off = it.outcome == "refused" and facts.hindered[agent].overlaps(it.at, it.until)
        writes.append(dataclasses.replace(it, outcome="open") if is_cut_off else it)
    return sorted(writes, key=lambda it: it.at)


def _undone_by_restart(facts: Facts, change: Change, earlier: list[Change]) -> list[Change]:
    """Returns the values that may return at the next start, if the disk has failed until then."""
    faults = facts.under(change.agent, "stalling disk", "full disk").extended(SPREAD)
    return [
        Change(down.at, down.started, change.agent, change.subject, value, "open")
        for down in facts.downs
        if down.agent == change.agent and change.at <= down.at
        if faults.covers(change.until, down.at)
        for value in {it.value for it in earlier}
    ]


def _visibility(writes: list[Change]) -> list[tuple[Change, float]]:
    """Returns each change with the time until which its value may show."""
    visible = []
    for it in writes:
        done = it.until + (LATEST_EFFECT if it.outcome == "open" else 0)
        later = (one.until for one in writes if one.outcome == "acknowledged" and one.at > done)
        visible.append((it, it.until if it.outcome == "refused" else min(later, default=math.inf)))
    return visible


def certainty(facts: Facts, agent: str, subject: str) -> tuple[Spans, Spans]:
    """Returns when a subject surely has a value, and when it surely has none.

    A refusal counts as open here. Otherwise one that is applied would also break other promises.
    """
    writes = [
        dataclasses.replace(it, outcome="open") if it.outcome == "refused" else it
        for it in _writes(facts, agent, subject)
    ]
    visible = _visibility(writes)
    absent = Spans((it.at, end) for it, end in visible if it.value is None)
    present = Spans((it.at, end) for it, end in visible if it.value is not None)
    return ~absent, ~present


def check(facts: Facts) -> Iterator[Violation]:
    readings = facts.history.of(Reading)
    for (agent, subject), own in facts.changes.items():
        visible = _visibility(_writes(facts, agent, subject))
        unreliable = facts.hindered[agent].extended(SPREAD)
        for reading in readings:
            if reading.agent == agent and not unreliable.overlaps(reading.at, reading.until):
                yield from _check_reading(reading, subject, visible)
        for change in own:
            yield from _check_refusal(facts, change)
            yield from _check_open_outcome(facts, change)
    if facts.plan.commands:
        for agent in facts.plan.agents:
            yield from _check_last_reading(facts, agent, readings)


def _check_last_reading(facts: Facts, agent: str, readings: list[Reading]) -> Iterator[Violation]:
    """Only a reading after the last start shows what the disk holds."""
    since = max((it.until for it in facts.downs if it.agent == agent), default=0)
    unreliable = facts.hindered[agent].extended(SPREAD)
    later = (it for it in readings if it.agent == agent and it.at > since)
    if all(unreliable.overlaps(it.at, it.until) for it in later):
        at, text = since + SPREAD, f"the values of {agent} were not read after its last start"
        yield Violation("changes not read", at, at, agent, agent, text)


def _check_open_outcome(facts: Facts, change: Change) -> Iterator[Violation]:
    """An open outcome allows both values, so it needs a fault of the agent or its disk."""
    agent, time = change.agent, (change.at, change.until)
    excused = facts.hindered[agent] | facts.under(agent, "stalling disk", "full disk")
    if change.outcome == "open" and not excused.extended(SPREAD).overlaps(*time):
        text = f"{agent} leaves open whether {change.subject} is {change.value}: {change.text}"
        yield Violation("change left open", *time, agent, agent, text, change.subject.split()[0])


def _check_reading(
    reading: Reading, subject: str, visible: list[tuple[Change, float]]
) -> Iterator[Violation]:
    value, agent = reading.values.get(subject), reading.agent
    earlier = [(it, end) for it, end in visible if it.at <= reading.until]
    if any(it.value == value and reading.at <= end + SPREAD for it, end in earlier):
        return
    last = [it for it, _ in earlier if it.outcome == "acknowledged"][-1]
    refused = [it for it, _ in earlier if it.value == value]
    if refused and refused[-1].outcome == "refused":
        kind = "refused change applied"
        cause = f"that was refused at {refused[-1].until:.1f} s: {refused[-1].text}"
    else:
        kind = "acknowledged change lost"
        cause = f"{last.value} was acknowledged at {last.until:.1f} s"
    text = f"{subject} of {agent} is {value}, but {cause}"
    yield Violation(kind, reading.at, reading.until, agent, agent, text, subject)


def _check_refusal(facts: Facts, change: Change) -> Iterator[Violation]:
    """A valid command may be refused only for a fault of the agent or its disk."""
    agent, kind = change.agent, change.subject.split()[0]
    excused = facts.hindered[agent] | facts.under(agent, "stalling disk")
    # Taking an instance out must work on a full disk, because that is when operators need it.
    if kind != "maintenance":
        excused |= facts.under(agent, "full disk")
    if change.outcome != "refused" or excused.extended(SPREAD).overlaps(change.at, change.until):
        return
    # A removal may find nothing to remove.
    exists, _ = certainty(facts, agent, change.subject)
    if change.value is None and not exists.covers(change.at - 1, change.at):
        return
    text = f"{agent} refuses to set {change.subject} to {change.value}: {change.text}"
    yield Violation("valid change refused", change.at, change.until, agent, agent, text, kind)
