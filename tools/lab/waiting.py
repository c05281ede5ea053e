"""Waits for conditions."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

# Seconds for any one condition: far more than an idle machine needs.
LIMIT = 90.0

T = TypeVar("T")


class Failure(AssertionError):
    """Something that should happen did not."""


def seconds_until(
    condition: Callable[[], object], limit: float = LIMIT, step: float = 0.05
) -> float | None:
    """Returns the seconds until the condition holds, or None if it does not within the limit."""
    began = time.monotonic()
    while not condition():
        if time.monotonic() - began > limit:
            return None
        time.sleep(step)
    return time.monotonic() - began


def wait(
    what: str,
    condition: Callable[[], T | None],
    limit: float = LIMIT,
    step: float = 0.05,
    ignore: tuple[type[Exception], ...] = (),
) -> T:
    """Returns the first true value of the condition, or raises `Failure` at the limit.

    An exception of a type in `ignore` counts as "not yet". The failure names the last one.
    """
    deadline = time.monotonic() + limit
    while True:
        cause = ""
        try:
            if found := condition():
                return found
        except ignore as error:
            cause = f" ({error})"
        if time.monotonic() > deadline:
            raise Failure(f"{what}: not within {limit:g} s{cause}")
        time.sleep(step)
