"""The table of products by events, with the results of a run."""

import contextlib
import random
from collections.abc import Collection, Iterator
from pathlib import Path

from shop import events, restores, standby
from shop.business import PRODUCTS, Shop
from shop.events import Event
from shop.product import Product
from shop.site import Site

EVENTS: list[Event] = [
    *(events.kill, events.hang, events.network_partition, events.lost_disk, events.backlog, events.growth),
    *(restores.restore, restores.restore_under_load, restores.restore_to_time, restores.topic_restored),
    *(standby.failback, standby.failover, standby.failover_under_load),
    *(events.topic_recreated, events.user_recreated, events.user_recreated_in_console, events.tenant_recreated),
    *(events.key_rotated, events.registry_away, events.store_away),
]

Errors = dict[type[Product], str]


def named_events(names: str) -> list[Event]:
    """Returns the events with these names, separated by commas, or all of them for an empty string."""
    known = {event.__name__: event for event in EVENTS}
    return [known[name] for name in names.split(",")] if names else EVENTS


class Table:
    def __init__(self) -> None:
        self.columns: dict[str, dict[type[Product], str]] = {}

    def judge(self, event: Event, product: type[Product], errors: Errors) -> None:
        """Records a cell, and ends the test with its result."""
        error = errors.get(product)
        column = self.columns.setdefault(event.__name__, {})
        column[product] = "FAILED"
        assert not error, error
        is_new = event is events.rolling_upgrade and not product.is_in_previous_release
        column[product] = "ok (deployed afterwards)" if is_new else "ok"

    def render(self) -> str:
        if not self.columns:
            return ""
        lines = [["", *self.columns]]
        lines += [[it.name, *(column.get(it, "") for column in self.columns.values())] for it in PRODUCTS]
        widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
        return "\n".join("  ".join(map(str.ljust, line, widths, strict=True)).rstrip() for line in lines)


@contextlib.contextmanager
def opened(
    root: Path,
    program: str = "ottla",
    *,
    is_previous: bool = False,
    backs_up: bool = False,
    without: Collection[type[Product]] = (),
    file_system: str | None = None,
) -> Iterator[Shop]:
    with contextlib.ExitStack() as stack:
        site = Site(root, stack, program, is_previous=is_previous, backs_up=backs_up, file_system=file_system)
        yield Shop(site, without=without)


def undergo(shop: Shop, event: Event, dice: random.Random) -> Errors:
    shop.errors.clear()
    shop.site.note(f"event {event.__name__}")
    event(shop, dice)
    return shop.settle(list(shop.errors)) | shop.errors


def play(shop: Shop, sequence: list[Event], dice: random.Random) -> None:
    """Takes the shop through the events, up to the first that a product fails."""
    for number, event in enumerate(sequence, 1):
        past = ", ".join(it.__name__ for it in sequence[:number])
        shop.expect_none(f"after {past}", undergo(shop, event, dice))
