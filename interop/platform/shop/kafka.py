"""librdkafka as one user of a secure cluster."""

import contextlib
import dataclasses
import re
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

from harness.formation import setting
from harness.waiting import expect

REQUEST_SECONDS = 15


@dataclasses.dataclass(frozen=True)
class Login:
    user: str
    password: str

    @classmethod
    def read(cls, file: Path) -> Login:
        """Reads a file of client properties."""
        (found,) = re.findall(r'username="(.*?)" password="(.*?)"', file.read_text())
        return cls(*found)

    def __str__(self) -> str:
        return f"{self.user}:{self.password}"


class Client:
    def __init__(self, bootstrap: str, properties: Path, login: Login) -> None:
        """`properties` is any file of client properties that has the cluster's CA."""
        self.settings: dict[str, Any] = {
            "bootstrap.servers": bootstrap,
            "security.protocol": "SASL_SSL",
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": login.user,
            "sasl.password": login.password,
            "ssl.ca.pem": setting(properties, "ssl.truststore.certificates").replace("\\n", "\n"),
            "log_level": 0,
        }

    def write(self, topic: str, values: Iterable[str]) -> None:
        """Writes each value with itself as the key, and returns when all are acknowledged."""
        errors: list[KafkaError | None] = []
        limits = {"enable.idempotence": True, "message.timeout.ms": REQUEST_SECONDS * 1000}
        producer = Producer(self.settings | limits)
        for value in values:
            producer.produce(topic, value, value, on_delivery=lambda error, _: errors.append(error))
        unsent = producer.flush(REQUEST_SECONDS + 5)
        expect(not unsent and not any(errors), f"cannot write to {topic}: {next(filter(None, errors), 'timed out')}")

    def topics(self) -> set[str]:
        return set(Producer(self.settings).list_topics(timeout=REQUEST_SECONDS).topics)

    def replicas(self) -> list[tuple[str, list[int]]]:
        """Returns the topic and the brokers of each partition."""
        topics = Producer(self.settings).list_topics(timeout=REQUEST_SECONDS).topics
        return [(name, each.replicas) for name, topic in topics.items() for each in topic.partitions.values()]

    def is_rejected(self) -> bool:
        """Tells whether authentication fails. librdkafka reports that only to a callback."""
        errors: list[KafkaError] = []
        producer = Producer(self.settings | {"error_cb": errors.append})
        deadline = time.monotonic() + REQUEST_SECONDS
        while time.monotonic() < deadline:
            producer.poll(0.1)
            if any(error.code() == KafkaError._AUTHENTICATION for error in errors):
                return True
        return False

    def read(self, topic: str) -> list[tuple[bytes, bytes]]:
        """Returns the keys and values of all committed records, in order within each partition."""
        options = {"group.id": "checker", "enable.auto.commit": False, "enable.partition.eof": True}
        with contextlib.closing(Consumer(self.settings | options | {"fetch.wait.max.ms": 20})) as consumer:
            described = consumer.list_topics(topic, timeout=REQUEST_SECONDS).topics[topic]
            expect(not described.error, f"cannot describe {topic}: {described.error}")
            unread = set(described.partitions)
            consumer.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for index in unread])
            records, deadline = [], time.monotonic() + REQUEST_SECONDS
            while unread:
                expect(time.monotonic() < deadline, f"partitions {sorted(unread)} of {topic} cannot be read")
                for message in consumer.consume(500, 0.05):
                    if not (error := message.error()):
                        records.append((message.key() or b"", message.value() or b""))
                        deadline = time.monotonic() + REQUEST_SECONDS
                    elif error.code() == KafkaError._PARTITION_EOF:
                        unread.discard(message.partition() or 0)
                    else:
                        is_denied = error.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED
                        expect(not is_denied, f"cannot read {topic}: {error}")
            return records

    def values(self, topic: str) -> list[str]:
        return [value.decode() for _, value in self.read(topic)]
