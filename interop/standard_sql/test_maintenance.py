"""How materialized views treat replayed input, bad records and rows that no record can hold."""

import json

from confluent_kafka import ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from table_support import produce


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


def test_rows_that_are_left_out_are_reported(node, sql):
    sql.execute("CREATE TABLE sizes (id int PRIMARY KEY, size int)")
    sql.execute("CREATE MATERIALIZED VIEW texts WITH (parallelism = 2) AS "
                "SELECT DISTINCT id, repeat('x', size), 10 / size AS tenth FROM sizes")
    sql.execute("INSERT INTO sizes VALUES (1, 1), (2, 0), (3, 3000000)")
    rows, [warning] = read(sql, "texts")
    assert rows == [(1, "x", 10)] and " 2 " in f" {warning}"
    sql.execute("UPDATE sizes SET size = 2 WHERE id IN (2, 3)")
    assert read(sql, "texts") == ([(1, "x", 10), (2, "xx", 5), (3, "xx", 5)], [])
    produce(node, "sizes", [(b"4", b"not JSON")])
    rows, [warning] = read(sql, "texts")
    assert len(rows) == 3 and " 1 " in f" {warning}"
