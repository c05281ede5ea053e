"""When an instance must be in the answers, and when it must not. In between, both are right."""

from __future__ import annotations

import math

from lab.strain.checker import changes
from lab.strain.checker.facts import SETTLE, SPREAD, Facts
from lab.strain.checker.spans import ALWAYS, Spans
from lab.strain.history import Report
from lab.strain.plan import NETWORK_FAULTS, SERVICE_FAULTS, Fault, Instance

# A check that the agent cannot run keeps its status for at least so many intervals.
KEPT_INTERVALS = 2
# Seconds beyond `tolerate_pause` in which a silent host must leave the answers.
DETECTION = 15
# Seconds that a lookup can still wait after the resolver has returned: two tries of five.
LOOKUP = 10
# Seconds after its answer in which a report is written.
WRITE = 0.5


class Health:
    def __init__(self, facts: Facts) -> None:
        self._facts = facts
        self._reports = facts.history.of(Report)
        self.gone = {it: self._gone(it) for it in facts.plan.agents}

    def _service_faults(self, instance: Instance) -> list[Fault]:
        return [
            it
            for it in self._facts.faults
            if it.kind in SERVICE_FAULTS
            and it.service == instance.service
            and instance.member in it.hosts
        ]

    def _registered(self, instance: Instance) -> tuple[Spans, Spans]:
        """Returns when the operator surely has it in service, and when surely not."""
        if instance.is_added:
            return changes.certainty(self._facts, instance.member, f"service {instance.id}")
        on, off = changes.certainty(self._facts, instance.member, f"maintenance {instance.id}")
        return off, on

    def _reported(self, instance: Instance) -> tuple[Spans, Spans]:
        """Returns when a TTL check surely has a valid report that passes, and when surely not."""
        reports = [it for it in self._reports if it.port == instance.port]
        ttl, valid, possible = instance.interval, [], []
        for it in (it for it in reports if it.is_passing):
            failures = [later for later in reports if later.at > it.at and not later.is_passing]
            if it.is_acknowledged:
                end = min(it.at + ttl - 1, self._lost_at(instance, it))
                valid.append((it.until, min([end, *(one.at for one in failures)])))
            stored = (one for one in failures if self._lost_at(instance, one) == math.inf)
            ends = (one.until for one in stored if one.is_acknowledged)
            possible.append((it.at, min([it.until + ttl, *ends])))
        return Spans(valid), ~Spans(possible)

    def _lost_at(self, instance: Instance, report: Report) -> float:
        """Returns when the agent has ended before it could store a report, or infinity."""
        unstored = self._facts.under(instance.member, "stalling disk", "full disk").extended(SPREAD)
        for down in (it for it in self._facts.downs if it.agent == instance.member):
            is_sudden = down.kind == "crash" and down.at < report.until + WRITE
            if report.at <= down.gone and (is_sudden or unstored.covers(report.until, down.at)):
                return down.at
        return math.inf

    def required(self, instance: Instance, down: Spans | None = None) -> Spans:
        """Returns when it is healthy, and no fault touches it or its agent.

        `down` has the restarts that count as faults. By default, all do.
        """
        facts, member = self._facts, instance.member
        down = facts.down[member] if down is None else down
        healthy = self._registered(instance)[0].after(SPREAD)
        touched = down | facts.under(member, *NETWORK_FAULTS, "pause", "little cpu")
        short = facts.under(member, "few descriptors")
        if instance.check == "ttl":
            healthy &= self._reported(instance)[0].after(SPREAD)
            return healthy - (touched | short).extended(SETTLE)
        touched |= short.after(KEPT_INTERVALS * instance.interval)
        to_pass = instance.interval * instance.successes + instance.timeout if instance.check else 0
        failing = Spans((it.at, it.until) for it in self._service_faults(instance))
        if instance.needs_resolver:
            failing |= facts.under(member, "silent resolver").extended(LOOKUP)
        return healthy - touched.extended(SETTLE + to_pass) - failing.extended(SPREAD + to_pass)

    def forbidden(self, instance: Instance) -> Spans:
        """Returns when its agent has had the time to find it failed, and to publish that."""
        untouched = ~self._facts.touched[instance.member]
        out = self._registered(instance)[1]
        if instance.check == "ttl":
            out |= self._reported(instance)[1]
        faults = [it for it in self._service_faults(instance) if _fails_check(it, instance)]
        failing = _in_full_effect(faults) & untouched
        to_fail = instance.interval * instance.failures + instance.timeout
        return (out & untouched).after(SPREAD) | failing.after(to_fail + SPREAD)

    def _gone(self, member: str) -> Spans:
        """Returns when agents that no fault touches must know that the member has failed."""
        facts = self._facts
        ended = Spans((it.gone, it.started) for it in facts.downs if it.agent == member)
        faults = [it for it in facts.faults if it.kind in ("pause", "cut") and member in it.hosts]
        # A host that returns from a cut can bring a late refutation, and detection starts again.
        returns = Spans(
            (it.until - it.ramp, it.until + 1) for it in facts.faults if it.kind == "cut"
        )
        silent = (ended | _in_full_effect(faults)) - returns
        # The end of a process shows at once, but only if no other fault hides the evidence.
        calm = ALWAYS - facts.under(member, *NETWORK_FAULTS, "few descriptors").extended(SETTLE)
        for other in facts.plan.agents:
            if other != member:
                calm -= facts.touched[other]
        visible = (it for it in facts.downs if it.agent == member and not facts.is_pause(it))
        evident = Spans(
            (it.gone, it.started) for it in visible if calm.covers(it.gone, it.gone + SPREAD)
        )
        return silent.after(facts.plan.tolerate_pause + DETECTION) | evident.after(SPREAD)


def _in_full_effect(faults: list[Fault]) -> Spans:
    return Spans((it.at + it.ramp, it.until - it.ramp) for it in faults)


def _fails_check(fault: Fault, instance: Instance) -> bool:
    if fault.kind == "service is slow":
        return instance.check == "http" and fault.level > 1000 * instance.timeout
    if instance.check == "tcp":
        return fault.kind == "service restarts"
    return instance.check in ("http", "command")
