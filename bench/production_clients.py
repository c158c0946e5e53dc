"""The records, topics and clients of `production.py`."""

import contextlib
import dataclasses
import functools
import itertools
import json
import random
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec
from harness import nodes
from harness.waiting import until
from load import Server

TIMEOUT_SECONDS = 60
RECORD_BYTES = 500
#: Without a limit, librdkafka keeps sending tiny batches to a broker that is behind, which then never catches up.
IN_FLIGHT_MAX = 200
WORDS = ("pending", "shipped", "express", "standard", "gift", "fragile", "return", "pickup", "invoice", "priority")


@dataclasses.dataclass(frozen=True)
class Traffic:
    """One producer of keyed records, and consumers that each read all of them as they arrive."""

    name: str
    partitions: int = 100
    replicas: int = 1
    consumers: int = 1
    #: Records per sample.
    records: int = 10_000
    #: Records per second; 0 is full speed.
    rate: int = 10_000
    producer_settings: dict[str, str] = dataclasses.field(
        default_factory=lambda: {"compression.type": "lz4", "linger.ms": "5"})
    topic_settings: dict[str, str] = dataclasses.field(default_factory=dict)


@functools.cache
def orders() -> list[tuple[bytes, bytes]]:
    """Keys and JSON values, the same in every run. No batch has one twice."""
    source = random.Random(0)

    def order() -> tuple[bytes, bytes]:
        key = f"customer-{source.randrange(10**7)}"
        items = [{"sku": f"SKU-{source.randrange(10**5)}", "quantity": source.randrange(1, 10),
                  "price": source.randrange(10**4) / 100} for _ in range(4)]
        text = json.dumps({"order_id": source.randbytes(16).hex(), "customer": key, "status": source.choice(WORDS),
                           "updated_at": 1_700_000_000_000 + source.randrange(10**8), "items": items,
                           "note": " ".join(source.choices(WORDS, k=50))})
        return key.encode(), text[:RECORD_BYTES - 2].encode() + b'"}'

    return [order() for _ in range(10_000)]


class Topic:
    """A new topic. It is never deleted, so that no sample pays for that."""

    def __init__(self, server: Server, traffic: Traffic) -> None:
        self.server, self.traffic, self.name = server, traffic, f"orders-{time.monotonic_ns()}"
        self.connection = {"bootstrap.servers": server.address, "log_level": 0}
        self.admin = AdminClient(self.connection)
        new = NewTopic(self.name, traffic.partitions, traffic.replicas, config=traffic.topic_settings)
        self.admin.create_topics([new])[self.name].result(TIMEOUT_SECONDS)
        until("every partition has a leader", self.ends, tolerate=(KafkaException,))

    def ends(self) -> list[TopicPartition]:
        wanted = {TopicPartition(self.name, number): OffsetSpec.latest() for number in range(self.traffic.partitions)}
        return [TopicPartition(self.name, it.partition, end.result(TIMEOUT_SECONDS).offset)
                for it, end in self.admin.list_offsets(wanted).items()]

    def records(self) -> int:
        return sum(end.offset for end in self.ends())


#: Produces so many records, and returns when all are acknowledged and every consumer has them.
Send = Callable[[int], None]
#: Connects a producer and the consumers to a topic.
Client = Callable[[Topic], contextlib.AbstractContextManager[Send]]


def receive(consumer: Consumer, count_max: int, seconds: float) -> int:
    records = consumer.consume(count_max, seconds)
    for record in records:
        if record.error():
            raise RuntimeError(f"a consumer failed: {record.error()}")
    return len(records)


@contextlib.contextmanager
def librdkafka(topic: Topic) -> Iterator[Send]:
    traffic, records, errors = topic.traffic, itertools.cycle(orders()), []
    producer = Producer({**topic.connection, **traffic.producer_settings, "queue.buffering.max.messages": 0,
                         "max.in.flight": IN_FLIGHT_MAX, "delivery.report.only.error": True,
                         "on_delivery": lambda error, _: errors.append(error)})
    producer.list_topics(topic.name, TIMEOUT_SECONDS)
    consumers = [Consumer({**topic.connection, "group.id": "bench", "enable.auto.commit": False})
                 for _ in range(traffic.consumers)]

    def send(count: int) -> None:
        began, left = time.perf_counter(), dict.fromkeys(consumers, count)
        for number, (key, value) in enumerate(itertools.islice(records, count)):
            while traffic.rate and number > (time.perf_counter() - began) * traffic.rate:
                time.sleep(0.001)
            producer.produce(topic.name, value, key)
            # librdkafka's threads fetch on their own; this only empties their queues.
            for consumer in consumers if number % 50 == 0 else ():
                left[consumer] -= receive(consumer, 500, 0)
        if producer.flush(TIMEOUT_SECONDS) or errors:
            raise RuntimeError(f"{topic.server.name} did not acknowledge all records: {errors[:1]}")
        for consumer, rest in left.items():
            if rest < 0 or receive(consumer, rest, TIMEOUT_SECONDS) != rest or receive(consumer, 1, 0):
                raise RuntimeError(f"{topic.server.name} did not deliver exactly {count} records")

    with contextlib.ExitStack() as stack:
        for consumer in consumers:
            stack.callback(consumer.close)
            consumer.assign(topic.ends())
        yield send


@contextlib.contextmanager
def java() -> Iterator[Client]:
    """One JVM has the clients of all servers and workloads, so that it warms up only once."""

    def ask(*words: object) -> None:
        print(*words, file=process.stdin, flush=True)
        if not process.stdout or process.stdout.readline() != "done\n":
            log.seek(0)
            raise RuntimeError(f"the Java client failed at {words}:\n{log.read()[-3000:]}")

    @contextlib.contextmanager
    def client(topic: Topic) -> Iterator[Send]:
        address, traffic = topic.server.address, topic.traffic
        ask("open", address, topic.name, traffic.consumers, *map("=".join, traffic.producer_settings.items()))
        yield lambda count: ask("send", address, count, traffic.rate)
        ask("close", address)

    with tempfile.NamedTemporaryFile() as file, tempfile.TemporaryFile("w+") as log:
        file.writelines(b"%s\t%s\n" % order for order in orders())
        file.flush()
        program, *arguments = nodes.java_program("ProductionLoad", file.name)
        # The client's optimizing compiler would take a core from the brokers for a minute.
        command = [program, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", *arguments]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True) as process:
            try:
                yield client
            finally:
                process.kill()
