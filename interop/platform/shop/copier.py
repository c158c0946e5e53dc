"""Copies a topic exactly once, and starts again after any error: copier.py SETTINGS_AS_JSON SOURCE TARGET."""

import faulthandler
import json
import os
import sys
import threading
import time
from typing import Any

from confluent_kafka import Consumer, KafkaException, Producer


def restart(error: object) -> None:
    """Starts a new process, as a supervisor would: closing a consumer has no timeout."""
    print(error, file=sys.stderr, flush=True)
    time.sleep(1)
    os.closerange(3, 1024)
    os.execv(sys.executable, sys.orig_argv)


def copy(settings: dict[str, Any], source: str, target: str) -> None:
    # A request to a silent broker would otherwise take a minute, and so would the session of a killed instance.
    settings = settings | {"socket.timeout.ms": 10_000, "log_level": 6}
    producer = Producer(settings | {"transactional.id": "copier", "transaction.timeout.ms": 15_000})
    options = {"group.id": "copier", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    consumer = Consumer(settings | options | {"session.timeout.ms": 6_000})
    try:
        producer.init_transactions(30)
        consumer.subscribe([source])
        while True:
            # The log shows where a call hangs.
            faulthandler.dump_traceback_later(60)
            if messages := [message for message in consumer.consume(200, 0.5) if not message.error()]:
                # With a silent coordinator, send_offsets_to_transaction can block beyond its timeout.
                watchdog = threading.Timer(40, restart, ["the transaction has outlasted its timeouts"])
                watchdog.start()
                producer.begin_transaction()
                for message in messages:
                    producer.produce(target, message.value(), message.key())
                positions = consumer.position(consumer.assignment())
                producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata(), 15)
                producer.commit_transaction(15)
                watchdog.cancel()
    except KafkaException as error:
        restart(error)


if __name__ == "__main__":
    copy(json.loads(sys.argv[1]), sys.argv[2], sys.argv[3])
