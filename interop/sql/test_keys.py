"""Keys that another producer has spelled and partitioned."""

import json
import subprocess

import pytest
from confluent_kafka import Producer
from sql_harness import Api, SqlNode, eventually

IDS = range(40)


def produce(node: SqlNode, topic: str, records: list[tuple[str, object]]) -> None:
    """Writes with librdkafka's default partitioner, CRC-32."""
    producer = Producer({"bootstrap.servers": node.bootstrap})
    for key, value in records:
        producer.produce(topic, key=key, value=json.dumps(value))
    assert producer.flush(60) == 0


def declare(api: Api, source: str, columns: str, key_format: str = "KAFKA") -> None:
    formats = f"KEY_FORMAT='{key_format}', VALUE_FORMAT='JSON'"
    api.execute(f"CREATE {source} ({columns}) WITH (KAFKA_TOPIC='{source.split()[-1]}', PARTITIONS=4, {formats});")


@pytest.mark.parametrize(("key_format", "column", "probe", "spelling"), [
    ("JSON", "STRUCT<id INT>", "STRUCT(id := customer)", '{"id": %d}'),
    ("KAFKA", "STRING", "CAST(customer AS STRING)", "%d"),
], ids=["json", "kafka"])
def test_joins_find_every_match(node: SqlNode, key_format: str, column: str, probe: str, spelling: str) -> None:
    api = Api(node.url)
    declare(api, "TABLE customers", f"k {column} PRIMARY KEY, n INT", key_format)
    declare(api, "STREAM visits", f"k {column} KEY, n INT", key_format)
    declare(api, "STREAM orders", "customer INT", key_format)
    declare(api, "TABLE carts", "id STRING PRIMARY KEY, customer INT")
    api.execute(f"CREATE STREAM a AS SELECT k, customer, n FROM orders LEFT JOIN customers ON {probe} = k;")
    for topic in ("customers", "visits"):
        produce(node, topic, [(spelling % n, {"n": n}) for n in IDS])
    for topic in ("orders", "carts"):
        produce(node, topic, [(f"o{n}", {"customer": n}) for n in IDS])
    api.execute(f"CREATE TABLE b AS SELECT id, customer, n FROM carts LEFT JOIN customers ON {probe} = k;")
    api.execute(f"CREATE STREAM c AS SELECT k, customer, n FROM orders JOIN visits WITHIN 1 HOUR ON {probe} = k;")
    matches = [[n, n] for n in IDS]
    eventually(lambda: [sorted(api.rows(f"SELECT customer, n FROM {name};")) for name in "abc"], [matches] * 3)


def test_two_spellings_are_one_key(node: SqlNode) -> None:
    api = Api(node.url)
    declare(api, "SOURCE TABLE stock", "k STRUCT<id INT> PRIMARY KEY, n INT", "JSON")
    api.execute("CREATE STREAM moves (k STRUCT<id INT> KEY, n INT) WITH (KAFKA_TOPIC='stock', FORMAT='JSON');"
                "CREATE TABLE totals AS SELECT k, SUM(n) AS n FROM moves GROUP BY k;")
    produce(node, "stock", [(f'{{"id":{n}}}', {"n": 1}) for n in IDS])
    eventually(lambda: len(api.rows("SELECT * FROM stock;")), len(IDS))
    produce(node, "stock", [(f'{{"ID": {n}}}', {"n": 2}) for n in IDS])
    eventually(lambda: api.rows("SELECT n FROM totals;"), [[3]] * len(IDS))
    eventually(lambda: api.rows("SELECT n FROM stock;"), [[2]] * len(IDS))
    assert api.rows("SELECT n FROM stock WHERE k = STRUCT(id := 7);") == [[2]]


def test_print_shows_windowed_keys_and_protobuf(node: SqlNode) -> None:
    api = Api(node.url)
    declare(api, "STREAM pings", "host STRING KEY, ms INT")
    api.execute("CREATE TABLE counts WITH (VALUE_FORMAT='PROTOBUF', RETENTION_MS=-1) AS SELECT host, COUNT(*) AS n "
                "FROM pings WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY host;"
                "INSERT INTO pings (ROWTIME, host, ms) VALUES (1500, 'a', 1);")
    command = [node.binary(), "sql", node.url, "--dialect", "ksql", "-e", "PRINT COUNTS FROM BEGINNING LIMIT 1;"]
    assert "key: [a@1000/-], value: N: 1," in subprocess.check_output(command, text=True, timeout=60)
