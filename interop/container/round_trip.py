"""A client on the host."""

from confluent_kafka import Consumer, Producer

from harness.waiting import expect

SECONDS = 30


def round_trip(address: str, settings: dict[str, str] | None = None) -> None:
    """Produces a record, and consumes it in a group."""
    common = {"bootstrap.servers": address, "broker.address.family": "v4", **(settings or {})}
    producer = Producer(common)
    producer.produce("orders", b"apples")
    expect(producer.flush(SECONDS) == 0, "the record was not acknowledged")
    consumer = Consumer({**common, "group.id": "billing", "auto.offset.reset": "earliest", "fetch.wait.max.ms": 50})
    try:
        consumer.subscribe(["orders"])
        record = consumer.poll(SECONDS)
        expect(record is not None and record.value() == b"apples", "the record was not consumed")
    finally:
        consumer.close()
