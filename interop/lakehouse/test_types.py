"""While the schemas of generated records change, standard SQL on the topic and DuckDB on the table equal a model."""

import json
import os
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from decimal import Decimal
from pathlib import Path
from random import Random
from typing import Any

import psycopg
import pytest
from confluent_kafka.admin import AdminClient, ConfigResource

from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.servers import LOOPBACK
from lake import TABLE, Lake

FIRST_SEED = int(os.environ.get("SEEDS_FROM", "0"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("SEEDS", "1")))
Row = dict[str, Any]
Serializer = Callable[[Row], bytes]


class Engines:
    """A node with standard SQL and Iceberg."""

    def __init__(self, stack: ExitStack, directory: Path) -> None:
        address, url = f"{LOOPBACK}:{nodes.free_port()}", f"http://{LOOPBACK}:{nodes.free_port()}"
        self.lake = Lake(stack, directory, {"sql.postgres.listener": address, "ksql.listeners": url})
        self.sql = stack.enter_context(psycopg.connect(f"postgresql://ann@{address}", autocommit=True))

    def expect(self, query: str, relation: str, topic: str, rows: Sequence[tuple[Any, ...]]) -> None:
        """The query has `{}` for its table."""

        def table() -> list[tuple[Any, ...]]:
            return [tuple(it.values()) for it in self.lake.duckdb.sql(query.format(f"lake.kafka.{topic}")).to_pylist()]

        eventually(f"DuckDB on {topic}", table, list(rows))
        eventually(f"SQL on {topic}", lambda: self.sql.execute(query.format(relation)).fetchall(), list(rows))

    def types(self, topic: str) -> dict[str, str]:
        fields = self.lake.pyiceberg.table(f"kafka.{topic}").schema().fields
        return {it.name: str(it.field_type) for it in fields if not it.name.startswith("_")}


def plain_json(lake: Lake, subject: str, is_new: bool) -> Serializer:
    return lambda row: json.dumps(row).encode()


def json_schema(lake: Lake, subject: str, is_new: bool) -> Serializer:
    types = {"region": "string", "price": "integer"} | ({"price": "number", "items": "integer"} if is_new else {})
    schema = {"type": "object", "properties": {name: {"type": it} for name, it in types.items()}}
    prefix = lake.register(subject, schema, "JSON")
    return lambda row: prefix + json.dumps(row).encode()


def avro_of(lake: Lake, subject: str, price: object, is_new: bool) -> Serializer:
    types = {"region": "string", "price": price} | ({"items": "int"} if is_new else {})
    fields = [{"name": name, "type": it} for name, it in types.items()]
    return lake.avro(subject, {"type": "record", "name": "Sale", "fields": fields})


def avro(lake: Lake, subject: str, is_new: bool) -> Serializer:
    return avro_of(lake, subject, "double" if is_new else "int", is_new)


def avro_decimal(lake: Lake, subject: str, is_new: bool) -> Serializer:
    digits = {"precision": 12, "scale": 4} if is_new else {"precision": 9, "scale": 2}
    serialize = avro_of(lake, subject, {"type": "bytes", "logicalType": "decimal", **digits}, is_new)
    return lambda row: serialize(row | {"price": Decimal(row["price"])})


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def protobuf(lake: Lake, subject: str, is_new: bool) -> Serializer:
    fields = "uint64 price = 2; int32 items = 3;" if is_new else "int32 price = 2;"
    prefix = lake.register(subject, f'syntax = "proto3"; message Sale {{ string region = 1; {fields} }}', "PROTOBUF")

    def serialize(row: Row) -> bytes:
        region, items = str(row["region"]).encode(), b"\x18" + varint(row["items"]) if is_new else b""
        return prefix + b"\0\x0a" + varint(len(region)) + region + b"\x10" + varint(row["price"]) + items

    return serialize


#: By topic: the format, the length of the prefix that its records lack, and the last type of `price`.
TOPICS = {
    "plain": (plain_json, 0, "double"),
    "described": (json_schema, 0, "double"),
    "described_bare": (json_schema, 5, "double"),
    "avro_double": (avro, 0, "double"),
    "avro_decimal": (avro_decimal, 0, "decimal(12, 4)"),
    "messages": (protobuf, 0, "decimal(20, 0)"),
    "messages_bare": (protobuf, 6, "decimal(20, 0)"),
}
TOTALS = """SELECT region, count(*) AS n, sum(price) AS total, max(price) AS top, coalesce(sum(items), 0) AS pieces
            FROM {} GROUP BY region ORDER BY region"""


def draw(random: Random, is_new: bool, has_fractions: bool) -> Row:
    """Quarters add up exactly in a double."""
    row: Row = {"region": random.choice(["asia", "eu", "us"]), "price": random.randrange(10**6)}
    if is_new:
        row |= {"items": random.randrange(9), "price": row["price"] / 4 if has_fractions else row["price"] << 20}
    return row


def totals(rows: list[Row]) -> list[tuple[Any, ...]]:
    groups = {name: [it for it in rows if it["region"] == name] for name in sorted({it["region"] for it in rows})}
    return [(name, len(group), sum(it["price"] for it in group), max(it["price"] for it in group),
             sum(it.get("items", 0) for it in group)) for name, group in groups.items()]


@pytest.mark.parametrize("seed", SEEDS)
def test_sql_and_the_table_equal_a_model(stack: ExitStack, directory: Path, seed: int) -> None:
    engines, random = Engines(stack, directory), Random(seed)
    lake = engines.lake
    for topic, (kind, cut, price) in TOPICS.items():
        lake.create(topic)
        rows: list[Row] = []
        serializers: dict[bool, Serializer] = {}
        # The table has rows of the old version before old and new producers run together.
        for versions in ([False] * random.randrange(1, 150), [True, False, True] * 20):
            serializers[versions[0]] = kind(lake, f"{topic}-value", versions[0])
            drawn = [draw(random, it, kind is not protobuf) for it in versions]
            lake.produce(topic, [{"value": serializers["items" in it](it)[cut:]} for it in drawn])
            rows += drawn
            lake.wait_rows(f"kafka.{topic}", len(rows))
        engines.expect(TOTALS, topic, topic, totals(rows))
        types = engines.types(topic)
        assert (sorted(types), types["price"]) == (["items", "price", "region"], price), topic


def test_create_table_gives_its_types(stack: ExitStack, directory: Path) -> None:
    engines = Engines(stack, directory)
    lake = engines.lake
    lake.create("sales")
    lake.produce("sales", [{"value": '{"price": 0.1, "sold": 1767225600}'}])
    lake.wait_rows("kafka.sales", 1)
    engines.sql.execute("""CREATE TABLE declared (price numeric(9,2), sold timestamptz)
                           WITH (topic = 'sales', timestamp_unit = 'seconds')""")
    eventually("the types", lambda: engines.types("sales"), {"price": "decimal(9, 2)", "sold": "timestamptz"})
    lake.alter("sales", {"iceberg.partition.by": "day(sold)"})
    lake.produce("sales", [{"value": '{"price": "0.195", "sold": "2026-01-01T01:00:00+01:00"}'}])
    query = "SELECT sum(price) FROM {} WHERE sold = '2026-01-01 00:00:00+00'"
    engines.expect(query, "declared", "sales", [(Decimal("0.30"),)])


def test_create_table_may_come_first_and_keeps_chosen_types(stack: ExitStack, directory: Path) -> None:
    engines = Engines(stack, directory)
    lake, price = engines.lake, Decimal("12345678901234567.89")
    admin = AdminClient({"bootstrap.servers": lake.bootstrap})
    notices: list[str] = []
    engines.sql.add_notice_handler(lambda it: notices.append(str(it.message_primary)))

    def columns() -> list[tuple[str, bool]]:
        topic = ConfigResource("topic", "plain")
        entries = admin.describe_configs([topic])[topic].result().values()
        return [(it.value, bool(it.is_default)) for it in entries if it.name == "iceberg.columns"]

    ottla("kafka-topics", "--bootstrap-server", lake.bootstrap, "--create", "--topic", "plain")
    engines.sql.execute("CREATE TABLE mistaken (price int) WITH (topic = 'plain')")
    eventually("a default", columns, [("price int", True)])
    engines.sql.execute("DROP TABLE mistaken")
    eventually("no types", columns, [])
    engines.sql.execute("CREATE TABLE over_plain (price numeric(30,2)) WITH (topic = 'plain')")
    assert not any("iceberg" in it for it in notices), notices
    lake.produce("plain", [{"value": f'{{"price": {price}}}'}])
    replaced = ConfigResource("topic", "plain", set_config={name: str(it) for name, it in TABLE.items()})
    admin.alter_configs([replaced])[replaced].result()
    lake.wait_rows("kafka.plain", 1)
    engines.expect("SELECT price FROM {}", "over_plain", "plain", [(price,)])

    lake.create("chosen", {"iceberg.columns": "n long"})
    engines.sql.execute("CREATE TABLE over_chosen (n int, id numeric) WITH (topic = 'chosen')")
    assert any('topic chosen, set iceberg.columns="n int"' in it for it in notices), notices


def test_an_empty_topic_with_subjects_has_its_table(lake: Lake) -> None:
    keys = lake.avro("t-key", {"type": "record", "name": "Region", "fields": [{"name": "region", "type": "string"}]})
    values, row = avro(lake, "t-value", False), {"region": "eu", "price": 1}
    lake.create("t", {"cleanup.policy": "compact"})
    eventually("the empty table", lambda: lake.pyiceberg.rows("kafka.t"), [])
    lake.produce("t", [{"key": keys(row), "value": values(row)}] * 2)
    eventually("the row", lambda: lake.duckdb.rows("kafka.t", columns="region, price"), [row])
    assert lake.pyiceberg.table("kafka.t").schema().identifier_field_names() == {"region"}
