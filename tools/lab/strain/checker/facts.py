"""Which faults touch which agent, and when. All promises build on these definitions.

Faults of the disk and reloads touch nothing, and a silent resolver touches only the checks that
need it.
"""

from __future__ import annotations

from collections import defaultdict

from lab.strain.checker.spans import Spans
from lab.strain.checker.violation import LASTING, Violation
from lab.strain.history import Change, Down, History, Logged
from lab.strain.plan import NETWORK_FAULTS, Fault

# Seconds in which a change must reach every agent that no fault touches.
SPREAD = 5
# Seconds for which a fault of an agent or its network still touches it after its end.
SETTLE = 15
# The faults under which an agent may be unable to do anything.
HINDERING = ("pause", "little cpu", "few descriptors")


class Facts:
    def __init__(self, history: History) -> None:
        self.history, self.plan = history, history.plan
        self.faults, self.downs = history.of(Fault), history.of(Down)
        self.logged = history.of(Logged)
        self.changes: dict[tuple[str, str], list[Change]] = defaultdict(list)
        for change in history.of(Change):
            self.changes[change.agent, change.subject].append(change)
        self.down = {it: self._down(it) for it in self.plan.agents}
        # When an agent may be unable to answer its own host.
        self.hindered = {it: self.down[it] | self.under(it, *HINDERING) for it in self.plan.agents}
        # Faults of the disk, the resolver and services touch no agent, and neither does a reload.
        self.touched = {
            it: (self.hindered[it] | self.under(it, *NETWORK_FAULTS)).extended(SETTLE)
            for it in self.plan.agents
        }

    def under(self, agent: str, *kinds: str) -> Spans:
        """Returns when a host has a fault of these kinds."""
        faults = (it for it in self.faults if it.kind in kinds and agent in it.hosts)
        return Spans((it.at, it.until) for it in faults)

    def doubtful(self, agent: str) -> Spans:
        """After a start, an agent may lack its cluster while a fault touches any member."""
        troubled = Spans(span for spans in self.touched.values() for span in spans)
        starts = (start for start, _ in self.down[agent])
        return Spans((at, end) for at in starts for start, end in troubled if start <= at <= end)

    def is_pause(self, down: Down) -> bool:
        """Whether the agent has stopped in order and without a leave."""
        return down.kind != "crash" and down.agent in self.plan.without_leave

    def _down(self, agent: str) -> Spans:
        """A start is complete only when the agent could read its data directory."""
        down = Spans((it.at, it.until) for it in self.downs if it.agent == agent)
        stalls = self.under(agent, "stalling disk")
        return down | Spans((max(a, c), d) for a, b in down for c, d in stalls if c <= b <= d)

    def circumstances(self, violation: Violation) -> frozenset[str]:
        """Returns the words that `during` in the list of known failures can name."""
        agents = {violation.member, violation.observer}
        found = {self.plan.transport}
        for fault in self.related_faults(violation):
            found.add(fault.kind if agents & set(fault.hosts) else f"{fault.kind} elsewhere")
        for fault in self.faults:
            if fault.kind == "upgrade" and violation.at < fault.until:
                found.add("old release" if agents & set(fault.hosts) else "old release elsewhere")
        return frozenset(found)

    def related_faults(self, violation: Violation) -> list[Fault]:
        """Returns the faults that are recent enough to be its cause."""
        since = -1 if violation.kind in LASTING else violation.at - 2 * SETTLE
        return [it for it in self.faults if it.at <= violation.at + 1 and since <= it.until]
