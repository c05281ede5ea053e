"""Draws a plan from a seed. No schedule aims at a particular bug.

Each seed uses only some kinds of faults, and prefers a few hosts. That makes rare overlaps likelier
than an even mix would (Groce et al., "Swarm Testing", 2012).

Every fourth seed also has outages, in which any set of agents restarts at once.
"""

from __future__ import annotations

import dataclasses
import random

from lab.strain.plan import FAULTS, NETWORK_FAULTS, SERVICE_FAULTS, Command, Fault, Instance, Plan

FIRST_PORT = 10_000
# A schedule with outages has one in each period of so many seconds.
OUTAGE_PERIOD = 25
LEVELS = {
    "one way": (0, 1),
    "loss": (5, 20, 40, 60),
    "slow link": (64, 256, 1_000, 10_000),
    "flapping link": (1, 3, 8),
    "few descriptors": (0, 0, 2, 20),
    "little cpu": (5, 10, 30),
    "service is slow": (300, 8_000),
}


def draw(seed: int, seconds: int, has_faults: bool = True, size: int | None = None) -> Plan:
    """Returns the plan of a seed. Without faults, its sizes and commands stay the same."""
    rng = random.Random(seed)
    drawn_size = rng.randint(6, 10)
    agents = [f"a{number}" for number in range(size or drawn_size)]
    # Services count as keys, so the host with the most services gets no other large data.
    crowded, *others = rng.sample(agents[:-1], 3)
    plan = Plan(
        seed,
        seconds,
        agents,
        transport=rng.choice(("udp", "encrypted", "quic", "quic")),
        tolerate_pause=rng.choice((5, 5, 10, 20)),
        key_bytes={it: _size(rng, 1_000, 950_000) for it in others},
        instances=_instances(rng, agents, crowded),
    )
    outages = []
    if seed % 4 == 1:
        without_leave = sorted(rng.sample(agents, rng.randint(1, len(agents))))
        plan = dataclasses.replace(plan, without_leave=without_leave)
        for since in range(0, max(1, seconds - OUTAGE_PERIOD + 1), OUTAGE_PERIOD):
            outages += _outage(rng, plan, round(since + rng.uniform(2, 5), 1))
    faults = _faults(rng, plan, outages)
    commands = _commands(rng, plan, faults)
    if not has_faults:
        return dataclasses.replace(plan, commands=commands)
    has_tunnel = rng.random() < 0.25
    return dataclasses.replace(plan, faults=faults, commands=commands, has_tunnel=has_tunnel)


def _size(rng: random.Random, least: int, most: int) -> int:
    """Makes each order of magnitude equally likely, and the limit itself common."""
    return min(most, round(least * (most / least) ** rng.uniform(0, 1.1)))


def _instances(rng: random.Random, agents: list[str], crowded: str) -> list[Instance]:
    instances: list[Instance] = []

    def add(service: str, members: list[str], check: str = "", target: str = "127.0.0.1") -> None:
        interval, timeout = rng.choice((2, 3, 5)), 2
        if check == "ttl":
            interval = rng.choice((9, 30, 180))
        if len(members) > 100:
            interval, timeout = 10, 5
        failures, successes = rng.choices((1, 1, 2, 3), k=2) if check != "ttl" else (1, 1)
        for member in members:
            port = FIRST_PORT + len(instances)
            timing = (interval, timeout, failures, successes)
            tags = _size(rng, 1, 64) if service == "cron" else 0
            instances.append(Instance(member, service, port, check, target, *timing, tags))

    servers = agents[:-1]
    # The largest size needs a DNS answer of more than 8,192 bytes.
    web = [servers[it % len(servers)] for it in range(_size(rng, 5, 400))]
    add("web", web, "http", rng.choice(("127.0.0.1", "localhost")))
    databases = rng.sample(servers, rng.randint(1, len(servers))) * rng.randint(1, 4)
    add("db", databases, rng.choice(("tcp", "http")), "db.corp.test")
    add("worker", rng.sample(servers, rng.randint(1, 4)), "ttl")
    add("cron", rng.sample(servers, rng.randint(1, 2)), "command")
    add("shard", [crowded] * _size(rng, 1, 400), rng.choice(("tcp", "http")))
    own = sum(it.member == crowded for it in instances)
    add("static", [crowded] * _size(rng, 1, 4_096 - own))
    add("added", agents * 2)
    return instances


def resource(fault: Fault) -> str | None:
    """Returns what a fault needs for itself on each of its hosts."""
    if fault.kind in SERVICE_FAULTS:
        return f"service {fault.service}"
    if fault.kind in ("full disk", "stalling disk"):
        return "disk"
    if fault.kind in ("slow link", "silent resolver"):
        return fault.kind
    return None if fault.kind in NETWORK_FAULTS else "process"


def _outage(rng: random.Random, plan: Plan, at: float) -> list[Fault]:
    """Restarts any set of agents at once. Some return late, and some can be cut off meanwhile."""
    count = rng.choice((len(plan.agents), rng.randint(1, len(plan.agents))))
    hosts = rng.sample(plan.agents, count)
    kind = rng.choice(("restart", "restart", "crash"))

    def fault(kind: str, hosts: list[str], at: float, length: float) -> Fault:
        return Fault(round(at, 1), round(min(at + length, plan.seconds), 1), kind, sorted(hosts))

    late = rng.randint(0, count // 2)
    faults = [fault(kind, [it], at, rng.uniform(1, plan.tolerate_pause - 2)) for it in hosts[:late]]
    faults.append(fault(kind, hosts[late:], at, 0))
    cut_off = [it for it in hosts[late:] if it != plan.agents[-1]][: rng.choice((0, 0, 1, 1, 2))]
    if cut_off:
        faults.append(fault("cut", cut_off, at - 1, rng.uniform(3, OUTAGE_PERIOD)))
    return faults


def _faults(rng: random.Random, plan: Plan, outages: list[Fault]) -> list[Fault]:
    kinds = rng.sample(FAULTS, rng.randint(3, 10))
    faults = list(outages)
    if "upgrade" in kinds:
        kinds.remove("upgrade")
        batch = rng.randint(1, 3)
        for first in range(0, len(plan.agents), batch):
            at = round(plan.seconds * first / len(plan.agents) + 1, 1)
            faults.append(Fault(at, at, "upgrade", plan.agents[first : first + batch]))
    unlucky = rng.sample(plan.agents[:-1], 2)
    for _ in range(round(plan.seconds / rng.uniform(4, 10))):
        fault = _fault(rng, plan, rng.choice(kinds), unlucky)
        if not any(_is_in_conflict(fault, it) for it in faults):
            faults.append(fault)
    return sorted(faults, key=lambda it: it.at)


def _fault(rng: random.Random, plan: Plan, kind: str, unlucky: list[str]) -> Fault:
    at = rng.uniform(0, plan.seconds - 3)
    length = rng.uniform(1, 5) if rng.random() < 0.4 else rng.uniform(5, 35)
    if kind == "reload" or (kind == "restart" and rng.random() < 0.7):
        length = 0
    # HAProxy's own link stays whole, because no answer could save its requests otherwise.
    candidates = plan.agents[:-1] if kind in NETWORK_FAULTS else plan.agents
    count = rng.choice((1, 1, 1, 2, 2, len(plan.agents) // 2))
    if kind == "restart":
        # Batches follow the order of the inventory.
        first = rng.randrange(0, len(candidates), count)
        hosts = candidates[first : first + count]
    elif count == 1 and rng.random() < 0.6:
        hosts = [rng.choice(unlucky)]
    else:
        hosts = sorted(rng.sample(candidates, count))
    service = ""
    if kind in (*SERVICE_FAULTS, "reload"):
        present = {it.service for it in plan.instances if it.member in hosts and it.check}
        service = rng.choice(sorted(present | {"web"}))
    level = rng.choice(LEVELS.get(kind, (0,)))
    return Fault(
        round(at, 1), round(min(at + length, plan.seconds), 1), kind, hosts, service, level
    )


def _is_in_conflict(one: Fault, other: Fault) -> bool:
    if resource(one) is None or resource(one) != resource(other):
        return False
    overlap = one.at < other.until + 1 and other.at < one.until + 1
    return overlap and bool(set(one.hosts) & set(other.hosts))


def _commands(rng: random.Random, plan: Plan, faults: list[Fault]) -> list[Command]:
    commands = []
    is_set: set[tuple[str, str, str]] = set()
    for number, at in enumerate(sorted(rng.uniform(0, plan.seconds) for _ in range(plan.seconds))):
        # Operators work where the trouble is.
        troubled = [host for it in faults if it.at <= at <= it.until for host in it.hosts]
        agent = rng.choice(troubled if troubled and rng.random() < 0.5 else plan.agents)
        own = [it for it in plan.instances if it.member == agent]
        names = {
            "service": [it.id for it in own if it.is_added],
            "maintenance": [it.id for it in own if it.service == "web"][:1],
            "key": ["op/1", "op/2"],
            "meta": ["release"],
            "event": ["deploy"],
            "query": ["load"],
        }
        kind = rng.choice([it for it in ("service", *names) if names[it]])
        name = rng.choice(names[kind])
        value: str | None = "on" if kind == "maintenance" else f"v{number}"
        if kind not in ("event", "query"):
            if (agent, kind, name) in is_set and (kind == "maintenance" or rng.random() < 0.4):
                value = None
                is_set.remove((agent, kind, name))
            else:
                is_set.add((agent, kind, name))
        commands.append(Command(round(at, 1), agent, kind, name, value))
    return commands
