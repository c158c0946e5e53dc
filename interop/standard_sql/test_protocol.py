"""PostgreSQL's clients get the same from the listener as from PostgreSQL, or a clear error."""

import asyncio
import contextlib
import datetime
import decimal
import json
import pathlib
import subprocess
import uuid
from collections.abc import Callable
from typing import Any

import asyncpg
import httpx
import psycopg
import psycopg2
import pytest
from confluent_kafka import Producer
from standard_node import Connection, StandardNode, connect, sqlstate

from harness import jars, nodes
from harness.local_cluster import ottla, start
from harness.servers import Postgres
from harness.waiting import until

pytestmark = pytest.mark.requires("PostgreSQL")

JDBC = "org.postgresql:postgresql:42.7.15"
TABLE = (
    "CREATE TABLE t (id int PRIMARY KEY, s text, n numeric, f float8, b bytea, ok boolean, d date, "
    "at timestamptz, span interval, u uuid, tags int8[])"
)
ROW = (
    "'); -- $1 é\t\\N\r\n\",",
    decimal.Decimal("-1234.050"),
    0.1,
    b"\0\xff",
    True,
    datetime.date(1969, 12, 31),
    datetime.datetime(2024, 2, 29, 23, 59, 58, 123_456, datetime.UTC),
    datetime.timedelta(days=1, microseconds=5),
    uuid.UUID(int=7),
    [2**40, None],
)
SESSION = """
CREATE TABLE s (id int PRIMARY KEY, n int); CREATE TABLE IF NOT EXISTS s (id int PRIMARY KEY)
INSERT INTO s SELECT n, n FROM generate_series(1, 9) n; UPDATE s SET n = 0 WHERE id = 1 RETURNING *
DELETE FROM s WHERE id > 7; CREATE VIEW v AS SELECT * FROM s; DROP VIEW v; SELECT * FROM v; SELECT 1 / 0; -- nothing
SET TIME ZONE 'asia/tokyo'; SHOW timezone; SELECT timestamptz '2020-01-01 00:00Z'; SET timezone = 'Nowhere'
SET TIME ZONE -3; SELECT timestamptz '2020-01-01 00:00Z'; RESET timezone; SHOW TIME ZONE
SET statement_timeout = 120000; SHOW statement_timeout; SET statement_timeout = 'x'; RESET ALL; SHOW statement_timeout
SHOW nope; SET nope = 1; SET server_version = '1'; SHOW search_path; SHOW TRANSACTION ISOLATION LEVEL
SELECT set_config('application_name', 'a', false); SHOW application_name
BEGIN; SET application_name = b; SAVEPOINT one; SET LOCAL application_name = c; SHOW application_name
SELECT nope; SELECT 1; ROLLBACK TO two; ROLLBACK TO one; SHOW application_name; RELEASE one; ROLLBACK
SHOW application_name; SAVEPOINT one; COMMIT; ROLLBACK
BEGIN READ ONLY; DELETE FROM s; COMMIT; BEGIN; INSERT INTO s VALUES (1, 1); ROLLBACK
SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY; DROP TABLE s; DISCARD ALL; SHOW transaction_read_only
DECLARE c CURSOR FOR SELECT 1; BEGIN; DECLARE c CURSOR FOR SELECT id FROM s ORDER BY id; FETCH 2 FROM c; MOVE 2 IN c
DECLARE h CURSOR WITH HOLD FOR SELECT id FROM s ORDER BY id; FETCH c; FETCH ALL FROM c; FETCH c; COMMIT
FETCH c; FETCH h; CLOSE h; CLOSE h; CLOSE ALL
PREPARE p (int) AS SELECT n + $2 AS n FROM s WHERE id = $1; EXECUTE p(2, '3'); EXECUTE p(2); PREPARE p AS SELECT 1
DEALLOCATE p; EXECUTE p(1, 1); DEALLOCATE p; DEALLOCATE ALL; TRUNCATE s; DROP TABLE s
"""

Same = Callable[[Callable[[int], object]], None]


@pytest.fixture
def same(node: StandardNode, postgres: Postgres) -> Same:
    """Compares what a client returns for the two servers' ports."""

    def compare(client: Callable[[int], object]) -> None:
        expected = client(postgres.port)
        assert client(node.sql_port) == expected

    return compare


def notices_of(connection: Connection) -> list[str]:
    notices: list[str] = []
    connection.add_notice_handler(lambda it: notices.append(f"{it.severity}: {it.message_primary}"))
    return notices


@pytest.mark.parametrize("is_extended", [False, True])
def test_session_statements(sql: Connection, oracle: Connection, is_extended: bool) -> None:
    def outcome(connection: Connection, text: bytes) -> object:
        link = connection.pgconn
        result = link.exec_params(text, []) if is_extended else link.exec_(text)
        columns = range(result.nfields)
        return (
            result.error_field(ord("C")) or result.command_status,
            [(result.fname(at), result.ftype(at)) for at in columns],
            [[result.get_value(row, at) for at in columns] for row in range(result.ntuples)],
            link.transaction_status,
            [link.parameter_status(name) for name in (b"TimeZone", b"application_name")],
        )

    texts = [text.encode() for line in SESSION.splitlines() for text in line.split("; ")]
    outcomes = [(text, outcome(sql, text), outcome(oracle, text)) for text in texts]
    assert not "\n".join(str(it) for it in outcomes if it[1] != it[2])


def test_psycopg(same: Same) -> None:
    def client(port: int) -> object:
        seen: list[Any] = []
        with connect(port, autocommit=False, options="-c TimeZone=Europe/Berlin") as connection:
            connection.execute(TABLE)
            for key, mark in enumerate(("%t", "%b")):
                connection.execute(f"INSERT INTO t VALUES ({', '.join([mark] * 11)})", (key, *ROW))
            connection.cursor().executemany("INSERT INTO t (id) VALUES (%s)", [(2,), (3,)])
            connection.commit()
            for run in range(8):
                query = "SELECT * FROM t WHERE id = ANY(%s) ORDER BY id LIMIT %s"
                seen.append(connection.execute(query, ([0, 1, 2], 5), binary=run % 2 == 1).fetchall())
            with connection.cursor("named") as cursor:
                cursor.execute("SELECT id, at::text FROM t WHERE id < %s ORDER BY id", [3])
                seen += [cursor.fetchone(), cursor.fetchall()]
            with pytest.raises(psycopg.Error) as error, connection.transaction():
                connection.execute("SELECT 'é'; SELECT id, nope FROM t")
            seen += [error.value.sqlstate, error.value.diag.statement_position]
            connection.rollback()
        return seen

    same(client)


def test_copy(same: Same) -> None:
    def client(port: int) -> object:
        seen: list[Any] = []
        with connect(port) as connection, connection.cursor() as cursor:

            def load(target: str, data: bytes) -> object:
                try:
                    with cursor.copy(f"COPY {target}") as copy:
                        for at in range(0, len(data), 7):
                            copy.write(data[at : at + 7])
                except psycopg.Error as error:
                    return error.sqlstate
                return cursor.rowcount

            cursor.execute(TABLE)
            cursor.execute(f"INSERT INTO t VALUES (1{', %s' * 10})", ROW)
            for options in ("text", "csv, HEADER", "csv, DELIMITER ';', NULL 'x', ESCAPE '\\'", "binary"):
                with cursor.copy(f"COPY (SELECT * FROM t ORDER BY id) TO STDOUT (FORMAT {options})") as copy:
                    messages = [bytes(it) for it in copy]
                cursor.execute("TRUNCATE t")
                seen += [messages, load(f"t FROM STDIN (FORMAT {options})", b"".join(messages))]
            for data in (b"2\t\\101\\x42\\q\r\n3\t\\N\r\n\\.\r\n", b"4\t", b"5\ta\n6\n", b"5\ta\tb\n", b"x\ta\n"):
                seen.append(load("t (id, s) FROM STDIN", data))
            for data in (b'7,""\n8,\n9,a"b,"c\n', b'10,"open\n', b"10,a\n1,taken\n", b"10,\xff\n"):
                seen.append(load("t (id, s) FROM STDIN (FORMAT csv)", data))
            with contextlib.suppress(KeyError, psycopg.Error), cursor.copy("COPY t (id) FROM STDIN") as copy:
                copy.write_row([11])
                raise KeyError
            return [*seen, cursor.execute("SELECT * FROM t ORDER BY id").fetchall()]

    same(client)


def test_psycopg2(same: Same) -> None:
    def client(port: int) -> object:
        with contextlib.closing(psycopg2.connect(host="127.0.0.1", port=port, user="postgres")) as connection:
            with connection, connection.cursor() as cursor:
                cursor.execute(TABLE)
                cursor.execute(f"INSERT INTO t VALUES (1{', %s' * 10})", (*ROW[:8], str(ROW[8]), ROW[9]))
            with connection, connection.cursor("named") as cursor:
                cursor.execute("SELECT * FROM t WHERE id IN %s", [(1, 2)])
                rows = list(cursor)
            connection.reset()
            return rows

    same(client)


def test_asyncpg(same: Same) -> None:
    async def client(port: int) -> object:
        async with asyncpg.create_pool(host="127.0.0.1", port=port, user="postgres", min_size=1, max_size=1) as pool:
            await pool.execute(TABLE)
            async with pool.acquire() as connection:
                insert = await connection.prepare(f"INSERT INTO t VALUES ({', '.join(f'${n}' for n in range(1, 12))})")
                seen = [insert.get_parameters(), await connection.fetchval("SELECT count(*) FROM t")]
                await insert.executemany([(1, *ROW), (2, *ROW)])
                seen.append(await connection.copy_records_to_table("t", records=[(3, *ROW)]))
                async with connection.transaction():
                    rows = connection.cursor("SELECT * FROM t WHERE at > $1 ORDER BY id", ROW[5], prefetch=2)
                    seen.append([tuple(row) async for row in rows])
            # The driver prepares its cached statement again when the columns have changed.
            for statement in ("SELECT 1", "ALTER TABLE t ADD COLUMN extra int"):
                await pool.execute(statement)
                seen.append(tuple(await pool.fetchrow("SELECT * FROM t WHERE id = $1", 1)))
        return seen

    same(lambda port: asyncio.run(client(port)))


@pytest.mark.requires("java", "mvn")
def test_jdbc(node: StandardNode, postgres: Postgres) -> None:
    java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.timezone=Asia/Tokyo"]
    program = ["-cp", jars.single(JDBC) / "*", pathlib.Path(__file__).with_name("DriverHabits.java")]
    urls = [f"jdbc:postgresql://127.0.0.1:{port}/postgres?user=postgres" for port in (postgres.port, node.sql_port)]
    expected, found, _ = subprocess.check_output([*java, *program, *urls], text=True, timeout=180).split("\n\n")
    assert found == expected


def test_psql(same: Same, postgres: Postgres) -> None:
    script = (
        "CREATE TABLE p (id int PRIMARY KEY, s text);\nCOPY p FROM STDIN;\n1\ta\n2\t\\N\n\\.\n"
        "\\set FETCH_COUNT 1\nSELECT * FROM p ORDER BY id;\n\\unset FETCH_COUNT\nSELECT id, nope FROM p;\n"
        "\\copy (SELECT * FROM p ORDER BY id) TO STDOUT CSV HEADER\nDROP TABLE IF EXISTS absent;\n"
    )

    def client(port: int) -> object:
        psql = [postgres.programs / "psql", "-X", f"postgresql://postgres@127.0.0.1:{port}"]
        return subprocess.check_output(psql, input=script, stderr=subprocess.STDOUT, text=True, timeout=120)

    same(client)


def test_what_cannot_be_honored_is_not_silent(sql: Connection) -> None:
    for statement in ("BEGIN ISOLATION LEVEL SERIALIZABLE", "SET DateStyle = German", "SET search_path = other"):
        assert sqlstate(sql, statement) == "0A000"
    assert [sqlstate(sql, f"SET {name} = 1") for name in ("num.standby.replicas", "no.such")] == [None, "22023"]


def test_subscriptions_and_cancellation(node: StandardNode, sql: Connection) -> None:
    sql.execute("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1), (2, 5); UPDATE t SET n = 2")
    sql.execute("CREATE MATERIALIZED VIEW v AS SELECT sum(n) FROM t")
    with node.connect() as first, node.connect() as second:
        rows = first.cursor().stream("SUBSCRIBE v")
        second.execute("BEGIN; DECLARE c CURSOR FOR SUBSCRIBE (SELECT count(*) FROM t)")
        assert (next(rows), second.execute("FETCH 100 FROM c").fetchall()) == ((4, 1), [(2, 1)])
        sql.execute("DELETE FROM t WHERE id = 1")
        assert [next(rows), next(rows)] == [(4, -1), (2, 1)]
        assert second.execute("FETCH ALL FROM c").fetchall() == [(2, -1), (1, 1)]
        first.cancel()
        pytest.raises(psycopg.errors.QueryCanceled, list, rows)
        with pytest.raises(psycopg.Error), first.cursor().copy("COPY (SUBSCRIBE v) TO STDOUT") as copy:
            assert copy.read() == b"2\t1\n"
            sql.execute("DROP MATERIALIZED VIEW v")
            copy.read()
    until("the subscriptions have ended", lambda: not sql.execute("SHOW QUERIES").fetchall())
    endless = "generate_series(1, 9000000000000)"
    sql.execute(f"DECLARE c CURSOR WITH HOLD FOR SELECT * FROM {endless}")
    assert sql.execute("FETCH 2 FROM c").fetchall() == [(1,), (2,)]
    assert sqlstate(sql, f"SET statement_timeout = 200; SELECT count(*) FROM {endless}") == "57014"


def test_a_long_wait_says_why(node: StandardNode, sql: Connection) -> None:
    sql.execute("CREATE TABLE t (id int PRIMARY KEY); CREATE MATERIALIZED VIEW v AS SELECT count(*) FROM t")
    producer = Producer({"bootstrap.servers": node.bootstrap, "transactional.id": "slow"})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce("t", key="never", value="committed")
    producer.flush(60)
    notices = notices_of(sql)
    sql.add_notice_handler(lambda _: len(notices) == 1 and producer.abort_transaction(60))
    sql.execute("REFRESH MATERIALIZED VIEW v")
    assert "an input topic has an open transaction" in notices[0]
    assert sql.execute("SELECT (SELECT count(*) FROM t), * FROM v").fetchall() == [(0, 0)]


def test_other_ports(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    node = start(stack, StandardNode(directory / "node"))
    script = (
        "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 20), (2, 22);"
        "CREATE MATERIALIZED VIEW v AS SELECT sum(n) AS total FROM t; CREATE VIEW w AS SELECT id FROM t;"
        "SHOW VIEWS; EXPLAIN SELECT * FROM w; WITH x AS (SELECT total FROM v) SELECT total * 101 AS y FROM x;"
    )
    printed = ottla("sql", node.urls["ksql"], "-e", script)
    assert all(text in printed for text in ("INSERT 0 2", "materialized view", "QUERY PLAN", "4242")), printed
    ottla("sql", node.urls["ksql"], "-e", "UPDATE t SET n = 1 WHERE id = 2; REFRESH MATERIALIZED VIEW v")
    with httpx.Client(base_url=node.urls["console"] + "/api/", timeout=60, trust_env=False) as console:
        kinds = {it["name"]: (it["type"], len(it["columns"])) for it in console.get("sql").json()["sources"]}
        assert [kinds[name] for name in "TVW"] == [("TABLE", 2), ("MATERIALIZED VIEW", 1), ("VIEW", 1)]
        assert console.get("sql/query", params={"sql": "WITH x AS (SELECT 1) DELETE FROM t"}).status_code == 400
        ottla("sql", node.urls["ksql"], "-e", "PAUSE ALL")
        output = console.get("sql/query", params={"sql": "SELECT * FROM v"}).json()["output"]
        assert "is paused" in output[1]["warning"] and output[2] == {"row": {"columns": [21]}}
    assert '="MV_V_' in httpx.get(node.urls["ksql"] + "/metrics", trust_env=False).text


def test_the_listener_needs_the_sql_server(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    with pytest.raises(RuntimeError, match="needs the SQL server"):
        start(stack, StandardNode(directory / "node", {"ksql.listeners": " "}))


def test_dev_and_a_standalone_server(binary: pathlib.Path, directory: pathlib.Path) -> None:
    with subprocess.Popen([binary, "dev"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as dev:
        line = json.loads(dev.stdout.readline())
        with psycopg.connect(line["postgres_url"]) as connection:
            connection.execute("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (7)")
        port = nodes.free_port()
        variables = {
            "KSQL_BOOTSTRAP_SERVERS": line["bootstrap_servers"],
            "KSQL_LISTENERS": f"http://127.0.0.1:{nodes.free_port()}",
            "KSQL_KSQL_SCHEMA_REGISTRY_URL": line["schema_registry_url"],
            "KSQL_KSQL_STREAMS_STATE_DIR": str(directory),
            "KSQL_SQL_POSTGRES_LISTENER": f"127.0.0.1:{port}",
        }
        with subprocess.Popen([binary, "ksql-server-start"], env=variables) as server, contextlib.ExitStack() as stack:
            stack.callback(server.kill)
            assert stack.enter_context(connect(port)).execute("TABLE t").fetchall() == [(7,)]
