"""psql, psycopg, asyncpg and JDBC use the tables of ksqlDB in standard SQL; a WebAssembly function is among them."""

import asyncio
import contextlib
import datetime
import decimal
import pathlib
import socket
import struct
import subprocess
import threading
from collections.abc import Callable
from typing import Any

import asyncpg
import psycopg
import pytest
from sql_harness import Api, SqlNode, eventually, secure_node

from harness import install, nodes
from harness.certificates import Authority
from harness.local_cluster import start

JDBC = "42.7.15"
COLUMNS = (
    "id INT PRIMARY KEY, name STRING, price DECIMAL(8, 3), stock BIGINT, weight DOUBLE, sold BOOLEAN, code BYTES, "
    "seen TIMESTAMP, born DATE, opens TIME, tags ARRAY<STRING>"
)
NAME = "'); DROP TABLE items; -- ${x} $1 é"
FIRST = (
    1,
    NAME,
    decimal.Decimal("-1234.050"),
    2**40,
    0.1,
    True,
    b"\0\xff",
    datetime.datetime(2024, 2, 29, 23, 59, 58, 120_000),
    datetime.date(1969, 12, 31),
    datetime.time(7, 30),
    None,
)


def connect(port: int, **options: Any) -> psycopg.Connection[Any]:
    return psycopg.connect(host="127.0.0.1", port=port, **{"user": "anyone", **options})


def state_of(action: Callable[[], object]) -> str | None:
    """The SQLSTATE, or for a refused connection the message."""
    try:
        action()
    except psycopg.Error as error:
        return error.sqlstate or str(error)
    return None


def with_psycopg(port: int, api: Api) -> None:
    with connect(port, autocommit=True) as connection:
        api.execute(f"CREATE TABLE input ({COLUMNS}) WITH (KAFKA_TOPIC='input', PARTITIONS=2, VALUE_FORMAT='JSON');")
        api.execute("CREATE TABLE items AS SELECT * FROM input;")
        for row in (FIRST, (2, *[None] * 10)):
            assert connection.execute(f"INSERT INTO input VALUES ({', '.join(['%s'] * 11)})", row).rowcount == 1
        connection.execute("INSERT INTO input (id, name, tags) VALUES (%s, %s, ARRAY['a', NULL])", ["3", "79927398713"])
        eventually(lambda: len(api.rows("SELECT id FROM items;")), 3)
        for binary in (False, True):
            # After five runs psycopg prepares the statement.
            for _ in range(7):
                assert connection.execute("SELECT * FROM items WHERE id = %s", [1], binary=binary).fetchall() == [FIRST]
            for placeholder in ("%t", "%b"):
                names = ("name", "price", "stock", "weight", "sold", "code", "seen", "born", "opens")
                condition = " AND ".join(f"{name} = {placeholder}" for name in names)
                assert connection.execute(
                    f"SELECT id FROM items WHERE {condition}", FIRST[1:10], binary=binary
                ).fetchall() == [(1,)]
            assert connection.execute(
                "SELECT tags, LUHN_VALID(name) FROM items WHERE id = 3", binary=binary
            ).fetchall() == [(["a", None], True)]
        assert connection.execute("SELECT id FROM items ORDER BY id DESC LIMIT %s", [2]).fetchall() == [(3,), (2,)]
        assert state_of(lambda: connection.execute("SELECT nope FROM items")) == "42703"
        assert state_of(lambda: connection.execute("SELECT id FROM items WHERE id = %s", ["1 OR true"])) == "22P02"

        rows = connection.cursor().stream("SUBSCRIBE (SELECT id FROM input)")
        assert next(rows)[0] in (1, 2, 3)
        threading.Timer(0.2, connection.cancel).start()
        assert state_of(lambda: list(rows)) == "57014"
        eventually(lambda: len(api.execute("SHOW QUERIES;")[0]["queries"]), 1)


async def with_asyncpg(port: int) -> None:
    """It takes the types of all parameters from the server."""
    connection = await asyncpg.connect(host="127.0.0.1", port=port, user="anyone")
    query = "SELECT * FROM items WHERE id IN ($1, $2) AND price BETWEEN $3 AND 0 AND seen > $4 LIMIT $5"
    rows = await connection.fetch(query, 1, 2, decimal.Decimal("-2e3"), datetime.datetime(2000, 1, 1), 5)
    assert [tuple(row) for row in rows] == [FIRST], rows
    assert (await connection.fetchrow("SHOW QUERIES"))["state"] == "RUNNING"
    await connection.close()


def with_psql(port: int) -> None:
    def psql(*commands: str) -> subprocess.CompletedProcess[str]:
        options = [word for command in commands for word in ("-c", command)]
        return subprocess.run(
            ["psql", "-XAt", "-h", "127.0.0.1", "-p", str(port), "-U", "anyone", *options],
            capture_output=True,
            text=True,
            check=False,
        )

    done = psql(
        "SELECT price, sold, code, seen FROM items WHERE id = 1; SELECT tags FROM items WHERE id = 3;",
        "DESCRIBE items",
        "",
    )
    assert done.stdout.startswith('-1234.050|t|\\x00ff|2024-02-29 23:59:58.12\n{a,NULL}\nid|integer|true\n'), done
    assert "public|items|" in psql("\\dt").stdout


def with_jdbc(port: int) -> None:
    def fetch(folder: pathlib.Path) -> None:
        options = [f"-Dartifact=org.postgresql:postgresql:{JDBC}", f"-DoutputDirectory={folder}"]
        nodes.maven("dependency:copy", *options)

    jar = install.installed(f"postgresql-jdbc-{JDBC}", fetch) / f"postgresql-{JDBC}.jar"
    program = pathlib.Path(__file__).with_name("PostgresClient.java")
    java = [
        "java",
        "-XX:TieredStopAtLevel=1",
        "-XX:+UseSerialGC",
        "-Xmx256m",
        "-Dfile.encoding=UTF-8",
        "-Duser.timezone=Asia/Tokyo",
        "-cp",
        str(jar),
        str(program),
    ]
    output = subprocess.check_output([*java, f"jdbc:postgresql://127.0.0.1:{port}/any?user=anyone"], text=True)
    row = f"1|{NAME}|-1234.050|{2**40}|0.1|true|00ff|2024-02-29 23:59:58.12|1969-12-31|07:30:00|null"
    assert output.splitlines() == ["true", row, "3 2 1 "], output


def with_bad_messages(port: int) -> None:
    def frame(kind: bytes, body: bytes) -> bytes:
        return kind + struct.pack("!i", len(body) + 4) + body

    startup = frame(b"", b"\0\3\0\0user\0anyone\0\0")
    for sent in (
        b"GET / HTTP/1.1\r\n\r\n",
        startup + b"Q\x7f\xff\xff\xff",
        startup + frame(b"B", b"\0\0\xff\xff"),
        startup + frame(b"Q", b"SELECT '\xff'\0"),
        startup + frame(b"?", b""),
    ):
        with socket.create_connection(("127.0.0.1", port), timeout=10) as connection:
            connection.sendall(sent)
            assert b"C08P01\0" in connection.makefile("rb").read(), sent
    held = [connect(port) for _ in range(4)]
    assert "too many connections" in str(state_of(lambda: connect(port)))
    for session in held:
        session.close()


@pytest.mark.requires("openssl")
def test_users(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    authority = Authority(directory / "certificates")
    node, port = secure_node(directory, authority), nodes.free_port()
    node.settings["sql.postgres.listener"] = f"127.0.0.1:{port}"
    tls = {"sslmode": "verify-full", "sslrootcert": str(authority.certificate), "autocommit": True}
    start(stack, node, kill=False)
    assert "requires TLS" in str(
        state_of(lambda: connect(port, user="node", password="node-secret", sslmode="disable"))
    )
    assert "password authentication failed" in str(
        state_of(lambda: connect(port, user="node", password="wrong", **tls))
    )
    with (
        connect(port, user="node", password="node-secret", **tls) as admin,
        connect(port, user="bob", password="bob-secret", **tls) as bob,
    ):
        admin.execute("CREATE TABLE secrets (word text) WITH (format = 'json')")
        admin.execute("INSERT INTO secrets VALUES ('otter')")
        assert admin.execute("SELECT * FROM secrets").fetchall() == [("otter",)]
        assert state_of(lambda: bob.execute("SELECT * FROM secrets")) == "42501"


@pytest.mark.requires("psql", "java", "mvn")
def test_clients(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    """All clients read the rows that psycopg writes."""
    port = nodes.free_port()
    node = SqlNode(
        directory / "node",
        {
            "sql.postgres.listener": f"127.0.0.1:{port}",
            "ksql.postgres.max.connections": 4,
            "ksql.extension.dir": nodes.ROOT / "crates" / "sql" / "wasm" / "examples",
        },
    )
    start(stack, node, kill=False)
    with_psycopg(port, Api(node.url))
    asyncio.run(with_asyncpg(port))
    with_psql(port)
    with_jdbc(port)
    with_bad_messages(port)
