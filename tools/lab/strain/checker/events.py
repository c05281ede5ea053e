"""Promises about user events and queries.

- Among agents that no fault touches, each receives every event and answers every query.
- An event arrives at most once, as it was sent, and only if it was not refused.
- An event has a higher Lamport time than all that its sender had received.
"""

from __future__ import annotations

from collections.abc import Iterator

from lab.strain.checker.facts import SPREAD, Facts
from lab.strain.checker.violation import Violation
from lab.strain.history import Delivery, Event, Query


def check(facts: Facts) -> Iterator[Violation]:
    events, deliveries = facts.history.of(Event), facts.history.of(Delivery)
    for event in events:
        own = [it for it in deliveries if (it.origin, it.payload) == (event.agent, event.payload)]
        yield from _check_arrival(facts, event, own)
        yield from _check_repetitions(own)
        if own:
            yield from _check_order(facts, own[0], event, deliveries)
    # An error is no refusal if the agent may have been unable to answer.
    possible = {
        (it.agent, it.payload)
        for it in events
        if it.outcome != "refused" or _is_hindered(facts, it)
    }
    for it in deliveries:
        if (it.origin, it.payload) not in possible:
            yield _wrong_event(it, "which was refused or never sent")
    for query in facts.history.of(Query):
        yield from _check_query(facts, query)


def _is_hindered(facts: Facts, command: Event | Query) -> bool:
    return facts.hindered[command.agent].extended(SPREAD).overlaps(command.at, command.until)


def _has_restarted(facts: Facts, agent: str, since: float, until: float) -> bool:
    return facts.down[agent].overlaps(since, until)


def _receivers(facts: Facts, sender: str, since: float, until: float) -> list[str]:
    """Returns the agents that a message must reach in this time."""
    untouched = [it for it in facts.plan.agents if not facts.touched[it].overlaps(since, until)]
    return untouched if sender in untouched else []


def _wrong_event(it: Delivery, what: str) -> Violation:
    text = f"{it.agent} handles the event {it.payload} of {it.origin}, {what}"
    return Violation("wrong event", it.at, it.at, it.origin, it.agent, text)


def _check_arrival(facts: Facts, event: Event, own: list[Delivery]) -> Iterator[Violation]:
    sender, deadline = event.agent, event.until + SPREAD
    if event.outcome != "acknowledged":
        may_be_unjoined = facts.doubtful(sender).overlaps(event.at, event.until)
        is_unjoined = may_be_unjoined and "has not joined" in event.text
        if not _is_hindered(facts, event) and not is_unjoined:
            text = f"{sender} does not send the event {event.payload}: {event.text}"
            yield Violation("no answer", event.at, event.until, sender, sender, text, "event")
        return
    for agent in _receivers(facts, sender, event.at, deadline):
        first = next((it.at for it in own if it.agent == agent), None)
        if first is None or first > deadline:
            when = "never" if first is None else f"after {first - event.until:.1f} s"
            text = f"{agent} handles the event {event.payload} of {sender} {when}"
            yield Violation("event missing", event.at, deadline, sender, agent, text, agent)


def _check_repetitions(own: list[Delivery]) -> Iterator[Violation]:
    agents: set[str] = set()
    for it in own:
        if it.agent in agents:
            yield _wrong_event(it, "for a second time")
        agents.add(it.agent)


def _check_order(
    facts: Facts, delivery: Delivery, event: Event, deliveries: list[Delivery]
) -> Iterator[Violation]:
    """Handlers run side by side, so only the Lamport times show the order."""
    for it in deliveries:
        is_earlier = it.agent == event.agent and it.at < event.at
        is_earlier = is_earlier and not _has_restarted(facts, it.agent, it.at, event.until)
        if is_earlier and it.lamport_time >= delivery.lamport_time:
            yield _wrong_event(delivery, f"whose Lamport time is not above that of {it.payload}")


def _check_query(facts: Facts, query: Query) -> Iterator[Violation]:
    asker, time = query.agent, (query.at, query.until)
    members = [member for member, _ in query.answers]
    for member, payload in query.answers:
        if payload != member or members.count(member) > 1:
            own = [it for sender, it in query.answers if sender == member]
            text = f"the query of {asker} has the answers {own} of {member}"
            yield Violation("wrong answer", *time, member, asker, text)
    if query.error:
        if not _is_hindered(facts, query):
            text = f"the query of {asker} fails: {query.error}"
            yield Violation("no answer", *time, asker, asker, text, "query")
        return
    for member in _receivers(facts, asker, *time):
        if member not in members:
            text = f"the query of {asker} has no answer of {member}"
            yield Violation("answer missing", *time, member, asker, text)
