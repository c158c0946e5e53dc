"""TPC-H's 22 queries, as materialized views and ad hoc, equal PostgreSQL's results while all tables change.

The queries and the data come from DuckDB's extension `tpch`.
"""

import importlib.resources
from collections import Counter

import duckdb
import pytest
from oracle_queries import either
from oracle_schema import execute

KEYS = {
    "region": "r_regionkey", "nation": "n_nationkey", "supplier": "s_suppkey", "customer": "c_custkey",
    "part": "p_partkey", "partsupp": "ps_partkey, ps_suppkey", "orders": "o_orderkey",
    "lineitem": "l_orderkey, l_linenumber",
}
#: So few rows would match few queries, so more of them get the values that the queries ask for.
SKEW = """
    DELETE FROM orders WHERE o_orderkey > 1200;
    DELETE FROM lineitem WHERE l_orderkey > 1200;
    UPDATE supplier SET s_nationkey = [2, 3, 7, 8, 20][s_suppkey % 5 + 1];
    UPDATE customer SET c_nationkey = [2, 6, 7, 8][c_custkey % 4 + 1];
    UPDATE part SET p_size = 15, p_type = 'SMALL PLATED BRASS' WHERE p_partkey % 7 = 0;
    UPDATE part SET p_type = 'ECONOMY ANODIZED STEEL', p_name = 'forest green' WHERE p_partkey % 7 = 1;
    UPDATE part SET p_brand = 'Brand#23', p_container = 'MED BOX', p_size = 3 WHERE p_partkey % 7 = 2;
    UPDATE lineitem SET l_shipmode = 'AIR', l_shipinstruct = 'DELIVER IN PERSON' WHERE l_partkey % 14 = 2;
    UPDATE lineitem SET l_quantity = 49 WHERE l_orderkey % 5 = 0;
"""
UPDATES = (
    "UPDATE lineitem SET l_quantity = l_quantity + 1, l_shipdate = l_shipdate + 45 WHERE l_partkey % 9 = 2",
    "UPDATE orders SET o_custkey = o_custkey + 3, o_orderdate = o_orderdate - 60 WHERE o_orderkey % 9 = 1",
    "UPDATE customer SET c_acctbal = c_acctbal + 2000, c_mktsegment = 'BUILDING' WHERE c_custkey % 7 = 0",
    "UPDATE partsupp SET ps_supplycost = ps_supplycost / 3, ps_availqty = 1 WHERE ps_suppkey = 2",
    "UPDATE part SET p_size = 15, p_type = 'PROMO PLATED BRASS' WHERE p_partkey % 17 = 0",
    "UPDATE supplier SET s_nationkey = 3, s_comment = 'Customer Complaints' WHERE s_suppkey = 9",
    "UPDATE nation SET n_regionkey = 1 WHERE n_name = 'FRANCE'",
    "UPDATE nation SET n_regionkey = 2 WHERE n_name = 'BRAZIL'",
)
DELETES = (
    "DELETE FROM lineitem WHERE l_partkey % 23 = 0",
    "DELETE FROM orders WHERE o_custkey % 10 = 1",
    "DELETE FROM customer WHERE c_custkey % 13 = 0",
    "DELETE FROM partsupp WHERE ps_availqty % 10 = 0",
    "DELETE FROM part WHERE p_partkey % 19 = 0",
    "DELETE FROM supplier WHERE s_suppkey = 1",
    "DELETE FROM nation WHERE n_name = 'INDIA'",
    "DELETE FROM region WHERE r_name = 'AFRICA'",
)


def generate():
    """Returns the queries, the statements that create and fill the tables, and those that insert the other rows."""
    setup, inserts = [], []
    extensions = importlib.resources.files("duckdb_extension_tpch") / "extensions"
    with duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1}) as duck:
        duck.execute(f"LOAD '{extensions}/v{duckdb.__version__}/tpch.duckdb_extension'")
        duck.execute(f"CALL dbgen(sf = 0.001); {SKEW}")
        for table, key in KEYS.items():
            columns = ", ".join(f"{name} {kind}" for name, kind, *_ in duck.sql(f"DESCRIBE {table}").fetchall())
            setup.append(f"CREATE TABLE {table} ({columns}, PRIMARY KEY ({key})) {either('WITH (partitions = 3)', '')}")
            # At this scale, the generator repeats keys of partsupp.
            rows = duck.sql(f"SELECT DISTINCT ON ({key}) * FROM {table} ORDER BY ALL").fetchall()
            values, late = [str(tuple(map(str, row))) for row in rows], len(rows) // 8 + 1
            setup.append(f"INSERT INTO {table} VALUES {', '.join(values[late:])}")
            inserts.append(f"INSERT INTO {table} VALUES {', '.join(values[:late])}")
        return dict(duck.sql("FROM tpch_queries()").fetchall()), setup, inserts


def texts(connection, query):
    """The rows as text, so that the scale of each number counts too."""
    return [tuple(map(str, row)) for row in connection.execute(query)]


@pytest.mark.requires("PostgreSQL")
def test_all_queries_are_maintained(sql, oracle):
    queries, setup, inserts = generate()
    assert len(queries) == 22
    for statement in setup:
        execute(sql, oracle, statement)
    oracle.execute("ANALYZE")
    for number, query in queries.items():
        sql.execute(f"CREATE MATERIALIZED VIEW q{number} AS {query}")
    results = {number: set() for number in queries}
    for batch in ((), inserts, UPDATES, DELETES):
        for statement in batch:
            execute(sql, oracle, statement)
        for number, query in queries.items():
            expected = texts(oracle, query)
            sql.execute(f"REFRESH MATERIALIZED VIEW q{number}")
            assert Counter(texts(sql, f"SELECT * FROM q{number}")) == Counter(expected), f"q{number}"
            if expected not in ([], [("None",)]):
                results[number].add(tuple(expected))
    assert [number for number, seen in results.items() if len(seen) < 2] == [], "each needs two non-empty results"
    for number, query in queries.items():
        assert texts(sql, query) == texts(oracle, query), f"q{number} ad hoc"
