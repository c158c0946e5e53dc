"""Two standalone servers, then three nodes, are killed in turn: exactly-once queries lose and double nothing."""

import collections
import contextlib
import json
import pathlib
import threading
import time
from functools import partial

from confluent_kafka import Consumer, KafkaError, Producer
from sql_harness import Api, SqlNode, eventually

from harness.local_cluster import LocalCluster, running, start

KEYS, RATE = 20, 25
GROUPS: dict[str, object] = {
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
    "group.streams.session.timeout.ms": 6000,
    "group.streams.min.session.timeout.ms": 6000,
    "group.streams.heartbeat.interval.ms": 1000,
    "group.streams.min.heartbeat.interval.ms": 1000,
}
SETTINGS: dict[str, object] = {
    "offsets.topic.replication.factor": 3,
    "transaction.state.log.replication.factor": 3,
    "transaction.state.log.min.isr": 2,
    "default.replication.factor": 3,
    "min.insync.replicas": 2,
    "ksql.streams.processing.guarantee": "exactly_once_v2",
    "ksql.streams.num.standby.replicas": 1,
    "ksql.streams.cache.max.bytes.buffering": 0,
    "ksql.streams.commit.interval.ms": 500,
    "ksql.query.retry.backoff.initial.ms": 500,
}
STATEMENTS = """
CREATE STREAM events (id INT, k INT) WITH (KAFKA_TOPIC='events', PARTITIONS=3, VALUE_FORMAT='JSON');
CREATE STREAM copied AS SELECT * FROM events;
CREATE TABLE counts WITH (KEY_FORMAT='JSON') AS SELECT k, COUNT(*) AS n FROM events GROUP BY k;
"""


class Events(threading.Thread):
    def __init__(self, servers: str) -> None:
        super().__init__(daemon=True)
        self.producer = Producer(
            {"bootstrap.servers": servers, "enable.idempotence": True, "linger.ms": 20, "log_level": 0}
        )
        self.count, self.done = 0, threading.Event()

    def run(self) -> None:
        while not self.done.wait(1 / RATE):
            self.producer.produce(
                "events", json.dumps({"id": self.count, "k": self.count % KEYS}), partition=self.count % 3
            )
            self.count += 1


def committed(servers: str, topic: str) -> list[tuple[bytes | None, dict[str, int]]]:
    consumer = Consumer(
        {
            "bootstrap.servers": servers,
            "group.id": f"check-{time.time()}",
            "auto.offset.reset": "earliest",
            "isolation.level": "read_committed",
            "enable.partition.eof": True,
            "enable.auto.commit": False,
            "log_level": 0,
        }
    )
    consumer.subscribe([topic])
    records: list[tuple[bytes | None, dict[str, int]]] = []
    ended: set[int | None] = set()
    while len(ended) < 3:
        message = consumer.poll(60)
        assert message is not None, f"{topic} cannot be read"
        if (error := message.error()) is None:
            records.append((message.key(), json.loads(message.value() or b"")))
        elif error.code() == KafkaError._PARTITION_EOF:
            ended.add(message.partition())
    consumer.close()
    return records


def counts(api: Api) -> dict[int, int]:
    return dict(api.rows("SELECT k, n FROM counts;"))


def has_counted(api: Api, least: int) -> bool:
    return sum(counts(api).values()) > least


class Standalone(SqlNode):
    """A SQL server in a process of its own."""

    def properties(self) -> str:
        own = {name: value for name, value in SETTINGS.items() if name.startswith("ksql.")}
        own |= {"listeners": self.url, "ksql.streams.state.dir": self.folder / "state"}
        own["bootstrap.servers"] = self.settings["bootstrap.servers"]
        return "".join(f"{name}={value}\n" for name, value in own.items())

    def command(self) -> list[str]:
        return [self.binary(), "ksql-server-start", str(self.file)]

    def wait_ready(self, seconds: float = 60) -> Standalone:
        eventually(lambda: Api(self.url).http.get("/healthcheck").status_code, 200, seconds)
        return self


def test_two_servers(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    broker = start(stack, SqlNode(directory / "broker", {**GROUPS, "ksql.service.id": "unused_"}), kill=False)
    settings: dict[str, object] = {"bootstrap.servers": broker.bootstrap}
    kill_in_turn([Standalone(directory / f"server{n}", settings) for n in (1, 2)], broker.bootstrap)


def test_three_nodes(directory: pathlib.Path) -> None:
    # On a busy host, queries would exceed the default of 10 s.
    settings = {**GROUPS, **SETTINGS, "ksql.streams.transaction.timeout.ms": 30_000}
    cluster = LocalCluster(SqlNode, directory, 3, settings)
    kill_in_turn(cluster.nodes, cluster.bootstrap)


def kill_in_turn(cluster: list[SqlNode], servers: str) -> None:
    apis = [Api(node.url) for node in cluster]

    def working(api: Api) -> int:
        hosts = api.http.get("/clusterStatus").json()["clusterStatus"].values()
        return sum(any(tasks["activePartitions"] for tasks in host["activeStandbyPerQuery"].values()) for host in hosts)

    with running(*cluster), contextlib.ExitStack() as stack:
        apis[0].execute(STATEMENTS)
        events = Events(servers)
        events.start()
        stack.callback(events.done.set)
        for index, node in enumerate(cluster):
            survivor = apis[index - 1]
            eventually(partial(working, survivor), len(cluster), 90)
            eventually(partial(has_counted, survivor, events.count + KEYS), True, 90)
            node.stop(kill=True)
            began, sent = time.monotonic(), events.count
            eventually(partial(has_counted, survivor, KEYS), True)
            answered = time.monotonic() - began
            eventually(partial(has_counted, survivor, sent + RATE), True, 120)
            print(
                f"node {index + 1} killed: pull queries after {answered:.1f} s, "
                f"new results after {time.monotonic() - began:.1f} s",
                flush=True,
            )
            node.start().wait_ready()
        events.done.set()
        events.join()
        assert events.producer.flush(120) == 0
        expected = collections.Counter(n % KEYS for n in range(events.count))
        for api in apis:
            eventually(partial(counts, api), dict(expected), 120)
        eventually(lambda: sorted(value["ID"] for _, value in committed(servers, "COPIED")), list(range(events.count)))
        updates = collections.defaultdict(list)
        for key, value in committed(servers, "COUNTS"):
            updates[int(key or b"")].append(value["N"])
        assert updates == {key: list(range(1, count + 1)) for key, count in expected.items()}, (
            "an update was lost or doubled"
        )
        print(f"{events.count} events were each processed once")
