"""Waits for a value that is read again and again."""

from collections.abc import Callable

from harness.waiting import TIMEOUT_SECONDS, expect, succeed


def eventually(what: str, read: Callable[[], object], expected: object, seconds: float = TIMEOUT_SECONDS) -> None:
    """Polls until `read` returns the expected value. A `Failure` or `OSError` of `read` counts as "not yet"."""

    def check() -> None:
        found = read()
        expect(found == expected, f"{what}: expected {expected!r:.1000}, found {found!r:.1000}")

    succeed(check, seconds)
