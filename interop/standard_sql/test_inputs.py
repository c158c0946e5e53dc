"""Queries and views whose inputs get unreadable records or more partitions, or are deleted."""

import pytest
from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition
from confluent_kafka.admin import AdminClient
from standard_node import connect, sqlstate
from table_support import create_topic, outcome, produce

from harness.databases import PostgresSource
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.servers import started


def read(sql, view):
    """The rows of an up-to-date view."""
    sql.execute(f"REFRESH MATERIALIZED VIEW {view}")
    return sorted(sql.execute(f"TABLE {view}"))


def test_an_unreadable_record_counts_until_it_is_replaced(node, sql):
    sql.execute("""CREATE TABLE t (id int PRIMARY KEY, n int) WITH (partitions = 3);
                   CREATE MATERIALIZED VIEW v WITH (parallelism = 2) AS TABLE t""")
    produce(node, "t", [("1", '{"n": 1}'), ("2", '{"n": 2}'), ("1", "{"), ("x", "{}")])
    assert sqlstate(sql, "REFRESH MATERIALIZED VIEW v") == sqlstate(sql, "TABLE v") == "22000"
    node.stop()
    node.start().wait_ready()
    with node.connect() as again:
        produce(node, "t", [("1", '{"n": 3}')])
        assert sqlstate(again, "REFRESH MATERIALIZED VIEW v") == "22000"
        assert sqlstate(again, "TABLE t") == sqlstate(again, "SUBSCRIBE t") == "22000"
        produce(node, "t", [("x", None)])
        assert read(again, "v") == [(1, 3), (2, 2)]
        again.execute("BEGIN; DECLARE c CURSOR FOR SUBSCRIBE (SELECT sum(n) FROM t)")
        assert again.execute("FETCH 1 FROM c").fetchall() == [(5, 1)]


@pytest.mark.requires("PostgreSQL")
@pytest.mark.parametrize("converter", ["io.confluent.connect.avro.AvroConverter", "JsonConverter"])
def test_cdc_keeps_nulls_and_unchanged_values(sql, directory, stack, converter):
    server = started(stack, PostgresSource(directory / "postgres"))
    database = stack.enter_context(connect(server.port))
    database.execute("""CREATE TABLE t (id int PRIMARY KEY, state text DEFAULT 'new', body text);
        ALTER TABLE t ALTER body SET STORAGE EXTERNAL; INSERT INTO t VALUES (1, NULL, repeat('x', 9000))""")
    sql.execute(f"""CREATE SOURCE CONNECTOR shop WITH ('value.converter' = '{converter}', 'topic.prefix' = 'shop',
        'connector.class' = 'io.debezium.connector.postgresql.PostgresConnector', 'database.hostname' = '127.0.0.1',
        'database.port' = '{server.port}', 'database.user' = 'postgres', 'database.dbname' = 'postgres')""")

    def wait(expected):
        eventually("the rows", lambda: outcome(sql, "SELECT state, length(body) FROM shop.public.t"), expected, 30)

    wait(outcome(database, "SELECT state, length(body) FROM t"))
    database.execute("UPDATE t SET state = 'paid'")
    wait(outcome(database, "SELECT state, length(body) FROM t"))
    database.execute("ALTER TABLE t REPLICA IDENTITY FULL; UPDATE t SET state = NULL")
    wait(outcome(database, "SELECT state, length(body) FROM t"))


def test_views_follow_added_partitions(node, sql):
    sql.execute("""CREATE TABLE t (id int PRIMARY KEY, n int); CREATE TABLE log (n int);
        INSERT INTO t SELECT generate_series(1, 8), 1; INSERT INTO log VALUES (0);
        CREATE MATERIALIZED VIEW total AS SELECT count(*), sum(n) FROM t; TABLE total;
        CREATE MATERIALIZED VIEW copied AS TABLE log; TABLE copied""")
    ottla("config", "set", "topic", "t", "key.remapping.enable=true", "--server", node.bootstrap)
    for topic in ("t", "log"):
        ottla("kafka-topics", "--bootstrap-server", node.bootstrap, "--alter", "--topic", topic, "--partitions", 4)
        produce(node, topic, [(str(key), '{"n": 2}') for key in range(1, 13)])
    assert read(sql, "total") == [(12, 24)]
    assert read(sql, "copied") == [(0,)] + [(2,)] * 12


def test_a_view_does_not_serve_the_rows_of_a_deleted_input(node, sql):
    sql.execute("""CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE idle (id int PRIMARY KEY);
        INSERT INTO t VALUES (1); CREATE MATERIALIZED VIEW stale AS SELECT count(*) FROM t; TABLE stale;
        CREATE MATERIALIZED VIEW unharmed AS SELECT count(*) FROM idle; TABLE unharmed""")
    for topic in ("t", "idle"):
        ottla("kafka-topics", "--bootstrap-server", node.bootstrap, "--delete", "--topic", topic)
        create_topic(node, topic, "compact")
    node.stop()
    node.start().wait_ready()
    with node.connect() as again:
        assert read(again, "unharmed") == [(0,)]
        eventually("the view fails", lambda: sqlstate(again, "TABLE stale"), "55000", 30)
        (query,) = (it[0] for it in again.execute("SHOW QUERIES") if "STALE" in it[0])
    # In a cluster, a server that has not noticed the deletion yet commits the new topic's start.
    start = ConsumerGroupTopicPartitions(f"_confluent-ksql-default_query_{query}", [TopicPartition("t", 0, 0)])
    admin = AdminClient({"bootstrap.servers": node.bootstrap})
    (altered,) = admin.alter_consumer_group_offsets([start]).values()
    assert not altered.result(30).topic_partitions[0].error
    node.stop()
    node.start().wait_ready()
    with node.connect() as again:
        eventually("it still fails", lambda: sqlstate(again, "TABLE stale"), "55000", 30)
