"""PostgreSQL's results at each moment, and whether observed states follow them in order."""

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from oracle_schema import Rows


class Moment(NamedTuple):
    """How many transactions, replacements and seconds of the clock have passed. Each advances by itself."""

    transaction: int
    version: int
    second: int

    def follows(self, other: Moment) -> bool:
        return all(mine >= theirs for mine, theirs in zip(self, other, strict=True))


class State(NamedTuple):
    #: Where it was seen, for messages.
    place: str
    rows: Rows


def difference(found: Rows, expected: Rows) -> str:
    surplus, missing = (list(it.elements())[:4] for it in (found - expected, expected - found))
    return f"has {surplus} instead of {missing}"


def violations(truth: Mapping[Moment, Rows], states: Iterable[State]) -> Iterator[str]:
    """Describes each state that was never true, or only before a state that it follows."""
    earliest = [Moment(0, 0, 0)]
    for place, rows in states:
        equal = sorted(moment for moment, expected in truth.items() if expected == rows)
        reached: list[Moment] = []
        for moment in equal:
            if any(map(moment.follows, earliest)) and not any(map(moment.follows, reached)):
                reached.append(moment)
        if reached:
            earliest = reached
        elif equal:
            yield f"{place} goes back from {earliest[0]} to {equal[-1]}"
        else:
            *_, nearest = min((((rows - it) + (it - rows)).total(), at < earliest[0], at) for at, it in truth.items())
            yield f"{place} was never true: compared with {nearest}, it {difference(rows, truth[nearest])}"
