"""A captured table from before its first row, through migrations."""

import contextlib
import pathlib

import httpx
import pytest
from standard_node import Connection, StandardNode, connect, sqlstate

from harness.databases import PostgresSource
from harness.eventually import eventually
from harness.servers import started

AVRO = "io.confluent.connect.avro.AvroConverter"

pytestmark = pytest.mark.requires("PostgreSQL")


@pytest.fixture
def database(sql: Connection, directory: pathlib.Path, stack: contextlib.ExitStack) -> Connection:
    """Its empty table `t` is captured without a snapshot."""
    server = started(stack, PostgresSource(directory / "postgres"))
    connection = stack.enter_context(contextlib.closing(connect(server.port)))
    connection.execute("CREATE TABLE t (id int PRIMARY KEY, code char(3), n int)")
    sql.execute(f"""CREATE SOURCE CONNECTOR shop WITH ('key.converter' = '{AVRO}', 'value.converter' = '{AVRO}',
        'connector.class' = 'io.debezium.connector.postgresql.PostgresConnector', 'database.hostname' = '127.0.0.1',
        'database.port' = '{server.port}', 'database.user' = 'postgres', 'database.dbname' = 'postgres',
        'topic.prefix' = 'shop', 'snapshot.mode' = 'no_data', 'event.converting.failure.handling.mode' = 'warn')""")
    sql.execute("ASSERT TOPIC 'shop.public.t' TIMEOUT 1 MINUTE")
    return connection


def test_a_view_of_an_empty_table_follows_migrations(sql: Connection, database: Connection) -> None:
    sql.execute("CREATE MATERIALIZED VIEW v AS SELECT count(*), sum(n) FROM shop.public.t WHERE code = 'DE'")
    for key, migration in enumerate(["ADD active boolean NOT NULL DEFAULT true", "ALTER active DROP DEFAULT",
                                     "ALTER n TYPE numeric"]):
        database.execute(f"ALTER TABLE t {migration}; INSERT INTO t VALUES ({key}, 'DE', 2, true)")
        eventually(migration, lambda: sql.execute("TABLE v").fetchall(), [(key + 1, 2 * key + 2)], 30)
    assert not sqlstate(sql, "SELECT active FROM shop.public.t")
    warnings: list[str] = []
    sql.add_notice_handler(lambda it: warnings.append(it.message_primary or ""))

    def read() -> object:
        return sql.execute("TABLE v").fetchall(), any("NaN" in it for it in warnings)

    database.execute("INSERT INTO t VALUES (9, 'DE', 'NaN', true)")
    eventually("a null and its warning", read, ([(4, 6)], True), 30)


def test_stored_rows_keep_the_toasted_values_that_an_update_lacks(sql: Connection, database: Connection) -> None:
    database.execute("""ALTER TABLE t ADD note text, ADD numbers int[],
        ALTER note SET STORAGE EXTERNAL, ALTER numbers SET STORAGE EXTERNAL""")
    database.execute("""INSERT INTO t VALUES (1, 'DE', 0, repeat('x', 5000), NULL),
        (2, 'DE', 0, NULL, ARRAY(SELECT generate_series(1, 2000)))""")
    database.execute("UPDATE t SET n = 1")
    for condition in ("", "WHERE id = 2"):
        query = f"SELECT id, n, length(note), cardinality(numbers) FROM {{}} {condition} ORDER BY id"

        def read(query: str = query) -> object:
            statement = query.format("shop.public.t")
            return sqlstate(sql, statement) or sql.execute(statement.encode()).fetchall()

        eventually(query, read, database.execute(query.format("t").encode()).fetchall(), 30)


def test_the_compatibility_of_a_subject_stays(node: StandardNode, database: Connection) -> None:
    path = "/config/shop.public.t-value"
    httpx.put(node.urls["schema.registry"] + path, json={"compatibility": "FULL"}, trust_env=False).raise_for_status()
    database.execute("ALTER TABLE t ALTER n TYPE numeric; INSERT INTO t VALUES (1, 'DE', 2)")

    def names_column_and_command() -> bool:
        status = httpx.get(node.urls["connect"] + "/connectors/SHOP/status", trust_env=False).text
        return "column n has changed" in status and path in status

    eventually("the failure", names_column_and_command, True, 30)
