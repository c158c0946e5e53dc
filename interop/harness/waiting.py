"""Checks, and waiting for a condition or for an action to succeed."""

import time
from collections.abc import Callable


#: Only a failure takes this long, so it can be generous for a loaded host.
TIMEOUT_SECONDS = 180
POLL_SECONDS = 0.2


class Failure(AssertionError):
    """The product did not do what the test expects."""


def expect(holds: object, otherwise: str) -> None:
    if not holds:
        raise Failure(otherwise)


def until[T](
    what: str,
    holds: Callable[[], T | None],
    seconds: float = TIMEOUT_SECONDS,
    *,
    tolerate: tuple[type[Exception], ...] = (),
    pause: float = POLL_SECONDS,
) -> T:
    """Returns the first true value of `holds`. A tolerated error counts as "not yet" until the time is over."""
    deadline, late = time.monotonic() + seconds, f"not within {seconds} s: {what}"
    while True:
        try:
            if value := holds():
                return value
        except tolerate as error:
            if time.monotonic() > deadline:
                error.add_note(late)
                raise
        else:
            expect(time.monotonic() < deadline, late)
        time.sleep(pause)


def succeed[T](action: Callable[[], T], seconds: float = TIMEOUT_SECONDS) -> T:
    """Repeats an action until it raises no `Failure` or `OSError`. The last error says what was wrong."""
    return until("the action succeeds", lambda: [action()], seconds, tolerate=(Failure, OSError))[0]
