"""Writes exactly one invoice for each order. Usage: python billing.py BOOTSTRAP_SERVERS"""

import json
import signal
import sys
import threading

from confluent_kafka import Consumer, KafkaException, Producer


def invoice_for(value: bytes) -> bytes:
    match json.loads(value):
        case {"id": int(order), "quantity": int(quantity), "unit_cents": int(unit_cents)}:
            return json.dumps({"order": order, "cents": quantity * unit_cents}).encode()
    raise ValueError("an order needs the integers id, quantity and unit_cents")


def bill_batch(consumer: Consumer, producer: Producer) -> None:
    """Commits the invoices and the offsets of their orders in one transaction."""
    orders = consumer.consume(100, timeout=0.2)
    if not orders:
        return
    producer.begin_transaction()
    for order in orders:
        if order.error():
            raise KafkaException(order.error())
        try:
            producer.produce("invoices", invoice_for(order.value() or b""), order.key())
        except ValueError as error:
            producer.produce("invalid-orders", order.value(), order.key(), headers={"error": str(error)})
    producer.send_offsets_to_transaction(consumer.position(consumer.assignment()), consumer.consumer_group_metadata())
    producer.commit_transaction()


def run(bootstrap_servers: str, stopped: threading.Event) -> None:
    """Raises if a transaction fails. The next start aborts it, and resumes at the last commit."""
    connection = {"bootstrap.servers": bootstrap_servers}
    # The fixed ID fences an earlier instance, so only one runs at a time.
    producer = Producer({**connection, "transactional.id": "billing"})
    producer.init_transactions()
    group = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    with Consumer({**connection, **group}) as consumer:
        consumer.subscribe(["orders"])
        while not stopped.is_set():
            bill_batch(consumer, producer)


if __name__ == "__main__":
    stop = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: stop.set())
    run(sys.argv[1], stop)
