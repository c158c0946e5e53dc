"""What the tests of tables and topics share: a table with every type, and plain Kafka clients."""

from collections.abc import Iterable
from typing import Any

import psycopg
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from standard_node import Connection, StandardNode

from harness.local_cluster import ottla

KINDS = """(id int PRIMARY KEY, small smallint, big bigint, flag boolean, f4 real, f8 float8, n numeric,
  price numeric(7, 2), word text, raw bytea, u uuid, doc jsonb, d date, t time, ts timestamp, tz timestamptz,
  span interval, numbers int[], words text[])"""
FILL_KINDS = r"""INSERT INTO kinds VALUES
  (1, -32768, 9223372036854775807, true, 0.1, 1e-300, 1.500, -12.5, 'é "q"', '\x00ff',
   'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '{"a": [1.50, null]}', '2024-02-29', '04:05:06.000007',
   '2024-02-03 04:05:06.789012', '2024-02-03 04:05:06.000001+05:30', '14 mons -3 days 25:00:00.000001',
   '{1,2}', '{"a,b",""}')"""
FILL_EXTREMES = """INSERT INTO kinds (id, f4, f8, n, doc, d, ts, tz, numbers) VALUES
  (2, 'NaN', '-Infinity', 1e-40, 'null', 'infinity', '-infinity', 'infinity', '{NULL}');
  INSERT INTO kinds (id) VALUES (3)"""


def outcome(connection: Connection, statement: str) -> Any:
    """The SQLSTATE of a statement, or its tag, its columns' names and types, and its sorted rows as text."""
    try:
        cursor = connection.execute(statement.encode())
    except psycopg.Error as error:
        print(statement, error)
        return error.sqlstate
    result = cursor.pgresult
    assert result is not None
    rows = [[result.get_value(row, at) for at in range(result.nfields)] for row in range(result.ntuples)]
    return cursor.statusmessage, [(it.name, it.type_code) for it in cursor.description or []], sorted(rows, key=repr)


def create_topic(node: StandardNode, topic: str, policy: str = "delete", partitions: int = 1) -> None:
    ottla("kafka-topics", "--bootstrap-server", node.bootstrap, "--create", "--topic", topic,
          "--partitions", partitions, "--config", f"cleanup.policy={policy}")


def produce(node: StandardNode, topic: str, records: Iterable[tuple[Any, Any]]) -> None:
    """Writes keys and values with librdkafka's partitioner, which is not Java's."""
    producer = Producer({"bootstrap.servers": node.bootstrap})
    for key, value in records:
        producer.produce(topic, value, key)
    assert producer.flush(30) == 0


def consume(node: StandardNode, topic: str, count: int, partitions: int = 1) -> list[Any]:
    consumer = Consumer({"bootstrap.servers": node.bootstrap, "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for index in range(partitions)])
    records = consumer.consume(count, 30)
    consumer.close()
    assert len(records) == count
    return list(records)
