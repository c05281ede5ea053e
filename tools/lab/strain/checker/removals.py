"""Promises that a restart removes nothing from what handlers and clients get.

- A handler gets `member-failed` only for a member that has crashed, or was silent for the whole
  tolerated pause. It gets `member-leave` only for a member that has left.
- A handler gets `gone` only for an instance that was removed, or whose member has left or failed.
- Around a restart, clients get each healthy instance of the other members, or an error. Only a
  stale answer for one service may be partial, and it is never empty.
- A stopping agent still answers with those instances and with its own, or with an error.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator

from lab.strain.checker import changes
from lab.strain.checker.avoidance import avoidable
from lab.strain.checker.facts import SETTLE, Facts
from lab.strain.checker.health import Health
from lab.strain.checker.restarts import is_status_kept
from lab.strain.checker.spans import Spans
from lab.strain.checker.verdicts import RECOVERY, silence
from lab.strain.checker.violation import Violation
from lab.strain.history import Answer, Handled, Listing
from lab.strain.plan import NETWORK_FAULTS, Instance

# Seconds for which a restarted agent that reaches nobody awaits the other members.
LONGEST_WAIT = 300


def check(facts: Facts) -> Iterator[Violation]:
    pairs = [Pair(facts, *it) for it in itertools.product(facts.plan.agents, repeat=2)]
    results = [it for it in facts.history.of(Answer) + facts.history.of(Listing) if not it.error]
    events, health = facts.history.of(Handled), Health(facts)
    for pair in pairs:
        for event in events:
            if (event.agent, event.member) == (pair.observer, pair.member):
                yield from _check_handler(facts, pair, event)
        own = [it for it in results if it.agent == pair.observer]
        yield from _check_clients(facts, health, pair, own)


class Pair:
    """When an agent may report a member as failed or left. Both can be the same."""

    def __init__(self, facts: Facts, observer: str, member: str) -> None:
        self.observer, self.member = observer, member
        # A report can arrive late while a fault touches either agent or its disk.
        self._delays = Spans()
        for it in (observer, member):
            self._delays |= facts.hindered[it]
            self._delays |= facts.under(it, *NETWORK_FAULTS, "full disk", "stalling disk")
        self.unconnected = _unconnected(facts, observer)
        silent = Spans()
        if observer != member:
            silent = (silence(facts, observer, member) - self.unconnected) | facts.down[member]
        ends = [it for it in facts.downs if it.agent == member and not facts.is_pause(it)]
        crashed = Spans((it.at, it.until) for it in ends if it.kind == "crash")
        timed_out = silent.extended(RECOVERY).after(facts.plan.tolerate_pause)
        self.failed = self.reported(crashed | timed_out)
        self.left = self.reported(Spans((it.at, it.until) for it in ends if it.kind != "crash"))

    def reported(self, causes: Spans) -> Spans:
        """Returns when the observer may still act on something that was true at these times."""
        spans = causes.extended(SETTLE)
        for delay in self._delays:
            spans |= Spans((start, delay[1] + SETTLE) for start, _ in spans & Spans([delay]))
        return spans


def _unconnected(facts: Facts, agent: str) -> Spans:
    """Returns when an agent has reached nobody since its restart. Silence then shows nothing."""
    return Spans(
        (down.gone, min(cut.until, down.started + LONGEST_WAIT))
        for down, cut in itertools.product(facts.downs, facts.faults)
        if (down.agent, cut.kind, cut.hosts) == (agent, "cut", [agent])
        if cut.at + cut.ramp <= down.started <= cut.until
    )


def _check_handler(facts: Facts, pair: Pair, event: Handled) -> Iterator[Violation]:
    if event.event == "member-join":
        return
    allowed = pair.left if event.event == "member-leave" else pair.failed
    if event.instance:
        allowed |= pair.left
    if any(it.id == event.instance and it.is_added for it in facts.plan.instances):
        registered, _ = changes.certainty(facts, event.member, f"service {event.instance}")
        allowed |= pair.reported(~registered)
    if not allowed.overlaps(event.at, event.at):
        subject = f"{event.instance} of {event.member}" if event.instance else event.member
        text = f"a handler of {event.agent} gets {event.event} for {subject}"
        yield Violation(f"false {event.event}", event.at, event.at, event.member, event.agent, text)


def _check_clients(
    facts: Facts, health: Health, pair: Pair, results: list[Answer | Listing]
) -> Iterator[Violation]:
    observer, member = pair.observer, pair.member
    restarting = (facts.down[observer] | facts.down[member] | pair.unconnected).extended(SETTLE)
    # A leave begins with the signal, but an agent keeps its own instances until it has ended.
    interrupted = Spans(
        (it.gone if member == observer else it.at, end)
        for it in facts.downs
        if it.agent == member and not (facts.is_pause(it) and is_status_kept(facts, it))
        for start, end in facts.down[member]
        if start <= it.at <= end
    )
    instances = [it for it in facts.plan.instances if it.member == member]
    # In lists of members, an instance without a check stands for the host.
    host = Instance(member, "", 0)
    required = {it: health.required(it, interrupted) for it in (host, *instances)}
    removed = Spans() if member == observer else pair.failed | pair.left
    touched = facts.touched[observer] | facts.touched[member]
    avoided = avoidable(facts, observer, member)
    for result in results:
        time = (result.at, result.until)
        if not restarting.overlaps(*time) or removed.overlaps(*time):
            continue
        if isinstance(result, Answer) and result.ports:
            has_restarted = any(it.agent == observer and it.gone < time[1] for it in facts.downs)
            is_awaited = result.is_stale and has_restarted and member != observer
            if is_awaited or result.is_truncated or avoided.overlaps(*time):
                continue
        # The observer cannot know an instance that is newer than a fault of either agent.
        since = min([result.at, *(start for start, end in touched if result.at <= end)])
        for it in _absent(result, host, instances):
            if required[it].covers(since, result.until):
                is_stopping = any(
                    down.agent == observer and down.at <= result.until <= down.gone
                    for down in facts.downs
                )
                kind = "removed by a stop" if is_stopping else "removed by a restart"
                subject = member if it is host else f"{it.id} of {member}"
                text = f"the {result.client} client of {observer} lacks {subject}"
                yield Violation(kind, *time, member, observer, text, cause=result.client)
                break


def _absent(result: Answer | Listing, host: Instance, instances: list[Instance]) -> list[Instance]:
    """Returns the instances whose port, ID, member or service a result should have, but lacks."""
    if isinstance(result, Answer):
        ports = set(result.ports)
        return [it for it in instances if it.service == result.service and it.port not in ports]
    names = set(result.names)
    if result.client == "catalog/node":
        return [host] if host.member == result.agent and not names else []
    if result.client == "catalog/nodes":
        return [] if host.member in names else [host]
    if result.client == "catalog/services":
        return [it for it in instances if it.service not in names]
    return [it for it in instances if it.service == "web" and it.id not in names]
