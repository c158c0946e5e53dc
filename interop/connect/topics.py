"""Topics and records through librdkafka."""

import contextlib
from collections.abc import Iterable

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

from harness.local_cluster import ottla
from harness.waiting import TIMEOUT_SECONDS, expect


class Topics:
    def __init__(self, bootstrap: str) -> None:
        self.bootstrap = bootstrap

    def create(self, topic: str, partitions: int = 1, *options: str) -> None:
        ottla("topic", "create", topic, "--partitions", partitions, *options, "--server", self.bootstrap)

    def delete(self, topic: str) -> None:
        ottla("topic", "delete", topic, "--server", self.bootstrap)

    def write(self, topic: str, records: Iterable[tuple[str, str | bytes]], partition: int = 0) -> None:
        producer = Producer({"bootstrap.servers": self.bootstrap, "enable.idempotence": True})
        for key, value in records:
            producer.produce(topic, value, key, partition, on_delivery=lambda error, _: expect(not error, str(error)))
        expect(producer.flush(TIMEOUT_SECONDS) == 0, f"cannot write to {topic}")

    def values(self, topic: str, partition: int = 0) -> list[bytes]:
        settings = {"group.id": "unused", "enable.partition.eof": "true", "fetch.wait.max.ms": "10"}
        found = []
        with contextlib.closing(Consumer({"bootstrap.servers": self.bootstrap, **settings})) as consumer:
            consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING)])
            while (record := consumer.poll(TIMEOUT_SECONDS)) is not None and not record.error():
                found.append(record.value() or b"")
            expect(record is not None and record.error() == KafkaError._PARTITION_EOF, f"cannot read {topic}")
        return found
