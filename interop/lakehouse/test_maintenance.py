"""Partitioning and maintenance, as the readers see them."""

import json
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import PurePath

from harness.eventually import eventually
from lake import Lake

SCHEMA = {"type": "record", "name": "Sale", "fields": [
    {"name": "id", "type": "long"},
    {"name": "region", "type": ["null", "string"]},
    {"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}},
    {"name": "sold", "type": {"type": "long", "logicalType": "timestamp-micros"}},
]}
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
SPECS = ["region, day(sold)", "bucket(4, id), truncate(2, region), month(sold)", "price, hour(sold)",
         "bucket(3, region), bucket(5, price), year(sold), truncate(10, id)", "none"]
#: The records are from 1970, so the first retention check would delete them.
EVENTS = {"iceberg.value.format": "json", "iceberg.snapshot.retention.ms": 1000, "retention.ms": -1}
FILTERS = {
    "true": lambda row: True,
    "id = 17": lambda row: row["id"] == 17,
    "id >= 41": lambda row: row["id"] >= 41,
    "region = 'süd'": lambda row: row["region"] == "süd",
    "region IS NULL": lambda row: row["region"] is None,
    "price = -1.29": lambda row: row["price"] == Decimal("-1.29"),
    "sold < '1970-01-01T00:00:00+00:00'": lambda row: row["sold"] < EPOCH,
    "sold >= '1970-01-01T00:00:00+00:00'": lambda row: row["sold"] >= EPOCH,
}


def sale(number):
    return {"id": number, "region": [None, "süd", "north"][number % 3], "price": Decimal("1.29") * (number % 4 - 1),
            "sold": EPOCH + timedelta(hours=13 * (number % 5 - 2))}


def ids(judge, table, where="true"):
    return sorted(row["id"] for row in judge.rows(table, where, "id"))


def check_partition_evolution(lake, judges):
    serialize, rows = lake.avro("sales-value", SCHEMA), []
    lake.create("sales", {"iceberg.partition.by": SPECS[0]})
    for spec in SPECS:
        lake.alter("sales", {"iceberg.partition.by": spec})
        rows += [sale(len(rows) + index) for index in range(12)]
        lake.produce("sales", [{"value": serialize(row)} for row in rows[-12:]])
        lake.wait_rows("kafka.sales", len(rows))
    tasks = lake.pyiceberg.table("kafka.sales").scan().plan_files()
    assert {task.file.spec_id for task in tasks} == set(range(len(SPECS)))
    for judge in judges:
        for where, matches in FILTERS.items():
            assert ids(judge, "kafka.sales", where) == [row["id"] for row in rows if matches(row)], (judge, where)


def test_filters_find_their_rows_in_every_partition_spec(lake):
    check_partition_evolution(lake, lake.judges)


def append(lake, numbers, deleted=0):
    """Makes one commit of three rows for each number."""
    for number in numbers:
        lake.produce("events", [{"value": json.dumps({"id": 3 * number + it}), "partition": it, "timestamp": 1}
                                for it in range(3)])
        lake.wait_rows("kafka.events", 3 * number + 3 - deleted)


def named_files(table):
    named = {table.metadata_location, *(entry.metadata_file for entry in table.metadata.metadata_log)}
    for snapshot in table.snapshots():
        named.add(snapshot.manifest_list)
        for manifest in snapshot.manifests(table.io):
            if manifest.manifest_path not in named:
                named.add(manifest.manifest_path)
                named.update(entry.data_file.file_path for entry in manifest.fetch_manifest_entry(table.io))
    return {PurePath(location).name for location in named}


def test_files_are_compacted_and_only_unused_ones_deleted(lake, directory):
    lake.create("events", EVENTS)
    append(lake, [0])
    [first] = directory.rglob("ottla-*.parquet")
    first.with_name(f"ottla-{first.name.split('-')[1]}-1000-0.parquet").write_text("an old orphan")
    first.with_name("other.parquet").write_text("another program's file")
    lake.restart()
    append(lake, range(1, 21))

    def difference():
        stored = {path.name for path in first.parents[1].glob("*data/*")}
        return stored ^ named_files(lake.pyiceberg.table("kafka.events"))

    eventually("the snapshots", lambda: len(lake.pyiceberg.table("kafka.events").snapshots()), 10)
    eventually("the files that are unused or missing", difference, {"other.parquet"})
    assert not first.exists()
    assert len(lake.pyiceberg.table("kafka.events").scan().plan_files()) < 10
    for judge in lake.judges:
        assert ids(judge, "kafka.events") == list(range(63)), judge
        assert ids(judge, "kafka.events", "id = 4") == [4], judge


def test_spark_filters_every_partition_spec_of_a_foreign_catalog(stack, directory, foreign, spark):
    lake = Lake(stack, directory, foreign=foreign)
    check_partition_evolution(lake, [spark(lake.endpoint)])


def test_files_and_manifests_of_spark_are_compacted_in_a_foreign_catalog(stack, directory, foreign, spark):
    lake = Lake(stack, directory, foreign=foreign)
    engine = spark(lake.endpoint)
    lake.create("events", EVENTS)
    append(lake, range(3))
    engine.sql("ALTER TABLE kafka.events CREATE TAG audit")
    engine.sql("ALTER TABLE kafka.events SET TBLPROPERTIES ('write.delete.mode' = 'merge-on-read')")
    engine.sql("CALL system.rewrite_manifests('kafka.events')")
    engine.sql("CALL system.rewrite_data_files(table => 'kafka.events', options => map('rewrite-all', 'true'))")
    engine.sql("DELETE FROM kafka.events WHERE id < 4")
    append(lake, range(3, 16), deleted=4)
    eventually("the snapshots", lambda: len(lake.pyiceberg.table("kafka.events").snapshots()), 11)
    assert engine.rows("kafka.events.delete_files", columns="file_path") == []
    assert ids(engine, "kafka.events VERSION AS OF 'audit'") == list(range(9))
    for judge in [engine, *lake.judges]:
        assert ids(judge, "kafka.events") == list(range(4, 48)), judge
