"""The source databases: servers tuned for short-lived data, SQL clients, and connector configs."""

import abc
import pathlib
import time
from dataclasses import dataclass
from typing import Any

import psycopg
import pymysql
from case import Step

from harness import databases, servers


@dataclass(frozen=True)
class SourceTable:
    namespace: str
    name: str
    primary_key: list[str]
    #: The server's name of each column's type.
    columns: dict[str, str]


class Source(abc.ABC):
    """Both products also capture `control.marks`: a row in it shows how far a connector has read."""

    QUOTE: str
    name: str
    port: int
    connection: Any

    @abc.abstractmethod
    def stop(self) -> None: ...

    @abc.abstractmethod
    def run(self, step: Step, namespace: str) -> str:
        """Returns the server's error, if it rejects a statement."""

    @abc.abstractmethod
    def connector(self, name: str, bootstrap: str) -> dict[str, str]: ...

    @abc.abstractmethod
    def drop(self, namespace: str) -> None: ...

    @abc.abstractmethod
    def create_copy(self, table: SourceTable, name: str) -> dict[str, str]:
        """Creates an empty table with the same columns and key; returns the JDBC sink's settings for it."""

    @abc.abstractmethod
    def as_text(self, column: str, type_name: str) -> str:
        """An expression for the column's exact value."""

    @abc.abstractmethod
    def release(self, connector: str) -> None:
        """Frees what the server keeps for a deleted connector."""

    def query(self, sql: str) -> list[tuple[Any, ...]]:
        with self.connection.cursor() as cursor:
            cursor.execute(sql)
            return list(cursor.fetchall()) if cursor.description else []

    def quote(self, name: str) -> str:
        return f"{self.QUOTE}{name}{self.QUOTE}"

    def path(self, table: SourceTable) -> str:
        return f"{table.namespace}.{self.quote(table.name)}"

    def rows(self, table: SourceTable, path: str) -> list[dict[str, Any]]:
        """The rows of a table or of its copy."""
        values = ", ".join(self.as_text(self.quote(name), type_name) for name, type_name in table.columns.items())
        return [dict(zip(table.columns, row, strict=True)) for row in self.query(f"SELECT {values} FROM {path}")]

    @abc.abstractmethod
    def catalog(self, namespace: str) -> list[tuple[Any, ...]]:
        """Table, column, type and whether it is in the primary key."""

    def tables(self, namespace: str) -> list[SourceTable]:
        """The captured tables."""
        found: dict[str, SourceTable] = {}
        for name, column, type_name, is_key in self.catalog(namespace):
            table = found.setdefault(name, SourceTable(namespace, name, [], {}))
            table.columns[column] = type_name
            table.primary_key.extend([column] if is_key else [])
        return [table for name, table in sorted(found.items()) if name[0] in "tT"]


class Postgres(Source):
    QUOTE = '"'

    def __init__(self, name: str, directory: pathlib.Path, options: tuple[str, ...]) -> None:
        self.server = servers.Postgres(directory / name)
        # Vacuum would change the physical order of rows, and with it the order of a multi-row UPDATE's events.
        self.server.configure(autovacuum="off", full_page_writes="off", jit="off", timezone="UTC", max_connections=200)
        self.name, self.port = name, self.server.port

    def start(self) -> None:
        self.server.start()
        address = f"host=127.0.0.1 port={self.port} user=postgres client_encoding=UTF8"
        with psycopg.connect(address, autocommit=True) as first:
            first.execute("CREATE DATABASE shop ENCODING 'UTF8' LOCALE 'C' TEMPLATE template0")
        self.connection = psycopg.connect(address, dbname="shop", autocommit=True, prepare_threshold=None)
        self.query("""
            CREATE EXTENSION hstore; CREATE EXTENSION citext; CREATE EXTENSION ltree;
            CREATE TYPE mood AS ENUM ('sad', 'so so', 'glücklich'); CREATE DOMAIN price AS numeric(9,2);
            CREATE SCHEMA control; CREATE TABLE control.marks (id int PRIMARY KEY);
            CREATE PUBLICATION everything FOR ALL TABLES WITH (publish_via_partition_root = true)""")

    def stop(self) -> None:
        if hasattr(self, "connection"):
            self.connection.close()
        self.server.stop()

    def run(self, step: Step, namespace: str) -> str:
        try:
            for statement in step.sql(namespace):
                self.query(statement)
        except psycopg.Error as error:
            self.query("ROLLBACK")
            return str(error)
        return ""

    def connector(self, name: str, bootstrap: str) -> dict[str, str]:
        return {
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector", "topic.prefix": name,
            "database.hostname": "127.0.0.1", "database.port": str(self.port), "database.dbname": "shop",
            "database.user": "postgres", "database.password": "unused", "plugin.name": "pgoutput", "slot.name": name,
            "publication.name": "everything", "publication.autocreate.mode": "disabled",
            "publish.via.partition.root": "true",
        }

    def release(self, connector: str) -> None:
        slot = f"FROM pg_replication_slots WHERE slot_name = '{connector}'"
        while self.query(f"SELECT pg_terminate_backend(active_pid) {slot} AND active"):
            time.sleep(0.02)
        self.query(f"SELECT pg_drop_replication_slot(slot_name) {slot}")

    def drop(self, namespace: str) -> None:
        self.query(f"DROP SCHEMA IF EXISTS {namespace} CASCADE")

    def catalog(self, namespace: str) -> list[tuple[Any, ...]]:
        # Logical replication does not publish generated columns.
        return self.query(f"""
            SELECT relname, attname, format_type(atttypid, atttypmod), attnum = ANY (indkey)
            FROM pg_class c JOIN pg_attribute ON attrelid = c.oid
            LEFT JOIN pg_index ON indrelid = c.oid AND indisprimary
            WHERE relnamespace = '{namespace}'::regnamespace AND relkind IN ('r', 'p') AND attnum > 0
            AND NOT attisdropped AND attgenerated = '' ORDER BY attnum""")

    def create_copy(self, table: SourceTable, name: str) -> dict[str, str]:
        key = ", ".join(map(self.quote, table.primary_key))
        self.query(f"CREATE TABLE {table.namespace}.{name} (LIKE {self.path(table)}, PRIMARY KEY ({key}))")
        return {"connection.url": f"jdbc:postgresql://127.0.0.1:{self.port}/shop", "connection.username": "postgres",
                "connection.password": "unused", "collection.name.format": f"{table.namespace}.{name}"}

    def as_text(self, column: str, type_name: str) -> str:
        # Events have these times in UTC.
        return f"({column} AT TIME ZONE 'UTC')::text" if type_name == "time with time zone" else f"{column}::text"


FAST_INNODB = ["--innodb-flush-log-at-trx-commit=0", "--sync-binlog=0", "--innodb-file-per-table=0",
               "--innodb-stats-persistent=0", "--performance-schema=0", "--default-time-zone=+00:00",
               "--max-connections=300"]


class MySql(Source):
    QUOTE = "`"

    def __init__(self, name: str, directory: pathlib.Path, options: tuple[str, ...]) -> None:
        kind = databases.MySql if name == "mysql" else databases.MariaDb
        self.server = kind(directory / name, [*FAST_INNODB, *options])
        self.name, self.port = name, self.server.port

    def start(self) -> None:
        self.server.start()
        self.server.create_shop()
        # Without converters, values arrive as the server's text.
        self.connection = pymysql.connect(host="127.0.0.1", port=self.port, user="root", autocommit=True, conv={})
        for statement in ("CREATE DATABASE control", "CREATE TABLE control.marks (id int PRIMARY KEY)",
                          "CREATE DATABASE uncaptured",
                          "CREATE TABLE uncaptured.template (id int, a text CHARSET gbk)"):
            self.query(statement)

    def stop(self) -> None:
        self.server.kill()

    def run(self, step: Step, namespace: str) -> str:
        try:
            statements = step.sql(namespace)
            if statements and not statements[0].startswith("CREATE DATABASE"):
                self.connection.select_db(namespace)
            for statement in statements:
                self.query(statement)
        except pymysql.MySQLError as error:
            self.query("ROLLBACK")
            return str(error)
        return ""

    def connector(self, name: str, bootstrap: str) -> dict[str, str]:
        config = self.server.connector(name, bootstrap)
        del config["provide.transaction.metadata"]
        # The default, `long`, wraps large values around, which no sink can undo.
        config["bigint.unsigned.handling.mode"] = "precise"
        return config | {"database.server.id": str(int(name[-6:]) + 100), "include.schema.changes": "false",
                         "database.include.list": r"ns\d+,control"}

    def release(self, connector: str) -> None:
        """The server keeps nothing for a replica."""

    def drop(self, namespace: str) -> None:
        self.query(f"DROP DATABASE IF EXISTS {namespace}")

    def catalog(self, namespace: str) -> list[tuple[Any, ...]]:
        rows = self.query(f"""
            SELECT table_name, column_name, column_type, column_key FROM information_schema.columns
            WHERE table_schema = '{namespace}' ORDER BY ordinal_position""")
        return [(table, column, type_name, key == "PRI") for table, column, type_name, key in rows]

    def create_copy(self, table: SourceTable, name: str) -> dict[str, str]:
        key = ", ".join(map(self.quote, table.primary_key))
        self.query(f"CREATE TABLE {table.namespace}.{name} (PRIMARY KEY ({key})) "
                   f"AS SELECT * FROM {self.path(table)} LIMIT 0")
        return {"connection.url": f"jdbc:{self.name}://127.0.0.1:{self.port}/{table.namespace}",
                "connection.username": "cdc", "connection.password": "cdc", "collection.name.format": name}

    def as_text(self, column: str, type_name: str) -> str:
        return column


KINDS: dict[str, type[Postgres] | type[MySql]] = {"postgres": Postgres, "mariadb": MySql, "mysql": MySql}
