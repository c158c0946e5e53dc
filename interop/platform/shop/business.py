"""All products on one site: feeding them, and checking them together."""

import contextlib
import functools
import os
import threading
import time
from collections.abc import Collection, Iterator
from concurrent.futures import ThreadPoolExecutor

from harness.load import Loop
from harness.waiting import Failure, succeed, until
from shop.access import Access, Tenant, TenantRegistry, create_application_user
from shop.clicks import CLICKS, Copier, RestProxy, S3Sink, SqlStream, SqlTotals, Streams
from shop.ledger import WrongOutput
from shop.messages import Amqp, AmqpThroughTopic, PushQueue
from shop.orders import Cdc, JdbcSink, SqlJoin, SqlView, SqlWindow
from shop.product import Product, Switch
from shop.site import Site
from shop.stored import Encrypted, Offsets, Registry, Replicas, Tiered
from shop.tables import AppendTable, UpsertTable


#: In the order in which they are deployed.
PRODUCTS: list[type[Product]] = [
    *(RestProxy, Registry, Tiered, Encrypted, Offsets, PushQueue, Amqp, AmqpThroughTopic, Streams, Copier, S3Sink),
    *(Cdc, JdbcSink, SqlJoin, SqlWindow, SqlStream, SqlTotals, SqlView, AppendTable, UpsertTable),
    *(Tenant, TenantRegistry, Access, Replicas),
]
#: For debugging, SHOP_ONLY=RestProxy,SqlTotals deploys only these. It must name what they and the event use.
if only := os.environ.get("SHOP_ONLY"):
    PRODUCTS = sorted(({it.__name__: it for it in PRODUCTS}[name] for name in only.split(",")), key=PRODUCTS.index)
#: How long a product may take to recover: well above a session timeout of 45 s, which it may have to wait for.
RECOVERY_SECONDS = int(os.environ.get("SHOP_RECOVERY_SECONDS", "150"))
#: How long a product that has already failed is given once the others have recovered.
FAULTY_SECONDS = 20
FEED_PAUSE_SECONDS = 2
#: Raise it on a host that this load saturates, since queries then miss their cuts.
RUSH_PAUSE_SECONDS = float(os.environ.get("SHOP_RUSH_PAUSE_SECONDS", "0.1"))
#: Long enough for delayed messages to become due, and for a mirror link to copy offsets several times.
RUSH_SECONDS = 12
#: On a slow host, a rush lasts until this many clicks are acknowledged.
RUSH_CLICKS = 30
#: A node's services run at nice 10. On a host with few cores, the logins of the load would starve them.
FEED_NICE = 15


class Shop:
    def __init__(self, site: Site, *, without: Collection[type[Product]] = ()) -> None:
        self.site, self.without = site, without
        #: What the events have measured.
        self.findings: list[str] = []
        #: When every output last had every value.
        self.settled_at = 0.0
        #: Allows repairs until the shop has settled.
        self.switch: Switch | None = None
        #: The first error of each product in the checks during an event.
        self.errors: dict[type[Product], str] = {}
        create_application_user(site)
        self.products: list[Product] = []
        self.deploy()
        self.expect_none("before any event", self.settle())

    def expect_none(self, stage: str, errors: dict[type[Product], str]) -> None:
        if errors:
            lines = [f"{stage}:", *(f"- {kind.name}: {error}" for kind, error in errors.items())]
            lines.append(f"load average {os.getloadavg()[0]:.0f}; checks.log shows whether the results still changed")
            raise Failure("\n".join([*lines, self.site.unhealthy_jobs(), self.site.last_warnings()]))

    def deploy(self) -> None:
        """Deploys the products that are missing, if the nodes have them."""
        deployed = {type(it) for it in self.products}
        for kind in PRODUCTS:
            if kind not in {*deployed, *self.without} and (kind.is_in_previous_release or not self.site.is_previous):
                self.products.append(kind(self.site))

    def __getitem__[P: Product](self, kind: type[P]) -> P:
        return next(product for product in self.products if type(product) is kind and isinstance(product, kind))

    def each[P: Product](self, kind: type[P]) -> list[P]:
        return [product for product in self.products if isinstance(product, kind)]

    @contextlib.contextmanager
    def busy(self, pause: float = FEED_PAUSE_SECONDS, unfed: Collection[type[Product]] = ()) -> Iterator[None]:
        """Feeds all products meanwhile. Writes may fail."""
        stop = threading.Event()
        fed = [product for product in self.products if type(product) not in unfed]
        loops = [Loop(functools.partial(feed_at_low_priority, product), pause, stop) for product in fed]
        try:
            until("every product was fed", lambda: all(loop.attempts for loop in loops))
            yield
        finally:
            stop.set()
            for loop in loops:
                loop.thread.join()

    def rush(self) -> tuple[float, float]:
        """Waits while the shop is busy. Returns when that began and ended, by `time.monotonic`."""
        began, clicks = time.monotonic(), self.site.ledger.acknowledged[CLICKS]
        enough = len(clicks) + RUSH_CLICKS
        time.sleep(RUSH_SECONDS)
        until(f"{RUSH_CLICKS} clicks are acknowledged", lambda: len(clicks) >= enough)
        return began, time.monotonic()

    @contextlib.contextmanager
    def destroyed_under_load(self) -> Iterator[tuple[float, float]]:
        """Runs the block while every product has records in flight. Then all nodes are killed. See `rush`."""
        with self.busy(RUSH_PAUSE_SECONDS):
            yield self.rush()
            for host in self.site.cluster.hosts:
                host.kill()

    def resolve(self, doubtful: set[str]) -> None:
        """Finds out which of these values a restored or promoted cluster has."""
        ledger = self.site.ledger
        for product in self.products:
            for name, values in succeed(product.surviving).items():
                # The database acknowledges an order before the cluster has it.
                in_flight = ledger.doubtful(self.settled_at) if isinstance(product, Cdc) else set()
                ledger.resolve(name, doubtful | in_flight, values)

    def start_applications(self) -> None:
        for product in self.products:
            product.start_application()

    def stop_applications(self) -> None:
        for product in self.products:
            product.stop_application()

    def check(self, stage: str) -> None:
        """Settles in the middle of an event. The event continues, and a product that fails here fails the event."""
        for kind, error in self.settle(self.errors).items():
            self.errors.setdefault(kind, f"{stage}: {error}")

    def settle(self, faulty: Collection[type[Product]] = ()) -> dict[type[Product], str]:
        """Has each input take a write, and waits for all outputs. Returns the last error of each product that fails."""
        errors = repeat("feed", self.products, faulty)
        fed = [product for product in self.products if type(product) not in errors]
        errors |= repeat("check", fed, faulty, self.switch)
        self.switch, self.settled_at = None, time.monotonic()
        self.site.note(f"settled, with {len(errors)} failures")
        return errors


def feed_at_low_priority(product: Product) -> None:
    """The priority stays with this thread, and passes to the threads of its clients."""
    os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), FEED_NICE)
    product.feed()


def repeat(
    step: str, products: list[Product], faulty: Collection[type[Product]], switch: Switch | None = None
) -> dict[type[Product], str]:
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
                product.site.note(f"{product.name}: {errors[type(product)][:400]}")
                if isinstance(error, WrongOutput):
                    return
            try:
                if switch:
                    product.repair(switch)
            except (Failure, OSError) as error:
                errors[type(product)] += f"; repair: {error!r}"
            if all(kind in faulty for kind in list(errors)):
                deadline = min(deadline, time.monotonic() + FAULTY_SECONDS)
            if time.monotonic() > deadline:
                return
            time.sleep(2)

    with ThreadPoolExecutor(len(PRODUCTS)) as pool:
        list(pool.map(attempt, products))
    return errors
