"""Topics as relations: those of real CDC, and those of Confluent's Python serializers."""

import datetime
import json
import uuid
from decimal import Decimal

import httpx
import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from ksql_api import Ksql
from standard_node import connect, sqlstate
from table_support import FILL_EXTREMES, FILL_KINDS, KINDS, consume, create_topic, outcome, produce

from harness.databases import PostgresSource
from harness.eventually import eventually
from harness.servers import started

JSON = "org.apache.kafka.connect.json.JsonConverter"
CONVERTERS = {
    "avro": {"": "io.confluent.connect.avro.AvroConverter"},
    "json_sr": {"": "io.confluent.connect.json.JsonSchemaConverter"},
    "protobuf": {"": "io.confluent.connect.protobuf.ProtobufConverter", ".optional.for.nullables": "true"},
    "json": {"": JSON, ".schemas.enable": "true"},
    "plain": {"": JSON, ".schemas.enable": "false"},
}
MOMENT = datetime.datetime(2024, 2, 3, 4, 5, 6, 789012, datetime.UTC)
VALUE = SerializationContext("events", "value")


@pytest.fixture
def registry(node, sql):
    return SchemaRegistryClient({"url": node.urls["schema.registry"]})


def run_connector(node, config, converter):
    settings = dict(CONVERTERS[converter])
    if settings[""] != JSON:
        settings[".schema.registry.url"] = node.urls["schema.registry"]
    config |= {f"{part}.converter{name}": value for part in ("key", "value") for name, value in settings.items()}
    response = httpx.put(f"{node.urls['connect']}/connectors/c/config", json=config, timeout=60, trust_env=False)
    assert response.is_success, response.text


def record(name, **fields):
    return {"type": "record", "name": name, "fields": [{"name": it, "type": ty} for it, ty in fields.items()]}


@pytest.mark.requires("PostgreSQL")
@pytest.mark.parametrize("converter", CONVERTERS)
def test_change_events_are_the_databases_rows(node, sql, directory, stack, converter):
    server = started(stack, PostgresSource(directory / "postgres"))
    database = connect(server.port, options="-c timezone=UTC")
    # The connector drops the trailing zeros of a numeric without a scale.
    database.execute(f"""CREATE TABLE kinds {KINDS}; {FILL_KINDS}; UPDATE kinds SET n = 1.125;
        CREATE TABLE pairs ("Note" text, b text, a bigint, PRIMARY KEY (a, b));
        INSERT INTO pairs SELECT 'n', 'b', g FROM generate_series(1, 9) g;
        CREATE TABLE keyless (a bigint); ALTER TABLE keyless REPLICA IDENTITY FULL;
        INSERT INTO keyless VALUES (1), (1)""")
    config = {"topic.creation.default.partitions": "3", "topic.creation.default.replication.factor": "1",
              "interval.handling.mode": "string"}
    run_connector(node, server.connector("shop", node.bootstrap) | config, converter)

    def follows(rest, prefix="shop.public."):
        tag, columns, rows = outcome(database, f"SELECT * FROM {rest}")
        if converter == "plain" and (prefix or rest == "pairs"):
            # Without a schema, a bigint is inferred as numeric.
            columns = [(name, 1700 if oid == 20 else oid) for name, oid in columns]
        eventually(rest, lambda: outcome(sql, f"SELECT * FROM {prefix}{rest}"), (tag, columns, rows), 30)

    follows("pairs")
    follows("keyless")
    sql.execute("CREATE MATERIALIZED VIEW inserts AS SELECT * FROM shop.public.keyless")
    sql.execute("CREATE MATERIALIZED VIEW recent WITH (retention_ms = 86400000) AS SELECT * FROM inserts")
    sql.execute("CREATE MATERIALIZED VIEW pairs AS SELECT * FROM shop.public.pairs")
    if converter != "protobuf":  # Its arrays have no NULL.
        database.execute(FILL_EXTREMES)
    database.execute("""DELETE FROM pairs WHERE a < 3; UPDATE pairs SET a = 20, "Note" = NULL WHERE a = 3""")
    follows("pairs", "")
    follows("pairs WHERE a IN (1, 20) AND b = 'b'")
    if converter not in ("plain", "protobuf"):
        follows("kinds")
    sql.execute(f"CREATE TABLE kinds {KINDS} WITH (topic = 'shop.public.kinds')")
    follows("kinds", "")
    assert sqlstate(sql, "DELETE FROM kinds")
    assert sqlstate(sql, "CREATE TABLE half (a bigint PRIMARY KEY) WITH (topic = 'shop.public.pairs')") == "42P16"

    database.execute("CREATE TABLE notes (id bigint PRIMARY KEY, body text); INSERT INTO notes VALUES (1, 'a')")
    follows("notes")
    sql.execute("CREATE TABLE notes (id bigint PRIMARY KEY, body text) WITH (topic = 'shop.public.notes')")
    database.execute("ALTER TABLE notes RENAME body TO renamed; INSERT INTO notes VALUES (2, 'b')")
    follows("notes WHERE id = 2")
    assert sqlstate(sql, "SELECT body FROM notes") == "22000"
    assert sorted(sql.execute("SELECT id FROM notes")) == [(1,), (2,)]


@pytest.mark.requires("PostgreSQL")
def test_a_sink_connector_copies_an_avro_table(node, sql, postgres, oracle, registry):
    oracle.execute(f"CREATE TABLE kinds {KINDS}")
    for statement in (f"CREATE TABLE kinds {KINDS} WITH (format = 'avro')", FILL_KINDS,
                      "INSERT INTO kinds (id) VALUES (2), (3)", "DELETE FROM kinds WHERE id = 2"):
        sql.execute(statement)
    run_connector(node, {
        "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": "kinds",
        "connection.url": f"jdbc:postgresql://127.0.0.1:{postgres.port}/postgres", "connection.username": "postgres",
        "connection.password": "unused", "insert.mode": "upsert", "delete.enabled": "true",
        "primary.key.mode": "record_key",
    }, "avro")
    eventually("the copy", lambda: outcome(oracle, "SELECT * FROM kinds"), outcome(sql, "SELECT * FROM kinds"), 30)
    row = AvroDeserializer(registry)(consume(node, "kinds", 1)[0].value(), SerializationContext("kinds", "value"))
    assert (row["price"], row["ts"]) == (Decimal("-12.50"), MOMENT.replace(tzinfo=None))


def test_avro(node, sql, registry):
    values = AvroSerializer(registry, json.dumps(record(
        "Event", userId={"type": "string", "logicalType": "uuid"},
        at={"type": "long", "logicalType": "timestamp-micros"},
        PRICE={"type": "bytes", "logicalType": "decimal", "precision": 5, "scale": 2},
        tags={"type": "map", "values": "int"}, address=record("Address", city="string"),
    )))
    keys = AvroSerializer(registry, json.dumps(record("Key", id="int")))
    row = {"userId": uuid.UUID(int=7), "at": MOMENT, "PRICE": Decimal("1.50"),
           "tags": {"a": 1}, "address": {"city": "X"}}
    one, two = (keys({"id": it}, SerializationContext("events", "key")) for it in (1, 2))
    create_topic(node, "events", "compact")
    value = values(row, VALUE)
    query = 'SELECT (_key).id, "userId", at, price, tags, (address).city, _offset FROM events'
    assert sql.execute(query).fetchall() == []
    produce(node, "events", [(one, value), (two, value), (one, value), (two, None)])
    assert sql.execute(query).fetchall() == [(1, row["userId"], MOMENT, row["PRICE"], {"a": 1}, "X", 2)]
    assert sqlstate(sql, "CREATE TABLE t (id int PRIMARY KEY, prize numeric) WITH (topic = 'events')") == "42703"
    sql.execute("""CREATE TABLE t (id int PRIMARY KEY, userid uuid, at timestamptz, price numeric, tags jsonb,
                   address jsonb) WITH (topic = 'events')""")
    assert sqlstate(sql, "UPDATE t SET price = 1.005") == "22000"
    sql.execute("UPDATE t SET id = 2")
    assert [(it.key(), it.value()) for it in consume(node, "events", 6)[4:]] == [(one, None), (two, value)]


def test_a_stray_record_does_not_hide_the_schema(node, sql, registry):
    value = AvroSerializer(registry, json.dumps(record("Event", n="int")))({"n": 1}, VALUE)
    produce(node, "events", [(None, value), (None, "hello")])
    assert sqlstate(sql, "SELECT n FROM events") == "22000"
    sql.execute("CREATE MATERIALIZED VIEW total WITH (dead_letter_topic = 'strays') AS SELECT sum(n) FROM events")
    assert sql.execute("SELECT * FROM total").fetchall() == [(1,)]
    assert Ksql(node).query("SELECT n FROM `events` LIMIT 1;")[0] == ["N"]


def test_protobuf(node, sql, registry):
    file = descriptor_pb2.FileDescriptorProto(name="event.proto", syntax="proto3")
    file.message_type.add(name="Other").field.add(name="other", number=1, type="TYPE_BOOL", label="LABEL_OPTIONAL")
    fields = file.message_type.add(name="Event").field
    fields.add(name="id", number=1, type="TYPE_INT64", label="LABEL_OPTIONAL")
    fields.add(name="tags", number=2, type="TYPE_STRING", label="LABEL_REPEATED")
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    event = message_factory.GetMessageClass(pool.FindMessageTypeByName("Event"))
    produce(node, "events", [((7).to_bytes(8), ProtobufSerializer(event, registry)(event(id=1, tags=["a"]), VALUE))])
    assert sql.execute("SELECT _key, * FROM events").fetchall() == [(7, 1, ["a"])]


def test_json_schema(node, sql, registry):
    properties = {"id": {"type": "integer"}, "name": {"type": ["string", "null"]}, "rest": {"type": "object"}}
    write = JSONSerializer(json.dumps({"title": "Event", "type": "object", "properties": properties}), registry)
    produce(node, "events", [(None, write(it, VALUE)) for it in ({"id": 1, "name": "a", "rest": {"x": 1}}, {"id": 2})])
    assert sql.execute("SELECT id, name, rest FROM events").fetchall() == [(1, "a", {"x": 1}), (2, None, None)]


def test_json_without_a_schema(node, sql):
    create_topic(node, "events")
    assert sqlstate(sql, "SELECT * FROM events") == "42P01"
    produce(node, "events", [("k", '{"n": 1, "_key": {"a": 1}}'), (None, '{"n": 1.10, "At": 1500}')])
    rows = [("k", 1, {"a": 1}, None), (None, Decimal("1.10"), None, 1500)]
    assert sql.execute("SELECT __key, * FROM events").fetchall() == rows
    sql.execute("CREATE TABLE t (at timestamptz) WITH (topic = 'events')")
    assert sql.execute("SELECT max(at)::text FROM t").fetchall() == [("1970-01-01 00:00:01.5+00",)]
    for options in ("topic = 'events', format = 'avro'", "format = 'xml'", "partitions = 0", "colour = 1"):
        assert sqlstate(sql, f"CREATE TABLE u (n int) WITH ({options})") == "22023"
    sql.execute("CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM events")
    produce(node, "events", [(None, '{"other": true}')] * 100)
    node.stop()
    sql = node.start().connect()
    sql.execute("REFRESH MATERIALIZED VIEW total")
    assert sql.execute("SELECT * FROM total").fetchall() == [(Decimal("2.10"),)]


def test_a_row_stays_in_the_partition_that_its_producer_chose(node, sql):
    create_topic(node, "events", "compact", 4)
    produce(node, "events", [(f"user{n}", json.dumps({"n": n})) for n in range(10)])
    sql.execute("CREATE TABLE t (name text PRIMARY KEY, n int) WITH (topic = 'events')")
    assert sql.execute("DELETE FROM t WHERE n > 0").rowcount == 9
    sql.execute("UPDATE t SET n = 5 WHERE name = 'user0'")
    assert sql.execute("SELECT _key, n FROM events").fetchall() == [("user0", 5)]
    assert len({(it.key(), it.partition()) for it in consume(node, "events", 20, 4)}) == 10
