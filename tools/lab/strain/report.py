"""Describes the result of a seed with timelines, and sums up many seeds."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field

from lab.strain import checker
from lab.strain.checker.violation import LASTING, Violation
from lab.strain.history import Change, Down, Exit, History, Logged, Request, Skipped, Stall
from lab.strain.known_failures import KnownFailure
from lab.strain.plan import Fault

# A timeline begins so many seconds before its violation, and has the last so many lines of logs.
LOOK_BACK = 30
LOG_LINES = 12


def timeline(history: History, violation: Violation) -> list[str]:
    """Returns all faults before a violation, and what else concerns its member and observer."""
    agents = {violation.member, violation.observer}
    since = 0 if violation.kind in LASTING else violation.at - LOOK_BACK
    events, logs = [], []
    for it in history.records:
        if it.at > violation.at + 1 or getattr(it, "until", it.at) < since:
            continue
        if isinstance(it, Fault):
            events.append((it.at, f"fault: {it}"))
        elif isinstance(it, Down) and it.agent in agents:
            events += [(it.gone, f"{it.agent} has ended"), (it.until, f"{it.agent} is up")]
        elif isinstance(it, Exit) and it.agent in agents:
            events.append((it.at, it.text[:200]))
        elif isinstance(it, Change) and it.agent in agents and violation.topic in it.subject:
            if violation.topic:
                text = f"{it.agent}: {it.subject} = {it.value} is {it.outcome} {it.text}"
                events.append((it.at, text))
        elif isinstance(it, Stall) and it.agent in {"run", *agents}:
            logs.append((it.at, f"load: {it.agent} waits for {it.seconds:.1f} s"))
        elif isinstance(it, Logged) and it.agent in agents and _concerns(it, violation):
            fields = " ".join(f"{key}={value}" for key, value in it.fields.items())
            logs.append((it.at, f"{it.agent} logs: {it.message} {fields}"[:200]))
    events += [*sorted(logs)[-LOG_LINES:], (violation.at, f"VIOLATION: {violation.text}")]
    return [f"{at:8.2f} s  {text}" for at, text in sorted(events)]


def _concerns(entry: Logged, violation: Violation) -> bool:
    if "service" in entry.fields:
        return entry.agent == violation.member and violation.topic in entry.fields["service"]
    if "member" in entry.fields and violation.member != violation.observer:
        return entry.fields["member"] == violation.member
    return True


def _share(failed: int, total: int) -> str:
    return f"{failed} of {total} requests through HAProxy failed ({failed / max(total, 1):.2%})"


@dataclass
class Summary:
    known: list[KnownFailure]
    seeds: int = 0
    broken: list[int] = field(default_factory=list)
    skipped: set[str] = field(default_factory=set)
    # The seed of each incident, by its status and its kind or the name of its known failure.
    incidents: dict[tuple[str, str], list[int]] = field(default_factory=lambda: defaultdict(list))
    # The failed and all requests of each seed.
    requests: list[tuple[int, int]] = field(default_factory=list)

    def add(self, history: History, repeat: str) -> str:
        """Checks a history, and returns its description."""
        plan = history.plan
        self.seeds += 1
        self.skipped |= {it.text for it in history.of(Skipped)}
        requests = [
            it
            for it in history.of(Request)
            if it.target == "haproxy" and 0 <= it.at <= plan.seconds
        ]
        self.requests.append((sum(bool(it.error) for it in requests), len(requests)))
        stalled = sum(it.seconds for it in history.of(Stall) if it.agent == "run")
        lines = [
            f"seed {plan.seed}: {plan}",
            f"  {_share(*self.requests[-1])}",
            f"  the machine kept the run waiting for {stalled:.1f} s",
        ]
        for it in checker.check(history):
            known = next((entry for entry in self.known if entry.matches(it)), None)
            when = f"{it.kind} from {it.at:.1f} to {it.until:.1f} s"
            if known:
                self.incidents["known", known.name].append(plan.seed)
                lines.append(f"  known failure {known.name}: {when}: {it.text}")
            elif it.excuse:
                self.incidents["excused by load", it.kind].append(plan.seed)
                lines.append(f"  not judged, because {it.excuse}: {when}: {it.text}")
            else:
                self.incidents["VIOLATION", it.kind].append(plan.seed)
                during = ", ".join(sorted(it.during))
                lines.append(f"  VIOLATION: {when}, seen {it.count} times, during: {during}")
                lines += [f"  {line}" for line in timeline(history, it)]
                lines.append(f"    repeat: {repeat}")
        return "\n".join(lines)

    def has_failed(self) -> bool:
        return bool(self.broken) or any(status == "VIOLATION" for status, _ in self.incidents)

    def __str__(self) -> str:
        lines = [f"{self.seeds} seeds were checked"]
        for (status, kind), seeds in sorted(self.incidents.items()):
            distinct = sorted(set(seeds))
            listed = " ".join(map(str, distinct[:8])) + (" ..." if len(distinct) > 8 else "")
            lines.append(f"  {status}: {kind}: {len(seeds)} in {len(distinct)} seeds: {listed}")
        if not self.incidents:
            lines.append("  no violation")
        if self.broken:
            lines.append(f"  the run itself broke in these seeds: {self.broken}")
        if self.requests:
            failed, total = map(sum, zip(*self.requests))
            shares = sorted(bad / max(count, 1) for bad, count in self.requests)
            median = shares[len(shares) // 2]
            lines.append(f"  {_share(failed, total)}, and {median:.2%} in the median seed")
        return "\n".join(lines)
