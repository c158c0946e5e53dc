"""CREATE SINK into a real PostgreSQL, and the other administrative statements of the standard port."""

from typing import Any

import psycopg
import pytest
from ksql_api import Ksql
from standard_node import Connection, StandardNode, sqlstate

from harness.servers import Postgres
from harness.waiting import Failure, succeed

TABLES = """
CREATE TABLE customers (id int PRIMARY KEY, country text);
CREATE TABLE orders (id int PRIMARY KEY, customer int, total numeric(8, 2));
CREATE TABLE visits (page text, spent interval, seen timestamptz, born date, tags text[], doc jsonb, raw bytea)
"""
CHANGES = [
    "INSERT INTO customers VALUES (1, 'DE'), (2, NULL), (3, 'null'), (4, repeat('x', 4000))",
    "INSERT INTO orders VALUES (1, 1, 20), (2, 1, 5.50), (3, NULL, 20)",
    (
        "INSERT INTO visits SELECT 'a', interval '1 mon -2 days 00:00:03.5', timestamptz '2026-01-02 03:04:05.678901Z',"
        " date '1969-12-31', ARRAY['x', NULL], jsonb '[1, null]', bytea 'ab' FROM generate_series(1, 2)"
    ),
    "INSERT INTO visits (page) VALUES (NULL); INSERT INTO orders VALUES (4, 2, 1)",
    "DELETE FROM orders WHERE customer = 1; UPDATE customers SET country = 'FR' WHERE id IN (2, 4)",
]
VIEWS = {
    "joined": "SELECT c.id, o.id AS placed, o.total FROM customers c LEFT JOIN orders o ON o.customer = c.id",
    "grouped": "SELECT country, avg(id) FROM customers GROUP BY country",
    "counted": "SELECT count(*) FROM orders",
    "duplicated": "SELECT total FROM orders",
    "appended": "SELECT * FROM visits",
}


def rows(connection: Connection, statement: str) -> list[Any]:
    cursor = connection.execute(statement.encode())
    return cursor.fetchall() if cursor.description else []


def target(postgres: Postgres) -> str:
    return f"WITH (url = 'postgres://postgres@127.0.0.1:{postgres.port}/postgres')"


def await_rows(sql: Connection, oracle: Connection, table: str, query: str) -> None:
    """Waits until the table has the query's rows. EXCEPT also needs comparable types."""
    columns = ", ".join(row[0] for row in rows(sql, f"DESCRIBE {table}"))
    sunk = f"SELECT {columns} FROM {table}"

    def compare() -> None:
        if wrong := rows(oracle, f"({sunk} EXCEPT ALL {query}) UNION ALL ({query} EXCEPT ALL {sunk})"):
            raise Failure(f"{table} differs in {wrong}: {rows(sql, 'SHOW SINKS')}")

    succeed(compare, 60)


@pytest.mark.requires("PostgreSQL")
@pytest.mark.parametrize("options", ["", "WITH (format = 'avro', partitions = 2)"], ids=["json", "avro"])
def test_every_kind_of_view_arrives(sql: Connection, oracle: Connection, postgres: Postgres, options: str) -> None:
    rows(sql, TABLES)
    rows(oracle, TABLES)
    for name, query in VIEWS.items():
        rows(sql, f"CREATE MATERIALIZED VIEW {name} {options} AS {query}")
        rows(sql, f"CREATE SINK {name} FROM {name} {target(postgres)}")
    for change in CHANGES:
        rows(sql, change)
        rows(oracle, change)
        for name, query in VIEWS.items():
            await_rows(sql, oracle, name, query)


@pytest.mark.requires("PostgreSQL")
@pytest.mark.parametrize(("partitions", "count"), [(1, 8000), (3, 8000), (1, 52_000)])
def test_a_commit_is_one_transaction_of_the_target(
    sql: Connection, oracle: Connection, postgres: Postgres, partitions: int, count: int
) -> None:
    rows(sql, f"CREATE TABLE accounts (id int PRIMARY KEY, n int) WITH (partitions = {partitions})")
    rows(sql, f"CREATE MATERIALIZED VIEW doubled WITH (partitions = {partitions}) AS SELECT id, 2 * n n FROM accounts")
    # Each transaction of the target notes the total that it commits.
    rows(oracle, """CREATE TABLE totals (name text, id bigint, total bigint, PRIMARY KEY (name, id));
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            EXECUTE format('INSERT INTO totals SELECT %L, txid_current(), sum(n) FROM %I
                ON CONFLICT (name, id) DO UPDATE SET total = excluded.total', TG_TABLE_NAME, TG_TABLE_NAME);
            RETURN NULL;
        END $$""")
    for name in ("accounts", "doubled"):
        rows(sql, f"CREATE SINK {name} FROM {name} {target(postgres)}")
        rows(oracle, f"CREATE TRIGGER note AFTER INSERT OR UPDATE ON {name} EXECUTE FUNCTION note()")
    rows(sql, f"INSERT INTO accounts SELECT generate_series(1, {count}), 100")
    for _ in range(2):
        rows(sql, f"UPDATE accounts SET n = n + CASE WHEN id <= {count // 2} THEN 1 ELSE -1 END")
    for name, factor in (("accounts", 1), ("doubled", 2)):
        final = f"CASE WHEN id <= {count // 2} THEN 102 ELSE 98 END * {factor}"
        await_rows(sql, oracle, name, f"SELECT id, {final} FROM generate_series(1, {count}) id")
    expected = [("accounts", 100 * count), ("doubled", 200 * count)]
    assert rows(oracle, "SELECT DISTINCT name, total FROM totals ORDER BY 1, 2") == expected


@pytest.mark.requires("PostgreSQL")
def test_each_rejection_has_a_remedy_that_works(sql: Connection, oracle: Connection, postgres: Postgres) -> None:
    rows(sql, "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
    rows(sql, "CREATE VIEW plain AS SELECT id, 2 AS n FROM t")
    remedy = "CREATE MATERIALIZED VIEW v AS SELECT * FROM plain"
    with pytest.raises(psycopg.errors.WrongObjectType) as rejection:
        rows(sql, f"CREATE SINK s FROM plain {target(postgres)}")
    assert remedy in str(rejection.value)
    rows(sql, remedy)
    create = f"CREATE SINK s FROM v {target(postgres)}"
    assert sqlstate(sql, "CREATE SINK s FROM v WITH (tabel = 'v')") == "22023"
    rows(oracle, "CREATE TABLE v (id int PRIMARY KEY)")
    with pytest.raises(psycopg.Error, match="drop this one"):
        rows(sql, create)
    rows(oracle, "DROP TABLE v")
    rows(sql, create)
    await_rows(sql, oracle, "v", "SELECT 1, 2")
    assert [row[:3] for row in rows(sql, "SHOW SINKS")] == [("S", "v", "v")]
    for listing in ("SHOW CONNECTORS", "SHOW CONNECTORS EXTENDED"):
        assert [row[:2] for row in rows(sql, listing)] == [("S", "sink")]
    assert rows(sql, "DESCRIBE CONNECTOR s")[0][2] == "RUNNING"
    assert sqlstate(sql, "DROP TABLE t CASCADE") == "2BP01"
    replace = "CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT"
    assert sqlstate(sql, f"{replace} id FROM t") == "2BP01"
    rows(sql, f"{replace} id, 3 AS n FROM t")
    await_rows(sql, oracle, "v", "SELECT 1, 3")

    rows(sql, "DROP SINK s")
    with pytest.raises(psycopg.Error, match="drop or empty"):
        rows(sql, create)
    rows(oracle, "TRUNCATE v")
    rows(sql, create)
    await_rows(sql, oracle, "v", "SELECT 1, 3")
    rows(sql, "DROP SINK s")
    rows(sql, "DROP TABLE t CASCADE")


@pytest.mark.requires("PostgreSQL")
def test_the_warnings_of_the_connection_test_are_passed_on(
    sql: Connection, oracle: Connection, postgres: Postgres
) -> None:
    rows(oracle, "CREATE ROLE unchecked LOGIN; GRANT ALL ON SCHEMA public TO unchecked")
    rows(oracle, "REVOKE EXECUTE ON FUNCTION has_schema_privilege(text, text) FROM PUBLIC")
    rows(sql, "CREATE TABLE warned (id int PRIMARY KEY)")
    notices: list[str] = []
    sql.add_notice_handler(lambda notice: notices.append(f"{notice.severity}: {notice.message_primary}"))
    rows(sql, f"CREATE SINK w FROM warned {target(postgres).replace('postgres@', 'unchecked@')}")
    assert [it for it in notices if it.startswith("WARNING: target: rights") and "has_schema_privilege" in it], notices
    assert sql.execute("DROP SINK w").statusmessage == "DROP SINK"


def test_streams_and_queries_are_managed_on_the_standard_port(node: StandardNode, sql: Connection) -> None:
    Ksql(node).execute("CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='numbers', PARTITIONS=1, VALUE_FORMAT='JSON');")
    assert rows(sql, "DESCRIBE s") == [("n", "integer", "false")]
    view = "CREATE MATERIALIZED VIEW v AS SELECT sum(n) FROM s"
    rows(sql, view)
    assert rows(sql, "SHOW CREATE MATERIALIZED VIEW v") == [(view,)]
    query = rows(sql, "SHOW QUERIES")[0][0]
    assert rows(sql, f"EXPLAIN {query}")[0][:3] == (query, "RUNNING", "0")
    assert "date_trunc" in {row[0] for row in rows(sql, "SHOW FUNCTIONS")}
    rows(sql, "DROP MATERIALIZED VIEW v")
    rows(sql, "DROP STREAM s")
    assert sqlstate(sql, "DESCRIBE s") == "42P01"
