"""Jars use the built-in converters, without Confluent's, and the node says what runs where. One JVM starts."""

import functools
import json
import math
import shutil
import struct
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from histories.clusters import OneNode
from java_plugins import JSON, add_converter, install

from harness import jars
from harness.databases import PostgresSource
from harness.servers import output, started
from harness.waiting import Failure, expect, succeed, until

pytestmark = [pytest.mark.requires("PostgreSQL", "Apache Kafka"), pytest.mark.timeout(900)]

AVRO = "io.confluent.connect.avro.AvroConverter"
CONVERTERS = {
    "AVRO": AVRO,
    "JSON": "io.confluent.connect.json.JsonSchemaConverter",
    "PROTOBUF": "io.confluent.connect.protobuf.ProtobufConverter",
}
COPY_VALUE = "org.apache.iceberg.connect.transforms.CopyValue"
COPY = {
    "transforms": "copy", "transforms.copy.type": COPY_VALUE,
    "transforms.copy.source.field": "note", "transforms.copy.target.field": "original",
}
JAVA_SINK = {"connector.class": "FileStreamSink", "ottla.runtime": "java"}
COLUMNS = "id, note, price, ratio, day, at, image"
START_SECONDS = 400


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OneNode]:
    directory = tmp_path_factory.mktemp("java")
    with ExitStack() as stack, pytest.MonkeyPatch.context() as monkeypatch:
        settings = install(directory, monkeypatch)
        shutil.copytree(jars.debezium("postgres"), directory / "plugins/debezium")
        transforms = jars.plugin("org.apache.iceberg:iceberg-kafka-connect-transforms:1.10.1")
        shutil.copytree(transforms, directory / "plugins/iceberg")
        add_converter(directory, "io.apicurio.registry.utils.converter.AvroConverter")
        node = OneNode(stack, directory, settings)
        until("it has scanned", lambda: "example.Numbers" in connector(node, "list", "--available"), START_SECONDS)
        yield node


def connector(cluster: OneNode, *words: object) -> str:
    return output(cluster.node.binary(), "connector", *words, "--connect", cluster.listeners["connect.listeners"])


def with_file(cluster: OneNode, command: str, name: str, config: dict[str, str]) -> str:
    file = cluster.directory / f"{name}.json"
    file.write_text(json.dumps({"name": name, "config": config}))
    return connector(cluster, command, file)


def create(cluster: OneNode, name: str, config: dict[str, str]) -> str:
    """Repeats the request during a rebalance."""
    return succeed(lambda: with_file(cluster, "create", name, config), 60)


def wait_for_text(file: Path, text: str) -> None:
    until(f"{file.name} has {text}", lambda: file.exists() and text in file.read_text())


def test_debezium_writes_avro_for_the_built_in_jdbc_sink(cluster: OneNode, stack: ExitStack, directory: Path) -> None:
    database = started(stack, PostgresSource(directory / "postgres"))
    database.query(
        "CREATE TABLE orders (id int PRIMARY KEY, note text, price numeric(12, 3), ratio float8, day date,"
        " at timestamp, image bytea);"
        "CREATE TABLE copied (LIKE orders INCLUDING INDEXES, original text);"
        "INSERT INTO orders VALUES (1, 'grüß 🦦', -12345.678, 'NaN', '1969-12-31', '2024-02-29 01:02:03.456789',"
        " '\\x00ff'), (2, 'nulls', NULL, NULL, NULL, NULL, NULL)"
    )
    converters = {"key.converter": AVRO, "value.converter": AVRO}
    source = database.connector("shop", "") | converters | COPY | {
        "table.include.list": "public.orders", "provide.transaction.metadata": "false", "lsn.flush.mode": "manual",
        "converge.enabled": "true",
        "transforms": "row,copy", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
        "transforms.row.delete.tombstone.handling.mode": "tombstone",
    }
    cause = f"runtime: java, because transforms.copy.type is {COPY_VALUE}"
    ignored = "converge.enabled: has no effect in the Java worker"
    for said in (with_file(cluster, "test", "shop", source), create(cluster, "shop", source),
                 succeed(lambda: connector(cluster, "status", "shop"))):
        assert cause in said and said.count(ignored) == 1, said
    until("its job has the warning", lambda: ignored in cluster.ottla("job list --format json"))

    sink = converters | {
        "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": "shop.public.orders",
        "connection.url": f"jdbc:postgresql://{database.address}:{database.port}/postgres",
        "connection.username": "postgres", "connection.password": "unused", "collection.name.format": "copied",
        "insert.mode": "upsert", "primary.key.mode": "record_key", "delete.enabled": "true", "bach.size": "1",
    }
    assert "runtime: built-in" in create(cluster, "copy", sink)
    assert "did you mean batch.size" in succeed(lambda: connector(cluster, "status", "copy"))

    def compare() -> None:
        rows = f"SELECT {COLUMNS}, {{}} FROM {{}} ORDER BY id"
        found = database.query(rows.format("original", "copied"))
        expect(found == database.query(rows.format("note", "orders")), f"the copy has {found[:999]}")

    succeed(compare, START_SECONDS)
    database.query(
        "INSERT INTO orders SELECT n, md5(n::text), n / 7.0, 1.0 / n FROM generate_series(3, 2000) n;"
        "UPDATE orders SET note = note || '+' WHERE id % 3 = 0; DELETE FROM orders WHERE id % 10 = 0"
    )
    succeed(compare, START_SECONDS)
    schema = cluster.http("schema.registry", "GET", "/subjects/shop.public.orders-value/versions/latest")["schema"]
    assert json.loads(schema)["fields"][-1]["name"] == "original"

    # A config without the transform stays in the Java worker.
    plain = {name: value for name, value in source.items() if not name.startswith("transforms")}
    assert "runtime: java, because it was created there" in with_file(cluster, "test", "shop", plain)
    for name in ("shop", "copy"):
        cluster.connectors("DELETE", name)


def test_a_null_with_a_default_can_stay_null(cluster: OneNode, stack: ExitStack, directory: Path) -> None:
    database = started(stack, PostgresSource(directory / "postgres"))
    database.query("CREATE TABLE t (id int PRIMARY KEY, state text DEFAULT 'new'); INSERT INTO t VALUES (1, NULL)")
    for name, ignores, expected in (("kept", None, None), ("replaced", "false", "new")):
        create(cluster, name, database.connector(name, "") | JSON | {
            "ottla.runtime": "java", "snapshot.mode": "initial_only", "value.converter": AVRO,
        } | ({"value.converter.ignore.default.for.nullables": ignores} if ignores else {}))
        assert cluster.connectors("GET", f"{name}/config")["offset.mismatch.strategy"] == "trust_offset"
        read = f"record read {name}.public.t --format json"
        record = until("it has the row", functools.partial(cluster.ottla, read), tolerate=(Failure,))
        assert json.loads(json.loads(record)["value"])["after"] == {"id": 1, "state": expected}
        cluster.connectors("DELETE", name)

    # For Protobuf, a null value is a tombstone even if its schema has a default.
    create(cluster, "tombstone", database.connector("tombstone", "") | JSON | {
        "ottla.runtime": "java", "snapshot.mode": "initial_only", "value.converter": CONVERTERS["PROTOBUF"],
        "provide.transaction.metadata": "false", "transforms": "row,state",
        "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
        "transforms.row.replace.null.with.default": "false",
        "transforms.state.type": "org.apache.kafka.connect.transforms.ExtractField$Value",
        "transforms.state.field": "state", "transforms.state.replace.null.with.default": "false",
    })
    read = functools.partial(cluster.ottla, "record read tombstone.public.t --format json")
    assert json.loads(until("it has the row", read, tolerate=(Failure,)))["value"] is None
    cluster.connectors("DELETE", "tombstone")


def test_a_valid_record_that_cannot_reach_a_java_sink_is_not_skipped(cluster: OneNode, directory: Path) -> None:
    schema = {"schema": '"double"'}
    schema_id = cluster.http("schema.registry", "POST", "/subjects/nan-value/versions", schema)["id"]
    (directory / "nan").write_bytes(struct.pack(">bi", 0, schema_id) + struct.pack("<d", math.nan))
    cluster.ottla("topic create nan --partitions 1")
    cluster.ottla(f"record write nan --file {directory / 'nan'}")
    create(cluster, "nan", JSON | JAVA_SINK | {
        "value.converter": AVRO, "errors.tolerance": "all", "topics": "nan", "file": str(directory / "out"),
    })
    until("its task has failed", lambda: "has NaN" in json.dumps(cluster.connectors("GET", "nan/status")))
    cluster.connectors("DELETE", "nan")


@pytest.mark.parametrize("schema_type", CONVERTERS)
def test_both_runtimes_read_what_a_jar_writes(cluster: OneNode, directory: Path, schema_type: str) -> None:
    topic = f"numbers-{schema_type}"
    converters = JSON | {"value.converter": CONVERTERS[schema_type]}
    cluster.ottla(f"topic create {topic} --partitions 1")
    create(cluster, topic, converters | {
        "connector.class": "example.Numbers", "last": "3", "transforms": "route",
        "transforms.route.type": "org.apache.kafka.connect.transforms.RegexRouter",
        "transforms.route.regex": ".*", "transforms.route.replacement": topic,
    })
    for runtime, sink in (("java", JAVA_SINK), ("built-in", {"connector.class": "FileStreamSink"})):
        file = directory / runtime
        create(cluster, f"{topic}-{runtime}", converters | sink | {"topics": topic, "file": str(file)})
        wait_for_text(file, "Struct{note=1}\nStruct{note=2}\nStruct{note=3}\n")
    latest = cluster.http("schema.registry", "GET", f"/subjects/{topic}-value/versions/latest")
    assert latest.get("schemaType", "AVRO") == schema_type


@pytest.mark.parametrize(("name", "expected"), [
    ("AvroConverter", "from the jar"), ("Avro", "from the jar"), ("ProtobufConverter", "note"), ("JsonSchema", "note"),
])
def test_a_short_name_means_the_class_of_a_jar_first(cluster: OneNode, name: str, expected: str) -> None:
    topic = f"short-{name}"
    cluster.ottla(f"topic create {topic} --partitions 1")
    own_setting = {"value.converter.apicurio.registry.url": "unused"} if name.startswith("Avro") else {}
    said = create(cluster, topic, JSON | own_setting | {
        "connector.class": "example.Numbers", "last": "1", "value.converter": name, "transforms": "route",
        "transforms.route.type": "RegexRouter", "transforms.route.regex": ".*", "transforms.route.replacement": topic,
    })
    assert "warning" not in said
    until("it has written", lambda: expected in cluster.ottla(f"record read {topic}"))
    cluster.connectors("DELETE", topic)


def test_errors_tolerance_skips_only_a_bad_record(cluster: OneNode, directory: Path) -> None:
    tolerant = JSON | {"value.converter": AVRO, "errors.tolerance": "all"}
    cluster.ottla("topic create numbers --partitions 1")
    cluster.ottla("record write numbers no-avro")
    source = tolerant | {"connector.class": "example.Numbers", "last": "1"}
    create(cluster, "unregistered", source | {"value.converter.auto.register.schemas": "false"})
    task = until("its task has failed", lambda: [
        it for it in cluster.connectors("GET", "unregistered/status")["tasks"] if it["state"] == "FAILED"
    ])
    assert "Schema Registry" in task[0]["trace"]

    create(cluster, "registered", source)
    create(cluster, "tolerant", tolerant | JAVA_SINK | {"topics": "numbers", "file": str(directory / "out")})
    wait_for_text(directory / "out", "Struct{note=1}")


def test_an_error_about_a_class_names_the_next_step(cluster: OneNode, directory: Path) -> None:
    jdbc = {"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "topics": "t"}
    numbers = JSON | {"connector.class": "example.Numbers", "last": "1"}
    file = {"connector.class": "FileStreamSink", "topics": "t", "file": str(directory / "out")}
    script = {"transforms": "f", "transforms.f.type": "io.debezium.transforms.Filter"}
    for config, expected in (
        (jdbc | COPY, "JdbcSinkConnector is built in, but this connector runs in the Java worker, because transforms"),
        (jdbc | {"connection.url": "jdbc:sqlserver://db"}, "set ottla.runtime=java"),
        (file | script, "jar to plugin.path .* SqlTransform"),
        (numbers | script, "Filter is neither built in nor in a jar .* SqlTransform"),
        (numbers | {"value.converter": "a.Typo"}, "value.converter: a.Typo is neither built in nor in a jar"),
        (numbers | {"transforms": "s", "transforms.s.type": "SqlTransform"}, "because connector.class is example"),
    ):
        for command in ("test", "create"):
            with pytest.raises(Failure, match=expected):
                with_file(cluster, command, "wrong", config)
    with pytest.raises(Failure, match=r"FAIL settings: value\.converter\.rule\.executors"):
        with_file(cluster, "test", "wrong", numbers | {"value.converter": AVRO, "value.converter.rule.executors": "x"})
