"""Renders the jobs of the queue `emails` into files. Usage: python worker.py BOOTSTRAP_SERVERS"""

import json
import logging
import signal
import sys
import threading
from pathlib import Path
from string import Template

from confluent_kafka import AcknowledgeType, KafkaException, Message, ShareConsumer

QUEUE = "emails"
OUTBOX = Path("outbox")


def render(job: bytes) -> None:
    """A job can be delivered twice, so its ID names the file: a repeat only overwrites it."""
    match json.loads(job):
        case {"id": int(number), "template": str(template), "name": str(name)} if template.isidentifier():
            text = Template(Path("templates", f"{template}.txt").read_text()).substitute(name=name)
            (OUTBOX / f"{number}.txt").write_text(text)
        case _:
            raise ValueError("a job needs id, template and name")


def handle(record: Message) -> AcknowledgeType:
    try:
        render(record.value() or b"")
    except ValueError as error:
        logging.error("rejected offset %s: %s", record.offset(), error)
        return AcknowledgeType.REJECT
    except Exception as error:
        logging.warning("attempt %s at offset %s failed: %r", record.delivery_count(), record.offset(), error)
        return AcknowledgeType.RELEASE
    return AcknowledgeType.ACCEPT


def main(bootstrap_servers: str) -> None:
    stopped = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: stopped.set())
    OUTBOX.mkdir(exist_ok=True)
    config = {"bootstrap.servers": bootstrap_servers, "group.id": QUEUE, "share.acknowledgement.mode": "explicit"}
    with ShareConsumer(config) as consumer:
        consumer.subscribe([QUEUE])
        while not stopped.is_set():
            for record in consumer.poll(0.5):
                if record.error():
                    raise KafkaException(record.error())
                consumer.acknowledge(record, handle(record))
            for error in filter(None, consumer.commit_sync().values()):
                logging.warning("an acknowledgement failed, so its jobs may be delivered again: %s", error)


if __name__ == "__main__":
    main(sys.argv[1])
