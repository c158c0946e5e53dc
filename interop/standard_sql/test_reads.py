"""Progress rows, the timeout of FETCH, and the snapshot of a transaction block."""

from standard_node import Connection, StandardNode, sqlstate

SETUP = """CREATE TABLE t (id int PRIMARY KEY, n int) WITH (partitions = 2); INSERT INTO t VALUES (1, 1), (2, 2);
           CREATE MATERIALIZED VIEW v AS SELECT sum(n) FROM t; REFRESH MATERIALIZED VIEW v"""


def test_progress_and_timeouts(sql: Connection) -> None:
    sql.execute(SETUP)
    sql.execute("DECLARE plain CURSOR WITH HOLD FOR SUBSCRIBE v")
    assert sql.execute("FETCH 1 plain WITH (timeout = '1min')").fetchall() == [(3, 1)]
    for timeout in ("0s", "50ms"):
        assert sql.execute(f"FETCH ALL plain WITH (timeout = '{timeout}')").fetchall() == []
    assert sqlstate(sql, "FETCH plain WITH (timeout = 'soon')") == "22023"
    sql.execute("DECLARE timed CURSOR WITH HOLD FOR SUBSCRIBE v WITH (PROGRESS)")
    row, complete, idle = sql.execute("FETCH 3 timed WITH (timeout = '1min')").fetchall()
    assert (row[1:], complete[1:], idle[1:]) == ((False, 1, 3), (True, None, None), (True, None, None))
    assert row[0] < complete[0] < idle[0]
    sql.execute("UPDATE t SET n = 5")
    assert sql.execute("FETCH 2 plain WITH (timeout = '1min')").fetchall() == [(3, -1), (10, 1)]


def test_repeatable_read(node: StandardNode, sql: Connection) -> None:
    sql.execute(SETUP)
    both = "SELECT (SELECT sum(n) FROM t), * FROM v"
    with node.connect() as block:
        block.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
        assert block.execute("TABLE v").fetchall() == [(3,)]
        sql.execute("UPDATE t SET n = 5; REFRESH MATERIALIZED VIEW v; CREATE TABLE later (id int PRIMARY KEY)")
        assert block.execute(both).fetchall() == [(3, 3)]
        sql.execute("INSERT INTO later VALUES (1)")
        assert block.execute("TABLE later").fetchall() == []
        block.execute("COMMIT")
        assert block.execute(both).fetchall() == [(10, 10)]


def test_a_block_with_a_snapshot_overwrites_no_later_update(node: StandardNode, sql: Connection) -> None:
    sql.execute(SETUP)
    with node.connect() as block:
        block.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        block.execute("TABLE t")
        sql.execute("UPDATE t SET n = n + 10")
        block.execute("SET TRANSACTION ISOLATION LEVEL READ COMMITTED")
        assert sqlstate(block, "UPDATE t SET n = n + 1") == "0A000"
        block.execute("ROLLBACK")
    assert sql.execute("SELECT sum(n) FROM t").fetchall() == [(23,)]
