"""A new copy writes Avro that any consumer reads, and its targets get the source's names and types."""

import io
import json
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import fastavro
import pytest
from confluent_kafka import Consumer, Message, TopicPartition
from copy_rig import Rig
from copy_state import state
from test_fidelity import expect_same

from harness.eventually import eventually
from harness.waiting import TIMEOUT_SECONDS, until

pytestmark = pytest.mark.requires("PostgreSQL")

SECONDS = 60
ODD = '''CREATE TABLE "2024 größen" ("a b" int PRIMARY KEY, a_u0020b text, "1st" numeric(9,2) DEFAULT 1.5, "数" date);
    INSERT INTO "2024 größen" VALUES (1, 'one', NULL, '2024-02-29')'''


def messages(rig: Rig, topic: str) -> list[Message]:
    settings = {"bootstrap.servers": rig.cluster.node.bootstrap, "group.id": "test", "enable.partition.eof": True}
    with closing(Consumer(settings)) as consumer:
        consumer.assign([TopicPartition(topic, 0, -2)])
        found = []
        while not (message := consumer.poll(TIMEOUT_SECONDS)).error():
            found.append(message)
        return found


def registry(rig: Rig, path: str, method: str = "GET", body: object = None) -> Any:
    return rig.cluster.http("schema.registry", method, path, body)


def events(rig: Rig, topic: str) -> list[Any]:
    """Decodes the values with an Avro library that has nothing to do with Ottla."""
    schemas, found = {}, []
    for value in filter(None, (it.value() for it in messages(rig, topic))):
        assert value[0] == 0
        if (number := int.from_bytes(value[1:5])) not in schemas:
            schemas[number] = fastavro.parse_schema(json.loads(registry(rig, f"/schemas/ids/{number}")["schema"]))
        found.append(fastavro.schemaless_reader(data := io.BytesIO(value[5:]), schemas[number]))
        assert not data.read()
    return found


def test_a_consumer_reads_loaded_rows_and_changes(rig: Rig):
    rig.source("""CREATE TABLE users (id int PRIMARY KEY, name text);
        INSERT INTO users SELECT i, CASE WHEN i % 3 > 0 THEN 'user ' || i END FROM generate_series(1, 3000) i""")
    assert "JSON" not in rig.create()
    assert rig.status()["event_format"] == "avro"
    rig.source("UPDATE users SET name = 'ann' WHERE id = 1; DELETE FROM users WHERE id = 2")
    rig.equal("users")
    *loaded, update, delete = events(rig, "shop.public.users")
    assert sorted((it["after"]["id"], it["after"]["name"]) for it in loaded) == [
        (at, f"user {at}" if at % 3 else None) for at in range(1, 3001)]
    assert {(it["op"], it["before"], it["source"]["table"]) for it in loaded} == {("r", None, "users")}
    assert (update["op"], update["after"]) == ("u", {"id": 1, "name": "ann"})
    assert (delete["op"], delete["before"]["id"], delete["after"]) == ("d", 2, None)
    # Compaction compares the keys' bytes.
    keys = [it.key() for it in messages(rig, "shop.public.users")]
    assert {json.loads(it)["payload"]["id"] for it in keys} == set(range(1, 3001)) and len(set(keys)) == 3000


def test_names_that_avro_forbids_reach_every_target(rig: Rig):
    rig.source(ODD)
    rig.create()
    rig.copy(f"create house {rig.source.url} {rig.clickhouse.url}")
    rig.copy(f"create lake {rig.source.url} iceberg")
    expect_same(rig.source, rig.target, '"2024 größen"')
    names = ["a b", "a_u0020b", "1st", "数"]
    shop, house, lake = (rig.status(name)["tables"][0] for name in ("shop", "house", "lake"))
    (event,) = events(rig, shop["topic"])
    assert list(event["after"]) == ["a_u0020b_", "a_u0020b", "_u0031st", "_u6570"]
    table = house["target"].partition(".")[2].strip("`")
    (row,) = rig.clickhouse.query(f"SELECT * EXCEPT (_version, _ottla_deleted) FROM `{table}` FINAL")
    assert row == dict(zip(names, (1, "one", None, "2024-02-29"), strict=True))
    eventually("Iceberg's columns", lambda: [list(it) for it in rig.iceberg_rows(lake["target"])], [names], SECONDS)
    with rig.cluster.sql() as sql:
        found = sql.execute(f'SELECT * FROM "{shop["topic"]}"')
        assert [it.name for it in found.description] == names
        assert found.fetchall() == rig.source('TABLE "2024 größen"')


def test_no_migration_is_refused_but_by_the_subjects_own_level(rig: Rig):
    rig.source("CREATE TABLE users (id int PRIMARY KEY, n int NOT NULL); INSERT INTO users VALUES (1, 1)")
    registry(rig, "/config", "PUT", {"compatibility": "FULL_TRANSITIVE"})
    rig.create()
    for at, migration in enumerate(("ALTER n TYPE text", "RENAME n TO m", "ALTER m TYPE int USING m::int"), 2):
        rig.source(f"ALTER TABLE users {migration}; INSERT INTO users VALUES ({at}, '{at}')")
        rig.equal("users", seconds=SECONDS)
    assert rig.status()["problems"] == []

    level = "/config/shop.public.users-value"
    registry(rig, level, "PUT", {"compatibility": "BACKWARD"})
    rig.source("ALTER TABLE users ALTER m TYPE text; INSERT INTO users VALUES (9, 'nine')")
    until("the table has failed", lambda: state(rig, "users")[0] == "failed", SECONDS)
    registry(rig, level, "DELETE")
    rig.equal("users", seconds=2 * SECONDS)


def test_json_stays_json(rig: Rig):
    rig.source("CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users VALUES (1)")
    rig.create("--event-format json")
    rig.create()
    assert "needs a new copy" in rig.create("--event-format avro", fails=True)
    rig.source("INSERT INTO users VALUES (2)")
    rig.equal("users")
    values = [json.loads(it.value()) for it in messages(rig, "shop.public.users")]
    assert [it["payload"]["after"] for it in values] == [{"id": 1}, {"id": 2}]
    assert rig.status()["event_format"] == "json" and registry(rig, "/subjects") == []


def test_a_registry_that_takes_no_schemas_means_json(rig: Rig):
    rig.source("CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users VALUES (1)")
    registry(rig, "/mode", "PUT", {"mode": "READONLY"})
    assert "READONLY" in rig.create("--event-format avro", fails=True)
    assert "events are JSON" in rig.create()
    rig.equal("users")


def test_a_node_without_a_registry_writes_json(stack: ExitStack, directory: Path, binary: Path):
    rig = Rig(stack, directory, {})
    rig.cluster.node.settings["schema.registry.listeners"] = " "
    rig.restart_node()
    rig.source("CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users VALUES (1)")
    assert "has no Schema Registry" in rig.create()
    rig.equal("users")


def test_subjects_go_with_their_topics(rig: Rig):
    rig.source("CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY)")
    rig.source("INSERT INTO a VALUES (1); INSERT INTO b VALUES (1)")
    rig.create()
    assert registry(rig, "/subjects") == ["shop.public.a-value", "shop.public.b-value"]
    number = registry(rig, "/subjects/shop.public.a-value/versions/latest")["id"]
    rig.copy("alter shop --exclude-table b --delete-data")
    assert registry(rig, "/subjects") == ["shop.public.a-value"]
    rig.copy("delete shop --yes")
    assert registry(rig, "/subjects") == []
    # A topic in the trash stays readable.
    assert "Envelope" in registry(rig, f"/schemas/ids/{number}")["schema"]
    rig.target("DROP TABLE a")
    rig.source("ALTER TABLE a ADD n int NOT NULL DEFAULT 3")
    rig.create()
    rig.equal("a")


def test_the_topic_is_no_larger_than_the_table(rig: Rig):
    rig.source("""CREATE TABLE users (id bigint PRIMARY KEY, name text, seen timestamptz, score numeric(9,2));
        INSERT INTO users SELECT i, md5(i::text), now() - i * interval '1.1 s', i / 7.0
        FROM generate_series(1, 20000) i""")
    rig.create()
    stored = sum(it.stat().st_size for it in rig.cluster.node.folder.glob("data/shop.public.users-0/*.log"))
    assert 0 < stored <= rig.source("SELECT pg_relation_size('users')")[0][0]
