"""Tables and views whose topics, functions or ports are no longer what they were."""

import json
import socket

import psycopg
import pytest
from ksql_api import Ksql
from standard_node import StandardNode
from table_support import consume, create_topic, produce

from harness.eventually import eventually
from harness.local_cluster import ottla, start


def topics(node):
    return set(ottla("kafka-topics", "--bootstrap-server", node.bootstrap, "--list").split())


def replace(node, topic):
    ottla("kafka-topics", "--bootstrap-server", node.bootstrap, "--delete", "--topic", topic)
    create_topic(node, topic)


def restart(node):
    node.stop()
    node.start().wait_ready()


@pytest.fixture
def restore(node, directory, stack):
    """Moves `node` to a new cluster, in which all topics have other IDs."""

    def run(*options):
        (directory / "passphrase").write_text("a long enough passphrase")
        where = (f"file://{directory}/backups", "--passphrase-file", directory / "passphrase")
        ottla("backup", "create", *where, *options, "--server", node.bootstrap)
        new = start(stack, StandardNode(directory / "new"))
        ottla("recover", *where, "--execute", "--activate", "--force", "--server", new.bootstrap)
        return new, stack.enter_context(new.connect())

    return run


def test_drop_keeps_a_namesake_topic(node, sql, restore):
    def records(node):
        commands = ("_confluent-ksql-default__command_topic", "--from", "beginning", "--server", node.bootstrap)
        return ottla("record", "read", *commands).count("Topic ID recorded")

    names = {"here", "earlier", "later", "own"}
    for name in names:
        sql.execute(f"CREATE TABLE {name} (id int)")
    replace(node, "here")
    sql.execute("DROP TABLE here")
    assert "here" in topics(node)
    replace(node, "earlier")
    restart(node)
    eventually("the replacement is recorded", lambda: records(node), 1)
    new, restored = restore()
    eventually("the new IDs are recorded", lambda: records(new), 4)
    replace(new, "later")
    restored.execute("DROP TABLE earlier, later, own")
    assert names - topics(new) == {"own"}


def test_copied_views_become_right_or_say_so(node, sql, restore):
    sql.execute("""
        CREATE TABLE t (n int) WITH (partitions = 2); CREATE TABLE cut (n int PRIMARY KEY);
        INSERT INTO t VALUES (1), (2), (3); INSERT INTO cut VALUES (1)""")
    views = {
        "keyed": "WITH (parallelism = 2) AS SELECT n, count(*), repeat('x', n * 100000) FROM t GROUP BY n",
        "intact": "AS TABLE t",
        "repeated": "AS TABLE t",
        "ahead": "AS SELECT count(*) FROM cut",
    }
    for name, query in views.items():
        sql.execute(f"CREATE MATERIALIZED VIEW {name} {query}; REFRESH MATERIALIZED VIEW {name}")
    # The records of this topic are counted below, and the new cluster would compact it at once.
    ottla("config", "set", "topic", "keyed", "min.compaction.lag.ms=3600000", "--server", node.bootstrap)
    # As if these topics had a transaction more than the changelogs, and `cut` one less.
    produce(node, "keyed", [(b"1", b'{"n":1,"count":2}'), (b"2", None), (b"9", b'{"n":9,"count":1}')])
    produce(node, "repeated", [(None, b'{"n":3}')])
    new, restored = restore("--exclude", "cut")
    create_topic(new, "cut")
    restored.execute("INSERT INTO t VALUES (4)")
    assert sorted(restored.execute("TABLE intact")) == [(1,), (2,), (3,), (4,)]
    latest = {int(it.key()): it.value() and json.loads(it.value())["count"] for it in consume(new, "keyed", 10)}
    assert latest == {1: 1, 2: 1, 3: 1, 4: 1, 9: None}

    def fails(view, reason):
        with pytest.raises(psycopg.Error) as error:
            restored.execute(f"TABLE {view}")
        return reason in str(error.value)

    assert fails("repeated", "other rows than its state")
    eventually("the lost input is reported", lambda: fails("ahead", "has lost records"), True)
    restored.execute("DROP MATERIALIZED VIEW repeated; CREATE MATERIALIZED VIEW repeated AS TABLE t")
    assert len(restored.execute("TABLE repeated").fetchall()) == 4


def test_views_after_an_unplanned_failover(node, sql, directory, stack):
    standby = start(stack, StandardNode(directory / "standby"))
    sql.execute("""
        CREATE TABLE t (n int); INSERT INTO t VALUES (1);
        CREATE MATERIALIZED VIEW counts AS SELECT n, count(*) FROM t GROUP BY n; TABLE counts;
        CREATE MATERIALIZED VIEW copied AS TABLE t; TABLE copied""")
    ottla("mirror", "create", "dr", "--from", node.bootstrap, "--server", standby.bootstrap)
    groups = ("kafka-consumer-groups", "--bootstrap-server", standby.bootstrap, "--list")
    eventually("the offsets are copied", lambda: ottla(*groups).count("MV_"), 2)
    produce(node, "counts", [(b"9", b'{"n":9,"count":1}')])
    consume(standby, "counts", 2)
    node.stop(kill=True)
    ottla("mirror", "failover", "dr", "--fence", "--execute", "--server", standby.bootstrap)
    moved = stack.enter_context(standby.connect())
    moved.execute("INSERT INTO t VALUES (1)")
    assert moved.execute("SELECT * FROM counts, copied").fetchall() == [(1, 2, 1)] * 2
    assert {it.key(): it.value() for it in consume(standby, "counts", 4)} == {b"1": b'{"n":1,"count":2}', b"9": None}
    moved.execute("DROP TABLE t CASCADE")
    assert not topics(standby) & {"t", "counts", "copied"}


def module(*names):
    """Functions that return twice the bytes of a text."""
    body = "(param i32 i32) (result i32) (i32.mul (local.get 1) (i32.const 2))"
    functions = "".join(f'(func (export "{name}(s STRING) -> INT") {body})' for name in names)
    alloc = '(func (export "alloc") (param i32) (result i32) (i32.const 0))'
    return f'(module (memory (export "memory") 1) {alloc} {functions})'


def test_a_query_keeps_the_functions_that_it_was_created_with(directory, stack):
    (directory / "functions").mkdir()
    file = directory / "functions" / "own.wat"
    file.write_text(module("length", "octet_length", "count_distinct_exact", "twice"))
    node = start(stack, StandardNode(directory / "node", {"ksql.extension.dir": file.parent}))
    sql, ksql = stack.enter_context(node.connect()), Ksql(node)
    ksql.execute("""
        CREATE STREAM s (w STRING) WITH (KAFKA_TOPIC='s', PARTITIONS=1, FORMAT='JSON');
        INSERT INTO s VALUES ('ab');
        CREATE STREAM own AS SELECT LENGTH(w) n FROM s;
        CREATE STREAM builtin AS SELECT UPPER(w) w FROM s;""")
    both = "SELECT COUNT_DISTINCT_EXACT(w), COUNT(DISTINCT w) FROM s GROUP BY w EMIT CHANGES LIMIT 1"
    assert ksql.rows(both) == [[4, 1]]
    ksql.repeat("CREATE MATERIALIZED VIEW octets AS SELECT OCTET_LENGTH(w) n FROM s")
    sql.execute("CREATE MATERIALIZED VIEW doubled AS SELECT sum(twice(w)) FROM s")
    assert sql.execute("SELECT twice('abc'), length('abc'), * FROM doubled, octets").fetchall() == [(6, 3, 4, 4)]

    file.write_text(module("upper", "twice"))
    restart(node)
    sql = stack.enter_context(node.connect())
    sql.execute("INSERT INTO s VALUES ('c'); REFRESH MATERIALIZED VIEW builtin")
    assert sorted(sql.execute("SELECT * FROM builtin, doubled")) == [("AB", 6), ("C", 6)]
    for name in ("own", "octets"):
        with pytest.raises(psycopg.Error, match="find any functions"):
            sql.execute(f"REFRESH MATERIALIZED VIEW {name}")


def test_an_occupied_port_stops_the_node(directory, stack):
    taken = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    node = StandardNode(directory / "node", {"sql.postgres.listener": f"127.0.0.1:{taken.getsockname()[1]}"})
    stack.callback(node.stop, kill=True)
    node.start()
    assert node.process.wait(30) != 0


def test_a_node_starts_without_the_port_of_ksqldb(directory, stack):
    taken = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    settings = {"sql.postgres.listener": "", "ksql.listeners": f"http://127.0.0.1:{taken.getsockname()[1]}"}
    create_topic(start(stack, StandardNode(directory / "node", settings)), "works")


def test_a_shutdown_writes_no_files_for_small_views(node, sql, directory):
    sql.execute("CREATE TABLE t (n int); CREATE MATERIALIZED VIEW v AS SELECT sum(n) FROM t; INSERT INTO t VALUES (2)")
    sql.execute("REFRESH MATERIALIZED VIEW v")
    restart(node)
    assert not list(directory.rglob("keyspaces"))
    with node.connect() as again:
        assert again.execute("TABLE v").fetchall() == [(2,)]
