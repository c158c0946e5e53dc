"""Many timers and unacknowledged messages in one partition, through a failover.

A Kafka producer writes to the topic of an AMQP queue, since only an AMQP consumer can hold so many messages.
`QUEUE_TIMERS` and `QUEUE_HELD` set the sizes.
"""

import contextlib
import os
import pathlib
import random
import statistics
import time

import amqp_servers
import pytest
from amqp_faults import declare
from amqp_wire import Wire
from confluent_kafka import Producer
from pika import spec

from harness.local_cluster import retry

TIMERS = int(os.environ.get("QUEUE_TIMERS", "200000"))
HELD = int(os.environ.get("QUEUE_HELD", "30000"))
#: Records that are finished between the others: more gaps than a share coordinator can store as ranges.
ACCEPTED = 55_000
#: Timers that become due during the test, after the failover: more than the index keeps in memory.
DUE = 30_000
DAY_MS = 86_400_000
TOPIC = "amqp.work"
WAIT_SECONDS = 120 + TIMERS / 10_000


class Client:
    """A producer, and a consumer that acknowledges all messages but those that start with `held`."""

    def __init__(self, producer: Producer, wire: Wire) -> None:
        self.producer, self.wire = producer, wire
        self.held: set[bytes] = set()
        self.accepted: set[bytes] = set()
        self.due_ms: dict[bytes, int] = {}

    def send(self, body: bytes, due_ms: int | None = None) -> None:
        while len(self.producer) > 50_000:
            self.producer.poll(0.01)
        self.producer.produce(TOPIC, body, headers={"ottla.deliver.at": str(due_ms)} if due_ms else {})

    def receive(self) -> None:
        event = self.wire.next(WAIT_SECONDS)
        assert event and isinstance(event.method, spec.Basic.Deliver), f"{event} with {len(self.held)} held"
        assert event.body != b"later" and self.due_ms.get(event.body, 0) <= time.time() * 1000, "a timer is early"
        assert event.body not in self.accepted, f"{event.body!r} is repeated"
        if event.body.startswith(b"held"):
            self.held.add(event.body)
        else:
            self.accepted.add(event.body)
            self.wire.send(1, spec.Basic.Ack(event.method.delivery_tag))

    def round_trip_ms(self) -> float:
        """The time until a new message arrives. It is held, so that no acknowledgement is under way afterwards."""
        body, began = b"held %d" % time.monotonic_ns(), time.monotonic()
        self.send(body)
        assert self.producer.flush(WAIT_SECONDS) == 0
        while body not in self.held:
            self.receive()
        return (time.monotonic() - began) * 1000

    def leader(self) -> int:
        """The Kafka port of the queue's leader."""

        def port() -> int | None:
            metadata = self.producer.list_topics(TOPIC, WAIT_SECONDS)
            partition = metadata.topics[TOPIC].partitions.get(0)
            return int(metadata.brokers[partition.leader].port) if partition else None

        return retry("the broker knows the topic", port)

    def report(self, phase: str, cluster: list[amqp_servers.Ottla]) -> None:
        first, *others = [self.round_trip_ms() for _ in range(50)]
        leader = next(node for node in cluster if node.port == self.leader())
        print(
            f"{phase}: the first new message after {first:.0f} ms, then a median of {statistics.median(others):.1f} ms;"
            f" the leader has {leader.memory_mib():.0f} MiB and has used {leader.cpu_seconds():.1f} s of CPU"
        )


def fill(client: Client) -> None:
    """Spreads held and accepted messages evenly among timers of random times."""
    generator, now_ms = random.Random(1), int(time.time() * 1000)
    for nth in range(TIMERS):
        client.send(b"later", now_ms + DAY_MS + generator.randrange(DAY_MS))
        for name, count in ((b"held", HELD), (b"accepted", ACCEPTED)):
            for number in range(nth * count // TIMERS, (nth + 1) * count // TIMERS):
                client.send(b"%s %d" % (name, number))


@pytest.mark.timeout(3600)
def test_waiting_records_block_nothing(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    cluster = stack.enter_context(amqp_servers.ottla(directory, 3))
    producer = Producer({"bootstrap.servers": ",".join(it.bootstrap for it in cluster), "enable.idempotence": True})
    with Wire(cluster[0].amqp_port).open(1) as wire:
        declare(wire, "work")
        port = Client(producer, wire).leader()
    leader, survivor, _ = sorted(cluster, key=lambda node: node.port != port)
    client = Client(producer, stack.enter_context(Wire(survivor.amqp_port).open(1)))
    fill(client)
    client.wire.ask(1, spec.Basic.Consume(0, "work"))
    client.report(f"{TIMERS:,} timers, {HELD:,} held", cluster)
    assert len(client.accepted) == ACCEPTED and len(client.held) > HELD
    # The answer comes when the acknowledgements are stored.
    declare(client.wire, "work")

    soon_ms = int(time.time() * 1000) + 30_000
    client.due_ms = {b"due %d" % nth: soon_ms + nth * 7 % 5_000 for nth in range(DUE)}
    for body, due_ms in client.due_ms.items():
        client.send(body, due_ms)
    client.round_trip_ms()
    leader.stop(kill=True)
    client.report("after kill -9", cluster)
    while len(client.accepted) < ACCEPTED + DUE:
        client.receive()
    client.report(f"{time.time() - soon_ms / 1000 - 5:.1f} s after the last due time", cluster)

    client.wire.ask(1, spec.Channel.Close(200, "", 0, 0))
    held, client.held = client.held, set()
    client.wire = stack.enter_context(Wire(survivor.amqp_port).open(1))
    client.wire.ask(1, spec.Basic.Consume(0, "work"))
    while len(client.held) < len(held):
        client.receive()
    assert client.held == held
    leader.start().wait_ready()
