"""What was written to each input, and what of that was acknowledged."""

import collections
import contextlib
import itertools
import time
from collections.abc import Iterable, Iterator

from harness.waiting import Failure, expect


class WrongOutput(Failure):
    """An output has what it must never have, so waiting cannot put it right."""


class Ledger:
    """Every value is unique. One whose write has failed may or may not be stored."""

    def __init__(self) -> None:
        self.serial = itertools.count()
        #: When each value was sent, by input.
        self.sent: dict[str, dict[str, float]] = collections.defaultdict(dict)
        self.acknowledged: dict[str, set[str]] = collections.defaultdict(set)
        #: The values that a failover may have had processed twice.
        self.repeatable: set[str] = set()

    @contextlib.contextmanager
    def writing(self, name: str, count: int) -> Iterator[list[str]]:
        """Yields new values, which count as acknowledged unless the block raises an exception."""
        values = [f"value_{next(self.serial)}" for _ in range(count)]
        self.sent[name].update(dict.fromkeys(values, time.monotonic()))
        yield values
        self.acknowledged[name].update(values)

    def give_up(self, name: str, values: Iterable[str]) -> None:
        """Records that an operator has deleted these values, or restored a backup from before them."""
        self.acknowledged[name].difference_update(list(values))

    def values(self) -> set[str]:
        """Returns the values of all inputs that were sent so far."""
        return set[str]().union(*list(self.sent.values()))

    def acknowledged_values(self) -> set[str]:
        return set[str]().union(*list(self.acknowledged.values()))

    def resolve(self, name: str, doubtful: set[str], surviving: Iterable[str]) -> None:
        """Records which of the values that a disaster may have lost are still in an input. Outputs need those."""
        self.acknowledged[name] -= doubtful
        self.acknowledged[name] |= doubtful.intersection(surviving)

    def without_repeats(self, found: Iterable[str]) -> list[str]:
        """Leaves out the repeats that a failover allows."""
        counts = collections.Counter(found)
        return [it for it, count in counts.items() for _ in range(1 if it in self.repeatable else count)]

    def forget(self, name: str) -> None:
        """Records that an input has begun a second life, in which none of its former values may appear."""
        del self.sent[name], self.acknowledged[name]

    def check(self, name: str, found: Iterable[str], *, once: bool = False) -> None:
        """Checks that an output has every acknowledged value of an input, and nothing that was never sent."""
        counts = collections.Counter(found)
        expected = self.acknowledged[name]
        expect(expected, f"no write to {name} was acknowledged")
        if invented := sorted(counts.keys() - self.sent[name].keys()):
            raise WrongOutput(f"{len(invented)} values were never written to {name}, such as {invented[:3]}")
        if repeated := sorted(value for value, count in counts.items() if count > 1 and once):
            raise WrongOutput(f"{len(repeated)} values of {name} are repeated, such as {repeated[:3]}")
        missing = sorted(expected - counts.keys())
        expect(not missing, f"{len(missing)} of {len(expected)} values of {name} are missing, such as {missing[:3]}")
