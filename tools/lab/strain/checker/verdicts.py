"""Promise: no running member is reported dead within the tolerated pause."""

from __future__ import annotations

from collections.abc import Iterator

from lab.strain.checker.facts import Facts
from lab.strain.checker.spans import Spans
from lab.strain.checker.violation import Violation
from lab.strain.history import Logged
from lab.strain.plan import NETWORK_FAULTS

# Seconds for which a justified verdict may still spread after its reason has ended.
GOSSIP = 10
# Seconds that a member may need to answer again after a fault.
RECOVERY = 1.5


def silence(facts: Facts, observer: str, member: str) -> Spans:
    """Returns when the member may be silent for the observer."""

    def either(*kinds: str) -> Spans:
        return facts.under(observer, *kinds) | facts.under(member, *kinds)

    silent = facts.under(member, "pause")
    silent |= either("cut", "one way", "loss", "slow link", "flapping link", "little cpu")
    no_udp = either("blocked udp", "rejects udp", "rejects all")
    # An agent without descriptors keeps its UDP socket, but opens and accepts no connection.
    no_tcp = either("blocked tcp", "rejects tcp", "rejects all", "few descriptors")
    return silent | (no_udp if facts.plan.transport == "quic" else no_udp & no_tcp)


def _cause(death: Logged, deaths: list[Logged]) -> str:
    """Gossip does not carry the cause, so this is that of the last first-hand verdict."""
    first_hand = [
        it
        for it in deaths
        if it.fields["member"] == death.fields["member"]
        and it.fields.get("reason") not in ("rumor", "anti_entropy")
        and death.at - GOSSIP <= it.at <= death.at
    ]
    return (first_hand[-1] if first_hand else death).fields["cause"]


def check(facts: Facts) -> Iterator[Violation]:
    deaths = [it for it in facts.logged if it.message == "member died"]
    for entry in deaths:
        observer, member = entry.agent, entry.fields["member"]
        silent = (silence(facts, observer, member) | facts.down[member]).extended(RECOVERY)
        justified = silent.after(facts.plan.tolerate_pause) | facts.down[member]
        # An observer with a fault of its own can receive an old verdict late.
        since = entry.at - GOSSIP
        for start, end in facts.hindered[observer] | facts.under(observer, *NETWORK_FAULTS):
            if start <= entry.at and since <= end:
                since = min(since, start - GOSSIP)
        if not justified.overlaps(since, entry.at):
            cause = _cause(entry, deaths)
            text = f"{observer} reports the running {member} as dead, with the cause {cause}"
            yield Violation("false death", entry.at, entry.at, member, observer, text, cause=cause)
