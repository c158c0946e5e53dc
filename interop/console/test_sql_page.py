"""The SQL page's sources: declarations of topics, and a large cluster with logins but without Schema Registry."""

import json
import os
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from secured import PASSWORD, Site

from harness import browser, nodes

FREE = "http://127.0.0.1:0"
RECORD = {"type": "record", "name": "Row", "fields": [{"name": "from", "type": "long"}]}
AVRO = ("AVRO", json.dumps(RECORD), '{"from": 7}')
#: Keys and values by topic. A tuple has the type of a schema, the schema, and the data.
TOPICS = {
    "avro": ("k", AVRO),
    "avro.key": (AVRO, AVRO),
    "avro-key": (("AVRO", '"int"', "3"), ("AVRO", '"string"', '"bare"')),
    "protobuf": (
        ("PROTOBUF", 'syntax = "proto3"; message Key { int32 id = 1; }', '{"id": 1}'),
        ("PROTOBUF", 'syntax = "proto3"; message Row { string name = 1; }', '{"name": "Ann"}'),
    ),
    "2024": ("k", ("JSON", '{"type": "object", "properties": {"n": {"type": "integer"}}}', '{"n": 1}')),
    "select": ('{"id": 1}', '{"a`b": "it\'s", "rowkey": 2, "geo": {"the city": "Ulm"}, "tags": [1.5]}'),
    "text": ("k", "not JSON"),
}


def test_a_declared_stream_has_the_rows_of_its_topic(stack: ExitStack, directory: Path) -> None:
    site = Site(stack, directory, {"ksql.listeners": FREE, "schema.registry.listeners": FREE})

    def data(subject, part):
        if isinstance(part, str):
            return {"text": part}
        registered = site.call(f"registry/subjects/{subject}/versions", {"schemaType": part[0], "schema": part[1]})
        return {"schema": {"id": registered["id"], "json": part[2]}}

    def run(sql):
        return site.call("sql/statements", {"sql": sql, "dialect": "ksql"})["output"]

    def describe(topic, key, value):
        site.ottla("topic", "create", topic)
        record = {"key": data(f"{topic}-key", key), "value": data(f"{topic}-value", value)}
        site.call(f"topics/{topic}/records", record)
        return site.call(f"sql/topics/{topic}")

    for topic, record in TOPICS.items():
        described, rows = describe(topic, *record), run(f"SELECT * FROM `{topic}`;")
        assert sum("row" in line for line in rows) == 1
        run(described["declaration"])
        [stream] = [source for source in site.call("sql")["sources"] if source["topic"] == topic]
        assert stream["columns"] == described["columns"]
        assert run(f"SELECT * FROM `{stream['name']}`;") == rows
    run(describe("windows", "k", '{"windowStart": 1, "n": 2}')["declaration"])
    assert describe("clash", *[TOPICS["protobuf"][0]] * 2)["declaration"] is None
    for start in ["CREATE TABLE plain", "CREATE SOURCE TABLE served"]:
        run(f"{start} (k STRING PRIMARY KEY, v STRING) WITH (KAFKA_TOPIC='text', FORMAT='KAFKA');")
    assert [source["name"] for source in site.call("sql")["sources"] if source["is_materialized"]] == ["SERVED"]
    status, text = site.send("sql/topics/absent")
    assert status == 400 and "absent does not exist" in text


@pytest.mark.requires("node", "npm", "Chromium")
def test_many_topics_and_few_permissions(stack: ExitStack, directory: Path) -> None:
    site = Site(stack, directory / "node", {"ksql.listeners": FREE})
    admin = AdminClient({"bootstrap.servers": site.node.bootstrap})
    names = ["salaries", "secrets", *(f"sensor-{number:04}" for number in range(3000))]
    for created in admin.create_topics([NewTopic(name, 1) for name in names]).values():
        created.result()
    for topic in ["salaries", "sensor-2999"]:
        site.ottla("record", "write", topic, '{"unit": "kelvin"}')
    site.allow("ann", "Read", "--topic", "sensor-", "--resource-pattern-type", "prefixed")
    site.allow("ann", "Describe", "--topic", "salaries")
    site.add_user("ann")
    site.add_user("bob")
    shots = nodes.fresh(nodes.CACHE / "console" / "shots" / "sql")
    shots.mkdir(parents=True)
    programs = browser.copy_with_packages(Path(__file__).parent, directory / "programs")
    command = ["node", programs / "sql-sources.mjs", site.url, shots, PASSWORD]
    subprocess.run(command, env=os.environ | {"CHROMIUM": browser.chromium()}, check=True)
