"""A topic that remembers its acknowledged records, and three nodes to hold it."""

import contextlib
import itertools
import json
import threading
import time
from collections.abc import Iterator
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from linked_nodes import Host, in_sync

from harness.crash import QUIET
from harness.formation import remove
from harness.load import Loop
from harness.local_cluster import Cluster, LocalCluster
from harness.nodes import Ottla
from harness.waiting import TIMEOUT_SECONDS, expect, until

MIB = 1 << 20
REPLICAS = [[1, 2, 3], [2, 3, 1], [3, 1, 2], [1, 3, 2], [2, 1, 3], [3, 2, 1]]
PARTITIONS = range(len(REPLICAS))
PREFERRED_LEADERS = [replicas[0] for replicas in REPLICAS]
#: A segment holds three records of this size.
LARGE = 300_000
PAUSE_SECONDS = 0.25


def three_nodes(directory: Path, settings: dict[str, object] | None = None) -> LocalCluster[Ottla]:
    common = {"offsets.topic.replication.factor": 3, "offsets.topic.num.partitions": 1}
    return LocalCluster(Ottla, directory, 3, {**common, **(settings or {})})


def three_linked(directory: Path, stack: contextlib.ExitStack, **settings: object) -> Cluster[Host]:
    """Returns nodes whose links can be cut. The stack removes their hosts."""
    cluster = Cluster(directory, (Host(number, directory / f"node-{number}", settings) for number in (1, 2, 3)))
    for node in cluster.nodes:
        stack.callback(remove, node.host)
    return cluster


def degraded(cluster: LocalCluster[Ottla]) -> dict[int, str]:
    """Returns the reason that `ottla cluster` shows for each degraded broker."""
    rows = json.loads(cluster.ottla("cluster", "--format", "json"))
    return {row["broker"]: row["why"] for row in rows if row.get("health") == "degraded"}


class Ledger:
    """Creates a topic, and writes records with unique keys to it with `acks=all`."""

    def __init__(self, bootstrap: str, topic: str, replicas: list[list[int]] = REPLICAS) -> None:
        """`replicas` assigns six partitions, and includes the last broker of the cluster."""
        self.topic, self.numbers = topic, itertools.count()
        self.client = {"bootstrap.servers": bootstrap, "logger": QUIET, "reconnect.backoff.max.ms": 500}
        self.acknowledged: list[list[bytes]] = [[] for _ in PARTITIONS]
        self.errors: list[KafkaError] = []
        self.admin = AdminClient(self.client)
        brokers = max(map(max, replicas))
        until("all brokers", lambda: len(self.admin.list_topics(timeout=TIMEOUT_SECONDS).brokers) == brokers)
        config = {"min.insync.replicas": "2", "segment.bytes": str(MIB)}
        new = NewTopic(topic, len(replicas), replica_assignment=replicas, config=config)
        self.admin.create_topics([new])[topic].result(TIMEOUT_SECONDS)
        self.wait_until_in_sync()
        self.producer = Producer({**self.client, "enable.idempotence": True, "allow.auto.create.topics": False})

    def leaders(self) -> list[int]:
        partitions = self.admin.list_topics(self.topic, TIMEOUT_SECONDS).topics[self.topic].partitions
        return [partitions[index].leader for index in PARTITIONS]

    def wait_until_in_sync(self) -> None:
        until(f"all replicas of {self.topic} are in sync", lambda: in_sync(self.admin, self.topic))

    def delivered(self, error: KafkaError | None, message: Message) -> None:
        if error:
            self.errors.append(error)
        else:
            self.acknowledged[message.partition()].append(message.key())

    def write(self, size: int = 100, ahead_seconds: int = 0) -> bytes:
        """Writes a record to each partition, waits for all acknowledgements, and returns the key."""
        key, timestamp = b"%d" % next(self.numbers), int((time.time() + ahead_seconds) * 1000)
        for partition in PARTITIONS:
            self.producer.produce(self.topic, b"." * size, key, partition, self.delivered, timestamp=timestamp)
        left = self.producer.flush(TIMEOUT_SECONDS)
        expect(not left and not self.errors, f"{self.topic}: {left} records time out, and these fail: {self.errors}")
        return key

    @contextlib.contextmanager
    def load(self) -> Iterator[Loop]:
        """Writes in the background. No write may fail."""
        self.write()
        stop = threading.Event()
        loop = Loop(lambda: [self.write().decode()], PAUSE_SECONDS, stop)
        try:
            yield loop
        finally:
            stop.set()
        loop.thread.join()
        expect(not loop.last_error(), f"a write has failed: {loop.last_error()}")

    def read(self) -> list[list[bytes]]:
        """Returns each partition's committed keys. They end with a new record, so no open transaction hides any."""
        last, deadline = self.write(), time.monotonic() + TIMEOUT_SECONDS
        keys: list[list[bytes]] = [[] for _ in PARTITIONS]
        settings = {"group.id": "ledger", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
        settings |= {"isolation.level": "read_committed", "check.crcs": True}
        with contextlib.closing(Consumer(self.client | settings)) as consumer:
            consumer.assign([TopicPartition(self.topic, index, OFFSET_BEGINNING) for index in PARTITIONS])
            while unfinished := [index for index in PARTITIONS if last not in keys[index]]:
                expect(time.monotonic() < deadline, f"{self.topic}: cannot read to the end of partitions {unfinished}")
                for message in consumer.consume(1000, 0.2):
                    expect(not message.error(), f"{self.topic}: {message.error()}")
                    keys[message.partition()].append(message.key())
        return keys

    def check(self, expired: int = 0) -> None:
        """Expects each acknowledged record once and in order. The first `expired` of each partition may be gone."""
        for index, (found, written) in enumerate(zip(self.read(), self.acknowledged, strict=True)):
            is_whole = any(found == written[start:] for start in range(expired + 1))
            expect(is_whole, f"{self.topic}-{index} has {found}, but {written} were acknowledged")
