"""Queues: one with a delay and a push subscription, and one for AMQP."""

import contextlib
from collections.abc import Iterator
from typing import Any

import pika

from harness.load import Arrivals
from harness.waiting import expect
from shop.kafka import REQUEST_SECONDS
from shop.product import Product
from shop.site import AMQP, PARTITIONS, VALUE, Site

DELAY_SECONDS = 3


class PushQueue(Product):
    name = "Delayed queue with push"

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self.arrivals = Arrivals()
        self.url = site.stack.enter_context(self.arrivals.endpoint(VALUE.findall))
        site.ottla(f"config set broker all push.allowed.urls={self.url}")
        options = f"--partitions {PARTITIONS} --replicas 3 --delay {DELAY_SECONDS}s --push {self.url} --payload raw"
        site.ottla(f"queue create reminders {options}")

    def feed(self) -> None:
        with self.site.ledger.writing("reminders", PARTITIONS) as values:
            self.site.kafka().write("reminders", values)

    def check(self) -> None:
        arrived, sent = dict(self.arrivals.times), self.site.ledger.sent["reminders"]
        self.site.ledger.check("reminders", arrived)
        # Record timestamps have whole milliseconds.
        early = [value for value, at in arrived.items() if at < sent[value] + DELAY_SECONDS - 0.01]
        expect(not early, f"{len(early)} values came before their delay had passed, such as {early[:3]}")


class Amqp(Product):
    """Messages wait in their queue through an event: only the check consumes them."""

    name = "AMQP"

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self.consumed: set[str] = set()
        with self.channel() as channel:
            channel.exchange_declare("shipping", "fanout", durable=True)
            channel.queue_declare("parcels", durable=True)
            channel.queue_bind("parcels", "shipping")

    @contextlib.contextmanager
    def channel(self) -> Iterator[Any]:
        login = self.site.logins["shop"]
        credentials = pika.PlainCredentials(login.user, login.password)
        parameters = pika.ConnectionParameters("127.0.0.1", AMQP, credentials=credentials, heartbeat=REQUEST_SECONDS)
        with self.site.any_node().local():
            connection = pika.BlockingConnection(parameters)
        with connection:
            yield connection.channel()

    def feed(self) -> None:
        with self.site.ledger.writing("parcels", PARTITIONS) as values, self.channel() as channel:
            channel.confirm_delivery()
            for value in values:
                channel.basic_publish("shipping", "", value.encode(), mandatory=True)

    def check(self) -> None:
        with self.channel() as channel:
            for method, _, body in channel.consume("parcels", inactivity_timeout=2):
                if not method:
                    break
                self.consumed.add(body.decode())
                channel.basic_ack(method.delivery_tag)
        self.site.ledger.check("parcels", self.consumed)
