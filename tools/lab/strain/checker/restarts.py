"""Promises about a short restart of an agent with a working disk.

- Its first answer has each configured instance that it listed before.
- No check that the agent runs goes back to `starting`. A new result can give any other status.
"""

from __future__ import annotations

from collections.abc import Iterator

from lab.strain.checker.facts import HINDERING, SETTLE, Facts
from lab.strain.checker.violation import Violation
from lab.strain.history import Down, Restart

# Seconds for which a result surely counts: a minute, less the time between two stamps.
SHORT = 50


def check(facts: Facts) -> Iterator[Violation]:
    for restart in facts.history.of(Restart):
        if not is_status_kept(facts, restart):
            continue
        for it in facts.plan.instances:
            before, after = restart.before.get(it.id), restart.after.get(it.id, "missing")
            if it.is_added or before in (None, "starting", "maintenance"):
                continue
            # A TTL can end meanwhile.
            if after == "missing" or (after == "starting" and it.check != "ttl"):
                text = f"{it.id} was {before} before the restart of {it.member}, and is {after}"
                time = (restart.at, restart.until)
                yield Violation("status lost", *time, it.member, it.member, text, it.service)


def is_status_kept(facts: Facts, restart: Restart | Down) -> bool:
    since = restart.at - SETTLE
    faults = facts.under(restart.agent, "full disk", "stalling disk", *HINDERING)
    # Only the results of the run just before count, and a brief run may have none.
    is_brief = any(
        it.agent == restart.agent and since < it.until <= restart.at for it in facts.downs
    )
    is_short = restart.until - restart.at <= SHORT
    return is_short and not is_brief and not faults.overlaps(since, restart.until)
