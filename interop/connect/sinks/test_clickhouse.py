"""The ClickHouse sink: ranges, record errors and views on both servers, and every CDC type on the current engine."""

import json
import urllib.request
from typing import Any

import look
import pytest
from connectors import TOLERANT, Config, Connectors, typed
from sink_run import Run

from harness import databases, servers

pytestmark = pytest.mark.requires("kcat")

#: A source column, its value, the column in ClickHouse, and what that prints.
TYPES = [
    ("numeric", "12.345", "Decimal(9, 3)", "12.345"), ("numeric", "12.345", "String", "12.345"),
    ("numeric(50,2)", "1e40", "Decimal(76, 2)", "1" + "0" * 40), ("money", "1.5", "Float64", "1.5"),
    ("date", "9999-12-31", "Date32", "9999-12-31"), ("date", "1950-03-04", "String", "1950-03-04"),
    ("timestamp", "9999-12-31 23:59:59.999999", "DateTime64(6, 'UTC')", "9999-12-31 23:59:59.999999"),
    ("timestamptz", "1960-01-01 01:00:00.25+01", "DateTime64(3, 'UTC')", "1960-01-01 00:00:00.250"),
    ("timestamptz", "2020-01-01 00:00Z", "DateTime('Europe/Berlin')", "2020-01-01 01:00:00"),
    ("timestamp", "infinity", "String", "infinity"), ("time", "01:02:03.5", "Time64(3)", "01:02:03.500"),
    ("interval", "2 hours", "Int64", "7200000000"), ("bit(4)", "1010", "UInt8", "10"),
    ("bit(4)", "0010", "String", "0010"), ("boolean", "true", "Bool", "true"), ("real", "NaN", "Float32", "nan"),
    ("point", "(1,2)", "Point", "(1,2)"), ("jsonb", '{"a": 1}', "JSON", '{"a":1}'),
    ("date[]", "{2020-01-02,NULL}", "Array(Nullable(Date))", "['2020-01-02',NULL]"),
    ("integer[]", "{1,2}", "String", "[1,2]"), ("inet", "10.1.2.3", "IPv4", "10.1.2.3"),
    ("uuid", "00112233-4455-6677-8899-aabbccddeeff", "UUID", "00112233-4455-6677-8899-aabbccddeeff"),
]


def query(server: Any, sql: str) -> list[list[str]]:
    """Returns rows as strings."""
    sql += " FORMAT JSONEachRow" if sql.startswith("SELECT") else ""
    with urllib.request.urlopen(f"http://127.0.0.1:{server.port}/", sql.encode(), timeout=60) as response:
        return [[str(value) for value in json.loads(line).values()] for line in response.read().splitlines()]


def sink(server: Any, topic: str) -> Config:
    return {"connector.class": "com.clickhouse.kafka.connect.ClickHouseSinkConnector", "topics": topic,
            "hostname": "127.0.0.1", "port": server.port, "ssl": "false"}


@pytest.fixture
def connectors(run: Run) -> Connectors:
    return Connectors(run, "ottla")


@pytest.fixture(params=[
    pytest.param(databases.ClickHouse, marks=pytest.mark.requires("/usr/sbin/clickhouse-server")), databases.Chdb,
])
def server(run: Run, request: pytest.FixtureRequest) -> servers.Server:
    return run.start(request.param)


def test_bad_records(server: servers.Server, connectors: Connectors) -> None:
    """Each bad value costs its own record, whether the sink or the server finds it."""
    name = "records"
    query(server, f"CREATE TABLE {name} (id Int32, small Int16, day Date, total Int32, state Enum8('open' = 1)) "
                  "ENGINE = MergeTree ORDER BY id")
    fields = {"id": "int32", "small": "int32", "day": "int32 Date", "Total": "int32", "state": "string"}
    good = {"small": -1, "day": 18262, "Total": 7, "state": "open"}
    changes: list[dict[str, Any]] = [{}, {"small": 70000}, {"day": -7243}, {"state": "shut"}, {"Total": None}, {}]
    connectors.send(name, [typed(fields, {"id": n} | good | change) for n, change in enumerate(changes)])
    connectors.start(name, sink(server, name) | TOLERANT)
    rows = [[n, "-1", "2020-01-01", "7", "open"] for n in "05"]
    connectors.expect(name, "good rows", lambda: query(server, f"SELECT * FROM {name} ORDER BY id"), rows)
    connectors.expect(name, "dead letters",
                      lambda: sorted(value["payload"]["id"] for value in connectors.read(f"{name}.dead")), [1, 2, 3, 4])


def test_failing_view(server: servers.Server, connectors: Connectors) -> None:
    """The table may have the rows when a view fails, so nothing is sent again."""
    name = "viewed"
    query(server, f"CREATE TABLE {name} (id Int32) ENGINE = MergeTree ORDER BY id")
    query(server, f"CREATE MATERIALIZED VIEW {name}_view ENGINE = Memory AS SELECT throwIf(id = 7) AS x FROM {name}")
    connectors.send(name, [typed({"id": "int32"}, {"id": n}) for n in range(64)])
    connectors.start(name, sink(server, name) | TOLERANT)
    connectors.expect_status(name, "FAILED", "while pushing to view")
    doubled = f"SELECT count() - uniqExact(id) FROM {name}"
    connectors.expect(name, "doubled rows", lambda: [row for row in query(server, doubled) if row != ["0"]], [])


@pytest.mark.requires("PostgreSQL")
def test_cdc_types(run: Run) -> None:
    server, postgres, connectors = run.start(databases.Chdb), run.start(servers.Postgres), Connectors(run, "ottla")
    source = look.postgres(postgres)
    source.execute(f"CREATE TABLE t (id int PRIMARY KEY, {', '.join(f'c{n} {row[0]}' for n, row in enumerate(TYPES))})")
    source.execute(f"INSERT INTO t VALUES (1, {', '.join(repr(row[1]) for row in TYPES)})")
    columns = ", ".join(f"c{n} {row[2]}" for n, row in enumerate(TYPES))
    # A row of an earlier release, whose version is an LSN.
    query(server, f"CREATE TABLE t (id Int32, {columns}, _version Int64, is_deleted UInt8) "
                  "ENGINE = ReplacingMergeTree(_version, is_deleted) ORDER BY id")
    query(server, f"INSERT INTO t (id, _version) SELECT 1, {2 ** 50}")
    connectors.start("source", {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector", "database.hostname": "127.0.0.1",
        "database.port": postgres.port, "database.user": "postgres", "database.dbname": "postgres",
        "topic.prefix": "shop", "plugin.name": "pgoutput"})
    changes = {"debeziumCDCEnabled": "true", "topic2TableMap": "shop.public.t=t", "auto.evolve": "true"}
    connectors.start("types", sink(server, "shop.public.t") | changes)
    select = f"SELECT {', '.join(f'toString(c{n})' for n in range(len(TYPES)))} FROM t FINAL"
    connectors.expect("types", "values", lambda: query(server, select), [[row[3] for row in TYPES]])
    source.execute("ALTER TABLE t ADD extra numeric; UPDATE t SET extra = 1.25")
    connectors.expect("types", "added column", lambda: query(server, "SELECT * FROM t FINAL")[0][-1], "1.25")
    source.execute("DELETE FROM t")
    connectors.expect("types", "deletion", lambda: query(server, select), [])


def test_nested_and_empty_uuid(run: Run, connectors: Connectors) -> None:
    server = run.start(databases.Chdb)
    query(server, "CREATE TABLE carts (id Int32, owner Nullable(UUID), items Nested(name String, count Int32)) "
                  "ENGINE = MergeTree ORDER BY id")
    connectors.send("carts", [{"id": 1, "owner": "", "items": [{"count": 2, "name": "a"}, {"name": "b"}]}])
    connectors.start("carts", sink(server, "carts") | {"value.converter": "JsonConverter",
                                                       "value.converter.schemas.enable": "false"})
    rows = [["1", "None", "['a', 'b']", "[2, 0]"]]
    connectors.expect("carts", "the row", lambda: query(server, "SELECT * FROM carts"), rows)


def test_members_in_another_case_or_without_a_column(run: Run, connectors: Connectors) -> None:
    """SQL queries write their names in upper case."""
    server = run.start(databases.Chdb)
    query(server, "CREATE TABLE baskets (id Int32, items Nested(name String, count Int32), place Tuple(city String), "
                  "`order.notes` Nested(text String)) ENGINE = MergeTree ORDER BY id")
    basket = {"ITEMS": [{"NAME": "a", "Count": 2, "COLOR": "red"}], "PLACE": {"CITY": "Bonn", "ZIP": "53111"},
              "order.notes": [{"text": "t"}]}
    connectors.send("baskets", [{"ID": 1, **basket}, {"ID": 2, **basket}])
    config = sink(server, "baskets") | {"value.converter": "JsonConverter", "value.converter.schemas.enable": "false"}
    connectors.start("baskets", config)
    connectors.expect_status("baskets", "FAILED", "no column for the field ITEMS.COLOR")
    connectors.start("skipping", config | {"clickhouseSettings": "input_format_skip_unknown_fields=1"})
    select = "SELECT items.name, items.count, place.city, `order.notes.text` FROM baskets"
    connectors.expect("skipping", "the rows", lambda: query(server, select), [["['a']", "[2]", "Bonn", "['t']"]] * 2)
