"""A node of a given program, and records that a client writes and reads back."""

import contextlib
import random
from collections.abc import Iterator
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

from harness.local_cluster import OttlaBuild
from harness.nodes import NO_HTTP
from harness.waiting import TIMEOUT_SECONDS

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
#: They compress, and their sizes reach the scalar and the vector paths of the checksum, and `sendfile`.
VALUES = [random.Random(size).randbytes(size).hex().encode() for size in (*range(1, 200, 7), 5_000, 200_000)]


class Node(OttlaBuild):
    def __init__(self, program: Path, directory: Path) -> None:
        partitions = {"offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}
        super().__init__(directory / "node", {**NO_HTTP, **partitions})
        self.program = program
        self.client = {"bootstrap.servers": self.bootstrap}

    @contextlib.contextmanager
    def running(self, *, kill: bool = False) -> Iterator[Node]:
        try:
            yield self.start().wait_ready()
        finally:
            self.stop(kill=kill)
        assert kill or self.process.returncode == 0, self.log.read_text()


def send(producer: Producer, topic: str, values: list[bytes]) -> None:
    errors = []
    for value in values:
        producer.produce(topic, value, partition=0, on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT_SECONDS)
    assert errors == [None] * len(values)


def write(client: dict[str, str], topic: str, codec: str = "none") -> None:
    send(Producer({**client, "compression.type": codec, "enable.idempotence": True}), topic, VALUES)


def write_transactions(client: dict[str, str], topic: str) -> None:
    """Aborts one transaction, then commits `VALUES`."""
    producer = Producer({**client, "transactional.id": topic})
    producer.init_transactions(TIMEOUT_SECONDS)
    for values, end in (([b"aborted"], producer.abort_transaction), (VALUES, producer.commit_transaction)):
        producer.begin_transaction()
        send(producer, topic, values)
        end(TIMEOUT_SECONDS)


def read(client: dict[str, str], topic: str, count: int = len(VALUES)) -> list[bytes]:
    """Returns all committed values, once there are at least `count`. The client verifies the checksums."""
    settings = {**client, "group.id": topic, "check.crcs": True, "enable.partition.eof": True}
    values: list[bytes] = []
    with contextlib.closing(Consumer(settings)) as consumer:
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        while (message := consumer.poll(TIMEOUT_SECONDS)) is not None:
            if not message.error():
                values.append(message.value())
                continue
            assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
            if len(values) >= count:
                break
    return values
