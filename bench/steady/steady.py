"""A steady client of librdkafka, as it is by default: steady.py BOOTSTRAP TOPIC [GROUP]

Sends a record every 5 ms until its input ends. With a group it reads instead, and commits what it has read, at most
every 20 ms. Prints the time of each acknowledgement or commit in ms, and each failure. The programs of the same name
in Java, JavaScript and Go do the same with their clients.
"""

import logging
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

QUIET = logging.getLogger("librdkafka")
QUIET.addHandler(logging.NullHandler())
QUIET.propagate = False


def report(error: KafkaError | None, _: Message | None = None) -> None:
    print(f"failed {error.name()}" if error else round(time.time() * 1000), flush=True)


def write(bootstrap: str, topic: str, ended: threading.Event) -> None:
    producer = Producer({"bootstrap.servers": bootstrap, "logger": QUIET})
    due = time.monotonic()
    while not ended.is_set():
        producer.produce(topic, b"steady", on_delivery=report)
        due += 0.005
        while (left := due - time.monotonic()) > 0:
            producer.poll(left)
    producer.flush(30)


def read(bootstrap: str, topic: str, group: str, ended: threading.Event) -> None:
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group, "enable.auto.commit": False, "logger": QUIET})
    consumer.subscribe([topic])
    while not ended.is_set():
        try:
            messages = consumer.consume(10_000, 0.02)
            if error := next(filter(None, (message.error() for message in messages)), None):
                report(error)
            elif messages:
                consumer.commit(asynchronous=False)
                report(None)
        except KafkaException as failure:
            report(failure.args[0])
    consumer.close()


def main() -> None:
    bootstrap, topic, *group = sys.argv[1:]
    ended = threading.Event()

    def await_end() -> None:
        sys.stdin.read()
        ended.set()

    threading.Thread(target=await_end, daemon=True).start()
    if group:
        read(bootstrap, topic, group[0], ended)
    else:
        write(bootstrap, topic, ended)


main()
