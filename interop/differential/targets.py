"""The systems that the sinks write to. Each makes an empty copy of a table, and reads it back."""

import abc
import decimal
import json
import pathlib
import re
import urllib.error
from collections.abc import Callable
from typing import Any

import pymongo
import servers
from clickhouse_servers import ChdbServer, ClickHouseServer

from source_servers import Source, SourceTable
from workers import HTTP

Row = dict[str, Any]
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
        self.server = servers.Mongo(directory / "mongodb")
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


class ClickHouse(Target):
    server: servers.Server

    def __init__(self, server: servers.Server) -> None:
        self.server = server

    def query(self, sql: str) -> list[Row]:
        try:
            with HTTP.open(f"http://127.0.0.1:{self.server.port}/", sql.encode()) as response:
                return [json.loads(line, parse_float=str) for line in response.read().splitlines()]
        except urllib.error.HTTPError as error:
            raise RuntimeError(f"{sql}: {error.read().decode()}") from error

    def create(self, source: Source, table: SourceTable, name: str) -> dict[str, str]:
        columns = []
        for column, type_name in table.columns.items():
            if reader := self.reader(type_name):
                scaled = re.fullmatch(DECIMAL, type_name)
                kind = f"Decimal(38, {scaled[2]})" if scaled else "Int64" if reader is int else "String"
                columns.append("id Int64" if column == "id" else f"`{column}` Nullable({kind})")
        self.query(f"CREATE TABLE {name} ({', '.join(columns)}, _version UInt64, is_deleted UInt8) "
                   "ENGINE = ReplacingMergeTree(_version) ORDER BY id")
        return {"connector.class": "com.clickhouse.kafka.connect.ClickHouseSinkConnector", "hostname": "127.0.0.1",
                "port": str(self.server.port), "ssl": "false", "debeziumCDCEnabled": "true",
                "topic2TableMap": f"@TOPIC@={name}"}

    def rows(self, source: Source, table: SourceTable, name: str) -> list[Row]:
        rows = self.query(f"SELECT * FROM {name} FINAL FORMAT JSONEachRow")
        self.query(f"DROP TABLE {name}")
        return [row for row in rows if not row["is_deleted"]]


KINDS: dict[str, Callable[[pathlib.Path], Target]] = {
    "jdbc": lambda _: Jdbc(),
    "mongodb": MongoDb,
    "clickhouse": lambda directory: ClickHouse(ClickHouseServer(directory / "clickhouse")),
    "chdb": lambda directory: ClickHouse(ChdbServer(directory / "chdb")),
}
