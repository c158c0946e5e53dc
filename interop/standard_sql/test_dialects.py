"""ksqlDB's dialect gains standard SQL where it rejects a statement, and both share one catalog."""

from datetime import UTC, datetime

import psycopg
import pytest
from ksql_api import Ksql
from standard_node import StandardNode, connect, sqlstate

from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import start
from harness.waiting import Failure

SETUP = """
CREATE TABLE users (id INT PRIMARY KEY, name TEXT, boss INT) WITH (KAFKA_TOPIC='u', PARTITIONS=2, FORMAT='JSON');
CREATE STREAM visits (id INT, page STRING, geo STRUCT<city STRING>)
  WITH (KAFKA_TOPIC='v', PARTITIONS=2, FORMAT='JSON');
INSERT INTO users VALUES (1, 'old', NULL);
INSERT INTO users VALUES (1, 'ann', NULL);
INSERT INTO users VALUES (2, 'bo', 1), (3, 'gone', 1);
DELETE FROM users WHERE id = 3;
INSERT INTO visits (ROWTIME, id, page, geo) VALUES (1000, 1, 'a', STRUCT(city := 'Oslo'));
INSERT INTO visits (id, page) VALUES (1, 'b'), (2, 'a');
"""

QUERIES = {
    "SELECT COUNT(*) FROM users": [[2]],
    "SELECT COUNT(*) FROM visits WHERE id = 9": [[0]],
    "SELECT COUNT(DISTINCT page) FROM visits": [[2]],
    "SELECT COUNT(DISTINCT page) FROM `v`": [[2]],
    "SELECT * FROM users WHERE id = 2": [[2, "bo", 1]],
    "SELECT DISTINCT page FROM visits ORDER BY page": [["a"], ["b"]],
    "SELECT name, COUNT(*) FROM visits v JOIN users u ON v.id = u.id GROUP BY name ORDER BY 1": [["ann", 2], ["bo", 1]],
    "SELECT b.name FROM users a JOIN users b ON a.boss = b.id AND a.id > b.id": [["ann"]],
    "WITH w AS (SELECT MAX(id) m FROM users) SELECT m FROM w UNION ALL SELECT 7 ORDER BY 1": [[2], [7]],
    "SELECT LAG(name) OVER (ORDER BY id) FROM users ORDER BY id": [[None], ["ann"]],
    "SELECT name FROM users WHERE id IN (SELECT id FROM visits WHERE page = 'b')": [["ann"]],
    "SELECT ROWTIME, geo->city FROM visits WHERE geo IS NOT NULL ORDER BY 1": [[1000, "Oslo"]],
    "SELECT UCASE(`NAME`), UPPER(name), CAST(id AS STRING) FROM users WHERE id = 2": [["BO", "BO", "2"]],
    "SELECT TRANSFORM(ARRAY[id], x => x + 1) FROM users ORDER BY id LIMIT 9": [[[2]], [[3]]],
    # PostgreSQL's functions of these names give "axn" and "ann".
    "SELECT REGEXP_REPLACE(name, 'n', 'x'), SUBSTRING(name, -1) FROM users WHERE id = 1": [["axx", "n"]],
    "SELECT IFNULL(boss, 0), ROUND(id / 3.0, 2) FROM users WHERE id = 1": [[0, 0.33]],
    # ksqlDB accepts this one, so a comparison with NULL stays false.
    "SELECT page FROM visits WHERE id = 2 AND NOT (geo->city = 'Oslo')": [["a"]],
    "SELECT LENGTH(page)::TEXT FROM visits WHERE FROM_UNIXTIME(ROWTIME) < NOW() - INTERVAL '1 day' "
    "EMIT CHANGES LIMIT 1": [["1"]],
}


@pytest.fixture
def ksql(node, sql):
    api = Ksql(node)
    api.execute(SETUP)
    return api


def rejects(run, statement, reason):
    with pytest.raises(Failure, match=reason):
        run(statement)


def test_queries_that_ksqldb_rejects(ksql):
    def answer(query):
        try:
            return ksql.rows(query)
        except Failure as error:
            return str(error)

    assert {query: answer(query) for query in QUERIES} == QUERIES
    assert ksql.query("SELECT id, name AS `low` FROM users")[0] == ["ID", "low"]
    assert ksql.query("SELECT id, id, id + 1 FROM users")[0] == ["ID", "ID_1", "KSQL_COL_0"]
    ksql.execute("""
        CREATE TABLE tags (id INT PRIMARY KEY, m MAP<STRING, INT>, `userId` INT)
          WITH (KAFKA_TOPIC='t', PARTITIONS=1, FORMAT='JSON');
        INSERT INTO tags VALUES (1, MAP('a' := 1), 7);
        INSERT INTO tags VALUES (1, MAP('a' := 2), 7);
    """)
    assert ksql.rows("SELECT m FROM tags WHERE m['a'] > 0") == [[{"a": 2}]]
    assert ksql.rows("SELECT m FROM tags WHERE m['a'] = 1") == []
    assert ksql.rows("SELECT DISTINCT userId FROM `t`") == [[7]]
    rejects(ksql.rows, "SELECT pag FROM visits", "cannot be resolved")
    rejects(ksql.rows, "SELECT * FORM visits", "Did you mean FROM")
    rejects(ksql.execute, "CREATE VIEW w AS SELECT pag FROM visits", "does not exist")


def test_only_a_standard_construct_makes_a_materialized_view(ksql):
    rejects(ksql.execute, "CREATE TABLE x AS SELECT name FROM users", "Key missing from projection")
    rejects(ksql.execute, "CREATE TABLE x AS SELECT * FROM visits", "Invalid result type")
    rejects(ksql.execute, "CREATE STREAM x AS SELECT COUNT(*) FROM visits", "requires a GROUP BY")
    rejects(ksql.execute, "INSERT INTO visits SELECT DISTINCT * FROM visits", "Syntax Error")
    rejects(ksql.rows, "SELECT COUNT(*) FROM visits a JOIN `u` b ON a.page = b.name EMIT CHANGES", "WITHIN")
    rejects(ksql.execute, "CREATE TABLE x AS WITH w AS (SELECT page FROM visits) SELECT * FROM w", "produces a stream")
    ksql.execute("CREATE STREAM buys (id INT, page STRING) WITH (KAFKA_TOPIC='b', PARTITIONS=2, FORMAT='JSON')")
    for join in ("buys b ON a.id = b.id AND a.page = b.page", "visits b ON a.id = b.id", "buys b USING (id)"):
        query = f"SELECT a.page FROM visits a JOIN {join}"
        rejects(ksql.execute, f"CREATE STREAM x AS {query}", "without WITHIN")
        rejects(ksql.rows, f"{query} EMIT CHANGES", "without WITHIN")
    ksql.execute("""
        CREATE TABLE total WITH (KAFKA_TOPIC='sum') AS SELECT COUNT(*) n, MAX(name) m FROM users EMIT CHANGES;
        CREATE STREAM words AS SELECT page FROM visits UNION ALL SELECT UCASE(page) FROM visits;
        CREATE TABLE people AS SELECT page, COUNT(DISTINCT id) n FROM visits GROUP BY page;
        DELETE FROM users WHERE id = 2;
        REFRESH MATERIALIZED VIEW total;
        REFRESH MATERIALIZED VIEW words;
    """)
    assert ksql.rows("SELECT * FROM total") == [[1, "ann"]]
    assert sorted(ksql.rows("SELECT * FROM words")) == [[it] for it in "AABaab"]
    eventually("the count", lambda: ksql.rows("SELECT n FROM people WHERE page = 'a'"), [[2]])
    queries = ksql.execute("SHOW QUERIES")[0]["queries"]
    kinds = {topic: it["id"].split("_")[0] for it in queries for topic in it["sinkKafkaTopics"]}
    assert kinds == {"sum": "MV", "WORDS": "MV", "PEOPLE": "CTAS"}


def test_each_dialect_uses_and_respects_the_relations_of_the_other(ksql, sql):
    ksql.execute("CREATE VIEW loud AS SELECT id, UCASE(name) AS name FROM users")
    sql.execute("CREATE TABLE scores (points int CHECK (points > 0), id int PRIMARY KEY)")
    sql.execute("CREATE VIEW named AS SELECT name, points FROM scores JOIN loud USING (id)")
    sql.execute("CREATE MATERIALIZED VIEW best AS SELECT name, max(points) AS points FROM named GROUP BY name")
    ksql.execute("CREATE TABLE doubled AS SELECT name, points * 2 AS points FROM best")
    ksql.execute("INSERT INTO scores VALUES (5, 1)")
    eventually("the chain", lambda: sql.execute("SELECT name, points FROM doubled").fetchall(), [("ANN", 10)])
    assert ksql.query("SELECT * FROM named") == (["NAME", "POINTS"], [["ANN", 5]])
    assert sqlstate(sql, "SELECT ucase('a')") == "42883"
    assert sqlstate(sql, "CREATE TABLE users (id int)") == "42P07"
    assert sqlstate(sql, "DROP MATERIALIZED VIEW best") == "2BP01"

    query = ksql.execute("DESCRIBE best EXTENDED")[0]["sourceDescription"]["writeQueries"][0]["id"]
    for statement, reason in (
        ("INSERT INTO scores VALUES (0, 2)", "check constraint"),
        ("INSERT INTO best VALUES ('x', 1)", "cannot change materialized view"),
        ("CREATE OR REPLACE TABLE best AS SELECT * FROM users", "Cannot change materialized view"),
        ("CREATE STREAM named AS SELECT * FROM visits", "A view with the same name"),
        ("DROP TABLE users", "LOUD"),
        (f"TERMINATE {query}", "DROP MATERIALIZED VIEW"),
    ):
        rejects(ksql.execute, statement, reason)
    ksql.execute(f"PAUSE {query}; UPDATE scores SET points = 6 WHERE id = 1;")
    assert ksql.rows("SELECT points FROM best") == [[5]]
    ksql.execute(f"RESUME {query}; TERMINATE ALL; REFRESH MATERIALIZED VIEW best;")
    assert ksql.rows("SELECT points FROM best") == [[6]]

    ksql.execute("CREATE TABLE again AS SELECT * FROM best")
    sql.execute("DROP TABLE users CASCADE")
    assert [it["name"] for it in ksql.execute("SHOW TABLES")[0]["tables"]] == ["DOUBLED", "SCORES"]
    assert {"u", "AGAIN"} <= {it["name"] for it in ksql.execute("SHOW TOPICS")[0]["topics"]}


def test_the_listener_of_ksqldbs_dialect_and_the_limits_of_its_server(directory, stack):
    port = nodes.free_port()
    settings = {"ksql.postgres.listener": f"127.0.0.1:{port}", "ksql.query.pull.table.scan.enabled": "false"}
    node = start(stack, StandardNode(directory / "node", settings), kill=False)
    connection = stack.enter_context(connect(port))
    Ksql(node).execute(SETUP)
    assert "PostgreSQL" in connection.execute("select pg_catalog.version()").fetchone()[0]
    assert connection.execute("select current_schema()").fetchall() == [("public",)]
    tables = connection.execute("select lower(table_name) from information_schema.tables").fetchall()
    assert ("visits",) in tables
    assert connection.execute("SELECT name FROM users WHERE id = %s", [2]).fetchall() == [("bo",)]
    before = "SELECT page FROM visits WHERE FROM_UNIXTIME(ROWTIME) < %s"
    assert psycopg.ClientCursor(connection).execute(before, [datetime(2000, 1, 1, tzinfo=UTC)]).fetchall() == [("a",)]
    assert sqlstate(connection, "SELECT COUNT(*) FROM users") is not None
