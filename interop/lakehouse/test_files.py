"""Readers skip files, row groups and dictionaries by what Ottla wrote about them, and must not lose a row by it."""

import datetime
import json
import math
import operator
from decimal import Decimal

import pytest

from harness.eventually import eventually
from lake import Lake

OPERATORS = {"=": operator.eq, ">=": operator.ge, "<=": operator.le}


def decimals(precision):
    highest = "9" * (precision - 2) + ".99"
    kind = {"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": 2}
    return kind, [Decimal(text) for text in (f"-{highest}", "-1.29", "-0.01", "1.28", "1.27", highest)]


#: Each pair of values gets a file, so every value is a bound. A fourth file has only nulls.
COLUMNS = {
    "whole": ("long", [-2**63 + 1, -1, -256, 255, 256, 2**63 - 1]),
    "fraction": ("double", [-2.5, -0.5, -1.5, 0.25, 1.5, 1024.0]),
    "text": ("string", ["", "a" * 17, "ä" * 100, "ä" * 15 + "\ud7ffz", "\uffee" * 17, "😀" * 17]),
    "due": ({"type": "int", "logicalType": "date"}, [datetime.date(1967 + n, 1, 1) for n in range(6)]),
    "small": decimals(9),
    "medium": decimals(18),
    "large": decimals(38),
}
#: Columns that are compared, but not filtered by each value.
OTHERS = {
    "odd": ("double", [1.0, math.nan, math.nan, math.nan, -0.0, math.inf]),
    "raw": ("bytes", [b"", b"\0" * 17, b"\x01" + b"\xff" * 99, b"\x01", b"\xff" * 99, b"\x80"]),
    "nested": ({"type": "map", "values": ["null", {"type": "array", "items": ["null", "int"]}]},
               [{}, {"a": None}, {"a": []}, {"a": [None]}, {"a": [1, None, 2], "b": [3]}, None]),
}
KINDS = {name: kind for name, (kind, _) in (COLUMNS | OTHERS).items()}


def edge_rows(count):
    columns = (COLUMNS | OTHERS).items()
    return [{"id": n, **{name: [*values, None][n % 7] for name, (_, values) in columns}} for n in range(count)]


def address(row):
    return {"key": str(row["id"]), "partition": row["id"] // 2 % 3}


def produce(lake, topic, columns, rows, settings=None):
    fields = [{"name": name, "type": ["null", kind]} for name, kind in {"id": "int", **columns}.items()]
    serialize = lake.avro(f"{topic}-value", {"type": "record", "name": "Row", "fields": fields})
    lake.create(topic, {"iceberg.enable": "false", **(settings or {})})
    lake.produce(topic, ({"value": serialize(row), **address(row)} for row in rows))
    lake.alter(topic, {"iceberg.enable": "true"})
    lake.wait_rows(f"kafka.{topic}", len(rows))


def assert_rows(judge, table, rows):
    found = sorted(judge.rows(table, columns=", ".join(rows[0])), key=lambda row: row["id"])
    # The text tells -0.0 from 0.0, and makes NaN equal to itself.
    assert [repr(row) for row in found] == [repr(row) for row in rows], judge


def check_bounds(lake, judges):
    rows = edge_rows(7)
    produce(lake, "edges", KINDS, rows, {"iceberg.partition.by": "truncate(2, id)"})
    filters = {}
    for name, (_, values) in COLUMNS.items():
        filters[f"{name} IS NULL"] = [6]
        for value, sign in zip(values, ("<=", "=", "=", ">=", "<=", ">="), strict=True):
            literal = f"'{value}'" if name in ("text", "due") else value
            filters[f"{name} {sign} {literal}"] = [n for n, it in enumerate(values) if OPERATORS[sign](it, value)]
    for judge in judges:
        assert_rows(judge, "kafka.edges", rows)
        # In SQL, NaN is above all numbers.
        own = {"odd IS NAN": [1, 2, 3]} if judge is lake.pyiceberg else {"odd > 5": [1, 2, 3, 5]}
        for where, expected in (filters | own).items():
            assert sorted(row["id"] for row in judge.rows("kafka.edges", where, "id")) == expected, (judge, where)
    table = lake.pyiceberg.table("kafka.edges")
    for where in ("whole > 255", "fraction < -2.0", "text < 'b'", "large > 2.00", "due > '1971-06-01'"):
        assert len(table.scan(where).plan_files()) == 1, where


def check_large_file(lake, judges):
    """The file has two row groups, and columns that outgrow their dictionaries."""
    rows = [{"id": n, "text": f"{n:0900}" if n % 50 else None, "few": f"kind {n % 3}",
             "large": Decimal(n - 6000).scaleb(-2)} for n in range(11_000)]
    produce(lake, "large", {"text": "string", "few": "string", "large": decimals(38)[0]}, rows)
    for judge in judges:
        assert_rows(judge, "kafka.large", rows)
        assert judge.rows("kafka.large", f"text = '{rows[-1]['text']}'", "id") == [{"id": 10_999}], judge


def check_names(lake, judges):
    """The first two names are equal once they are escaped for Parquet."""
    row = {"a-b": 1, "a_x2Db": 2, "1st": 3, "unit price": 4, "größe": 5}
    lake.create("names", {"iceberg.value.format": "json"})
    lake.produce("names", [{"value": json.dumps(row)}])
    lake.wait_rows("kafka.names", 1)
    for judge in judges:
        assert [{name: found[name] for name in row} for found in judge.rows("kafka.names")] == [row], judge


CHECKS = [check_bounds, check_large_file, check_names]


@pytest.mark.parametrize("check", CHECKS)
def test_in_a_directory(lake, check):
    check(lake, lake.judges)


def test_in_minio(stack, directory, minio):
    lake = Lake(stack, directory, minio=minio)
    check_large_file(lake, lake.judges)


@pytest.mark.parametrize("check", CHECKS)
def test_spark_in_a_directory(lake, spark, check):
    check(lake, [spark(lake.endpoint)])


def test_spark_in_minio(stack, directory, minio, spark):
    lake = Lake(stack, directory, minio=minio)
    check_large_file(lake, [spark(lake.endpoint)])


def test_a_file_of_spark_is_read_and_compacted(stack, directory, foreign, spark):
    lake = Lake(stack, directory, foreign=foreign)
    engine, rows = spark(lake.endpoint), edge_rows(3000)
    produce(lake, "edges", KINDS, rows, {"iceberg.mode": "upsert", "iceberg.key.format": "string"})
    engine.sql("CALL system.rewrite_data_files(table => 'kafka.edges', options => map('rewrite-all', 'true'))")

    def authors():
        tasks = lake.pyiceberg.table("kafka.edges").scan().plan_files()
        return {"Ottla" if "ottla" in task.file.file_path.rpartition("/")[2] else "Spark" for task in tasks}

    assert authors() == {"Spark"}
    lake.produce("edges", map(address, rows[::2]))
    eventually("the file that lost half of its rows is rewritten", authors, {"Ottla"})
    lake.wait_rows("kafka.edges", 1500)
    for judge in (*lake.judges, engine):
        assert_rows(judge, "kafka.edges", rows[1::2])
