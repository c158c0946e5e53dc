"""ksqlDB's language and standard SQL share one catalog, and neither runs a statement of the other."""

import contextlib
import pathlib
from collections.abc import Callable

import pytest
from ksql_api import Ksql
from standard_node import Connection, StandardNode, sqlstate

from harness.eventually import eventually
from harness.local_cluster import ottla, start
from harness.waiting import Failure

SETUP = """
CREATE TABLE users (id INT PRIMARY KEY, name TEXT, boss INT) WITH (KAFKA_TOPIC='u', PARTITIONS=2, FORMAT='JSON');
CREATE STREAM visits (id INT, page STRING, geo STRUCT<city STRING>)
  WITH (KAFKA_TOPIC='v', PARTITIONS=2, FORMAT='JSON');
INSERT INTO users VALUES (1, 'old', NULL);
INSERT INTO users VALUES (1, 'ann', NULL);
INSERT INTO users VALUES (2, 'bo', 1);
INSERT INTO visits (ROWTIME, id, page, geo) VALUES (1000, 1, 'a', STRUCT(city := 'Oslo'));
INSERT INTO visits (id, page) VALUES (1, 'b');
INSERT INTO visits (id, page) VALUES (2, 'a');
"""

#: ksqlDB itself rejects most of these.
EXTENSIONS = {
    "SELECT COUNT(*) FROM `v`": [[3]],
    "SELECT DISTINCT page FROM visits ORDER BY page": [["a"], ["b"]],
    "SELECT ROWTIME, geo->city FROM visits WHERE geo IS NOT NULL ORDER BY 1": [[1000, "Oslo"]],
    "SELECT TRANSFORM(ARRAY[id], x => x + 1) FROM users ORDER BY id LIMIT 9": [[[2]], [[3]]],
    # A comparison with NULL is false.
    "SELECT page FROM visits WHERE id = 2 AND NOT (geo->city = 'Oslo')": [["a"]],
    "SELECT LENGTH(page)::TEXT FROM visits WHERE FROM_UNIXTIME(ROWTIME) < NOW() - INTERVAL '1 day' "
    "EMIT CHANGES LIMIT 1": [["1"]],
}
STANDARD = {
    "SELECT count(*) FROM users": [(2,)],
    "SELECT * FROM users WHERE id = 2": [(2, "bo", 1)],
    "SELECT name, count(*) FROM visits v JOIN users u ON v.id = u.id GROUP BY name ORDER BY 1": [("ann", 2), ("bo", 1)],
    "SELECT lag(name) OVER (ORDER BY id) FROM users ORDER BY id": [(None,), ("ann",)],
    "SELECT name FROM users WHERE id IN (SELECT id FROM visits WHERE page = 'b')": [("ann",)],
}


@pytest.fixture
def ksql(node: StandardNode, sql: Connection) -> Ksql:
    api = Ksql(node)
    api.execute(SETUP)
    return api


def rejects(run: Callable[[str], object], statement: str, reason: str) -> None:
    with pytest.raises(Failure, match=reason):
        run(statement)


def test_ksqldbs_language_names_standard_sql_and_does_not_run_it(ksql: Ksql, sql: Connection) -> None:
    assert {query: ksql.rows(query) for query in EXTENSIONS} == EXTENSIONS
    for query, rows in STANDARD.items():
        rejects(ksql.rows, query, "This is standard SQL")
        assert sql.execute(query.encode()).fetchall() == rows
    for statement in ("DELETE FROM users", "CREATE VIEW w AS SELECT 1", "CREATE TABLE w (id int)"):
        rejects(ksql.execute, f"DROP STREAM visits; {statement}", "This is standard SQL")
    rejects(ksql.execute, "CREATE TABLE w AS SELECT COUNT(*) FROM visits", "requires a GROUP BY")
    rejects(ksql.rows, "SELECT * FORM visits", "Did you mean FROM")
    assert ksql.execute("SHOW VIEWS")[0]["views"] == []
    assert sql.execute("SELECT (SELECT count(*) FROM users), count(*) FROM visits").fetchall() == [(2, 3)]


def test_a_view_with_ksqldbs_functions_is_dropped_and_comes_back(
    node: StandardNode, ksql: Ksql, sql: Connection
) -> None:
    ksql.repeat("CREATE STREAM words AS SELECT page FROM visits UNION ALL SELECT UCASE(page) FROM visits")
    sql.execute("DROP MATERIALIZED VIEW words")
    ottla("undo", "--execute", "--server", node.bootstrap)
    sql.execute("REFRESH MATERIALIZED VIEW words")
    assert sorted(sql.execute("TABLE words")) == [(it,) for it in "AABaab"]
    sql.execute("CREATE VIEW mistake AS SELECT 1")
    ottla("undo", "--execute", "--server", node.bootstrap)
    assert sqlstate(sql, "TABLE mistake") == "42P01"


def test_each_dialect_uses_and_respects_the_relations_of_the_other(ksql: Ksql, sql: Connection) -> None:
    ksql.repeat("CREATE VIEW loud AS SELECT id, UCASE(name) AS name FROM users")
    sql.execute("CREATE TABLE scores (points int CHECK (points > 0), id int PRIMARY KEY)")
    sql.execute("CREATE VIEW named AS SELECT name, points FROM scores JOIN loud USING (id)")
    sql.execute("CREATE MATERIALIZED VIEW best AS SELECT name, max(points) AS points FROM named GROUP BY name")
    ksql.execute("CREATE TABLE doubled AS SELECT name, points * 2 AS points FROM best")
    sql.execute("INSERT INTO scores VALUES (5, 1)")
    eventually("the chain", lambda: sql.execute("SELECT name, points FROM doubled").fetchall(), [("ANN", 10)])
    assert sqlstate(sql, "SELECT ucase('a')") == "42883"
    assert sqlstate(sql, "CREATE TABLE users (id int)") == "42P07"
    assert sqlstate(sql, "DROP MATERIALIZED VIEW best") == "2BP01"

    query = ksql.execute("DESCRIBE best EXTENDED")[0]["sourceDescription"]["writeQueries"][0]["id"]
    for statement, reason in (
        ("INSERT INTO scores VALUES (0, 2)", "This is standard SQL"),
        ("INSERT INTO best VALUES ('x', 1)", "defined in standard SQL"),
        ("CREATE OR REPLACE TABLE best AS SELECT * FROM users", "Cannot change materialized view"),
        ("CREATE STREAM named AS SELECT * FROM visits", "A view with the same name"),
        ("DROP TABLE users", "LOUD"),
        (f"TERMINATE {query}", "DROP MATERIALIZED VIEW"),
    ):
        rejects(ksql.execute, statement, reason)
    ksql.execute(f"PAUSE {query};")
    sql.execute("UPDATE scores SET points = 6 WHERE id = 1")
    assert sql.execute("SELECT points FROM best").fetchall() == [(5,)]
    ksql.execute(f"RESUME {query}; TERMINATE ALL;")
    sql.execute("REFRESH MATERIALIZED VIEW best")
    assert sql.execute("SELECT points FROM best").fetchall() == [(6,)]

    ksql.execute("CREATE TABLE again AS SELECT * FROM best")
    sql.execute("DROP TABLE users CASCADE")
    assert [it["name"] for it in ksql.execute("SHOW TABLES")[0]["tables"]] == ["DOUBLED", "SCORES"]
    assert {"u", "AGAIN"} <= {it["name"] for it in ksql.execute("SHOW TOPICS")[0]["topics"]}


def test_a_server_without_table_scans_only_looks_up(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    node = start(stack, StandardNode(directory / "node", {"ksql.query.pull.table.scan.enabled": "false"}), kill=False)
    sql = stack.enter_context(node.connect())
    Ksql(node).execute(SETUP)
    assert sql.execute("SELECT name FROM users WHERE id = %s", [2]).fetchall() == [("bo",)]
    assert sqlstate(sql, "SELECT count(*) FROM users") is not None


def test_the_setting_of_a_second_port_is_rejected(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    node = start(stack, StandardNode(directory / "node", {"ksql.postgres.listener": "127.0.0.1:0"}))
    assert "is not supported: send standard SQL to sql.postgres.listener" in node.log.read_text()
