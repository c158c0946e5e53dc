"""How materialized views treat replayed input, bad records and rows that no record can hold."""

import json

import httpx
import psycopg
import pytest
from confluent_kafka import ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from ksql_api import Ksql
from standard_node import sqlstate
from table_support import consume, create_topic, produce

from harness.waiting import Failure


def read(sql, view):
    """The rows of a view, and the warnings that come with them."""
    sql.execute(f"REFRESH MATERIALIZED VIEW {view}")
    warnings = []

    def note(notice):
        warnings.append(notice.message_primary)

    sql.add_notice_handler(note)
    rows = sql.execute(f"SELECT * FROM {view} ORDER BY 1").fetchall()
    sql.remove_notice_handler(note)
    return rows, warnings


def failed_rows(node):
    lines = httpx.get(node.urls["ksql"] + "/metrics", trust_env=False).text.splitlines()
    return [int(it.split()[-1]) for it in lines if it.startswith("ottla_sql_view_failed_rows")]


def restart(node):
    node.stop()
    node.start()
    node.wait_ready()


def test_replayed_input_is_skipped(node, sql):
    sql.execute("CREATE TABLE events (n int)")
    sql.execute("CREATE MATERIALIZED VIEW total AS SELECT count(*), max(n) FROM events")
    sql.execute("CREATE MATERIALIZED VIEW copied AS SELECT n FROM events")
    sql.execute("CREATE MATERIALIZED VIEW constant AS VALUES (1), (1)")
    assert read(sql, "total") == ([(0, None)], [])
    producer = Producer({"bootstrap.servers": node.bootstrap})
    for number in (1, 2):
        producer.produce("events", json.dumps({"n": number}), timestamp=number)
    assert producer.flush(30) == 0
    assert [len(read(sql, view)[0]) for view in ("total", "copied", "constant")] == [1, 2, 2]

    settings = node.settings
    node.settings = {**settings, "ksql.service.id": "idle_"}
    restart(node)
    admin = AdminClient({"bootstrap.servers": node.bootstrap})
    for query in ("MV_TOTAL", "MV_COPIED"):
        [changelog] = [it for it in admin.list_topics(timeout=30).topics if query in it and "-View-" in it]
        group = changelog.removesuffix("-View-changelog")
        rewound = [ConsumerGroupTopicPartitions(group, [TopicPartition("events", 0, 0)])]
        [altered] = admin.alter_consumer_group_offsets(rewound)[group].result(30).topic_partitions
        assert altered.error is None
    node.settings = settings
    restart(node)
    with node.connect() as again:
        again.execute("INSERT INTO events VALUES (3)")
        assert read(again, "total") == ([(3, 3)], [])
        assert read(again, "copied") == ([(1,), (2,), (3,)], [])
        assert read(again, "constant") == ([(1,), (1,)], [])


def test_failing_rows_are_counted(node, sql):
    sql.execute("CREATE TABLE sizes (id int PRIMARY KEY, size int)")
    sql.execute("CREATE MATERIALIZED VIEW texts WITH (parallelism = 2) AS "
                "SELECT DISTINCT id, repeat('x', size), 10 / size AS tenth FROM sizes")
    sql.execute("INSERT INTO sizes VALUES (1, 1), (2, 0), (3, 3000000)")
    with pytest.raises(psycopg.Error, match="view texts has 2 failing rows"):
        read(sql, "texts")
    assert failed_rows(node) == [2]
    sql.execute("UPDATE sizes SET size = 2 WHERE id = 2")
    assert sqlstate(sql, "TABLE texts") == "54000"
    sql.execute("UPDATE sizes SET size = 2 WHERE id = 3")
    assert read(sql, "texts") == ([(1, "x", 10), (2, "xx", 5), (3, "xx", 5)], [])
    produce(node, "sizes", [(b"4", b"not JSON")])
    with pytest.raises(psycopg.Error, match=r"a failing row: cannot read the record at offset \d+ of partition 0"):
        read(sql, "texts")
    assert failed_rows(node) == [1]


def test_views_keep_the_times_of_their_input(node, sql):
    sql.execute("CREATE TABLE events (n int)")
    producer = Producer({"bootstrap.servers": node.bootstrap})
    for number in (1, 3, 2):
        producer.produce("events", json.dumps({"n": number}), timestamp=number * 1000)
    assert producer.flush(30) == 0
    sql.execute("CREATE MATERIALIZED VIEW copied AS SELECT n FROM events")
    sql.execute("CREATE MATERIALIZED VIEW counts WITH (parallelism = 2) AS SELECT n, count(*) FROM events GROUP BY n")
    sql.execute("CREATE MATERIALIZED VIEW pairs AS SELECT n FROM events a JOIN events b USING (n)")
    assert [it.timestamp()[1] for it in consume(node, "copied", 3)] == [1000, 3000, 2000]
    assert max(it.timestamp()[1] for it in consume(node, "counts", 3)) == 3000

    ksql = Ksql(node)
    windows = "SELECT n, WINDOWSTART, COUNT(*) FROM {} WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY n EMIT CHANGES LIMIT 1"
    assert ksql.rows(windows.format("copied")) == [[1, 1000, 1]]
    with pytest.raises(Failure, match="no timestamps of their own"):
        ksql.rows(windows.format("pairs"))
    ksql.execute("CREATE TABLE timed (n INT PRIMARY KEY, ms BIGINT) "
                 "WITH (KAFKA_TOPIC='timed', PARTITIONS=1, FORMAT='JSON', TIMESTAMP='ms')")
    for right in ("counts", "timed"):
        query = f"SELECT e.n FROM events e JOIN {right} FOR SYSTEM_TIME AS OF e._timestamp AS r ON r.n = e.n"
        assert [sqlstate(sql, it + query) for it in ("", "CREATE MATERIALIZED VIEW x AS ")] == ["0A000"] * 2


def test_a_member_that_the_sample_lacks_is_reported(node, sql):
    create_topic(node, "plain")
    produce(node, "plain", [(None, b'{"N": 1, "rare": 2}')] + [(None, b'{"N": 1}')] * 100)
    warnings = []
    sql.add_notice_handler(lambda it: warnings.append(it.message_primary))
    assert sql.execute("SELECT * FROM plain").fetchall() == [(1,)] * 101
    assert len(warnings) == 1 and '"rare"' in warnings[0]
