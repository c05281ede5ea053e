"""Finds the violated promises in a history. It reads no clock, file or agent."""

from __future__ import annotations

import dataclasses

from lab.strain.checker import (
    answers,
    availability,
    changes,
    events,
    recovery,
    removals,
    restarts,
    verdicts,
)
from lab.strain.checker.facts import Facts
from lab.strain.checker.violation import NEVER_EXCUSED, NOT_FROM_LOAD, Violation
from lab.strain.history import History, Stall
from lab.strain.plan import Plan

PROMISES = (verdicts, answers, changes, events, availability, recovery, restarts, removals)
# Violations of one kind about one member are one incident, unless this many seconds part them.
INCIDENT_GAP = 10
# Load excuses a violation if it took this many seconds from the run or from an agent involved,
# within the seconds of `LOAD_WINDOW` before the violation began. No deadline has a smaller margin.
EXCUSING_LOAD = 1.0
LOAD_WINDOW = 10
# Seconds after which the slowest check has recovered from load. Load excuses no longer incident.
LOAD_EFFECT = 45
# An excused incident lasts at most so many times the lost time, plus the time to recover.
LOAD_FACTOR = 3
# Seconds in which requests time out and verdicts are corrected. A check needs its own time too.
RECOVERY = 10


def check(history: History) -> list[Violation]:
    """Returns the incidents in the order of their times, each with its circumstances."""
    facts = Facts(history)
    stalls = history.of(Stall)
    incidents = _merge([it for promise in PROMISES for it in promise.check(facts)])
    return [
        dataclasses.replace(
            it, during=facts.circumstances(it), excuse=_excuse(it, stalls, facts.plan)
        )
        for it in incidents
    ]


def _merge(violations: list[Violation]) -> list[Violation]:
    incidents: list[Violation] = []
    latest: dict[tuple[str, ...], int] = {}
    for it in sorted(violations, key=lambda it: it.at):
        key = (it.kind, it.member, it.topic, it.cause, *it.sources)
        if key in latest and it.at <= (first := incidents[latest[key]]).until + INCIDENT_GAP:
            until = max(first.until, it.until)
            incidents[latest[key]] = dataclasses.replace(first, until=until, count=first.count + 1)
        else:
            latest[key] = len(incidents)
            incidents.append(it)
    return incidents


def _excuse(violation: Violation, stalls: list[Stall], plan: Plan) -> str:
    if violation.kind in NEVER_EXCUSED or any(it in violation.text for it in NOT_FROM_LOAD):
        return ""
    agents = (violation.member, violation.observer, *violation.sources)
    involved = {who: [it for it in stalls if it.agent == who] for who in ("run", *agents)}
    whole = (violation.at - LOAD_WINDOW, violation.until + 1)
    most = max(_lost(own, *whole) for own in involved.values())
    if violation.until - violation.at > LOAD_FACTOR * most + _recovery(violation, plan):
        return ""
    for who, own in involved.items():
        lost = _lost(own, violation.at - LOAD_WINDOW, violation.at + 1)
        lately = _lost(own, violation.until - LOAD_EFFECT, violation.until + 1)
        if min(lost, lately) >= EXCUSING_LOAD:
            return f"the machine kept {who} waiting for {lost:.1f} s"
    return ""


def _recovery(violation: Violation, plan: Plan) -> float:
    """Returns the seconds for which a violation can outlast the load that caused it."""
    checks = (
        it.interval * max(it.successes, it.failures) + it.timeout
        for it in plan.instances_of(violation.topic)
        # The interval of a TTL check delays nothing, because a report takes effect at once.
        if it.member == violation.member and it.check not in ("", "ttl")
    )
    return RECOVERY + max(checks, default=0)


def _lost(stalls: list[Stall], start: float, end: float) -> float:
    return sum(it.seconds for it in stalls if start < it.until and it.at < end)
