"""Reads a table from its topic, as a consumer that knows only Debezium's documentation does."""

import base64
import datetime
import json
from decimal import Decimal
from typing import Any

from confluent_kafka import Consumer, KafkaError, TopicPartition

from harness.waiting import TIMEOUT_SECONDS, expect
from histories.comparison import Row

EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
#: The microseconds in a unit of each logical type.
TIMESTAMPS = {"Timestamp": 1000, "MicroTimestamp": 1}
TIMES = {"Time": 1000, "MicroTime": 1}


def records(bootstrap: str, topic: str) -> list[tuple[Any, Any]]:
    """The keys and values of a topic with one partition, as JSON."""
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "test", "enable.partition.eof": True,
                         "fetch.wait.max.ms": 10})
    try:
        expect(topic in consumer.list_topics(timeout=TIMEOUT_SECONDS).topics, f"there is no topic {topic}")
        consumer.assign([TopicPartition(topic, 0, -2)])
        found: list[tuple[Any, Any]] = []
        while True:
            message = consumer.poll(TIMEOUT_SECONDS)
            assert message is not None, f"{topic} did not end"
            if not (error := message.error()):
                found.append((json.loads(message.key() or "null"), json.loads(message.value() or "null")))
            elif error.code() == KafkaError._PARTITION_EOF:
                return found
    finally:
        consumer.close()


def decimal(text: str, scale: int) -> Decimal:
    return Decimal(f"{int.from_bytes(base64.b64decode(text), signed=True)}e{-scale}")


def clock(microseconds: int) -> str:
    minutes, rest = divmod(microseconds, 60 * 10**6)
    return f"{minutes // 60:02}:{minutes % 60:02}:{rest // 10**6:02}.{rest % 10**6:06}"


def decode(schema: Any, value: Any) -> Any:
    """Returns a form that `comparison` reads."""
    name = schema.get("name", "").rpartition(".")[2]
    if value is None:
        return None
    if schema["type"] == "array":
        return [decode(schema["items"], it) for it in value]
    if name == "Decimal":
        return decimal(value, int(schema["parameters"]["scale"]))
    if name == "VariableScaleDecimal":
        return decimal(value["value"], value["scale"])
    if name == "Date":
        return (EPOCH + datetime.timedelta(days=value)).date()
    if name in TIMESTAMPS:
        return EPOCH + datetime.timedelta(microseconds=value * TIMESTAMPS[name])
    if name in TIMES:
        return clock(value * TIMES[name])
    return base64.b64decode(value) if schema["type"] == "bytes" else value


def rows(bootstrap: str, topic: str) -> list[Row]:
    """The last row of each key. Only Debezium's kinds of event may be in the topic."""
    table: dict[str, Row] = {}
    for key, value in records(bootstrap, topic):
        event = value and value["payload"]
        assert not event or event["op"] in ("r", "c", "u", "d", "t"), event
        assert not event or "ottla" not in json.dumps(value["schema"]), value["schema"]
        if event and event["op"] == "t":
            table.clear()
        elif event and event["op"] != "d":
            (after,) = (it for it in value["schema"]["fields"] if it["field"] == "after")
            row = {it["field"]: decode(it, event["after"][it["field"]]) for it in after["fields"]}
            table[json.dumps(key["payload"])] = row
        else:
            table.pop(json.dumps(key["payload"]), None)
    return list(table.values())
