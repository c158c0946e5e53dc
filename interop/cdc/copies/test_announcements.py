"""The event that brings a table's columns to its targets changes no row, and stands in nobody's way."""

import pytest
from copy_rig import Rig
from copy_state import stopped_source

from harness.eventually import eventually
from harness.waiting import until

pytestmark = pytest.mark.requires("PostgreSQL")

SECONDS = 40


@pytest.mark.parametrize(("narrow", "wide"), [("int", "bigint"), ("numeric(9,2)", "numeric(50,2)")])
def test_a_wider_key_stays_after_the_delete_of_an_old_row(rig: Rig, narrow: str, wide: str) -> None:
    rig.source(f"CREATE TABLE users (id {narrow} PRIMARY KEY, n int); INSERT INTO users VALUES (1, 1), (2, 2)")
    rig.create()
    rig.copy(f"create house {rig.source.url} {rig.clickhouse.url}")
    for name in ("shop", "house"):
        rig.cluster.connectors("PATCH", f"{name}.source/config", {"status.update.interval.ms": "300"})
    # The sweep's deletes, which have the narrow keys, are the last records of the topic.
    rig.source(f"ALTER TABLE users ALTER id TYPE {wide}; TRUNCATE users; INSERT INTO users VALUES (3, 3)")
    rig.equal("users", seconds=SECONDS)
    rows = "SELECT * EXCEPT (id, _version, _ottla_deleted) FROM default.users FINAL"
    eventually("ClickHouse", lambda: rig.clickhouse.query(rows), [{"n": 3}], SECONDS)
    rig.source("ALTER TABLE users ADD a int DEFAULT 7")
    rig.equal("users", seconds=SECONDS)
    eventually("ClickHouse", lambda: rig.clickhouse.query(rows), [{"n": 3, "a": 7}], SECONDS)
    key_type = "SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'users'::regclass"
    assert rig.target(f"{key_type} AND attname = 'id'") == [(wide,)]


def avro_settings(rig: Rig, parts: str) -> dict[str, str | None]:
    options = {"": "io.confluent.connect.avro.AvroConverter", ".replace.null.with.default": None,
               ".schema.registry.url": rig.cluster.listeners["schema.registry.listeners"]}
    return {f"{part}.converter{name}": value for part in parts.split() for name, value in options.items()}


@pytest.mark.parametrize("parts", ["key value", "value"])
def test_the_converters_of_an_empty_table_can_change(rig: Rig, parts: str) -> None:
    rig.source("CREATE TABLE users (id int PRIMARY KEY, n int)")
    rig.create("--event-format json")
    rig.cluster.connectors("PATCH", "shop.source/config", {"status.update.interval.ms": "300"})
    rig.equal("users")
    rig.source("ALTER TABLE users ADD a int")
    eventually("the new column", lambda: rig.target("SELECT a FROM users"), [], SECONDS)
    avro = avro_settings(rig, parts)
    with stopped_source(rig):
        rig.cluster.connectors("PATCH", "shop.source/config", avro)
        rig.cluster.connectors("PUT", "shop.sink/stop")
        rig.cluster.connectors("PATCH", "shop.sink/config", avro)
        # The sink reads the announcements again, which are JSON.
        rig.cluster.connectors("DELETE", "shop.sink/offsets")
        rig.cluster.connectors("PUT", "shop.sink/resume")
    for statement in ("ALTER TABLE users ADD b int", "INSERT INTO users (id) VALUES (1), (2)",
                      "TRUNCATE users; INSERT INTO users (id) VALUES (3)"):
        rig.source(statement)
        rig.equal("users", seconds=SECONDS)
    assert rig.status()["problems"] == []


def test_the_formats_of_an_empty_iceberg_table_can_change(rig: Rig) -> None:
    rig.source("CREATE TABLE users (id int PRIMARY KEY, n int)")
    rig.copy(f"create shop {rig.source.url} iceberg --event-format json")
    eventually("the empty table", lambda: rig.iceberg_rows("shop.users"), [], SECONDS)
    configure = "config set topic shop.public.users iceberg.commit.interval.ms=1000"
    with stopped_source(rig):
        rig.cluster.connectors("PATCH", "shop.source/config", avro_settings(rig, "key value"))
        rig.cluster.ottla(f"{configure} iceberg.key.format=registry iceberg.value.format=registry")
    rig.source("INSERT INTO users VALUES (1, 1), (2, 2); DELETE FROM users WHERE id = 1")
    eventually("the rows", lambda: rig.iceberg_rows("shop.users"), [{"id": 2, "n": 2}], SECONDS)
    assert rig.status()["problems"] == []
    # The table has stored the new formats with its first rows.
    rig.cluster.ottla(f"{configure} iceberg.value.format=json")
    until("the table stops", lambda: "was created with registry" in str(rig.cluster.rows("job list")), SECONDS)
