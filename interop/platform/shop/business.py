"""All products on one site: feeding them, and checking them together."""

import contextlib
import os
import threading
import time
from collections.abc import Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

from harness.load import Loop
from harness.waiting import expect, succeed, until
from shop.access import Access, Tenant, TenantRegistry
from shop.clicks import Copier, RestProxy, S3Sink, SqlStream, Streams
from shop.ledger import WrongOutput
from shop.messages import Amqp, AmqpThroughTopic, PushQueue
from shop.orders import Cdc, JdbcSink, SqlJoin, SqlView, SqlWindow
from shop.product import Product
from shop.site import Site
from shop.stored import Encrypted, Offsets, Registry, Replicas, Tiered
from shop.tables import AppendTable, UpsertTable

P = TypeVar("P", bound=Product)

#: In the order in which they are deployed.
PRODUCTS: list[type[Product]] = [
    *(RestProxy, Registry, Tiered, Encrypted, Offsets, PushQueue, Amqp, AmqpThroughTopic, Streams, Copier, S3Sink),
    *(Cdc, JdbcSink, SqlJoin, SqlWindow, SqlStream, SqlView, AppendTable, UpsertTable),
    *(Tenant, TenantRegistry, Access, Replicas),
]
#: How long a product may take to recover: well above a session timeout of 45 s, which it may have to wait for.
RECOVERY_SECONDS = int(os.environ.get("SHOP_RECOVERY_SECONDS", "150"))
#: How long a product that has already failed is given once the others have recovered.
FAULTY_SECONDS = 20
FEED_PAUSE_SECONDS = 2
RUSH_PAUSE_SECONDS = 0.1
#: Long enough for delayed messages to become due, and for a mirror link to copy offsets several times.
RUSH_SECONDS = 12


class Shop:
    def __init__(self, site: Site, *, is_previous: bool = False) -> None:
        self.site = site
        #: The first error of each product in the checks during an event.
        self.errors: dict[type[Product], str] = {}
        site.create_login("user create shop --prefix shop.")
        site.ottla("role grant SystemAdmin --to User:shop")
        self.products: list[Product] = []
        self.deploy(is_previous=is_previous)
        errors = {product.name: error for product, error in self.settle().items()}
        expect(not errors, f"before any event: {errors}")

    def deploy(self, *, is_previous: bool = False) -> None:
        """Deploys the products that are missing; with `is_previous`, only those that `builds.PREVIOUS` has."""
        deployed = {type(it) for it in self.products}
        for kind in PRODUCTS:
            if kind not in deployed and (kind.is_in_previous_release or not is_previous):
                self.products.append(kind(self.site))

    def __getitem__(self, kind: type[P]) -> P:
        return next(product for product in self.products if type(product) is kind and isinstance(product, kind))

    @contextlib.contextmanager
    def busy(self, pause: float = FEED_PAUSE_SECONDS) -> Iterator[None]:
        """Feeds all products meanwhile. Writes may fail."""
        stop = threading.Event()
        loops = [Loop(product.feed, pause, stop) for product in self.products]
        try:
            until("every product was fed", lambda: all(loop.attempts for loop in loops))
            yield
        finally:
            stop.set()
            for loop in loops:
                loop.thread.join()

    @contextlib.contextmanager
    def destroyed_under_load(self) -> Iterator[None]:
        """Runs the block while every product has records in flight. Then all nodes are killed."""
        with self.busy(RUSH_PAUSE_SECONDS):
            time.sleep(RUSH_SECONDS)
            yield
            for host in self.site.cluster.hosts:
                host.kill()

    def resolve(self, doubtful: set[str]) -> None:
        """Finds out which of these values a restored or promoted cluster has."""
        for product in self.products:
            for name, values in succeed(product.surviving).items():
                self.site.ledger.resolve(name, doubtful, values)

    def take_over(self, *, has_lost_records: bool = False) -> None:
        for product in self.products:
            product.take_over(has_lost_records=has_lost_records)

    def start_applications(self) -> None:
        for product in self.products:
            product.start_application()

    def stop_applications(self) -> None:
        for product in self.products:
            product.stop_application()

    def check(self, stage: str, unfed: Collection[type[Product]] = ()) -> None:
        """Settles in the middle of an event. The event continues, and a product that fails here fails the event."""
        for kind, error in self.settle(self.errors, unfed).items():
            self.errors.setdefault(kind, f"{stage}: {error}")

    def settle(
        self, faulty: Collection[type[Product]] = (), unfed: Collection[type[Product]] = ()
    ) -> dict[type[Product], str]:
        """Has each input take a write, and waits for all outputs. Returns the last error of each product that fails."""
        errors = repeat("feed", [product for product in self.products if type(product) not in unfed], faulty)
        return errors | repeat("check", [product for product in self.products if type(product) not in errors], faulty)


def repeat(step: str, products: list[Product], faulty: Collection[type[Product]]) -> dict[type[Product], str]:
    """Repeats a method of each product until it succeeds, or its time is up. `checks.log` has each failure."""
    errors = {type(product): "" for product in products}
    deadline = time.monotonic() + RECOVERY_SECONDS

    def attempt(product: Product) -> None:
        nonlocal deadline
        while True:
            try:
                getattr(product, step)()
                del errors[type(product)]
                return
            except Exception as error:
                errors[type(product)] = f"{step}: {error!r}"
                print(f"{time.strftime('%X')} {product.name}: {errors[type(product)][:400]}", file=log, flush=True)
                if isinstance(error, WrongOutput):
                    return
            if all(kind in faulty for kind in list(errors)):
                deadline = min(deadline, time.monotonic() + FAULTY_SECONDS)
            if time.monotonic() > deadline:
                return
            time.sleep(2)

    with (products[0].site.root / "checks.log").open("a") as log, ThreadPoolExecutor(len(products)) as pool:
        list(pool.map(attempt, products))
    return errors
