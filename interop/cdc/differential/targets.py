"""The systems that the sinks write to. Each makes an empty copy of a table, and reads it back."""

import abc
import datetime
import decimal
import json
import pathlib
import re
import urllib.error
from collections.abc import Callable
from typing import Any

import pymongo
from source_servers import Source, SourceTable

from harness import databases, servers
from harness.nodes import HTTP

Row = dict[str, Any]
Reader = Callable[[Any], object]
INTEGER = r"(tiny|small|medium|big)?int(eger)?(\((?!1\))\d+\))?( unsigned)?"
TEXT = r"(tiny|medium|long)?text|(varchar|character varying)(\(\d+\))?"
DECIMAL = r"(?:numeric|decimal)\(([12]?\d|30),(\d+)\)"


class Target(abc.ABC):
    server: servers.Server | None = None

    @abc.abstractmethod
    def create(self, source: Source, table: SourceTable, name: str) -> dict[str, str]:
        """Returns the sink's config, without the topic."""

    @abc.abstractmethod
    def rows(self, source: Source, table: SourceTable, name: str) -> list[Row]: ...

    def reader(self, type_name: str) -> Callable[[Any], object] | None:
        """Makes the source's and the target's values of a type comparable; `None` if the type is not compared."""
        if re.fullmatch(INTEGER, type_name) and type_name.replace("(20)", "") != "bigint unsigned":
            return int
        if re.fullmatch(DECIMAL, type_name):
            return lambda value: decimal.Decimal(str(value))
        return str if re.fullmatch(TEXT, type_name) else None


class Jdbc(Target):
    """A table with the same types in the source database. All columns are compared."""

    def create(self, source: Source, table: SourceTable, name: str) -> dict[str, str]:
        return source.create_copy(table, name) | {
            "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "insert.mode": "upsert",
            "primary.key.mode": "record_key", "delete.enabled": "true", "quote.identifiers": "true"}

    def rows(self, source: Source, table: SourceTable, name: str) -> list[Row]:
        return source.rows(table, f"{table.namespace}.{name}")

    def reader(self, type_name: str) -> Callable[[Any], object]:
        return lambda value: value


class MongoDb(Target):
    server: servers.Server

    def __init__(self, directory: pathlib.Path) -> None:
        self.server = databases.Mongo(directory / "mongodb")
        self.uri = f"mongodb://127.0.0.1:{self.server.port}"
        self.client: Any = pymongo.MongoClient(self.uri, connect=False)

    def create(self, source: Source, table: SourceTable, name: str) -> dict[str, str]:
        handler = "postgres.PostgresHandler" if source.name == "postgres" else "mysql.MysqlHandler"
        return {"connector.class": "com.mongodb.kafka.connect.MongoSinkConnector", "connection.uri": self.uri,
                "database": "copies", "collection": name,
                "change.data.capture.handler": f"com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.{handler}"}

    def rows(self, source: Source, table: SourceTable, name: str) -> list[Row]:
        documents = list(self.client.copies[name].find())
        self.client.copies[name].drop()
        return [document["_id"] | document for document in documents]


def timestamp(value: Any) -> datetime.datetime:
    """In UTC. Infinity saturates to the first or last instant that ClickHouse has."""
    if value == "infinity":
        return datetime.datetime.max
    if value == "-infinity":
        return datetime.datetime.min
    return datetime.datetime.fromisoformat(str(value).removesuffix("+00"))


def bits(value: Any) -> int:
    return int.from_bytes(value) if isinstance(value, bytes) else int(value, 2) if isinstance(value, str) else value


#: What only a current ClickHouse can store, by source type.
CURRENT_TYPES: dict[str, tuple[str, Reader]] = {
    "date": ("Date32", str),
    r"(datetime|timestamp)(\(\d\))?( with(out)? time zone)?": ("DateTime64(6, 'UTC')", timestamp),
    "double( precision)?": ("Float64", lambda value: repr(float(value) + 0)),
    "boolean": ("Bool", lambda value: str(value).lower()),
    "numeric": ("String", decimal.Decimal),
    r"decimal\(65,30\)": ("Decimal(65, 30)", decimal.Decimal),
    r"bit\(\d+\)": ("UInt64", bits),
    "year(.4.)?": ("UInt16", int),
    "uuid": ("UUID", str),
    r"(enum|set)\(.*": ("String", str),
}
#: Prints NaN and infinity, which would be null, and 64-bit integers as numbers.
QUOTED = "SETTINGS output_format_json_quote_denormals = 1, output_format_json_quote_64bit_integers = 0"


class ClickHouse(Target):
    server: servers.Server

    def __init__(self, server: servers.Server, types: dict[str, tuple[str, Reader]] | None = None) -> None:
        self.server, self.types = server, types or {}

    def column(self, type_name: str) -> tuple[str, Reader] | None:
        """The ClickHouse type for a source type, and how its values are compared."""
        if reader := super().reader(type_name):
            scaled = re.fullmatch(DECIMAL, type_name)
            return f"Decimal(38, {scaled[2]})" if scaled else "Int64" if reader is int else "String", reader
        return next((found for pattern, found in self.types.items() if re.fullmatch(pattern, type_name)), None)

    def reader(self, type_name: str) -> Reader | None:
        found = self.column(type_name)
        return found[1] if found else None

    def query(self, sql: str) -> list[Row]:
        try:
            with HTTP.open(f"http://127.0.0.1:{self.server.port}/", sql.encode()) as response:
                return [json.loads(line, parse_float=str) for line in response.read().splitlines()]
        except urllib.error.HTTPError as error:
            raise RuntimeError(f"{sql}: {error.read().decode()}") from error

    def create(self, source: Source, table: SourceTable, name: str) -> dict[str, str]:
        columns = []
        for column, type_name in table.columns.items():
            if found := self.column(type_name):
                columns.append("id Int64" if column == "id" else f"`{column}` Nullable({found[0]})")
        self.query(f"CREATE TABLE {name} ({', '.join(columns)}, _version UInt64, is_deleted UInt8) "
                   "ENGINE = ReplacingMergeTree(_version) ORDER BY id")
        return {"connector.class": "com.clickhouse.kafka.connect.ClickHouseSinkConnector", "hostname": "127.0.0.1",
                "port": str(self.server.port), "ssl": "false", "debeziumCDCEnabled": "true",
                "clickhouseSettings": "date_time_overflow_behavior=saturate" if self.types else "",
                "topic2TableMap": f"@TOPIC@={name}"}

    def rows(self, source: Source, table: SourceTable, name: str) -> list[Row]:
        rows = self.query(f"SELECT * FROM {name} FINAL {QUOTED if self.types else ''} FORMAT JSONEachRow")
        self.query(f"DROP TABLE {name}")
        return [row for row in rows if not row["is_deleted"]]


KINDS: dict[str, Callable[[pathlib.Path], Target]] = {
    "jdbc": lambda _: Jdbc(),
    "mongodb": MongoDb,
    "clickhouse": lambda directory: ClickHouse(databases.ClickHouse(directory / "clickhouse")),
    "chdb": lambda directory: ClickHouse(databases.Chdb(directory / "chdb"), CURRENT_TYPES),
}
