"""The description of one run: its agents, instances, faults and commands. Times are seconds."""

from __future__ import annotations

from dataclasses import dataclass, field

NETWORK_FAULTS = (
    *("cut", "one way", "loss", "slow link", "flapping link"),
    *("blocked udp", "blocked tcp", "rejects udp", "rejects tcp", "rejects all"),
)
HOST_FAULTS = (
    *("few descriptors", "full disk", "stalling disk"),
    *("silent resolver", "pause", "little cpu"),
)
PROCESS_FAULTS = ("crash", "restart", "reload", "upgrade")
SERVICE_FAULTS = ("service fails", "service hangs", "service is slow", "service restarts")
FAULTS = (*NETWORK_FAULTS, *HOST_FAULTS, *PROCESS_FAULTS, *SERVICE_FAULTS)


@dataclass(frozen=True)
class Instance:
    """An instance of a service. Its port is unique in the cluster, so answers are sets of ports."""

    member: str
    service: str
    port: int
    # `http`, `tcp`, `ttl`, `command`, or empty for no check.
    check: str = ""
    # The host in an HTTP or TCP check: an address, `localhost`, or a name that needs the resolver.
    target: str = "127.0.0.1"
    # For `ttl`, this is the TTL.
    interval: int = 2
    timeout: int = 2
    failures: int = 1
    successes: int = 1
    # The number of its tags, each of the largest size.
    tags: int = 0

    @property
    def id(self) -> str:
        return f"{self.service}-{self.port}"

    @property
    def is_added(self) -> bool:
        """Whether the operator adds and removes it. All others are in the configuration file."""
        return self.service == "added"

    @property
    def needs_resolver(self) -> bool:
        return self.check in ("http", "tcp") and self.target.endswith(".test")


@dataclass(frozen=True)
class Fault:
    """In a plan, the times are intended. In a history, they are those that happened."""

    at: float
    until: float
    kind: str
    # A fault of the network lies between these hosts and all others.
    hosts: list[str]
    # The service of a fault of services, or the one whose checks a reload edits.
    service: str = ""
    # How strong it is, in the unit of `UNITS`.
    level: int = 0
    # In a history: the time that it took to begin and end it. It was in full effect in between.
    ramp: float = 0

    def __str__(self) -> str:
        level = f" ({UNITS[self.kind].format(self.level)})" if self.kind in UNITS else ""
        service = f" [{self.service}]" if self.service else ""
        hosts = ", ".join(self.hosts)
        return f"{self.kind}{level}{service} on {hosts} for {self.until - self.at:.1f} s"


UNITS = {
    "one way": "outgoing: {}",
    "loss": "{} %",
    "slow link": "{} kbit/s",
    "flapping link": "every {} s",
    "few descriptors": "{} spare",
    "little cpu": "{} %",
    "service is slow": "{} ms",
}


@dataclass(frozen=True)
class Command:
    """A command of the operator."""

    at: float
    agent: str
    # `service`, `maintenance`, `key` and `meta` change something. `event` and `query` do not.
    kind: str
    name: str
    # None removes it.
    value: str | None


@dataclass(frozen=True)
class Plan:
    seed: int
    # The time in which faults and commands happen.
    seconds: int
    # The first two are the seeds of the cluster, and the last one has HAProxy beside it.
    agents: list[str]
    # `udp`, `encrypted` (UDP with a shared key) or `quic`.
    transport: str = "udp"
    tolerate_pause: int = 5
    # The bytes that each agent's application writes as keys after each start.
    key_bytes: dict[str, int] = field(default_factory=dict)
    instances: list[Instance] = field(default_factory=list)
    faults: list[Fault] = field(default_factory=list)
    commands: list[Command] = field(default_factory=list)
    # Whether the network silently drops packets above the least MTU that swim needs.
    has_tunnel: bool = False
    # The agents with `leave_on_stop = false`.
    without_leave: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        return (
            f"{len(self.agents)} agents, {self.transport}, tolerate_pause {self.tolerate_pause} s, "
            f"{len(self.instances)} instances ({len(self.instances_of('web'))} of web), "
            f"{sum(self.key_bytes.values()) // 1000} kB of keys, {len(self.faults)} faults"
            f"{', MTU 1,280' if self.has_tunnel else ''}"
            f"{', no leave on ' if self.without_leave else ''}{' '.join(self.without_leave)}"
        )

    def instances_of(self, service: str) -> list[Instance]:
        return [it for it in self.instances if it.service == service]
