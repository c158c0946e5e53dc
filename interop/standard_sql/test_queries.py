"""The statements in queries/ get PostgreSQL's rows, column names, types and errors."""

import pathlib
import random
import re

import pytest
from psycopg.pq import DiagnosticField

pytestmark = pytest.mark.requires("PostgreSQL")

ERROR_FIELDS = DiagnosticField.SQLSTATE, DiagnosticField.MESSAGE_PRIMARY, DiagnosticField.STATEMENT_POSITION

# Each time window, and the same rows in PostgreSQL's terms.
BINS = (
    "(select id, b window_start, b + '{size}' window_end from t, generate_series("
    "timestamp '2023-12-31 23:59:0{offset}', '2024-01-01 00:01', '{slide}') b where ts >= b and ts < b + '{size}') x"
)
SESSIONS = """(select id, min(ts) over w window_start, max(ts) over w + '8 s' window_end from (
    select *, count(*) filter (where gap > '8 s') over (partition by {key} order by ts) number from (
        select *, ts - lag(ts) over (partition by {key} order by ts) gap from t where ts is not null) x) x
    window w as (partition by {key}, number)) x"""
TIME_WINDOWS = {
    "tumble(t, ts, interval '10 seconds')": BINS.format(size="10 s", slide="10 s", offset=0),
    "table(tumble(table t, descriptor(ts), interval '10' second, '3 s'))": BINS.format(
        size="10 s", slide="10 s", offset=3
    ),
    "hop((select * from t), ts, '5 s', '15 s')": BINS.format(size="15 s", slide="5 s", offset=0),
    "table(hop(table t, descriptor(ts), '4 s', '10 s', '1 s'))": BINS.format(size="10 s", slide="4 s", offset=1),
    "session(t, ts, '8 s')": SESSIONS.format(key="true"),
    "table(session(table t partition by g, descriptor(ts), '8 s'))": SESSIONS.format(key="g"),
}


def statements(name):
    text = (pathlib.Path(__file__).parent / "queries" / f"{name}.sql").read_text()
    return re.sub(r"(?m)^--.*\n", "", text).split(";\n")[:-1]


def is_ordered(statement):
    while (outer := re.sub(r"\([^()]*\)", "", statement)) != statement:
        statement = outer
    return "order by" in statement


def answer(connection, statement):
    """The error's code, message and position; or None, the columns, and the rows as text."""
    result = connection.pgconn.exec_(statement.encode())
    if result.error_message:
        return tuple(result.error_field(field) or b"" for field in ERROR_FIELDS)
    fields = range(result.nfields)
    columns = [(result.fname(field), result.ftype(field), result.fmod(field)) for field in fields]
    rows = [[result.get_value(row, field) for field in fields] for row in range(result.ntuples)]
    return None, columns, rows if is_ordered(statement) else sorted(rows, key=repr)


@pytest.fixture(autouse=True)
def tables(sql, oracle):
    for statement in statements("schema"):
        sql.execute(statement)
        oracle.execute(statement)


@pytest.mark.parametrize(("name", "compared"), [("valid", 3), ("invalid", 3), ("invalid_same_code", 1)])
def test_statements_are_answered_as_by_postgresql(sql, oracle, name, compared):
    differences = []
    for statement in statements(name):
        ours, theirs = answer(sql, statement), answer(oracle, statement)
        if ours[:compared] != theirs[:compared] or (theirs[0] is None) != (name == "valid"):
            differences.append(f"{statement}\n  Ottla:      {ours}\n  PostgreSQL: {theirs}")
    if differences:
        pytest.fail("\n".join(differences), pytrace=False)


def test_time_windows_equal_their_definitions(sql, oracle):
    select = "select id, window_start, window_end from "
    for window, definition in TIME_WINDOWS.items():
        expected = answer(oracle, select + definition)
        assert expected[0] is None
        assert answer(sql, select + window) == expected, window


def test_long_lists_work_and_deep_nesting_is_an_error(sql):
    numbers = ",".join(f"({number})" for number in range(50_000))
    assert sql.execute(f"select count(*) from t where id in ({numbers})").fetchone() == (5,)
    assert sql.execute(f"select count(*) from (values {numbers}) x").fetchone() == (50_000,)
    assert sql.execute("select count(*) from t where " + "id = 1 or " * 1900 + "false").fetchone() == (1,)
    assert sql.execute("select " + "id + " * 190 + "id from t where id = 1").fetchone() == (191,)
    assert sql.execute("select 1 union " * 500 + "select 1").fetchall() == [(1,)]
    for before, after in [("select * from (", ") x"), ("select (", ")"), ("with x as (", ") table x")]:
        codes = {answer(sql, before * depth + "select 1" + after * depth)[0] for depth in range(1, 100, 2)}
        assert codes == {None, b"54001"}


def test_the_deepest_plans_run_or_are_rejected(sql):
    for step in ["select id + id - id id from c{}", "select max(id) id from c{}", "select (table c{}) id"]:
        codes = set()
        for depth in 5, 30, 60, 95, 190, 300:
            ctes = "".join(f", c{number + 1} as ({step.format(number)})" for number in range(depth))
            codes.add(answer(sql, f"with c0 as (select id from t limit 1){ctes} table c{depth}")[0])
        assert codes == {None, b"54001"}, step


def test_large_constants_count_toward_the_size_of_a_statement(sql):
    for constant in "'" + "x" * 50_000 + "'", "1e100000":
        ctes = "".join(f", c{number + 1} as (table c{number} union all table c{number})" for number in range(8))
        statement = f"with c0 as (select {','.join([constant] * 20)}){ctes} select count(*) from c8"
        # A materialized view expands every use of a CTE.
        assert answer(sql, f"create materialized view large as {statement}")[0] == b"54001"


def test_range_frames_are_maintained_from_their_neighbors(sql, oracle):
    frames = [
        "g range 3 preceding",
        "g desc range between 2 preceding and 4 following",
        "g nulls first range between 5 preceding and 2 preceding",
        "g range between 1 following and 3 following",
        "ts range between '1 month' preceding and current row",
        "ts::timestamptz desc range between current row and '14 days' following",
    ]
    query = "select id, " + ", ".join(f"sum(id) over (order by {it}) s{at}" for at, it in enumerate(frames)) + " from t"
    for connection in sql, oracle:
        connection.execute("set time zone 'Europe/Berlin'")
    sql.execute(f"create materialized view v as {query}")
    assert "recomputes" not in str(sql.execute("explain view v").fetchall())
    chance = random.Random(1)
    for size in [40] + [1, 2, 6] * 4:
        keys = [(id, chance.choice([*range(50), *["null::int"] * 5])) for id in chance.sample(range(60), size)]
        rows = ",".join(f"({id}, {key}, date '2024-01-01' + 7 * {key})" for id, key in keys)
        deleted = ",".join(str(id) for id, _ in keys)
        for connection in sql, oracle:
            connection.execute(f"delete from t where id in ({deleted})")
            connection.execute(f"insert into t (id, g, ts) values {rows}")
        assert answer(sql, "table v") == answer(sql, query) == answer(oracle, query)


def test_what_would_differ_from_postgresql_is_rejected(sql):
    for statement in [
        "select generate_series(1, generate_series(1, 3)), generate_series(1, 2)",
        "select distinct on (g) g, unnest(a) from t order by g",
        "select count(u.g) from t left join u on random() < 0.5",
    ]:
        assert answer(sql, statement)[0] == b"0A000", statement


def test_a_new_view_is_stored_with_the_current_rules(sql, oracle):
    query = "select 1 k, count(*) from t group by rollup(k)"
    sql.execute(f"create materialized view v as {query}")
    assert answer(sql, "table v") == answer(oracle, query)
