"""Each test gets its own broker from the fixture `kafka`."""

import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import billing
import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition
from ottla import Cluster

pytestmark = pytest.mark.kafka(topics=["orders:1", "invoices:1", "invalid-orders:1"])

TIMEOUT_SECONDS = 60
ORDERS = [{"id": 1, "quantity": 3, "unit_cents": 250}, {"id": 2, "quantity": 1, "unit_cents": 99}]
INVOICES = [{"order": 1, "cents": 750}, {"order": 2, "cents": 99}]


def place(kafka: Cluster, order: object) -> None:
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers})
    producer.produce("orders", json.dumps(order))
    assert producer.flush(TIMEOUT_SECONDS) == 0


def run_until(kafka: Cluster, topic: str, count: int) -> list[object]:
    """Runs the service until a topic has this many committed records, and returns their values."""
    values: list[object] = []
    stopped, deadline = threading.Event(), time.monotonic() + TIMEOUT_SECONDS
    config = {"bootstrap.servers": kafka.bootstrap_servers, "group.id": "test", "isolation.level": "read_committed"}
    with Consumer(config) as consumer, ThreadPoolExecutor() as threads:
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        service = threads.submit(billing.run, kafka.bootstrap_servers, stopped)
        try:
            while len(values) < count and not service.done() and time.monotonic() < deadline:
                values += [json.loads(record.value() or b"") for record in consumer.consume(timeout=0.1)]
        finally:
            stopped.set()
        service.result()
    return values


def test_an_invalid_order_does_not_block_the_next(kafka: Cluster) -> None:
    place(kafka, {"id": 7})
    place(kafka, ORDERS[0])
    assert run_until(kafka, "invoices", 1) == INVOICES[:1]
    assert run_until(kafka, "invalid-orders", 1) == [{"id": 7}]


def test_a_lost_response_does_not_duplicate_an_invoice(kafka: Cluster) -> None:
    fault = kafka.add_fault(api="Produce", topic="invoices", drop_response=True, times=1)
    place(kafka, ORDERS[0])
    assert run_until(kafka, "invoices", 1) == INVOICES[:1]
    assert fault.fired() == 1
    # A duplicate would come before the next invoice.
    place(kafka, ORDERS[1])
    assert run_until(kafka, "invoices", 2) == INVOICES


def test_a_restart_after_a_failed_commit_bills_once(kafka: Cluster) -> None:
    kafka.add_fault(api="EndTxn", error="PRODUCER_FENCED", times=1)
    place(kafka, ORDERS[0])
    with pytest.raises(KafkaException):
        run_until(kafka, "invoices", 1)
    place(kafka, ORDERS[1])
    assert run_until(kafka, "invoices", 2) == INVOICES
