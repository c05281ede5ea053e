"""Sets of times."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator


class Spans:
    """A union of closed intervals."""

    def __init__(self, spans: Iterable[tuple[float, float]] = ()) -> None:
        self._spans: list[tuple[float, float]] = []
        for start, end in sorted(it for it in spans if it[0] <= it[1]):
            if self._spans and start <= self._spans[-1][1]:
                self._spans[-1] = (self._spans[-1][0], max(end, self._spans[-1][1]))
            else:
                self._spans.append((start, end))

    def __iter__(self) -> Iterator[tuple[float, float]]:
        return iter(self._spans)

    def __bool__(self) -> bool:
        return bool(self._spans)

    def __or__(self, other: Spans) -> Spans:
        return Spans([*self, *other])

    def __and__(self, other: Spans) -> Spans:
        return Spans((max(a, c), min(b, d)) for a, b in self for c, d in other)

    def __invert__(self) -> Spans:
        edges = [-math.inf, *(edge for span in self for edge in span), math.inf]
        return Spans(it for it in zip(edges[::2], edges[1::2]) if it[0] < it[1])

    def __sub__(self, other: Spans) -> Spans:
        return self & ~other

    def extended(self, seconds: float) -> Spans:
        """Lets each span end later."""
        return Spans((start, end + seconds) for start, end in self)

    def after(self, seconds: float) -> Spans:
        """Returns the times at which a span has lasted so long."""
        return Spans((start + seconds, end) for start, end in self)

    def overlaps(self, start: float, end: float) -> bool:
        return any(a <= end and start <= b for a, b in self._spans)

    def covers(self, start: float, end: float) -> bool:
        return any(a <= start and end <= b for a, b in self._spans)


ALWAYS = ~Spans()
