"""A producer and a consumer that must not notice the services' work. They run in a process of their own.

Usage: steady.py BOOTSTRAP TOPIC. For each line of input, it prints as JSON what has happened since the last one.
"""

import json
import select
import sys
import time

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition

from harness.waiting import TIMEOUT_SECONDS

PARTITIONS = 3
PAUSE_SECONDS = 0.02
PADDING = b" " * 2000


class Traffic:
    def __init__(self, bootstrap: str, topic: str) -> None:
        self.topic = topic
        client = {"bootstrap.servers": bootstrap, "log_level": 0}
        self.producer = Producer({**client, "enable.idempotence": True, "linger.ms": 0})
        self.consumer = Consumer({**client, "group.id": topic, "enable.auto.commit": False})
        self.consumer.assign([TopicPartition(topic, partition, 0) for partition in range(PARTITIONS)])
        self.sent = 0
        self.received = 0
        self.errors: list[str] = []
        self.latencies: list[float] = []

    def on_delivery(self, error: KafkaError | None, message: Message) -> None:
        if error:
            self.errors.append(f"a record has failed: {error}")
        else:
            self.latencies.append(message.latency() or 0)

    def send(self) -> None:
        value = str(self.sent).encode() + PADDING
        self.producer.produce(self.topic, value, partition=self.sent % PARTITIONS, on_delivery=self.on_delivery)
        self.sent += 1

    def receive(self, seconds: float) -> None:
        """Each record's number follows from its position, unless one was lost, repeated or reordered."""
        deadline = time.monotonic() + seconds
        while (left := deadline - time.monotonic()) > 0:
            self.producer.poll(left)
        for message in self.consumer.consume(1000, 0):
            if message.error():
                continue
            self.received += 1
            expected = (message.offset() or 0) * PARTITIONS + (message.partition() or 0)
            if int(message.value() or -1) != expected:
                self.errors.append(f"record {expected} is missing from its position")

    def report(self) -> dict[str, object]:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while (self.received < self.sent or len(self.producer)) and time.monotonic() < deadline:
            self.receive(PAUSE_SECONDS)
        if self.received != self.sent:
            self.errors.append(f"{self.sent} records were sent, and {self.received} received")
        latencies = sorted(self.latencies) or [0]
        report = {"errors": self.errors[:5], "p99_ms": latencies[len(latencies) * 99 // 100] * 1000}
        self.errors = []
        self.latencies = []
        return report


def main() -> None:
    traffic = Traffic(*sys.argv[1:])
    while True:
        traffic.send()
        traffic.receive(PAUSE_SECONDS)
        if select.select([sys.stdin], [], [], 0)[0]:
            if not sys.stdin.readline():
                return
            print(json.dumps(traffic.report()), flush=True)


if __name__ == "__main__":
    main()
