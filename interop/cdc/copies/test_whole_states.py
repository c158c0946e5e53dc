"""Queries and views show only states that the source database has had."""

import json
import re

import pytest
from copy_rig import Rig
from test_sql import Sql, connect

from harness.eventually import eventually

pytestmark = pytest.mark.requires("PostgreSQL")


def published(rig: Rig, view: str) -> set[int]:
    return set(map(int, re.findall(r'"total": ?"?(-?\d+)', rig.cluster.ottla(f"record read {view} --from beginning"))))


def read_until(sql: Sql, query: str, last: object) -> list[object]:
    """Returns the answers up to this one. It reads without a pause, since a wrong one would not last."""
    answers: list[object] = []
    for _ in range(20_000):
        answers += sql(query)
        if answers[-1] == last:
            return answers
    pytest.fail(f"{query} is still {answers[-1]}")


def test_no_reader_sees_the_beginning_of_a_reload(rig: Rig):
    rig.source("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT generate_series(1, 50), 1")
    rig.create()
    sql = connect(rig)
    eventually("the rows", lambda: sql("SELECT count(*) FROM t"), [(50,)])
    sql("CREATE MATERIALIZED VIEW v AS SELECT sum(n) AS total FROM t")
    assert sql("TABLE v") == [(50,)]
    for number in range(1, 5):
        # The old rows stay in the topic until the load deletes them.
        first = 100 * number
        rig.source(f"TRUNCATE t; INSERT INTO t SELECT generate_series({first}, {first + 49}), 1")
        answers = read_until(sql, "SELECT count(*), min(id) FROM t", (50, first))
        assert {count for count, _ in answers} == {50}
    sql("REFRESH MATERIALIZED VIEW v")
    assert published(rig, "v") == {50}


def test_a_source_with_debeziums_defaults_feeds_views_whole_transactions(rig: Rig):
    rig.source("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT generate_series(1, 3000), 1")
    rig.cluster.connectors("PUT", "cdc/config", rig.source_connector("cdc") | {"max.batch.size": "16"})
    sql = connect(rig, "ottla")
    eventually("the rows", lambda: sql("SELECT count(*) FROM cdc.public.t"), [(3000,)])
    sql("CREATE MATERIALIZED VIEW v AS SELECT sum(n) AS total FROM cdc.public.t")
    assert sql("TABLE v") == [(3000,)]
    for _ in range(5):
        rig.source("UPDATE t SET n = n + 1")
    eventually("the view", lambda: sql("TABLE v"), [(18000,)])
    assert not sql.notices and {it % 3000 for it in published(rig, "v")} == {0}
    # Its other consumers get what Debezium writes.
    assert re.findall(r"(?<![\w.-])cdc\.\S+", rig.cluster.ottla("topic list")) == ["cdc.public.t"]
    assert not re.search(r'"transaction": ?\{', rig.cluster.ottla("record read cdc.public.t --from beginning"))
    assert "transaction" not in json.dumps(rig.cluster.connectors("GET", "cdc/topics"))


def test_a_source_that_declines_transaction_metadata_writes_none(rig: Rig):
    rig.source("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
    rig.cluster.connectors("PUT", "cdc/config", rig.source_connector("cdc") | {"provide.transaction.metadata": "false"})
    sql = connect(rig, "ottla")
    eventually("the row", lambda: sql("SELECT count(*) FROM cdc.public.t"), [(1,)])
    assert "transaction" not in rig.cluster.ottla("topic list").replace("__transaction_state", "")
