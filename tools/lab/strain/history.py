"""What a run records. Times are seconds since the schedule began, so the start is negative."""

from __future__ import annotations

import dataclasses
import json
import time
from dataclasses import dataclass, field
from typing import Any, TypeVar

from lab.strain.plan import Command, Fault, Instance, Plan


@dataclass(frozen=True)
class Down:
    """An agent got a signal at `at`, ended at `gone`, was started again, and was up at `until`."""

    at: float
    until: float
    agent: str
    # The kind of the fault.
    kind: str
    gone: float
    started: float


@dataclass(frozen=True)
class Exit:
    """An agent ended or failed to start, although nobody asked it to."""

    at: float
    agent: str
    text: str


@dataclass(frozen=True)
class Answer:
    """A client asked at `at`, and had the result at `until`."""

    at: float
    until: float
    agent: str
    # `dns`, or `watch` for the last result of a blocking query.
    client: str
    service: str
    ports: list[int]
    # `doubt` if the agent said that it cannot know yet.
    error: str = ""
    is_stale: bool = False
    is_truncated: bool = False


@dataclass(frozen=True)
class Listing:
    """A client asked for a list that it takes as complete."""

    at: float
    until: float
    agent: str
    # `prometheus`, or a route of Consul's API.
    client: str
    # The names of members or of services, or the IDs of the instances of `web`.
    names: list[str]
    # As that of an answer.
    error: str = ""


@dataclass(frozen=True)
class Request:
    """A request to the HTTP API of an agent, or through the HAProxy beside it."""

    at: float
    until: float
    agent: str
    # A path, or `haproxy`.
    target: str
    error: str = ""


@dataclass(frozen=True)
class Report:
    """An application reported to its TTL check."""

    at: float
    until: float
    port: int
    is_passing: bool
    is_acknowledged: bool


@dataclass(frozen=True)
class Change:
    """A command that changes something, with its result."""

    at: float
    until: float
    agent: str
    # As in `service ID`, `maintenance ID`, `key NAME` and `meta NAME`.
    subject: str
    value: str | None
    # `acknowledged`, `refused`, or `open` if the operator cannot know.
    outcome: str
    text: str = ""


@dataclass(frozen=True)
class Event:
    """The operator sent a user event. No two have the same payload."""

    at: float
    until: float
    agent: str
    payload: str
    # As that of a change.
    outcome: str
    text: str = ""


@dataclass(frozen=True)
class Delivery:
    """The handler of an agent ran for a user event."""

    at: float
    agent: str
    origin: str
    payload: str
    lamport_time: int


@dataclass(frozen=True)
class Handled:
    """The handler of an agent ran for a member, or for an instance that is gone."""

    at: float
    agent: str
    member: str
    # `member-join`, `member-leave`, `member-failed` or `gone`.
    event: str
    # The ID of the instance that is gone.
    instance: str = ""


@dataclass(frozen=True)
class Query:
    """The operator sent a query, which each handler answers with the name of its agent."""

    at: float
    until: float
    agent: str
    # The member and the payload of each answer.
    answers: list[list[str]]
    error: str = ""


@dataclass(frozen=True)
class Reading:
    """An agent's own values of the subjects of changes."""

    at: float
    until: float
    agent: str
    values: dict[str, str]


@dataclass(frozen=True)
class View:
    """What an agent lists when the run has stopped waiting for agreement."""

    at: float
    agent: str
    # By topic, such as `member a1`.
    entries: dict[str, str]


@dataclass(frozen=True)
class Restart:
    """The status of an agent's own instances by ID, before its end and just after its start."""

    at: float
    until: float
    agent: str
    before: dict[str, str]
    after: dict[str, str]


@dataclass(frozen=True)
class Resources:
    """An agent's threads, descriptors and MiB of memory before the first fault, and at the end."""

    at: float
    agent: str
    before: dict[str, int]
    after: dict[str, int]


@dataclass(frozen=True)
class Logged:
    """A line of an agent's log."""

    at: float
    agent: str
    level: str
    message: str
    fields: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Stall:
    """A process on the host of an agent, or the `run` itself, waited for a processor."""

    at: float
    until: float
    agent: str
    seconds: float


@dataclass(frozen=True)
class Skipped:
    """The machine cannot cause a fault."""

    at: float
    text: str


Record = (Fault | Down | Exit | Answer | Listing | Request | Report | Change | Handled) | (
    Event | Delivery | Query | Reading | View | Restart | Resources | Logged | Stall | Skipped
)
R = TypeVar("R", bound=Record)
TYPES = {it.__name__: it for it in Record.__args__}


@dataclass
class History:
    plan: Plan
    records: list[Record] = field(default_factory=list)

    def of(self, kind: type[R]) -> list[R]:
        """Returns the records of one type in the order of their times."""
        return sorted((it for it in self.records if isinstance(it, kind)), key=lambda it: it.at)

    def dump(self) -> str:
        """Returns one line of JSON for the plan, and one for each record."""
        lines = [dataclasses.asdict(self.plan)]
        for record in sorted(self.records, key=lambda it: it.at):
            lines.append({"type": type(record).__name__, **vars(record)})
        return "".join(json.dumps(it, separators=(",", ":")) + "\n" for it in lines)

    @staticmethod
    def load(text: str) -> History:
        lines: list[dict[str, Any]] = [json.loads(it) for it in text.splitlines()]
        plan, *records = lines
        for name, kind in (("instances", Instance), ("faults", Fault), ("commands", Command)):
            plan[name] = [kind(**it) for it in plan[name]]
        return History(Plan(**plan), [TYPES[it.pop("type")](**it) for it in records])


class Recorder:
    """The clock of a run and its history so far. Any thread may use it."""

    def __init__(self, plan: Plan) -> None:
        self._history = History(plan)
        self._zero = time.monotonic()
        self._wall_zero = time.time()
        self._schedule_began = 0.0

    def now(self) -> float:
        return round(time.monotonic() - self._zero, 3)

    def from_wall_clock(self, timestamp: float) -> float:
        return round(timestamp - self._wall_zero, 3)

    def add(self, record: Record) -> None:
        self._history.records.append(record)

    def begin_schedule(self) -> None:
        self._schedule_began = self.now()

    def sleep_until(self, planned: float) -> None:
        time.sleep(max(0, self._schedule_began + planned - self.now()))

    def history(self) -> History:
        """Returns the history, with times that count from the beginning of the schedule."""
        records = []
        for record in list(self._history.records):
            times: dict[str, Any] = {
                name: round(getattr(record, name) - self._schedule_began, 3)
                for name in ("at", "until", "gone", "started")
                if hasattr(record, name)
            }
            records.append(dataclasses.replace(record, **times))
        return History(self._history.plan, records)
