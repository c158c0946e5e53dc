"""The worst ordinary work of each service. Each function returns how its pieces have ended.

A piece is either right, by a result that Python computes, or has been refused with its cause. Anything else fails.
"""

import contextlib
import functools
import hashlib
import json
import resource
import socket
import time
import urllib.error
import urllib.request
from collections import Counter
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Literal

import pika
import psycopg
from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.exceptions import NoSuchNamespaceError, NoSuchTableError
from rig import BACKED_UP, DESCRIPTORS, EVENTS, SCALE, Rig, size

from harness.local_cluster import retry
from harness.nodes import HTTP
from harness.waiting import TIMEOUT_SECONDS, Failure, expect, until
from harness.worker import STRING, ConnectApi

Ending = Literal["right", "refused"]
CAUSE = "out of memory"
#: How long a job may take, beside all others.
JOB_SECONDS = max(600, 6000 * SCALE)


def at_once[T](count: int, piece: Callable[[int], T]) -> list[T]:
    with ThreadPoolExecutor(count) as threads:
        return list(threads.map(piece, range(count)))


def refused(message: object) -> Ending:
    expect(CAUSE in str(message), f"the error does not name its cause: {str(message)[:1000]}")
    return "refused"


def compared(found: object, expected: object) -> Ending:
    expect(found == expected, f"found {str(found)[:300]}, expected {str(expected)[:300]}")
    return "right"


def query(rig: Rig, text: str, expected: list[tuple[Any, ...]]) -> Ending:
    with rig.sql() as sql:
        try:
            return compared(sql.execute(text).fetchall(), expected)
        except psycopg.errors.OutOfMemory as error:
            return refused(error)


def post(url: str, body: bytes | None, content_type: str, method: str = "POST") -> tuple[int, Any]:
    request = urllib.request.Request(url, body, {"Content-Type": content_type, "Accept": "*/*"}, method=method)
    try:
        with HTTP.open(request, timeout=JOB_SECONDS) as response:
            return response.status, json.loads(response.read() or "null")
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def sorts(rig: Rig) -> Iterable[Ending]:
    last = [(record["id"],) for record in sorted(rig.events, key=lambda record: record["body"])[-10:]]
    text = f"SELECT id FROM {EVENTS} ORDER BY body OFFSET {rig.event_count - 10}"
    return at_once(size(90, 20), lambda _: query(rig, text, last))


def large_values(rig: Rig) -> Iterable[Ending]:
    count = size(1000, 300)
    values = f"SELECT DISTINCT repeat(body, 3000) FROM {EVENTS} WHERE id < {count}"
    return [query(rig, f"SELECT count(*) FROM ({values}) AS large", [(count,)])]


def skewed_join(rig: Rig) -> Iterable[Ending]:
    pairs = sum(count * count for count in Counter(record["hot"] for record in rig.events).values())
    text = f"SELECT count(*), count(*) FILTER (WHERE a.body < b.body) FROM {EVENTS} a JOIN {EVENTS} b USING (hot)"
    return [query(rig, text, [(pairs, (pairs - rig.event_count) // 2)])]


def update_under_a_view(rig: Rig) -> Iterable[Ending]:
    """One row of 500 kB joins thousands."""
    clicks, pages, view = map(rig.name, ("clicks", "pages", "clicked"))
    count = size(10_000, 1_200)
    with rig.sql() as sql:
        sql.execute(f"CREATE TABLE {pages} (page int PRIMARY KEY, body text)")
        sql.execute(f"CREATE TABLE {clicks} (n int PRIMARY KEY, page int)")
        sql.execute(f"INSERT INTO {pages} VALUES (1, '')")
        sql.execute(f"INSERT INTO {clicks} SELECT n, 1 FROM generate_series(1, {count}) AS n")
        sql.execute(f"CREATE MATERIALIZED VIEW {view} AS SELECT n, body FROM {clicks} JOIN {pages} USING (page)")
        sql.execute(f"REFRESH MATERIALIZED VIEW {view}")
        sql.execute(f"UPDATE {pages} SET body = repeat('x', 500000)")

    def ending() -> Ending | None:
        try:
            with rig.sql() as sql:
                sql.execute(f"REFRESH MATERIALIZED VIEW {view}")
                found = sql.execute(f"SELECT count(*), sum(length(body)) FROM {view}").fetchall()
                return compared(found, [(count, count * 500_000)])
        except psycopg.Error as error:
            # A view that is still behind says so.
            print(f"{view}: {error}")
            return "refused" if CAUSE in str(error) else None

    try:
        return [rig.wait(f"{view} is current, or has stopped with its cause", ending, JOB_SECONDS)]
    finally:
        with rig.sql() as sql:
            sql.execute(f"DROP MATERIALIZED VIEW {view}")


def copy_from(rig: Rig) -> Iterable[Ending]:
    table = rig.name("copied")
    thousands = size(10_000, 500)
    bodies = [record["body"] for record in rig.events[:1000]]
    with rig.sql() as sql:
        sql.execute(f"CREATE TABLE {table} (id bigint, body text)")
        try:
            with sql.cursor().copy(f"COPY {table} FROM STDIN") as copy:
                for first in range(0, thousands * 1000, 1000):
                    copy.write("".join(f"{first + n}\t{body}\n" for n, body in enumerate(bodies)))
        except psycopg.errors.OutOfMemory as error:
            compared(sql.execute(f"SELECT count(*) FROM {table}").fetchall(), [(0,)])
            return [refused(error)]
    count = thousands * 1000
    totals = f"SELECT count(*), sum(id), sum(length(body)) FROM {table}"
    return ["right", query(rig, totals, [(count, count * (count - 1) // 2, count * len(bodies[0]))])]


def rest_produce(rig: Rig) -> Iterable[Ending]:
    """Requests with millions of tiny records."""
    count = size(2_000_000, 500_000)
    body = ('{"records":[' + ",".join(f'{{"value":{n % 10}}}' for n in range(count)) + "]}").encode()

    def produce(_: int) -> Ending:
        topic = rig.name("rest")
        rig.create_topic(topic, 1)
        status, response = post(f"{rig.node.url('rest.proxy')}/topics/{topic}", body,
                                "application/vnd.kafka.json.v2+json")
        with contextlib.closing(Consumer({"bootstrap.servers": rig.cluster.bootstrap, "group.id": topic})) as consumer:
            _, end = consumer.get_watermark_offsets(TopicPartition(topic, 0), TIMEOUT_SECONDS)
            if status != 200:
                compared((status in (413, 503), end), (True, 0))
                return refused(response)
            compared([entry["offset"] for entry in response["offsets"]], list(range(count)))
            consumer.assign([TopicPartition(topic, 0, count - 1000)])
            values = [int(message.value() or -1) for message in consumer.consume(1000, TIMEOUT_SECONDS)]
            return compared((end, values), (count, [n % 10 for n in range(count - 1000, count)]))

    return at_once(size(8, 2), produce)


def rest_consumers(rig: Rig) -> Iterable[Ending]:
    """Each reads a little of a backlog, and keeps the rest of what it has fetched."""
    media = "application/vnd.kafka.v2+json"
    urls = []

    def consume(_: int) -> Ending:
        settings = json.dumps({"format": "json", "auto.offset.reset": "earliest", "auto.commit.enable": False})
        _, created = post(f"{rig.node.url('rest.proxy')}/consumers/{rig.name('group')}", settings.encode(), media)
        urls.append(url := created["base_uri"])
        partitions = [{"topic": EVENTS, "partition": partition} for partition in range(6)]
        post(f"{url}/assignments", json.dumps({"partitions": partitions}).encode(), media)
        status, records = post(f"{url}/records?timeout=60000&max_bytes=10000", None, media, "GET")
        if status != 200:
            return refused(records)
        expect(records, "a consumer got no record")
        return compared([record["value"] for record in records], [rig.events[record["key"]] for record in records])

    with ThreadPoolExecutor(8) as threads:
        endings = list(threads.map(consume, range(size(500, 100))))
    for url in urls:
        post(url, None, media, "DELETE")
    return endings


def large_schemas(rig: Rig) -> Iterable[Ending]:
    def register(_: int) -> Ending:
        url = f"{rig.node.url('schema.registry')}/subjects/{rig.name('codes')}/versions"
        for count in (5000, 5001):
            schema = {"oneOf": [{"const": n, "title": f"{url} {n}"} for n in range(count)]}
            body = json.dumps({"schemaType": "JSON", "schema": json.dumps(schema)}).encode()
            status, response = post(url, body, "application/json")
            if status != 200:
                return refused(response)
        return compared(post(url, None, "application/json", "GET"), (200, [1, 2]))

    return at_once(size(50, 10), register)


def amqp_backlog(rig: Rig) -> Iterable[Ending]:
    """Large messages pile up, and a consumer without a prefetch limit takes them."""
    queue = rig.name("backlog")
    count = size(4000, 1000)
    padding = hashlib.shake_128(b"").digest(500_000)
    parameters = pika.ConnectionParameters("127.0.0.1", rig.node.ports["amqp"], heartbeat=0,
                                           socket_timeout=TIMEOUT_SECONDS, stack_timeout=TIMEOUT_SECONDS)
    with pika.BlockingConnection(parameters) as connection:
        channel = connection.channel()
        channel.queue_declare(queue, durable=True)
        for number in range(count):
            channel.basic_publish("", queue, number.to_bytes(4) + padding)
        missing = set(range(count))
        for method, _, body in channel.consume(queue, inactivity_timeout=TIMEOUT_SECONDS):
            expect(method and body[4:] == padding, f"{len(missing)} messages are missing, or one is wrong")
            missing.discard(int.from_bytes(body[:4]))
            channel.basic_ack(method.delivery_tag)
            if not missing:
                break
    return ["right"]


def sinks(rig: Rig) -> Iterable[Ending]:
    """All start on the same backlog."""
    connect = ConnectApi(rig.node.url("connect"), rig.cluster.bootstrap)
    rig.wait("Kafka Connect is ready", connect.is_ready, TIMEOUT_SECONDS)
    names = [rig.name("sink") for _ in range(size(50, 15))]
    lines = {json.dumps(record) for record in rig.events}
    for name in names:
        connect.create(name, {"connector.class": "FileStreamSink", "topics": EVENTS, "file": rig.folder / name,
                              "key.converter": STRING, "value.converter": STRING})

    def ending(name: str) -> Ending | None:
        file = rig.folder / name
        if failure := connect.failure(name):
            return refused(failure)
        if not file.exists() or file.stat().st_size < sum(map(len, lines)) + len(lines):
            return None
        # A task that has moved to another node repeats records.
        written = set(file.read_text().splitlines())
        return "right" if written >= lines else None

    endings = [rig.wait(f"{name} has written all", functools.partial(ending, name), JOB_SECONDS) for name in names]
    for name in names:
        connect.request("DELETE", f"/connectors/{name}")
        (rig.folder / name).unlink(missing_ok=True)
    return endings


def iceberg_table(rig: Rig) -> Iterable[Ending]:
    """Its rows fall into many partitions, each with a file of its own."""
    topic = rig.name("lake")
    rig.create_topic(topic, 6)
    rig.write_events(topic)
    rig.cluster.ottla("config", "set", "topic", topic, "iceberg.enable=true", "iceberg.commit.interval.ms=2000",
                      "iceberg.partition.by=bucket(200, body)")
    catalog = RestCatalog("lake", uri=rig.node.url("iceberg"))

    def ending() -> Ending | None:
        if CAUSE in rig.cluster.ottla("table", "status"):
            return "refused"
        with contextlib.suppress(NoSuchTableError, NoSuchNamespaceError):
            table = catalog.load_table(("kafka", topic))
            snapshot = table.current_snapshot()
            if snapshot and snapshot.summary and int(snapshot.summary["total-records"] or 0) >= rig.event_count:
                rows = table.scan(selected_fields=("id", "hot", "body")).to_arrow().to_pylist()
                return compared(sorted(rows, key=lambda row: row["id"]), rig.events)
        return None

    result = rig.wait(f"the table of {topic} is complete", ending, JOB_SECONDS)
    rig.cluster.ottla("config", "set", "topic", topic, "iceberg.enable=false")
    return [result]


def backup(rig: Rig) -> Iterable[Ending]:
    """The node's continuous backup follows a burst."""
    topic = rig.name(BACKED_UP)
    rig.create_topic(topic, 50)
    rig.write_events(topic)
    # Cuts are five seconds apart.
    time.sleep(7)

    def restored() -> list[dict[str, Any]] | None:
        """`None` if the last cut is from before the end of the burst."""
        copy = rig.name("restored")
        rig.cluster.ottla("backup", "restore", rig.backups, "--topic", f"{topic}={copy}", "--execute")
        with contextlib.closing(Consumer({"bootstrap.servers": rig.cluster.bootstrap, "group.id": copy,
                                          "enable.partition.eof": True})) as consumer:
            consumer.assign([TopicPartition(copy, partition, OFFSET_BEGINNING) for partition in range(50)])
            records = []
            ended: set[int] = set()
            while len(ended) < 50 and (message := consumer.poll(TIMEOUT_SECONDS)) is not None:
                if message.error():
                    ended.add(message.partition())
                else:
                    records.append(json.loads(message.value() or b""))
        return records if len(records) >= rig.event_count else None

    records = until("a cut has all records", restored, JOB_SECONDS, tolerate=(Failure,), pause=10)
    return [compared(sorted(records, key=lambda record: record["id"]), rig.events)]


def leaked_connections(rig: Rig) -> Iterable[Ending]:
    """More than the node has descriptors, on each of four ports. New clients still get in."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with contextlib.ExitStack() as leaked:
        ports = [rig.node.ports[name] for name in ("console", "amqp", "ksql")]
        for port in (*ports, rig.node.port):
            for number in range(DESCRIPTORS + 200):
                connection = leaked.enter_context(socket.socket())
                connection.setblocking(False)
                connection.connect_ex(("127.0.0.1", port))
                # The node gets the time to accept them.
                time.sleep(0.001 * (number % 2))
        return [
            compared(post(f"{rig.node.url('schema.registry')}/subjects", None, "application/json", "GET")[0], 200),
            query(rig, f"SELECT count(*) FROM {EVENTS}", [(rig.event_count,)]),
            compared(EVENTS in retry("a new Kafka client gets in", lambda: rig.cluster.ottla("topic", "list")), True),
        ]


def no_descriptors(rig: Rig) -> Iterable[Ending]:
    """For some seconds no file can be opened at all, while segments roll."""
    resource.prlimit(rig.node.process.pid, resource.RLIMIT_NOFILE, (8, DESCRIPTORS))
    try:
        time.sleep(3)
    finally:
        with contextlib.suppress(ProcessLookupError):
            resource.prlimit(rig.node.process.pid, resource.RLIMIT_NOFILE, (DESCRIPTORS, DESCRIPTORS))
    return [query(rig, f"SELECT count(*) FROM {EVENTS}", [(rig.event_count,)])]


Work = Callable[[Rig], Iterable[Ending]]
OF_SERVICES: list[Work] = [sorts, large_values, skewed_join, update_under_a_view, copy_from, rest_produce,
                           rest_consumers, large_schemas, amqp_backlog, sinks, iceberg_table, backup]
