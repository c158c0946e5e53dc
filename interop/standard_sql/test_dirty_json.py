"""JSON whose later records differ from the sampled ones. Each answer is PostgreSQL's over `jsonb`, or an error."""

import json

import pytest
from standard_node import sqlstate
from table_support import create_topic, outcome, produce

from harness.eventually import eventually

FIRST = ['{"id": 1, "price": 3, "item": "tea"}', '{"id": 2, "price": 4, "item": "cake"}']
LATER = ['{"id": 3, "price": 4.5, "item": 7}', '{"id": 4, "price": "12", "item": {"a": 1}}', '{"id": 5, "item": true}',
         '{"id": 6, "price": 18446744073709551616}', '{"id": 7, "price": 1.000000000000000001}',
         '{"id": 8, "price": 3e0}']
QUERIES = [
    "SELECT price, count(*) FROM sales GROUP BY price",
    "SELECT id, price / 2 AS half, item FROM sales WHERE price > 1",
    "SELECT sum(price), max(price), count(DISTINCT item) FROM sales",
    "SELECT a.id, b.id AS other FROM sales a JOIN sales b ON a.price = b.id",
    "SELECT * FROM sales",
]


@pytest.mark.requires("PostgreSQL")
def test_views_and_queries_keep_values_that_the_sample_lacks(node, sql, oracle):
    oracle.execute("""CREATE TABLE records (it jsonb); CREATE VIEW sales AS
        SELECT (it ->> 'id')::numeric AS id, (it ->> 'price')::numeric AS price, it ->> 'item' AS item FROM records""")
    oracle.cursor().executemany("INSERT INTO records VALUES (%s)", [(it,) for it in FIRST + LATER])
    create_topic(node, "sales")
    produce(node, "sales", [(None, it) for it in FIRST])
    for number, query in enumerate(QUERIES):
        sql.execute(f"CREATE MATERIALIZED VIEW v{number} AS {query}")
    produce(node, "sales", [(None, it) for it in LATER])
    for number, query in enumerate(QUERIES):
        sql.execute(f"REFRESH MATERIALIZED VIEW v{number}")
        assert outcome(sql, f"TABLE v{number}") == outcome(oracle, query), query
    assert outcome(sql, QUERIES[0]) == outcome(oracle, QUERIES[0])


def test_a_star_loses_no_member(node, sql):
    create_topic(node, "sales")
    produce(node, "sales", [(None, '{"id": 0, "coupon": "x"}')])
    produce(node, "sales", [(None, json.dumps({"id": n})) for n in range(1, 101)])
    for query in ("SELECT * FROM sales", "TABLE sales", "SELECT to_jsonb(sales) FROM sales",
                  "SELECT * FROM sales UNION SELECT 1"):
        assert sqlstate(sql, query) == "22000", query
    for query in ("SELECT id FROM sales", "SELECT id FROM (SELECT * FROM sales) it",
                  "SELECT id * 2 FROM sales WHERE EXISTS (SELECT * FROM sales)"):
        assert sql.execute(query).rowcount == 101, query
    assert sql.execute("SELECT *, _rest FROM sales WHERE id < 2").fetchall() == [(0, {"coupon": "x"}), (1, None)]

    create_topic(node, "visits")
    produce(node, "visits", [(None, '{"id": 1}')])
    for name, columns in (("whole", "*"), ("kept", "*, _rest"), ("named", "id")):
        sql.execute(f"CREATE MATERIALIZED VIEW {name} AS SELECT {columns} FROM visits")
    node.stop()
    sql = node.start().connect()
    produce(node, "visits", [(None, '{"id": 2, "page": "/"}')])
    eventually("the members", lambda: sql.execute("TABLE kept ORDER BY id").fetchall(), [(1, None), (2, {"page": "/"})])
    eventually("the named column", lambda: sql.execute("TABLE named ORDER BY id").fetchall(), [(1,), (2,)])
    eventually("the view stops", lambda: bool(sqlstate(sql, "TABLE whole")), True)
