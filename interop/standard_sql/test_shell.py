"""`ottla sql` runs standard SQL as psql does, and ksqlDB's language only on request."""

import contextlib
import json
import os
import pathlib
import pty
import re
import select
import signal
import subprocess

import httpx
import pytest
from standard_node import Connection, StandardNode
from table_support import create_topic, produce

from harness.nodes import Ottla
from harness.servers import Postgres

PRICES = [("tea", '{"cents":100}'), ("tea", '{"cents":120}'), ("fig", '{"cents":50}')]
TOTAL = "SELECT sum(cents) FROM prices;"
SCRIPT = r"""
CREATE TABLE t (id int PRIMARY KEY, note text, price numeric(6,2), sold boolean, seen timestamptz);
INSERT INTO t VALUES (1, 'tea', 1.5, true, '2027-01-02 03:04:05.123456Z'), (20, NULL, NULL, NULL, NULL);
INSERT INTO t (id, note) VALUES (300, E'two\nlines'), (4, E'a\ttab\r\x1b[2J'), (5, '日本語 é') RETURNING id;
SELECT * FROM t ORDER BY id;
SELECT note AS "a
b", price FROM t ORDER BY id;
SELECT id, note FROM t ORDER BY id;
SELECT * FROM t WHERE false;
SELECT FROM t WHERE id = 1;
SET TIME ZONE 'Asia/Tokyo';
SELECT seen, ARRAY[1, NULL] AS list, ROW(1, 'a b') AS pair, '{"a":1}'::jsonb, '\x00ff'::bytea FROM t WHERE id = 1;
BEGIN;
DELETE FROM t WHERE id > 1;
SAVEPOINT s;
UPDATE t SET note = $$a;b$$;
SELECT note FROM t;
ROLLBACK TO s;
SELECT note FROM t;
ROLLBACK;
PREPARE p(int) AS SELECT count(*) FROM t WHERE id > $1;
EXECUTE p(4);
COPY (SELECT id, note FROM t WHERE id < 3) TO STDOUT (FORMAT csv);
SHOW TimeZone;
DROP TABLE t;
"""


def shell(node: StandardNode, *words: str, script: str = "") -> subprocess.CompletedProcess[str]:
    command = [Ottla.binary(), "sql", node.urls["ksql"], *words]
    return subprocess.run(command, input=script, capture_output=True, text=True, timeout=120, check=False)


class Prompt:
    """The interactive shell in a terminal."""

    def __init__(self, node: StandardNode, stack: contextlib.ExitStack, home: pathlib.Path) -> None:
        self.terminal, other = pty.openpty()
        stack.callback(os.close, self.terminal)
        environment = {"HOME": str(home), "TERM": "dumb"}
        command = [Ottla.binary(), "sql", node.urls["ksql"]]
        self.process = subprocess.Popen(command, stdin=other, stdout=other, stderr=other, env=environment)
        stack.callback(self.process.wait)
        stack.callback(self.process.kill)
        os.close(other)
        self.greeting = self.read()

    def read(self, end: str = r"\n\w+[=*!]*> \Z") -> str:
        text = ""
        while not re.search(end, text):
            assert select.select([self.terminal], [], [], 120)[0], text
            text += os.read(self.terminal, 1 << 16).decode().replace("\r", "")
        return text

    def type(self, line: str) -> str:
        os.write(self.terminal, f"{line}\n".encode())
        return self.read()


@pytest.mark.requires("PostgreSQL", "psql")
def test_a_script_prints_what_psql_prints(node: StandardNode, sql: Connection, postgres: Postgres) -> None:
    command = ["psql", "-X", "-h", "127.0.0.1", "-p", str(postgres.port), "-U", "postgres"]
    environment = os.environ | {"PGCLIENTENCODING": "UTF8"}
    for script in (SCRIPT, "SELECT 1,\n  nope AS a;"):
        expected = subprocess.run(command, input=script, env=environment, capture_output=True, text=True, check=True)
        printed = shell(node, script=script)
        assert (printed.stdout, printed.stderr) == (expected.stdout, expected.stderr)


def test_every_way_in_has_one_answer(
    node: StandardNode, sql: Connection, stack: contextlib.ExitStack, directory: pathlib.Path
) -> None:
    create_topic(node, "prices", "compact")
    produce(node, "prices", PRICES)
    (file := directory / "total.sql").write_text(TOTAL)
    table = " sum \n-----\n 170\n(1 row)\n\n"
    for done in (shell(node, "-e", TOTAL), shell(node, "-f", str(file)), shell(node, script=TOTAL)):
        assert (done.returncode, done.stdout, done.stderr) == (0, table, "")
    assert shell(node, script=f"\\dt\n{TOTAL}").stdout.endswith(f" prices | table\n(1 row)\n\n{table}")
    call = {"name": "query_sql", "arguments": {"sql": TOTAL}}
    request = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call}
    assert "[170]" in httpx.post(node.urls["console"] + "/mcp", json=request, timeout=60, trust_env=False).text

    prompt = Prompt(node, stack, directory)
    assert prompt.greeting.endswith("ottla=> ")
    assert table in prompt.type(TOTAL)
    assert table in prompt.type(f"RUN SCRIPT '{file}';")
    assert re.search(r"cents +\| \w+", prompt.type(r"\d prices"))
    assert prompt.type("dialect ksql").endswith("ksql> ")
    assert "|270" in prompt.type(TOTAL)
    rule = f"+{'-' * 20}+\n"
    piped = shell(node, "--dialect", "ksql", "-e", TOTAL)
    assert piped.stdout == f"{rule}|{'KSQL_COL_0':20}|\n{rule}|{'270':20}|\nQuery Completed\n"


def test_a_script_for_ksqldb_changes_nothing(node: StandardNode, sql: Connection, directory: pathlib.Path) -> None:
    stream = "CREATE STREAM s (w STRING) WITH (KAFKA_TOPIC='s', PARTITIONS=1, VALUE_FORMAT='JSON');"
    assert shell(node, "--dialect", "ksql", "-e", stream).returncode == 0
    (file := directory / "inner.sql").write_text("PRINT s;")
    copy = "CREATE TABLE n AS SELECT w, COUNT(*) FROM s GROUP BY w;"
    for rest in (stream, copy, "SELECT UCASE(w) FROM s;", f"RUN SCRIPT '{file}';"):
        done = shell(node, script="INSERT INTO s VALUES ('fig');\n" + "SET TIME ZONE 'UTC';\n" * 1500 + rest)
        assert (done.returncode, done.stdout) == (1, "") and "--dialect ksql" in done.stderr, done
    assert sql.execute("TABLE s").fetchall() == []
    assert shell(node, "--dialect", "postgres", "-e", copy).stdout == "SELECT 0\n"


def test_a_block_with_an_error_changes_nothing_at_the_prompt(
    node: StandardNode, sql: Connection, stack: contextlib.ExitStack, directory: pathlib.Path
) -> None:
    sql.execute("CREATE TABLE t (id int PRIMARY KEY)")
    sql.execute("INSERT INTO t VALUES (1)")
    prompt = Prompt(node, stack, directory)
    for block in (
        ["BEGIN;", "DELETE FROM t;", "INSERT INTO t VALUES (NULL);", "INSERT INTO t VALUES (2);"],
        ["BEGIN;", "DELETE FROM t;", "PRINT t;", "INSERT INTO t VALUES (2);"],
        ["BEGIN NONSENSE;", "DELETE FROM t;"],
    ):
        last = [prompt.type(line) for line in block][-1]
        assert "current transaction is aborted" in last and last.endswith("ottla=!> "), last
        assert prompt.type("COMMIT;").endswith("ROLLBACK\nottla=> ")
        assert prompt.type(" ".join([*block, "COMMIT;"])).endswith("ottla=> ")
        assert sql.execute("TABLE t").fetchall() == [(1,)]

    assert prompt.type("BEGIN; DELETE FROM t;").endswith("ottla=*> ")
    node.stop(kill=True)
    node.start().wait_ready(60)
    assert "The session has ended" in prompt.type("INSERT INTO t VALUES (2);")
    assert "current transaction is aborted" in prompt.type("INSERT INTO t VALUES (3);")
    with node.connect() as again:
        assert "ROLLBACK" in prompt.type("COMMIT;")
        assert again.execute("TABLE t").fetchall() == [(1,)]


def test_a_query_stops_and_its_session_continues(
    node: StandardNode, sql: Connection, stack: contextlib.ExitStack, directory: pathlib.Path
) -> None:
    sql.execute("CREATE TABLE t AS SELECT 7 AS n")
    script = "SET TIME ZONE 'Asia/Tokyo'; SUBSCRIBE t; SELECT * FROM generate_series(1, 1000000000) n; SHOW TimeZone"
    limited = shell(node, "--format", "json", "--query-row-limit", "1", "-e", script)
    expected = [{"@command": "SET"}, {"n": 7, "diff": 1}, {"n": 1}, {"TimeZone": "Asia/Tokyo"}]
    assert [json.loads(line) for line in limited.stdout.splitlines()] == expected, limited
    assert shell(node, "--query-timeout", "1s", "-e", "SUBSCRIBE t").returncode == 0
    late = shell(node, "--query-timeout", "1", "-e", "SELECT count(*) FROM generate_series(1, 1000000000)")
    assert (late.returncode, late.stdout) == (1, "") and "canceling statement" in late.stderr, late

    prompt = Prompt(node, stack, directory)
    prompt.type("SET TIME ZONE 'Asia/Tokyo';")
    os.write(prompt.terminal, b"SUBSCRIBE t;\n")
    prompt.read(r" 7 \| +1\n")
    prompt.process.send_signal(signal.SIGINT)
    assert "(1 row)" in prompt.read()
    assert "Asia/Tokyo" in prompt.type("SHOW TimeZone;")


def test_variables_and_properties(node: StandardNode, sql: Connection) -> None:
    script = "DEFINE b = 'fig'; SET 'ksql.query.pull.table.scan.enabled' = 'true'; SELECT ${a} AS a, '${b}' AS b"
    assert shell(node, "--format", "json", "-d", "a=1", "-e", script).stdout.endswith('{"a":1,"b":"fig"}\n')
    assert "nonsense" in shell(node, "-e", "SET 'ksql.nonsense' = '1'").stderr


def test_no_write_is_left_out_or_half_done_in_silence(node: StandardNode, sql: Connection) -> None:
    sql.execute("CREATE TABLE t AS SELECT 1 AS n")
    many = "SELECT * FROM generate_series(1, 30000)"
    for script, cause in (
        ("DELETE FROM t; INSERT INTO t VALUES (1 / 0)", "Nothing has changed"),
        ("DELETE FROM t; SELECT 1 / 0", "Nothing has changed"),
        ("DELETE FROM t; BEGIN", "Nothing has changed"),
        ("BEGIN", "a transaction ends with its request"),
        ("BEGIN; COMMIT; DELETE FROM t; SELECT 1 / 0", "up to statement 2 is committed"),
        ("BEGIN; SELECT 1; COMMIT; SELECT 1 / 0", "Statement 4"),
        (f"{many}; DELETE FROM t", "have not run"),
    ):
        url = node.urls["console"] + "/api/sql/statements"
        response = httpx.post(url, json={"sql": script}, timeout=60, trust_env=False)
        assert response.status_code == 400 and cause in response.text, response.text
    for script, cause in ((f"BEGIN; DELETE FROM t; {many}; COMMIT", "rolled back"), (f"{many}; TABLE t", "not run")):
        pipeline = ["bash", "-o", "pipefail", "-c", '"$@" | head -3', "-", Ottla.binary(), "sql", node.urls["ksql"]]
        done = subprocess.run([*pipeline, "-e", script], capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 1 and cause in done.stderr, done
    assert sql.execute("TABLE t").fetchall() == [(1,)]
