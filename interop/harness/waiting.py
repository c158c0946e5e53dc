"""Waits for an action to succeed."""

import time
from collections.abc import Callable
from typing import TypeVar

from hosts import PATIENCE_SECONDS, Failure

T = TypeVar("T")


def succeed(action: Callable[[], T], seconds: float = PATIENCE_SECONDS) -> T:
    """Repeats an action until it raises no `Failure`. Unlike with `until`, the last failure says what was wrong."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return action()
        except Failure:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.3)
