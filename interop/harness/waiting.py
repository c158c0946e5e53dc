"""Checks, and waiting for a condition or for an action to succeed."""

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

#: Only a failure takes this long, so it can be generous for a loaded host.
TIMEOUT_SECONDS = 180
POLL_SECONDS = 0.2


class Failure(AssertionError):
    """The product did not do what the test expects."""


def expect(holds: object, otherwise: str) -> None:
    if not holds:
        raise Failure(otherwise)


def until(what: str, holds: Callable[[], T | None], seconds: float = TIMEOUT_SECONDS) -> T:
    """Returns the first true value of `holds`."""
    deadline = time.monotonic() + seconds
    while not (value := holds()):
        expect(time.monotonic() < deadline, f"not within {seconds} s: {what}")
        time.sleep(POLL_SECONDS)
    return value


def succeed(action: Callable[[], T], seconds: float = TIMEOUT_SECONDS) -> T:
    """Repeats an action until it raises no `Failure` or `OSError`. The last error says what was wrong."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return action()
        except (Failure, OSError):
            if time.monotonic() > deadline:
                raise
        time.sleep(POLL_SECONDS)
