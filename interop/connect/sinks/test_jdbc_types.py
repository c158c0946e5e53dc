"""Change events of every type through Debezium's JDBC sink and Ottla's: the created columns and their values."""

from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import psycopg
import pymysql
import pytest
from connectors import Config, Connectors
from sink_run import Run

from harness import databases, servers
from harness.plugin import kept_after_failure
from harness.waiting import until

pytestmark = pytest.mark.requires("Apache Kafka", "PostgreSQL", "micromamba")

#: Without points, for which Debezium needs PostGIS.
POSTGRES = {
    "boolean": "true", "smallint": "-1", "integer": "2", "bigint": "3", "real": "1.5", "double precision": "1e300",
    "numeric(12,3)": "-1.250", "numeric(50,2)": "1.50", "numeric": "12.345", "money": "1.50", "text": "é",
    "char(3)": "abc", "varchar(9)": "a", "bytea": "\\x00ff", "date": "2020-01-02",
    "time": "01:02:03.000004", "time(3)": "01:02:03.5",
    "timetz": "01:02:03+00", "timestamp": "2020-06-02 03:04:05.000006", "timestamp(3)": "2020-06-02 03:04:05.5",
    "timestamptz": "2020-06-02 03:04:05+00", "timestamptz(3)": "infinity", "interval": "2 hours", "bit(4)": "1010",
    "bit(12)": "000100000001", "varbit": "101", "uuid": "00112233-4455-6677-8899-aabbccddeeff", "json": "[1]",
    "jsonb": "[2]", "xml": "<a/>", "inet": "10.1.2.3", "cidr": "10.0.0.0/8", "macaddr": "00:11:22:33:44:55",
    "int4range": "[1,3)", "ltree": "a.b", "tsvector": "cat", "citext": "Ab", "integer[]": "{1,2}",
    "text[]": "{a,b}", "hstore": "a=>1"}
MYSQL = {
    "tinyint": "-1", "smallint": "2", "int": "3", "bigint": "4", "float": "1.5", "double": "1e300",
    "decimal(12,3)": "-1.25", "char(3)": "'abc'",
    "varchar(9)": "'é'", "text": "'a'", "blob": "x'00ff'", "date": "'2020-01-02'",
    "time(6)": "'01:02:03.000004'", "datetime": "'2020-06-02 03:04:05'", "datetime(6)": "'9999-12-31 23:59:59.999999'",
    "timestamp(6)": "'2020-06-02 03:04:05.5'", "year": "2020", "bit(1)": "1", "bit(12)": "b'000100000010'",
    "enum('a','b')": "'b'", "set('a','b')": "'a,b'", "json": "'[1]'", "point": "POINT(1, 2)",
    "geometry": "ST_GeomFromText('LINESTRING(0 0,1 1)')"}
#: Pairs of Ottla's and Debezium's column that differ on purpose: Ottla's holds more.
DELIBERATE = {("numeric", "double precision"), ("numeric(50,2)", "numeric(38,2)"), ("datetime(6)", "timestamp(6)"),
              ("smallint", "tinyint"), ("longblob", "blob")}
SINK = {"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "insert.mode": "upsert",
        "primary.key.mode": "record_key", "schema.evolution": "basic", "connection.password": ""}
#: Settings of the source, and of both sinks.
VARIANTS: dict[str, tuple[Config, Config]] = {
    "default": ({}, {}),
    "propagated": ({"column.propagate.source.type": ".*"}, {}),
    "zone": ({}, {"use.time.zone": "Europe/Berlin"}),
    "connect_zone": ({"time.precision.mode": "connect"}, {"use.time.zone": "Europe/Berlin"})}


class Postgres:
    name, types = "postgres", POSTGRES

    def __init__(self, run: Run) -> None:
        self.port: int = run.start(servers.Postgres).port
        self.query("CREATE EXTENSION ltree; CREATE EXTENSION citext; CREATE EXTENSION hstore")
        columns = ", ".join(f"c{n} {kind}" for n, kind in enumerate(POSTGRES))
        self.query(f"CREATE TABLE t (id int PRIMARY KEY, {columns})")
        self.query("INSERT INTO t VALUES (1, " + ", ".join(f"'{value}'" for value in POSTGRES.values()) + ")")

    def query(self, sql: str) -> list[Any]:
        with psycopg.connect(f"host=127.0.0.1 port={self.port} user=postgres", autocommit=True) as connection:
            cursor = connection.execute(sql.encode())
            return cursor.fetchall() if cursor.description else []

    def source(self, prefix: str) -> Config:
        return {"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "database.user": "postgres",
                "database.dbname": "postgres", "slot.name": prefix, "table.include.list": "public.t"}

    def sink(self, prefix: str) -> Config:
        return {"connection.url": f"jdbc:postgresql://127.0.0.1:{self.port}/postgres", "topics": f"{prefix}.public.t",
                "connection.username": "postgres"}

    def columns(self, table: str) -> list[tuple[str, str]]:
        """The type and the value of each column; none without a row."""
        types = self.query("SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute "
                           f"WHERE attrelid = to_regclass('{table}') AND attnum > 1 ORDER BY attnum")
        rows = types and self.query(f"SELECT {', '.join(f'{name}::text' for name, _ in types)} FROM {table}")
        return [(kind, value) for row in rows for (_, kind), value in zip(types, row, strict=True)]


class MySqlDatabase:
    name, types = "mysql", MYSQL

    def __init__(self, run: Run) -> None:
        self.port: int = run.start(databases.MySql, ["--default-time-zone=+00:00"]).port
        self.bootstrap: str = run.broker.bootstrap
        self.query("CREATE DATABASE shop", None)
        self.query(f"CREATE TABLE t (id int PRIMARY KEY, {', '.join(f'c{n} {kind}' for n, kind in enumerate(MYSQL))})")
        self.query(f"INSERT INTO t VALUES (1, {', '.join(MYSQL.values())})")

    def query(self, sql: str, database: str | None = "shop") -> list[Any]:
        connection = pymysql.connect(host="127.0.0.1", port=self.port, user="root", database=database, autocommit=True)
        with connection:
            cursor = connection.cursor()
            cursor.execute(sql)
            return list(cursor.fetchall())

    def source(self, prefix: str) -> Config:
        return {"connector.class": "io.debezium.connector.mysql.MySqlConnector", "database.user": "root",
                "database.server.id": 5400 + len(prefix), "table.include.list": "shop.t",
                "schema.history.internal.kafka.bootstrap.servers": self.bootstrap,
                "schema.history.internal.kafka.topic": f"{prefix}.history"}

    def sink(self, prefix: str) -> Config:
        return {"connection.url": f"jdbc:mysql://127.0.0.1:{self.port}/shop", "topics": f"{prefix}.shop.t",
                "connection.username": "root"}

    def columns(self, table: str) -> list[tuple[str, str]]:
        """The type and the value of each column; none without a row."""
        types = self.query("SELECT column_type FROM information_schema.columns WHERE table_schema = 'shop' "
                           f"AND table_name = '{table}' ORDER BY ordinal_position")
        rows = types and self.query(f"SELECT * FROM {table}")
        return [(kind, str(value)) for row in rows for (kind,), value in zip(types, row, strict=True)][1:]


@pytest.fixture(scope="module")
def run(request: pytest.FixtureRequest) -> Iterator[Run]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        yield Run(directory, stack)


@pytest.fixture(scope="module")
def ours(run: Run) -> Connectors:
    return Connectors(run, "ottla", "ours")


@pytest.fixture(scope="module")
def theirs(run: Run) -> Connectors:
    return Connectors(run, "apache", "theirs")


@pytest.fixture(scope="module", params=[Postgres, MySqlDatabase], ids=lambda kind: kind.name)
def database(run: Run, request: pytest.FixtureRequest) -> Postgres | MySqlDatabase:
    return request.param(run)


def copied(database: Postgres | MySqlDatabase, connectors: Connectors, table: str) -> list[tuple[str, str]]:
    until(f"{table} has a row", lambda: database.columns(table) or "FAILED" in connectors.status(table))
    assert (columns := database.columns(table)), f"{table}: no row; {connectors.status(table)[:6000]}"
    return columns


@pytest.mark.parametrize("variant", VARIANTS)
def test_columns_match(database: Postgres | MySqlDatabase, variant: str, ours: Connectors, theirs: Connectors) -> None:
    prefix = f"{database.name}_{variant}"
    of_source, of_sink = VARIANTS[variant]
    common = {"database.hostname": "127.0.0.1", "database.port": database.port, "topic.prefix": prefix}
    ours.start(prefix, database.source(prefix) | common | of_source)
    found = []
    for connectors, table in [(ours, f"{prefix}_ours"), (theirs, f"{prefix}_theirs")]:
        connectors.start(table, SINK | database.sink(prefix) | {"collection.name.format": table} | of_sink)
        found.append(copied(database, connectors, table))
    differences = [f"{kind}: got {our}, Debezium {their}"
                   for kind, our, their in zip(database.types, *found, strict=True)
                   if our[1] != their[1] or (our[0] != their[0] and (our[0], their[0]) not in DELIBERATE)]
    assert not differences, "\n".join(differences)


def test_settings_of_debezium_are_known(ours: Connectors, theirs: Connectors) -> None:
    """Every setting of Debezium's sink is known, and its default is accepted."""
    path = f"/connector-plugins/{SINK['connector.class']}/config"
    defaults = {setting["name"]: setting["default_value"] or "" for setting in theirs.worker.request("GET", path)}
    defined = {setting["name"] for setting in ours.worker.request("GET", path)}
    config = {name: value for name, value in defaults.items() if name not in defined}
    config |= SINK | {"name": "settings", "topics": "t", "connection.url": "jdbc:sqlite:unused.db"}
    result = ours.worker.request("PUT", f"{path}/validate", config)
    problems = [error for setting in result["configs"] for error in (setting["value"] or {}).get("errors", [])]
    problems += [warning for warning in result.get("warnings", []) if "is unknown" in warning]
    assert not problems, problems
