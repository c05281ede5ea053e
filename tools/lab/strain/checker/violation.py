"""A broken promise."""

from __future__ import annotations

from dataclasses import dataclass

# A slow machine cannot cause these kinds.
NEVER_EXCUSED = (
    *("acknowledged change lost", "refused change applied"),
    *("wrong instance", "wrong event", "wrong answer", "agent ends", "panic"),
)
# A slow machine cannot cause a violation with one of these in its text.
NOT_FROM_LOAD = ("No space left", "Too many open files", "cause crashed")
# These kinds can show long after their cause.
LASTING = (*NEVER_EXCUSED, "no agreement", "resources kept")


@dataclass(frozen=True)
class Violation:
    kind: str
    at: float
    until: float
    # The member that it is about, and the agent on which it showed.
    member: str
    observer: str
    text: str
    # Keeps incidents about one member apart: a service, or the subject of a change.
    topic: str = ""
    # The cause that the logs give. It ends the text, and keeps incidents apart too.
    cause: str = ""
    # Further agents whose load can cause it.
    sources: tuple[str, ...] = ()
    # The number of observations in this incident. The text is that of the first.
    count: int = 1
    # The transport, and the kinds of recent faults. Those of other hosts end in `elsewhere`.
    during: frozenset[str] = frozenset()
    # The load that excuses it.
    excuse: str = ""
