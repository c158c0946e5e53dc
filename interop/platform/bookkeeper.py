"""Books each payment exactly once, also across rebalances: bookkeeper.py SETTINGS_AS_JSON GROUP SOURCE TARGET."""

import json
import sys
import time
from typing import Any

from confluent_kafka import Consumer, KafkaException, Message, Producer, TopicPartition
from shop.copier import restart

BATCH_SECONDS = 0.3
TIMEOUT_SECONDS = 15


def book(settings: dict[str, Any], group: str, source: str, target: str) -> None:
    producer = Producer(settings | {"transactional.id": group, "transaction.timeout.ms": TIMEOUT_SECONDS * 1000})
    options = {"group.id": group, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    # By default, librdkafka looks for a missing topic every five minutes.
    consumer = Consumer(settings | options | {"session.timeout.ms": 6_000, "topic.metadata.refresh.interval.ms": 2_000})
    batch: list[Message] = []
    try:
        producer.init_transactions(2 * TIMEOUT_SECONDS)
        # The next assignment starts at the committed offsets.
        consumer.subscribe([source], on_revoke=lambda *_: batch.clear())
        while True:
            deadline = time.monotonic() + BATCH_SECONDS
            while not batch or time.monotonic() < deadline:
                if (message := consumer.poll(0.1)) is not None and not message.error():
                    batch.append(message)
            producer.begin_transaction()
            for payment in batch:
                producer.produce(target, payment.value(), payment.key())
            ends = {it.partition() or 0: (it.offset() or 0) + 1 for it in batch}
            offsets = [TopicPartition(source, index, end) for index, end in ends.items()]
            producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), TIMEOUT_SECONDS)
            producer.commit_transaction(TIMEOUT_SECONDS)
            batch.clear()
    except KafkaException as error:
        restart(error)


if __name__ == "__main__":
    book(json.loads(sys.argv[1]), *sys.argv[2:])
