"""One node with the two ends of a copy. The copy is named `shop`, unless a test names another."""

import functools
import json
import shlex
import subprocess
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import psycopg
from histories.clusters import OneNode
from histories.copies import ClickHouseCopy
from pyiceberg.table import StaticTable

from harness.databases import MariaDb, start_binlog_source
from harness.eventually import eventually
from harness.servers import LOOPBACK, Postgres, started
from harness.waiting import TIMEOUT_SECONDS, Failure, expect, succeed

NAME = "shop"
SETTINGS = {"connect.offset.flush.interval.ms": "500", "group.initial.rebalance.delay.ms": "0"}


class Database:
    """A database of a PostgreSQL server. Calling it runs statements, and returns the rows of the first."""

    def __init__(self, stack: ExitStack, server: Postgres, name: str, options: str = "") -> None:
        self.stack, self.server, self.name = stack, server, name
        server.sql("postgres", f"CREATE DATABASE {name} {options}")
        self.connection = self.connect()

    @property
    def url(self) -> str:
        return self.url_of("postgres")

    def url_of(self, user: str) -> str:
        return f"postgres://{user}@{LOOPBACK}:{self.server.port}/{self.name}"

    def connect(self) -> psycopg.Connection[Any]:
        """Opens another connection, which commits each statement."""
        connection = psycopg.connect(self.url, autocommit=True, prepare_threshold=None)
        self.stack.callback(connection.close)
        return connection

    def __call__(self, statements: str) -> list[tuple[Any, ...]]:
        """An error is a `Failure`, so that `eventually` waits for a table."""
        try:
            cursor = self.connection.execute(statements.encode())
        except psycopg.Error as error:
            raise Failure(f"{statements}: {error}") from error
        return cursor.fetchall() if cursor.description else []

    def rows(self, table: str, columns: str = "*") -> list[dict[str, Any]]:
        """The rows as JSON objects, in an order that does not depend on that of the columns."""
        found = self(f"SELECT to_jsonb(it) FROM (SELECT {columns} FROM {table}) it")
        return sorted((row for (row,) in found), key=lambda row: json.dumps(row, sort_keys=True))


class Rig:
    def __init__(self, stack: ExitStack, directory: Path, settings: Mapping[str, str]) -> None:
        self.stack, self.directory = stack, directory
        self.postgres = started(stack, Postgres(directory / "postgres"))
        self.source = Database(stack, self.postgres, "source")
        self.target = Database(stack, self.postgres, "target")
        #: Has `ottla(...)`, `http(...)`, `connectors(...)`, `sql()`, `start()` and `node`.
        self.cluster = OneNode(stack, directory, SETTINGS | dict(settings))
        succeed(lambda: self.cluster.http("connect", "GET", "/connectors"))

    @functools.cached_property
    def clickhouse(self) -> ClickHouseCopy:
        """Starts at its first use. Has `url` and `query(...)`."""
        return ClickHouseCopy(self.stack, self.directory / "clickhouse", LOOPBACK)

    @functools.cached_property
    def mariadb(self) -> MariaDb:
        """Starts at its first use, with the database `shop`. Has `query(...)`."""
        return start_binlog_source(self.stack, self.directory, "mariadb")

    @property
    def mariadb_url(self) -> str:
        return f"mariadb://cdc:cdc@{LOOPBACK}:{self.mariadb.port}/shop"

    def run(self, arguments: str) -> subprocess.CompletedProcess[str]:
        """Runs `ottla copy`, whatever its exit code. `stdout` has both streams."""
        url = self.cluster.listeners["connect.listeners"]
        command = [str(self.cluster.node.binary()), "copy", *shlex.split(arguments), "--connect", url]
        return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, encoding="utf-8",
                              timeout=4 * TIMEOUT_SECONDS, check=False)

    def copy(self, arguments: str, fails: bool = False) -> str:
        """Runs `ottla copy`, and returns what it prints, with its warnings and errors."""
        done = self.run(arguments)
        expect((done.returncode != 0) == fails, f"ottla copy {arguments}: exit code {done.returncode}: {done.stdout}")
        return done.stdout

    def create(self, options: str = "", fails: bool = False) -> str:
        """Copies `source` into `target`."""
        return self.copy(f"create {NAME} {self.source.url} {self.target.url} {options}", fails)

    def source_connector(self, prefix: str) -> dict[str, str]:
        """Returns the least config of a source of `source` that is no copy."""
        return {"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "topic.prefix": prefix,
                "database.hostname": self.postgres.address, "database.port": str(self.postgres.port),
                "database.user": "postgres", "database.dbname": self.source.name}

    def status(self, name: str = NAME) -> Any:
        return self.cluster.http("connect", "GET", f"/copies/{name}")

    def equal(self, table: str, columns: str = "*", seconds: float = TIMEOUT_SECONDS) -> None:
        """Waits until the target has the source's rows. `columns` are those of the source."""
        expected = self.source.rows(table, columns)
        eventually(f"the rows of {table}", lambda: self.target.rows(table), expected, seconds)

    def iceberg_rows(self, table: str) -> list[dict[str, Any]]:
        """The rows of `NAMESPACE.TABLE`, without the columns that Ottla adds."""
        namespace, name = table.split(".")
        loaded = self.cluster.http("iceberg", "GET", f"/v1/namespaces/{namespace}/tables/{name}")
        # Without an endpoint, PyIceberg would ask Amazon for the files.
        store = loaded.get("config", {})
        assert store.get("s3.endpoint", "").startswith(f"http://{LOOPBACK}:"), store.keys()
        rows = StaticTable.from_metadata(loaded["metadata-location"], store).scan().to_arrow().to_pylist()
        return [{it: value for it, value in row.items() if it not in ("_kafka", "_timestamp")} for row in rows]

    def restart_node(self) -> None:
        """Kills the node, and starts it again."""
        self.cluster.node.stop(kill=True)
        self.cluster.start()
        succeed(lambda: self.cluster.http("connect", "GET", "/connectors"))
