"""Generated schemas with evolution and edge values: every reader returns the produced rows, also with filters.

The readers are PyIceberg, DuckDB and Spark. SEEDS is the number of generated schemas, from the seed SEEDS_FROM.
"""

import json
import math
import operator
import os
from datetime import UTC, date, datetime
from decimal import Decimal

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.serialization import SerializationContext

from generated import Avro, JsonSchema, PlainJson, Protobuf
from harness.eventually import eventually
from harness.waiting import succeed
from judges import PyIceberg

LANGUAGES = [Avro, Protobuf, JsonSchema, PlainJson]
FIRST_SEED = int(os.environ.get("SEEDS_FROM", "0"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("SEEDS", "1")))
OPERATORS = {"=": operator.eq, "<": operator.lt, ">=": operator.ge}


def exact(value, judge):
    """Makes NaN equal to itself, and tells -0.0 from 0.0 and 1 from 1.0."""
    # PyIceberg rebuilds a list or map of structs from its offsets, which makes a null one empty.
    if isinstance(judge, PyIceberg) and value in ([], {}):
        value = None
    if isinstance(value, dict):
        return {name: exact(it, judge) for name, it in value.items()}
    if isinstance(value, list):
        return [exact(it, judge) for it in value]
    return type(value).__name__, repr(value) if isinstance(value, float) else value


def fill(lake, topic, language):
    """Commits version 1, and then both versions mixed. Version 2 has its schema ID in a header."""
    succeed(lambda: lake.call_registry("PUT", "/config", {"compatibility": "NONE"}))
    lake.create(topic, {"iceberg.value.format": "json"} if isinstance(language, PlainJson) else {})
    registry = SchemaRegistryClient({"url": lake.registry})
    serializers = {1: language.serializer(registry, 1, {}),
                   2: language.serializer(registry, 2, {"schema.id.serializer": header_schema_id_serializer})}
    rows = []
    for versions in ([1] * 12, [2, 2, 1] * 12):
        records = []
        for version in versions:
            number, context = len(rows), SerializationContext(topic, "value", [("h", None), ("h", b"\xff")])
            sent, row = language.draw(language.root, version)
            value = serializers[version](sent | {"id": number}, context)
            # A few rows for each day, so that the files have different bounds.
            second, key = 1 + number * 14_400, "k" if number % 2 else None
            records.append({"key": key, "value": value, "partition": number % 3, "timestamp": second * 1000,
                            "headers": context.headers})
            kafka = {"partition": number % 3, "offset": number // 3, "timestamp": datetime.fromtimestamp(second, UTC),
                     "key": key, "headers": [{"key": name, "value": it} for name, it in context.headers]}
            rest = {"_rest": None} if isinstance(language, PlainJson) else {}
            rows.append(row | rest | {"id": number, "_kafka": kafka, "_timestamp": kafka["timestamp"]})
        lake.produce(topic, records)
        lake.wait_rows(f"kafka.{topic}", len(rows))
    return rows


def literal(value):
    """Returns what all readers parse as this value, if there is such a text."""
    if isinstance(value, date):
        return f"'{value.isoformat()}'"
    if isinstance(value, str):
        return None if "\\" in value else f"'{value}'"
    if isinstance(value, float):
        return str(value) if value in (1.5, -2.5) else None
    return str(value) if type(value) in (int, Decimal) else None


def filters(rows, random):
    """Yields a condition for each column that can have one, and the IDs that match it."""
    for column in rows[0]:
        present = {row["id"]: row[column] for row in rows if row[column] is not None}
        if not (usable := [it for it in present.values() if literal(it)]):
            continue
        # The readers disagree on whether NaN is greater than a number.
        has_nan = any(isinstance(it, float) and math.isnan(it) for it in present.values())
        value, sign = random.choice(usable), random.choice(["=", "<"] if has_nan else [*OPERATORS])
        # For a file from before a widening, PyIceberg takes a comparison beyond its range as true even of nulls.
        where = f"{column} {sign} {literal(value)} AND {column} IS NOT NULL"
        yield where, [at for at, it in present.items() if OPERATORS[sign](it, value)]
        if random.random() < 0.2:
            yield f"{column} IS NULL", [row["id"] for row in rows if row[column] is None]
    yield "_kafka.timestamp >= '1970-01-08T00:00:00+00:00'", list(range(42, len(rows)))


def check(judges, table, rows, random):
    conditions = list(filters(rows, random))
    for judge in judges:
        found = sorted(judge.rows(table), key=lambda row: row["id"])
        for got, expected in zip(found, rows, strict=True):
            assert exact(got, judge) == exact(expected, judge), judge
        for where, ids in conditions:
            assert sorted(row["id"] for row in judge.rows(table, where, "id")) == ids, (judge, where)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("kind", LANGUAGES)
def test_generated_records(lake, kind, seed):
    language = kind(seed)
    check(lake.judges, "kafka.t", fill(lake, "t", language), language.random)


@pytest.mark.parametrize("kind", LANGUAGES)
def test_generated_records_in_spark(lake, spark, kind):
    language = kind(100)
    check([spark(lake.endpoint)], "kafka.t", fill(lake, "t", language), language.random)


def check_awkward_json(lake, judges):
    lake.create("t", {"iceberg.value.format": "json"})
    names = {"a": "a", "A": "A_2", "_kafka": "_kafka_2", "_file": "_file_2", "x.y": "x_y", "": "_", "1 ä-b": "1 ä-b"}
    values = [{name: number for number, name in enumerate(names)}, {"a": 1.5, "A": 2, "big": 2**64}, [1]]
    lake.produce("t", [{"value": it, "partition": 0} for it in [*map(json.dumps, values), "{"]])
    lake.wait_rows("kafka.t", 3)
    lake.wait_rows("kafka.t_errors", 1)
    for judge in judges:
        rows = sorted(judge.rows("kafka.t"), key=lambda row: row.pop("_kafka")["offset"])
        assert all(row.pop("_timestamp") for row in rows)
        assert [{name: it for name, it in row.items() if it is not None} for row in rows] == [
            {name: number for number, name in enumerate(names.values())},
            {"a": 1.5, "A_2": 2, "big": "18446744073709551616"}, {"_rest": "[1]"}], judge
        [bad] = judge.rows("kafka.t_errors")
        assert (bad["value"], bad["_kafka"]["offset"]) == (b"{", 3) and "value cannot be decoded" in bad["reason"]


def test_awkward_json(lake):
    check_awkward_json(lake, lake.judges)


def test_awkward_json_in_spark(lake, spark):
    check_awkward_json(lake, [spark(lake.endpoint)])


def test_a_schema_in_a_context_with_a_reference(lake):
    lake.register("other-value", '"string"')
    lake.register(":.eu:part", {"type": "record", "name": "Part", "fields": [{"name": "n", "type": "int"}]})
    whole = {"type": "record", "name": "Whole", "fields": [{"name": "part", "type": "Part"}]}
    prefix = lake.register(":.eu:t-value", whole, references=[{"name": "Part", "subject": "part", "version": 1}])
    lake.create("t")
    lake.produce("t", [{"value": prefix + b"\x0e"}])
    eventually("the rows", lambda: lake.duckdb.rows("kafka.t", columns="part"), [{"part": {"n": 7}}])
