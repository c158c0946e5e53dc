"""Tables and interactive readers apply a schema's rules for readers, and `ottla schema` names what a version breaks."""

import json
import subprocess
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import psycopg
import pytest

from harness import nodes
from harness.waiting import TIMEOUT_SECONDS, succeed, until
from lake import TABLE, Lake

SSN = {"name": "ssn", "type": "string", "default": ""}
CITY = {"name": "city", "type": "string", "default": ""}
SCHEMA = {"type": "record", "name": "Person", "fields": [SSN, CITY]}
MASK = {"name": "mask", "kind": "TRANSFORM", "type": "CEL_FIELD", "mode": "READ", "expr": "name == 'ssn' ; '***'"}
UNKNOWN = MASK | {"expr": "hash(value)"}
RULE = "has the rule 'mask'"


class Node:
    """A lake with a REST Proxy and both SQL ports."""

    def __init__(self, stack: ExitStack, directory: Path) -> None:
        self.proxy = f"http://127.0.0.1:{nodes.free_port()}"
        self.ksql = f"http://127.0.0.1:{nodes.free_port()}"
        self.console = f"http://127.0.0.1:{nodes.free_port()}"
        self.postgres = nodes.free_port()
        settings = {
            "rest.proxy.listeners": self.proxy,
            "ksql.listeners": self.ksql,
            "console.listeners": self.console,
            "sql.postgres.listener": f"127.0.0.1:{self.postgres}",
        }
        self.lake = Lake(stack, directory, settings)

    def connect(self) -> psycopg.Connection[Any]:
        return succeed(lambda: psycopg.connect(host="127.0.0.1", port=self.postgres, user="any", autocommit=True))

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        command = [nodes.Ottla.binary(), *words, "--server", self.lake.bootstrap]
        return subprocess.run(command, capture_output=True, text=True, check=False, timeout=TIMEOUT_SECONDS)


def register(lake: Lake, topic: str, *rules: dict[str, str], schema: object = SCHEMA) -> bytes:
    more = {"ruleSet": {"domainRules": rules}} if rules else {}
    return bytes(lake.register(f"{topic}-value", schema, **more))


def write(lake: Lake, topic: str, prefix: bytes) -> None:
    lake.produce(topic, [{"value": prefix + b"\x0csecret\x08Oslo"}])


def table_job(lake: Lake, topic: str) -> dict[str, Any]:
    jobs = json.loads(lake.ottla("job", "list", "--format", "json"))
    return next((job for job in jobs if job["name"] == topic), {})


def test_a_table_has_masked_rows_and_stops_at_a_rule_that_cannot_run(directory: Path, stack: ExitStack) -> None:
    lake = Lake(stack, directory)
    lake.create("people", {"iceberg.enable": "false"})
    write(lake, "people", register(lake, "people"))
    write(lake, "people", register(lake, "people", MASK))
    lake.alter("people", TABLE)
    lake.wait_rows("kafka.people", 2)
    write(lake, "people", register(lake, "people", UNKNOWN))
    until("the table stops", lambda: table_job(lake, "people").get("state") == "failed", 60)
    assert RULE in table_job(lake, "people")["reason"]
    register(lake, "people", MASK | {"doc": "runs again"})
    lake.ottla("table", "resume", "people")
    lake.wait_rows("kafka.people", 3)
    rows = lake.pyiceberg.table("kafka.people").scan().to_arrow().to_pylist()
    assert [(row["ssn"], row["city"]) for row in rows] == [("***", "Oslo")] * 3


def post(url: str, body: object, media_type: str = "application/vnd.kafka.v2+json") -> str:
    request = urllib.request.Request(url, json.dumps(body).encode(), {"Content-Type": media_type})
    with nodes.HTTP.open(request, timeout=TIMEOUT_SECONDS) as response:
        return str(response.read().decode())


def rest_consumer(node: Node) -> str:
    consumer = f"{node.proxy}/consumers/g/instances/c"
    post(f"{node.proxy}/consumers/g", {"name": "c", "format": "avro", "auto.offset.reset": "earliest"})
    post(f"{consumer}/subscription", {"topics": ["people"]})

    def poll() -> Any:
        headers = {"Accept": "application/vnd.kafka.avro.v2+json"}
        with nodes.HTTP.open(urllib.request.Request(f"{consumer}/records", None, headers)) as response:
            return json.load(response)

    return str(until("a record", poll))


def record_read(node: Node) -> str:
    return node.run("record", "read", "people").stdout


def select(node: Node) -> str:
    with node.connect() as sql:
        assert sql.execute("SELECT count(*) FROM people WHERE ssn = 'secret'").fetchall() == [(0,)]
        return str(sql.execute("SELECT * FROM people").fetchall())


def view(node: Node) -> str:
    with node.connect() as sql:
        sql.execute("CREATE MATERIALIZED VIEW counts AS SELECT ssn, city, count(*) FROM people GROUP BY 1, 2")
        sql.execute("REFRESH MATERIALIZED VIEW counts")
        return str(sql.execute("SELECT * FROM counts").fetchall())


def ksql_query(node: Node) -> str:
    stream = "CREATE STREAM s WITH (KAFKA_TOPIC='people', VALUE_FORMAT='AVRO');"
    succeed(lambda: post(f"{node.ksql}/ksql", {"ksql": stream}, "application/json"))
    return post(f"{node.ksql}/query-stream", {"sql": "SELECT * FROM s;"}, "application/json")


def ksql_print(node: Node) -> str:
    statement = {"ksql": "PRINT 'people' FROM BEGINNING LIMIT 1;"}
    return str(succeed(lambda: post(f"{node.ksql}/query", statement, "application/json")))


READERS: list[Callable[[Node], str]] = [rest_consumer, record_read, select, view, ksql_query, ksql_print]


def test_readers_mask_a_record_that_is_older_than_the_rule(directory: Path, stack: ExitStack) -> None:
    node = Node(stack, directory)
    node.lake.create("people", {"iceberg.enable": "false"})
    write(node.lake, "people", register(node.lake, "people"))
    register(node.lake, "people", MASK)
    for read in READERS:
        output = read(node)
        assert "***" in output and "Oslo" in output and "secret" not in output, (read.__name__, output)
    assert "secret" in node.run("record", "read", "people", "--raw").stdout


def test_a_new_rule_masks_the_rows_that_sql_has_stored(directory: Path, stack: ExitStack) -> None:
    node = Node(stack, directory)
    node.lake.create("people", {"iceberg.enable": "false", "cleanup.policy": "compact"})
    node.lake.produce("people", [{"key": b"1", "value": register(node.lake, "people") + b"\x0csecret\x08Oslo"}])
    sql = node.connect()
    sql.execute("""CREATE TABLE people (id int PRIMARY KEY, ssn text, city text)
        WITH (topic = 'people', format = 'avro', key_format = 'json')""")
    queries = ["SELECT ssn, city FROM people", "SELECT ssn, city FROM people WHERE id = 1"]
    assert [sql.execute(it.encode()).fetchall() for it in queries] == [[("secret", "Oslo")]] * 2
    register(node.lake, "people", MASK)
    for query in queries:
        until(query, lambda query=query: sql.execute(query.encode()).fetchall() == [("***", "Oslo")], 60)


def test_readers_stop_at_a_rule_that_cannot_run(directory: Path, stack: ExitStack) -> None:
    node = Node(stack, directory)
    node.lake.create("people", {"iceberg.enable": "false"})
    write(node.lake, "people", register(node.lake, "people", UNKNOWN))
    read = node.run("record", "read", "people")
    assert (read.returncode, read.stdout) == (1, "") and RULE in read.stderr
    with node.connect() as sql, pytest.raises(psycopg.Error, match=RULE):
        sql.execute("SELECT * FROM people")


def test_an_update_does_not_store_masked_values(directory: Path, stack: ExitStack) -> None:
    node = Node(stack, directory)
    with node.connect() as sql:
        sql.execute("CREATE TABLE staff (id int PRIMARY KEY, ssn text, city text) WITH (format = 'avro')")
        sql.execute("INSERT INTO staff VALUES (1, 'secret', 'Oslo')")
        schema = json.loads(node.run("schema", "show", "staff-value").stdout)
        register(node.lake, "staff", MASK, schema=schema)
        until("the mask applies", lambda: sql.execute("SELECT ssn FROM staff").fetchall() == [("***",)], 30)
        for statement in [
            "UPDATE staff SET city = 'Bergen'",
            "INSERT INTO staff VALUES (1, '', 'Bergen') ON CONFLICT (id) DO UPDATE SET city = excluded.city",
        ]:
            with pytest.raises(psycopg.errors.FeatureNotSupported, match="rule for readers"):
                sql.execute(statement)
        assert sql.execute("DELETE FROM staff").rowcount == 1


def test_an_agent_gets_a_masked_record_or_none(directory: Path, stack: ExitStack) -> None:
    node = Node(stack, directory)
    for topic, rule, expected in [("masked", MASK, "***"), ("blocked", UNKNOWN, RULE)]:
        node.lake.create(topic, {"iceberg.enable": "false"})
        write(node.lake, topic, register(node.lake, topic, rule))
        for tool, arguments in [
            ("read_records", {"topic": topic}),
            ("query_sql", {"sql": f"SELECT ssn FROM {topic}"}),
            ("query_sql", {"sql": f"PRINT {topic} FROM BEGINNING LIMIT 1;", "dialect": "ksql"}),
        ]:
            call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": tool, "arguments": arguments}}
            headers = {"Content-Type": "application/json"}
            request = urllib.request.Request(f"{node.console}/mcp", json.dumps(call).encode(), headers)
            with nodes.HTTP.open(request, timeout=TIMEOUT_SECONDS) as response:
                text = response.read().decode()
            assert expected in text and "secret" not in text, (arguments, text)


def test_a_registration_stops_at_the_jobs_that_it_breaks(directory: Path, stack: ExitStack) -> None:
    node = Node(stack, directory)
    node.lake.create("people")
    write(node.lake, "people", register(node.lake, "people"))
    node.lake.wait_rows("kafka.people", 1)
    with node.connect() as sql:
        for name, column in [("cities", "city"), ("numbers", "ssn")]:
            sql.execute(f"CREATE MATERIALIZED VIEW {name} AS SELECT {column}, count(*) FROM people GROUP BY 1")
            sql.execute(f"REFRESH MATERIALIZED VIEW {name}")
            sql.execute(f"CREATE VIEW plain_{name} AS SELECT count(*) FROM people WHERE {column} <> ''")

    def run(command: str, field: dict[str, object], *more: str) -> tuple[int, list[str]]:
        file = directory / "new.avsc"
        file.write_text(json.dumps(SCHEMA | {"fields": [SSN, field]}))
        done = node.run("schema", command, "people-value", "--schema", str(file), *more)
        return done.returncode, [line.strip() for line in (done.stdout + done.stderr).splitlines()]

    town: dict[str, object] = {**CITY, "name": "town"}
    views = ["view cities", "view plain_cities"]
    removed = [f"{job}: the schema removes field city" for job in ("table people", *views)]
    assert run("check", town) == (1, ["breaks jobs", *removed])
    renamed = [f"{view}: the schema renames field city to town" for view in views]
    assert run("check", town | {"aliases": ["city"]}) == (1, ["breaks jobs", *renamed])
    assert run("check", {**CITY, "doc": "where the person lives"}) == (0, ["compatible"])
    status, lines = run("create", town)
    assert (status, lines[:3]) == (1, removed) and "--force" in lines[3]
    assert len(json.loads(node.run("schema", "list", "people-value", "--format", "json").stdout)) == 1
    assert run("create", town, "--force")[0] == 0
