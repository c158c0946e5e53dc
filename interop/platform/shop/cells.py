"""The table of products by events: the cells that are known to fail, and the results of a run."""

import contextlib
import dataclasses
import random
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from shop import events, restores, standby
from shop.access import Access
from shop.business import PRODUCTS, Shop
from shop.events import Event
from shop.orders import SqlWindow
from shop.product import Product
from shop.site import Site

EVENTS: list[Event] = [
    *(events.kill, events.hang, events.lost_disk, events.backlog, events.growth),
    *(restores.restore, restores.restore_to_time, standby.failback, standby.failover),
    *(events.topic_recreated, events.user_recreated, events.user_recreated_in_console, events.tenant_recreated),
    *(events.key_rotated, events.registry_away, events.store_away),
]


@dataclasses.dataclass(frozen=True)
class KnownFault:
    description: str
    #: A pattern for the check's error. Any other error fails the test.
    symptom: str


#: Each of these cells has to fail, so the entry is removed together with the fault.
KNOWN_FAULTS: dict[Event, dict[type[Product], KnownFault]] = {
    events.backlog: {
        SqlWindow: KnownFault("a window after a repartition drops most of a backlog as late", "orders are missing"),
    },
    events.user_recreated_in_console: {
        Access: KnownFault("the console deletes a user's password, but not its permissions", "intern sees the topics"),
    },
}

Errors = dict[type[Product], str]


class Table:
    def __init__(self) -> None:
        self.columns: dict[str, dict[type[Product], str]] = {}

    def judge(self, event: Event, product: type[Product], errors: Errors) -> None:
        """Records a cell, and ends the test with its result."""
        error, fault = errors.get(product), KNOWN_FAULTS.get(event, {}).get(product)
        column = self.columns.setdefault(event.__name__, {})
        column[product] = "FAILED"
        if fault:
            assert error, f"this fault is gone, so remove it from KNOWN_FAULTS: {fault.description}"
            assert re.search(fault.symptom, error), f"{error}, instead of: {fault.description}"
            column[product] = "known"
            pytest.xfail(fault.description)
        assert not error, error
        column[product] = "ok"

    def render(self) -> str:
        if not self.columns:
            return ""
        lines = [["", *self.columns]]
        lines += [[it.name, *(column.get(it, "") for column in self.columns.values())] for it in PRODUCTS]
        widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
        return "\n".join("  ".join(map(str.ljust, line, widths)).rstrip() for line in lines)


@contextlib.contextmanager
def opened(root: Path, program: str = "ottla") -> Iterator[Shop]:
    with contextlib.ExitStack() as stack:
        yield Shop(Site(root, stack, program))


def undergo(shop: Shop, event: Event, dice: random.Random) -> Errors:
    shop.errors.clear()
    event(shop, dice)
    return shop.settle([*KNOWN_FAULTS.get(event, {}), *shop.errors]) | shop.errors
