"""Temporal filters and watermarks, from the text of their statements."""

import pathlib
import re
from typing import Any

import psycopg
from standard_node import sqlstate

GUIDE = pathlib.Path(__file__).parents[2] / "docs/guide/sql/time.md"
WINDOWS = "SELECT count(*) FROM {} GROUP BY page, window_start, window_end"


def test_the_guide_and_what_explain_calls_unbounded(sql: psycopg.Connection[Any]) -> None:
    for block in re.findall(r"```sql\n(.*?);\n```", GUIDE.read_text(), re.DOTALL):
        for statement in block.split(";"):
            sql.execute(statement)
    sql.execute("INSERT INTO clicks VALUES ('a', now() - interval '2 hours'), ('b', now())")
    assert sql.execute("TABLE last_hour").fetchall() == [("b", 1)]
    assert sql.execute("SELECT page, count FROM per_minute").fetchall() == [("a", 1)]
    pairs = "SELECT a.page FROM clicks a JOIN clicks b ON a.page = b.page"
    for query, is_unbounded in (
        ("SELECT DISTINCT page FROM clicks", True),
        ("SELECT DISTINCT page FROM clicks WHERE at < now()", True),
        ("SELECT DISTINCT page FROM clicks WHERE at::date = current_date", False),
        ("SELECT DISTINCT page FROM clicks WHERE at BETWEEN date_trunc('week', now()) AND now()", False),
        ("SELECT DISTINCT page FROM clicks WHERE now() - at < interval '1 day'", False),
        (WINDOWS.format("HOP(clicks, at, interval '1 minute', interval '1 hour')") + " EMIT ON WINDOW CLOSE", False),
        (WINDOWS.format("SESSION(clicks, at, interval '1 minute')") + " EMIT ON WINDOW CLOSE", False),
        (pairs, True),
        (f"{pairs} AND b.at BETWEEN a.at AND a.at + interval '1 hour'", False),
    ):
        plan = str(sql.execute(f"EXPLAIN CREATE MATERIALIZED VIEW m AS {query}").fetchall())
        assert ("(unbounded)" in plan) == is_unbounded, plan
    for statement, code in (
        ("MATERIALIZED VIEW m AS SELECT count(*) FROM clicks EMIT ON WINDOW CLOSE", "0A000"),
        ("MATERIALIZED VIEW m AS SELECT page FROM clicks WHERE at::time < now()::time", "0A000"),
        ("TABLE t (at timestamp PRIMARY KEY, WATERMARK FOR at AS at)", "0A000"),
        ("TABLE t (at timestamp, WATERMARK FOR at AS at + interval '1 second')", "42P16"),
        ("TABLE t (at int, WATERMARK FOR at AS at)", "42804"),
        ("TABLE t (n int, WATERMARK FOR at AS at)", "42703"),
    ):
        assert sqlstate(sql, f"CREATE {statement}") == code, statement


def test_a_row_leaves_a_subscription_without_input(sql: psycopg.Connection[Any]) -> None:
    sql.execute("CREATE TABLE offers (ends timestamptz)")
    sql.execute("SET statement_timeout = '60s'")
    # On a slow host an offer may end before the subscription begins, which proves nothing.
    for seconds in (2, 8, 32):
        sql.execute(f"INSERT INTO offers VALUES (now() + interval '{seconds} seconds')")
        sql.execute("BEGIN; DECLARE c CURSOR FOR SUBSCRIBE (SELECT count(*) FROM offers WHERE ends > now())")
        changes = sql.execute("FETCH 1 FROM c").fetchall()
        while changes != [(0, 1)] and len(changes) < 3:
            changes += sql.execute("FETCH 1 FROM c").fetchall()
        sql.execute("COMMIT")
        if changes != [(0, 1)]:
            break
    assert changes[0] == (1, 1)
    assert sorted(changes[1:]) == [(0, 1), (1, -1)]
