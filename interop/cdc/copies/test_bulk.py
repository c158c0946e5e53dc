"""The JDBC sink writes many new rows with `COPY`, and the target ends as it would with statements."""

import contextlib
import json
import re
import socket
import socketserver
import threading

import pytest
from confluent_kafka import Producer
from copy_rig import Rig
from test_fidelity import FILM, SECONDS, TYPES, expect_same

from harness.eventually import eventually
from harness.servers import LOOPBACK
from harness.worker import count_committed

pytestmark = pytest.mark.requires("PostgreSQL")

ROWS = 1_500
NOTES = "CREATE TABLE notes (id int PRIMARY KEY, body text, data bytea)"


def insert_notes(rig: Rig, first: int) -> None:
    bodies = r"ARRAY[NULL, '', '\N', E'a\tb', E'\r\n\\.\n', '\', 'ä😀\"']"
    rig.source(f"""INSERT INTO notes SELECT i, ({bodies})[i % 7 + 1], int4send(i)
        FROM generate_series({first}, {first + ROWS - 1}) i""")


def server_log(rig: Rig) -> str:
    return rig.postgres.log.read_text(errors="replace")


def test_values_of_all_types_arrive_unchanged(rig: Rig):
    rig.source(f"{NOTES}; {TYPES}; {';'.join(FILM.format(code) for code in range(ROWS))}")
    insert_notes(rig, 1)
    rig.target("ALTER DATABASE target SET log_statement = 'mod'")
    rig.create()
    for table in ("notes", "films"):
        expect_same(rig.source, rig.target, table)
        assert f'COPY "public"."{table}"' in server_log(rig)
    assert "ERROR" not in server_log(rig)


def test_rows_that_the_target_has_are_replaced(rig: Rig):
    rig.source(f"{NOTES}; INSERT INTO notes VALUES (0)")
    rig.create()
    rig.target("INSERT INTO notes SELECT i, 'stray' FROM generate_series(100, 1500, 100) i")
    insert_notes(rig, 1)
    expect_same(rig.source, rig.target, "notes")
    assert "duplicate key" in server_log(rig)
    assert rig.status()["problems"] == []


def test_a_table_with_row_security_gets_upserts(rig: Rig):
    rig.source(f"{NOTES}; INSERT INTO notes VALUES (0)")
    rig.target("CREATE ROLE writer LOGIN; GRANT ALL ON DATABASE target TO writer; GRANT ALL ON SCHEMA public TO writer")
    rig.copy(f"create shop {rig.source.url} {rig.target.url_of('writer')}")
    rig.target("""ALTER TABLE notes ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
        CREATE POLICY everything ON notes USING (true)""")
    insert_notes(rig, 1)
    expect_same(rig.source, rig.target, "notes")
    assert "COPY" not in server_log(rig)


class RefusingCopy(socketserver.BaseRequestHandler):
    """Forwards a connection, but misspells the table of each `COPY`, which then fails before it reads."""

    def handle(self):
        with socket.create_connection((LOOPBACK, self.server.target_port)) as target:
            threading.Thread(target=forward, args=(target, self.request), daemon=True).start()
            forward(self.request, target)


def forward(source, destination):
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 20):
            destination.sendall(data.replace(b'COPY "public"."notes"', b'COPY "public"."NOTES"'))
    with contextlib.suppress(OSError):
        destination.shutdown(socket.SHUT_RDWR)


def test_a_target_that_refuses_copy_gets_upserts(rig: Rig):
    proxy = rig.stack.enter_context(socketserver.ThreadingTCPServer((LOOPBACK, 0), RefusingCopy))
    proxy.target_port = rig.postgres.port
    proxy.daemon_threads = True
    threading.Thread(target=proxy.serve_forever, daemon=True).start()
    rig.stack.callback(proxy.shutdown)
    rig.source(f"{NOTES}; INSERT INTO notes VALUES (0)")
    target = rig.target.url.replace(f":{rig.postgres.port}/", f":{proxy.server_address[1]}/")
    rig.copy(f"create shop {rig.source.url} {target}")
    insert_notes(rig, 1)
    expect_same(rig.source, rig.target, "notes")
    assert server_log(rig).count('relation "public.NOTES" does not exist') == 1


SIMPLE = {
    "bool": "true, false", "int2": "-32768, 32767", "int4": "-2147483648, 0", "int8": "9223372036854775807, -1",
    "float4": "'1e-45', '-0', 0.1, 'Infinity'", "float8": "'5e-324', '-0', 0.1, '-Infinity'",
    "text": "'', 'ä😀', E'\\\\N\\t'", "varchar(3)": "'a  ', ''", "char(3)": "'a', ''", "bytea": "'', '\\x00ff'",
    "json": """'{"b": 1,  "a": 2}', 'null'""", "jsonb": """'{"a": 1.50}', '"x"'""",
    "uuid": "'00000000-0000-0000-0000-000000000000', 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'",
    "numeric(20,5)": "0, -0.00001, 10000, 123456789012345.6789", "numeric(5,-2)": "1200, -100",
    "numeric": "0.000, -1e-30, 1e40, 10000.0001", "date": "'1999-12-31', '0044-03-15 BC', '9999-12-31'",
    "time": "'00:00', '23:59:59.999999'", "timestamp": "'1969-12-31 23:59:59.999999', '2262-04-12 00:00'",
    "timestamp(0)": "'2000-01-01 00:00:01'", "timestamptz": "'1883-11-18 12:00:00.5-07', '2038-01-19 03:14:08+00'",
}


def test_simple_types_arrive_unchanged_in_binary(rig: Rig):
    columns = ", ".join(f"c{at} {kind}" for at, kind in enumerate(SIMPLE))
    values = ", ".join(f"(ARRAY[{some}, NULL]::{kind}[])[i % 5 + 1]" for kind, some in SIMPLE.items())
    rig.source(f"""CREATE TABLE simple (id int PRIMARY KEY, {columns});
        INSERT INTO simple SELECT i, {values} FROM generate_series(1, {ROWS}) i""")
    rig.target("ALTER DATABASE target SET log_statement = 'mod'")
    rig.create()
    expect_same(rig.source, rig.target, "simple")
    assert re.search(r'COPY "public"."simple".*binary', server_log(rig), re.IGNORECASE)
    assert "ERROR" not in server_log(rig)


def insert_by_sink(rig: Rig, table: str, rows: list[dict[str, object]]) -> None:
    """Starts a JDBC sink that is no copy's, on a topic that has all rows."""
    producer = Producer({"bootstrap.servers": rig.cluster.node.bootstrap})
    rig.cluster.ottla(f"topic create {table} --partitions 1")
    for row in rows:
        producer.produce(table, json.dumps(row))
    assert producer.flush(SECONDS) == 0
    rig.target("ALTER DATABASE target SET log_statement = 'mod'")
    rig.cluster.connectors("PUT", f"{table}/config", {
        "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "topics": table,
        "connection.url": f"jdbc:postgresql://{LOOPBACK}:{rig.postgres.port}/target", "connection.user": "postgres",
        "value.converter": "JsonConverter", "value.converter.schemas.enable": "false", "errors.tolerance": "all",
        "errors.deadletterqueue.topic.name": "dead", "errors.deadletterqueue.topic.replication.factor": "1"})


def test_plain_inserts_use_copy_and_reject_only_bad_rows(rig: Rig):
    rig.target("CREATE TABLE events (id int PRIMARY KEY, n int2 CHECK (n <> 7), note varchar(3), at int DEFAULT 5)")
    rows: list[dict[str, object]] = [{"id": at, "n": 1, "note": "ok"} for at in range(4 * ROWS)]
    bad = {1000: {"id": 3}, 2000: {"n": 7}, 3000: {"n": 40_000}, 3001: {"note": "long"}}
    insert_by_sink(rig, "events", [row | bad.get(at, {}) for at, row in enumerate(rows)])
    expected = [(at, 1, "ok", 5) for at in range(len(rows)) if at not in bad]
    eventually("the good rows", lambda: rig.target("TABLE events ORDER BY id"), expected, SECONDS)
    eventually("the dead letters", lambda: count_committed(rig.cluster.node.bootstrap, "dead"), len(bad), SECONDS)
    assert 'COPY "events"' in server_log(rig).replace('"public".', "")


def test_plain_inserts_obey_the_tables_rules(rig: Rig):
    rig.target("""CREATE TABLE events (id int); CREATE TABLE odd (id int);
        CREATE RULE odd AS ON INSERT TO events WHERE NEW.id % 2 = 1 DO INSTEAD INSERT INTO odd VALUES (NEW.id)""")
    insert_by_sink(rig, "events", [{"id": at} for at in range(2 * ROWS)])
    counts = "SELECT (SELECT count(*) FROM events), (SELECT count(*) FROM odd)"
    eventually("the rows", lambda: rig.target(counts), [(ROWS, ROWS)], SECONDS)
