"""Rewriting a query into joins neither adds an error nor hides one. Generated queries never fail."""

import psycopg
import pytest

SETUP = (
    "CREATE TABLE a (id int PRIMARY KEY, k int, n numeric)",
    "CREATE TABLE b (id int PRIMARY KEY, k int, x int, word text)",
    "INSERT INTO a VALUES (1, 1, 1.0), (2, 2, 1.00), (3, 0, 2), (4, NULL, NULL)",
    "INSERT INTO b VALUES (1, 1, 5, '1'), (2, 2, 2, '2'), (3, 2, 1, 'two'), (4, 9, 0, 'nine'), (5, NULL, 0, NULL)",
)
QUERIES = (
    "SELECT (SELECT x FROM b WHERE b.k = a.k) FROM a",
    "SELECT (SELECT x FROM b WHERE b.k = a.k) FROM a WHERE id <> 2",
    "SELECT (SELECT 1 FROM b WHERE b.k > a.k) FROM a",
    "SELECT (SELECT x FROM b) FROM a WHERE id > 9",
    "SELECT id FROM a WHERE k = (SELECT x FROM b WHERE x = 0)",
    "SELECT CASE WHEN k <> 2 THEN (SELECT x FROM b WHERE b.k = a.k) END, (SELECT max(x) FROM b) FROM a",
    "SELECT CASE WHEN k <> 0 THEN (SELECT max(x) / a.k FROM b) END FROM a",
    "SELECT CASE WHEN k <> 0 THEN (SELECT max(x / a.k) FROM b) END FROM a",
    "SELECT id FROM a WHERE k = 0 OR EXISTS (SELECT FROM b WHERE x / a.k > 2)",
    "SELECT coalesce(id, (SELECT max(x / a.k) FROM b)) FROM a",
    "SELECT (SELECT sum(10 / x) FROM b WHERE b.k = a.k) FROM a",
    "SELECT (SELECT sum(10 / x) FROM b WHERE b.id = a.id) FROM a",
    "SELECT (SELECT 10 / sum(x) FROM b WHERE b.k = a.k) FROM a",
    "SELECT (SELECT 10 / count(*) FROM b WHERE b.k = a.k) FROM a",
    "SELECT (SELECT count(*) FROM b WHERE b.k = a.k AND 10 / x > 2) FROM a",
    "SELECT (SELECT count(*) FROM b WHERE b.k = a.k HAVING count(*) < 2) FROM a",
    "SELECT (SELECT count(*) FROM b WHERE word ~ '^[0-9]+$' AND word::int = a.k) FROM a",
    "SELECT (SELECT count(*) FROM b WHERE a.k <> 0 AND x = 4 / a.k) FROM a",
    "SELECT (SELECT max(x / a.k) FROM b) FROM a WHERE k IN (SELECT k FROM b)",
    "SELECT id, (SELECT max(a.n::text || x) FROM b) FROM a",
    "SELECT EXISTS (SELECT 1 / x FROM b WHERE b.id = a.id) FROM a",
    "SELECT a.id FROM a JOIN b ON word::int = a.k WHERE word ~ '^[0-9]+$'",
    "SELECT q FROM a JOIN (SELECT k, 10 / x AS q FROM b) AS s USING (k)",
    "SELECT q FROM (SELECT x, 10 / x AS q FROM b) AS s WHERE x <> 0 AND q > 2",
    "SELECT sum(q) FILTER (WHERE x <> 0) FROM (SELECT x, 10 / x AS q FROM b) AS s",
    "SELECT id FROM b WHERE 10 / x > 2 AND x <> 0",
    "SELECT id FROM b WHERE k < 9 AND 10 / x > 2",
    "SELECT count(DISTINCT (SELECT random())), count(DISTINCT (SELECT random() + 0 * coalesce(n, 0))) FROM a",
    "SELECT bool_and(r = r) FROM (SELECT random() AS r FROM a) AS s",
    "WITH s AS (SELECT * FROM b LIMIT 2) SELECT count(id) FROM s WHERE x IN (SELECT x FROM s)",
    "SELECT id, g FROM a LEFT JOIN LATERAL generate_series(1, k) AS g ON true",
    "SELECT id, v FROM a, LATERAL (VALUES (k), (id + 1)) AS s (v)",
    "SELECT id, (SELECT max(x) FROM b WHERE b.k = a.k) IN (SELECT x FROM b WHERE b.id < a.id + 1) FROM a",
    f"SELECT {', '.join(f'(SELECT count(*) FROM b WHERE x < a.k + {n})' for n in range(40))} FROM a",
)


def outcome(connection, query):
    try:
        return sorted(map(repr, connection.execute(query)))
    except psycopg.Error as error:
        return error.sqlstate


@pytest.mark.requires("PostgreSQL")
def test_results_and_errors_equal_postgres(sql, oracle):
    for statement in SETUP:
        sql.execute(statement)
        oracle.execute(statement)
    outcomes = [(query, outcome(sql, query), outcome(oracle, query)) for query in QUERIES]
    assert not (different := [it for it in outcomes if it[1] != it[2]]), "\n".join(map(str, different))
