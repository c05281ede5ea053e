"""Promise: an agent keeps running, answers its own host, and stops in time."""

from __future__ import annotations

from collections.abc import Iterator

from lab.strain.checker.facts import SPREAD, Facts
from lab.strain.checker.violation import Violation
from lab.strain.history import Answer, Exit, Listing, Request

# The manual asks service managers to wait for so many seconds.
STOP = 10


def _is_about_lost_member(facts: Facts, answer: Answer | Listing) -> bool:
    """An agent that has lost half of its members gives an error in DNS for their services."""
    if not isinstance(answer, Answer) or answer.client != "dns" or not answer.is_stale:
        return False
    agents = set(facts.plan.agents)
    touched = {it for it in agents if facts.touched[it].overlaps(answer.at, answer.until)}
    lost = agents - {answer.agent} if answer.agent in touched else touched
    has_service = any(it.member in lost for it in facts.plan.instances_of(answer.service))
    return has_service and len(lost) >= max(2, len(agents) / 2)


def check(facts: Facts) -> Iterator[Violation]:
    hindered = {agent: spans.extended(SPREAD) for agent, spans in facts.hindered.items()}
    doubtful = {agent: facts.doubtful(agent) for agent in facts.plan.agents}
    for request in facts.history.of(Request):
        agent, time = request.agent, (request.at, request.until)
        if request.error and request.target != "haproxy" and not hindered[agent].overlaps(*time):
            text = f"GET {request.target} on {agent} fails: {request.error}"
            yield Violation("no answer", *time, agent, agent, text, "api")
    for answer in facts.history.of(Answer) + facts.history.of(Listing):
        agent, time = answer.agent, (answer.at, answer.until)
        if answer.error == "doubt" and _is_about_lost_member(facts, answer):
            continue
        excused = doubtful[agent] if answer.error == "doubt" else hindered[agent]
        if answer.error and not excused.overlaps(*time):
            text = f"the {answer.client} client of {agent} gets an error: {answer.error}"
            yield Violation("no answer", *time, agent, agent, text, "services")
    for it in facts.history.of(Exit):
        yield Violation("agent ends", it.at, it.at, it.agent, it.agent, it.text)
    for entry in facts.logged:
        if "panicked" in entry.message:
            agent, text = entry.agent, entry.message
            yield Violation("panic", entry.at, entry.at, agent, agent, text)
    for down in facts.downs:
        if down.gone - down.at > STOP + 1:
            text = f"{down.agent} takes {down.gone - down.at:.1f} s to stop"
            yield Violation("slow stop", down.at, down.gone, down.agent, down.agent, text)
