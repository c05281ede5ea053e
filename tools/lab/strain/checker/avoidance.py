"""When an agent may avoid a host, by the rules of swim-node/src/view/outliers.rs."""

from __future__ import annotations

import math

from lab.strain.checker.facts import SETTLE, SPREAD, Facts
from lab.strain.checker.spans import Spans

# The faults that lose packets of every kind.
LOSING = ("cut", "one way", "loss", "slow link", "flapping link", "rejects all")
# The probes without a loss after which a host is no longer avoided.
CLEAN_PROBES = 4
# Seconds for which a host is avoided after its second death, and at most.
FIRST_QUIET_TIME, MAX_QUIET_TIME = 30, 300
# Seconds after a return at which the deaths before it no longer count.
DEATH_MEMORY = 600


def avoidable(facts: Facts, observer: str, member: str) -> Spans:
    if observer == member:
        return Spans()
    return _after_losses(facts, observer, member) | _quiet_times(facts, observer, member)


def _after_losses(facts: Facts, observer: str, member: str) -> Spans:
    def under(*kinds: str) -> Spans:
        return facts.under(observer, *kinds) | facts.under(member, *kinds)

    blocked = under("blocked udp", "rejects udp")
    if facts.plan.transport != "quic":
        blocked &= under("blocked tcp", "rejects tcp")
    # An agent probes one member a second once it has settled, and only while both run. The first
    # answer after an outage is no clean probe: it shows that the pings before it were lost.
    clearing = SETTLE + (1 + CLEAN_PROBES) * len(facts.plan.agents)
    spans = (under(*LOSING) | blocked).extended(clearing)
    for start, end in facts.hindered[observer] | facts.hindered[member]:
        if spans.overlaps(start, start):
            spans |= Spans([(start, end + clearing)])
    return spans


def _quiet_times(facts: Facts, observer: str, member: str) -> Spans:
    """Counts the deaths in the observer's log."""
    deaths, is_dead, returned, spans = 0, False, -math.inf, []
    for entry in (it for it in facts.logged if it.agent == observer):
        if entry.message == "agent started":
            deaths, is_dead = 0, False
        elif entry.fields.get("member") != member:
            continue
        elif entry.message == "member died":
            deaths, is_dead = deaths + 1 if entry.at < returned + DEATH_MEMORY else 1, True
        elif entry.message == "member joined" and is_dead:
            is_dead, returned = False, entry.at
            if deaths > 1:
                quiet_time = min(FIRST_QUIET_TIME * 2 ** (deaths - 2), MAX_QUIET_TIME)
                spans.append((returned, returned + quiet_time + SPREAD))
    return Spans(spans)
