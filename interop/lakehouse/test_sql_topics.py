"""The topics of materialized views and of ksqlDB's tables, as Iceberg tables."""

import time

import psycopg

from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.servers import LOOPBACK
from harness.waiting import succeed
from lake import TABLE, Lake

HOUR = 3600


def free_url():
    return f"http://{LOOPBACK}:{nodes.free_port()}"


def test_each_window_is_a_row(stack, directory):
    url = free_url()
    lake, start = Lake(stack, directory, {"ksql.listeners": url}), int(time.time()) // HOUR * HOUR - 2 * HOUR
    succeed(lambda: ottla("sql", url, "-e", "SHOW STREAMS;"))
    ottla("sql", url, "--dialect", "ksql", "-e", """
        SET 'auto.offset.reset' = 'earliest';
        CREATE STREAM s (k STRING KEY, n INT) WITH (kafka_topic = 's', partitions = 3, format = 'AVRO');
        CREATE TABLE hours AS SELECT k, count(*) n FROM s WINDOW TUMBLING (SIZE 1 HOUR) GROUP BY k;
        CREATE TABLE visits AS SELECT k, count(*) n FROM s WINDOW SESSION (1 MINUTE) GROUP BY k;
        """ + "".join(f"INSERT INTO s (rowtime, k, n) VALUES ({start + it}000, 'a', 1);" for it in (0, 5, HOUR)))
    for topic, bound, first in (("HOURS", "_window_start", 0), ("VISITS", "_window_end", 5)):
        lake.alter(topic, TABLE)
        query = f"SELECT key, epoch({bound}) - {start} AS t, n AS n FROM lake.kafka.{topic} ORDER BY t"
        eventually(topic, lambda query=query: lake.duckdb.sql(query).to_pydict(),
                   {"key": ["a", "a"], "t": [first, HOUR], "n": [2, 1]})


def test_the_group_of_nulls_is_a_row(stack, directory):
    address = f"{LOOPBACK}:{nodes.free_port()}"
    lake = Lake(stack, directory, {"sql.postgres.listener": address, "ksql.listeners": free_url()})
    sql = stack.enter_context(psycopg.connect(f"postgresql://ann@{address}", autocommit=True)).execute
    sql("CREATE TABLE orders (id int PRIMARY KEY, city text)")
    sql("CREATE MATERIALIZED VIEW v WITH (partitions = 3) AS SELECT city, count(*) n FROM orders GROUP BY city")
    sql("INSERT INTO orders VALUES (1, 'null'), (2, NULL), (3, NULL)")
    lake.alter("v", {**TABLE, "iceberg.key.format": "json", "iceberg.value.format": "json"})

    def counts():
        return {row.get("city"): row["n"] for row in lake.pyiceberg.rows("kafka.v")}

    eventually("the groups", counts, {"null": 1, None: 2})
    sql("DELETE FROM orders WHERE city IS NULL")
    eventually("the groups", counts, {"null": 1})
