"""Promise: after the last fault all agents agree, and their resources return to their level."""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Iterator

from lab.strain.checker.facts import Facts
from lab.strain.checker.violation import Violation
from lab.strain.history import Resources, View
from lab.strain.plan import Plan

# The allowed growth as a factor and a summand. Pools of threads and the allocator keep a reserve.
GROWTH = {"threads": (1, 8), "descriptors": (1, 16), "MiB of memory": (2, 32)}


def differences(views: list[View], plan: Plan, all_healthy: bool = False) -> list[Violation]:
    """Compares each view with the most common one, in which all members must be alive."""
    expected: dict[str, str | None] = {}
    for topic in sorted({topic for it in views for topic in it.entries}):
        expected[topic] = Counter(it.entries.get(topic) for it in views).most_common(1)[0][0]
    for agent in plan.agents:
        expected |= {f"member {agent}": "alive", f"handler for {agent}": "member-join"}
    expected["error"] = None
    if all_healthy:
        for name, count in Counter(it.service for it in plan.instances if not it.is_added).items():
            expected[f"service {name}"] = f"{count} of {count} healthy"
    found = []
    for view, (topic, value) in itertools.product(views, expected.items()):
        is_unread = "error" in view.entries and topic != "error"
        if (own := view.entries.get(topic)) != value and not is_unread:
            agent, kind, sources = view.agent, topic.split()[0], _sources(topic, plan)
            text = f"{agent} has {own} as {topic}, and not {value}"
            where = (view.at, view.at, agent, agent)
            found.append(Violation("no agreement", *where, text, kind, sources=sources))
    return found


def _sources(topic: str, plan: Plan) -> tuple[str, ...]:
    """Returns the agents that a topic describes. A view also differs if one of them is late."""
    name = topic.split()[-1]
    if topic.startswith("service "):
        return tuple(sorted({it.member for it in plan.instances_of(name)}))
    return (name,) if name in plan.agents else ()


def excess(resources: Resources) -> list[str]:
    """Describes each resource that is above its level."""
    return [
        f"{after} {name} instead of {resources.before[name]}"
        for name, after in resources.after.items()
        if after > resources.before[name] * GROWTH[name][0] + GROWTH[name][1]
    ]


def check(facts: Facts) -> Iterator[Violation]:
    for at, views in itertools.groupby(facts.history.of(View), lambda it: it.at):
        yield from differences(list(views), facts.plan, all_healthy=at <= 0)
    for it in facts.history.of(Resources):
        for what in excess(it):
            text = f"{it.agent} keeps {what}"
            yield Violation("resources kept", it.at, it.at, it.agent, it.agent, text)
