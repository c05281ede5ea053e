"""Promises about the instances that clients get.

- A healthy instance that no fault touches is in every answer of an agent that no fault touches,
  unless that agent may still avoid its host.
- A failed instance leaves the answers in time.
- An agent in doubt gives an error, and does not say that there is no instance.
- A request through HAProxy succeeds while each instance is either healthy or out of the answers.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from lab.strain.checker.avoidance import avoidable
from lab.strain.checker.facts import SETTLE, SPREAD, Facts
from lab.strain.checker.health import Health
from lab.strain.checker.spans import Spans
from lab.strain.checker.violation import Violation
from lab.strain.history import Answer, Request
from lab.strain.plan import NETWORK_FAULTS, Instance

# The DNS client repeats a truncated query by TCP, whose 65,535 bytes always hold so many.
FIT_INTO_TCP_ANSWER = 1_000
# The lines of a log that change whether a member's instances are in the answers.
VERDICTS = {
    "member joined": "",
    "member died": "member died",
    "member left": "member left",
}


def check(facts: Facts) -> Iterator[Violation]:
    health = Health(facts)
    instances = {it.port: it for it in facts.plan.instances}
    required = {port: health.required(it) for port, it in instances.items()}
    forbidden: dict[int, Spans] = {}
    ports: dict[str, set[int]] = defaultdict(set)
    for port, instance in instances.items():
        ports[instance.service].add(port)
        if spans := health.forbidden(instance) | health.gone[instance.member]:
            forbidden[port] = spans
    partitioned = {it: _partitioned(facts, it) for it in facts.plan.agents}
    agents = facts.plan.agents
    avoided = {(it, host): avoidable(facts, it, host) for it in agents for host in agents}

    for answer in facts.history.of(Answer):
        if answer.error:
            continue
        time, present = (answer.at, answer.until), set(answer.ports)
        is_full = answer.is_truncated and len(present) >= FIT_INTO_TCP_ANSWER
        absent = () if is_full else sorted(ports[answer.service] - present)
        missing = [instances[it] for it in absent if required[it].covers(*time)]
        if facts.touched[answer.agent].overlaps(*time):
            # The agent cannot know an instance that is newer than its own fault.
            since = min(start for start, end in facts.touched[answer.agent] if answer.at <= end)
            known = [it for it in missing if required[it.port].covers(since, answer.until)]
            others = [it for it in known if it.member != answer.agent]
            if others and not present and not partitioned[answer.agent].overlaps(*time):
                text = (
                    f"{_source(answer)} has no instance, although {_describe(others[0])} is healthy"
                )
                cause = _cause(facts, others[0], answer)
                yield _violation("none in doubt", answer, others[0], text, cause)
            continue
        excused = [it for it in missing if avoided[answer.agent, it.member].overlaps(*time)]
        # Avoiding removes at most half of an answer.
        if len(excused) <= len(present):
            missing = [it for it in missing if it not in excused]
        for it in _one_per_member(missing):
            text = f"{_source(answer)} lacks the healthy {_describe(it)}"
            yield _violation(
                "healthy instance missing", answer, it, text, _cause(facts, it, answer)
            )
        if unknown := present - ports[answer.service]:
            text = f"{_source(answer)} has the port {min(unknown)}, which is not of this service"
            yield Violation("wrong instance", *time, answer.agent, answer.agent, text)
        is_isolated = answer.is_stale and _are_peers_touched(facts, answer)
        suspects = () if is_isolated else sorted(present & forbidden.keys())
        for it in _one_per_member(
            [instances[it] for it in suspects if forbidden[it].covers(*time)]
        ):
            is_gone = health.gone[it.member].covers(*time)
            kind = "failed host stays" if is_gone else "failed instance stays"
            yield _violation(kind, answer, it, f"{_source(answer)} still has {_describe(it)}")
    yield from _check_proxy(facts, health, required)


def _are_peers_touched(facts: Facts, answer: Answer) -> bool:
    """An agent without a fault of its own is isolated only if all others have one."""
    peers = (it for it in facts.plan.agents if it != answer.agent)
    return all(facts.touched[it].overlaps(answer.at, answer.until) for it in peers)


def _partitioned(facts: Facts, agent: str) -> Spans:
    """Returns when an agent may take itself for one side of a partition, which answers alone."""
    faults = (it for it in facts.faults if it.kind in NETWORK_FAULTS and agent in it.hosts)
    partial = (it for it in faults if (it.kind, it.hosts) != ("cut", [agent]))
    spans = Spans((it.at, it.until) for it in partial) | facts.under(agent, "little cpu")
    return spans.extended(SETTLE)


def _check_proxy(facts: Facts, health: Health, required: dict[int, Spans]) -> Iterator[Violation]:
    """A request must succeed if each instance is either healthy or out, and one is healthy.

    That holds for any number of instances, because a truncated answer still has healthy ones.
    """
    web = facts.plan.instances_of("web")
    front = facts.plan.agents[-1]
    clear, served = ~facts.touched[front], Spans()
    for it in web:
        clear &= ~facts.touched[it.member] & (required[it.port] | health.forbidden(it))
        served |= required[it.port]
    for request in facts.history.of(Request):
        time = (request.at, request.until)
        if request.target == "haproxy" and request.error and (clear & served).covers(*time):
            text = f"a request through HAProxy to {len(web)} instances fails: {request.error}"
            yield Violation("request fails", *time, front, front, text)


def _one_per_member(instances: list[Instance]) -> list[Instance]:
    return list({it.member: it for it in instances}.values())


def _source(answer: Answer) -> str:
    client = "DNS answer" if answer.client == "dns" else "blocking query"
    return f"the {client} of {answer.agent} for {answer.service}"


def _describe(instance: Instance) -> str:
    check = instance.check or "none"
    if check in ("http", "tcp"):
        check += f" of {instance.target}"
    return f"{instance.id} of {instance.member} (check: {check})"


def _violation(
    kind: str, answer: Answer, instance: Instance, text: str, cause: str = ""
) -> Violation:
    text += f": {cause}" if cause else ""
    agents = (instance.member, answer.agent)
    return Violation(kind, answer.at, answer.until, *agents, text, instance.service, cause=cause)


def _cause(facts: Facts, instance: Instance, answer: Answer) -> str:
    """Returns why an instance is missing, as far as the logs of both agents show it."""
    verdict, result = "", "check passes"
    for entry in facts.logged:
        if entry.at > answer.until:
            break
        # An improvement needs time to reach the answers.
        if entry.message in ("check passes", "member joined") and entry.at > answer.at - SPREAD:
            continue
        if entry.agent == answer.agent != instance.member:
            if entry.message == "agent started":
                verdict = "member unknown"
            elif entry.message in VERDICTS and entry.fields["member"] == instance.member:
                verdict = VERDICTS[entry.message]
        elif entry.agent == instance.member and instance.check:
            if entry.fields.get("service") == instance.id:
                result = entry.message
            elif entry.message == "agent started":
                result = "no result since the start"
            elif "reloaded" in entry.message and _is_edited(facts, instance, entry.at):
                result = "no result since the reload"
    # An agent that knew the member would leave the instance out too.
    if verdict == "member unknown" and result != "check passes":
        return result
    return verdict or result


def _is_edited(facts: Facts, instance: Instance, at: float) -> bool:
    reloads = (it for it in facts.faults if it.kind == "reload" and instance.member in it.hosts)
    earlier = [it for it in reloads if it.at <= at]
    return bool(earlier) and earlier[-1].service == instance.service
