"""Time lag in the metrics, the consoles and `ottla group` equals what a read_committed consumer's records give.

SEED selects the generated logs and groups.
"""

import json
import os
import random
import re
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

import console
from harness.local_cluster import LocalCluster, ottla, start
from harness.nodes import HTTP, Apache, Node, Ottla, free_port
from harness.waiting import expect, succeed, until

SEED = int(os.environ.get("SEED", 1))
TOPICS = ("plain", "transactions", "compacted", "expired")
PARTITIONS = [(topic, index) for topic in TOPICS for index in range(3)]
#: Timestamps are this far apart, so a lag identifies its record however long a request takes.
STEP_MS = 600_000
COMPACTED = {"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"}
SETTINGS = {"log.cleaner.backoff.ms": 200, "offsets.topic.num.partitions": 6, "transaction.state.log.num.partitions": 1}
OFFLINE = 'kafka_topic_partition_leader{topic="plain",partition="2"} -1'
SERIES = re.compile(r'^kafka_consumergroup_lag_ms_max\{consumergroup="(.*)",topic=".*"\} (\S+)$', re.MULTILINE)

Partition = tuple[str, int]
#: By group, in ms; `None` is unknown.
Lags = dict[str, int | None]


def now_ms() -> int:
    return int(time.time() * 1000)


def get(url: str) -> str:
    with HTTP.open(url, timeout=30) as response:
        return str(response.read().decode())


class Scenario:
    """Generated logs with one replica, and groups at generated offsets. Partition `i` is on `brokers[i]`."""

    def __init__(self, bootstrap: str, brokers: list[int]) -> None:
        self.random, self.client = random.Random(SEED), {"bootstrap.servers": bootstrap}
        self.clock = iter(range(now_ms() - 600 * STEP_MS, now_ms(), STEP_MS))
        admin, replicas = AdminClient(self.client), [[broker] for broker in brokers]
        for topic in TOPICS:
            new = NewTopic(topic, 3, replica_assignment=replicas, config=COMPACTED if topic == "compacted" else {})
            admin.create_topics([new])[topic].result()
        self.transactions = Producer({**self.client, "transactional.id": "lag", "transaction.timeout.ms": 900_000})
        self.write_logs()
        starts = [TopicPartition("expired", index, offset) for index, offset in enumerate((3, 12, 7))]
        for deletion in admin.delete_records(starts).values():
            deletion.result()
        # Two keys, and the record in the active segment.
        until("compaction ends", lambda: all(len(self.read(("compacted", index))) == 3 for index in range(3)))
        self.records = {partition: self.read(partition) for partition in PARTITIONS}
        self.groups = dict(self.generate_groups())

    def write(self, producer: Producer, topic: str, keys: str) -> None:
        for key in keys:
            for index in range(3):
                value = self.random.randbytes(self.random.choice((10, 9000)))
                producer.produce(topic, value, key, partition=index, timestamp=next(self.clock))
        assert producer.flush(60) == 0

    def write_logs(self) -> None:
        producer = Producer({**self.client, "compression.type": "lz4", "enable.idempotence": True})
        for topic in ("plain", "compacted", "expired"):
            for keys in ("abab", "aab", "bbba", "z"):
                self.write(producer, topic, keys)
        self.transactions.init_transactions(60)
        for commits in [*(self.random.random() < 0.5 for _ in range(5)), True, False]:
            self.transactions.begin_transaction()
            self.write(self.transactions, "transactions", "ab")
            (self.transactions.commit_transaction if commits else self.transactions.abort_transaction)(60)
        self.transactions.begin_transaction()
        self.write(self.transactions, "transactions", "o")

    def consumer(self, group: str) -> Consumer:
        reading = {"isolation.level": "read_committed", "enable.partition.eof": True, "fetch.wait.max.ms": 10}
        return Consumer({**self.client, **reading, "group.id": group, "enable.auto.commit": False})

    def read(self, partition: Partition) -> dict[int, int]:
        """The timestamps by offset."""
        records = {}
        with closing(self.consumer("reader")) as consumer:
            consumer.assign([TopicPartition(*partition, OFFSET_BEGINNING)])
            while (message := consumer.poll(60)) is not None and not message.error():
                records[message.offset()] = message.timestamp()[1]
            assert message is not None
            assert message.error().code() == KafkaError._PARTITION_EOF
        return records

    def generate_groups(self) -> Iterator[tuple[str, dict[Partition, int]]]:
        done = {partition: max(records, default=-1) + 1 for partition, records in self.records.items()}
        for number in range(30):
            some = self.random.sample(PARTITIONS, self.random.randint(1, 3))
            offsets = {it: self.random.choice((done[it], self.random.randint(0, done[it]))) for it in some}
            # The first group has read all records, although it has lag in offsets.
            yield f"g{number}", offsets if number else done

    def commit(self) -> None:
        for group, offsets in self.groups.items():
            with closing(self.consumer(group)) as consumer:
                consumer.commit(offsets=[TopicPartition(*it, at) for it, at in offsets.items()], asynchronous=False)

    def expected(self, group: str, offline: int | None) -> int | None:
        online = {it: offset for it, offset in self.groups[group].items() if it[1] != offline}
        waiting = [ms for it, first in online.items() for offset, ms in self.records[it].items() if offset >= first]
        if waiting:
            return now_ms() - min(waiting)
        return 0 if online == self.groups[group] else None

    def compare(self, measure: Callable[[], Lags], offline: int | None = None) -> None:
        def attempt() -> None:
            lags = measure()
            for group in self.groups:
                found, expected = lags.get(group, -1), self.expected(group, offline)
                is_same = abs(found - expected) < STEP_MS / 10 if found and expected else found == expected
                expect(is_same, f"seed {SEED}: {group} at {self.groups[group]} has {found}, not {expected}")

        succeed(attempt, 90)


def of_command(node: Node) -> Lags:
    rows = json.loads(ottla("group", "--format", "json", "--server", node.bootstrap))
    return {row["group"]: row["lag_ms"] for row in rows}


def of_console(node: Node) -> Lags:
    rows = console.call(node.settings["console.listeners"], "GET", "groups")["groups"]
    return {row["id"]: row["lag_ms"] for row in rows}


def scrape(nodes: list[Ottla]) -> str:
    return "".join(get(f"{node.settings['metrics.listeners']}/metrics") for node in nodes)


def of_metrics(nodes: list[Ottla]) -> Lags:
    values: dict[str, list[int]] = {}
    for group, value in SERIES.findall(scrape(nodes)):
        values.setdefault(group, []).append(int(value))
    return {group: None if max(each) <= 0 and -1 in each else max(each) for group, each in values.items()}


def compare_all(scenario: Scenario, nodes: list[Ottla], offline: int | None = None) -> None:
    scenario.compare(lambda: of_metrics(nodes), offline)
    for node in nodes:
        scenario.compare(partial(of_console, node), offline)
    scenario.compare(lambda: of_command(nodes[0]), offline)


def check_running_group(scenario: Scenario, nodes: list[Ottla]) -> None:
    """A member that never commits, in a group with an old offset in a topic that it has left."""
    ottla("topic", "create", "fresh", "--server", nodes[0].bootstrap)
    with closing(scenario.consumer("stuck")) as consumer:
        consumer.commit(offsets=[TopicPartition("plain", 0, 0)], asynchronous=False)
        consumer.subscribe(["fresh"])

        def lags() -> list[int | None]:
            consumer.poll(0)
            return [of_metrics(nodes).get("stuck"), of_console(nodes[0]).get("stuck")]

        until("the old topic does not count", lambda: lags() == [0, 0])
        ottla("record", "write", "fresh", "first", "--server", nodes[0].bootstrap)
        until("the first record waits", lambda: all(lag and 1000 < lag < STEP_MS for lag in lags()))


def check_offline_partition(nodes: list[Ottla]) -> None:
    url = nodes[0].settings["console.listeners"]
    assert not console.call(url, "GET", "groups/g0")["reason"]["is_good"]
    preview = console.call(url, "POST", "groups/g0/offsets", {"to": "earliest", "topic": "plain", "preview": True})
    assert preview["unknown"] == [{"topic": "plain", "partition": 2}]
    lines = [json.loads(line) for line in get(f"{url}/api/topics/plain/records").splitlines()]
    assert {"unavailable": [2]} in lines
    assert {line["record"]["partition"] for line in lines if "record" in line} == {0, 1}
    assert scrape(nodes).count('kafka_topic_partition_replicas{topic="plain",partition="2"} 1\n') == 1


def test_three_nodes(directory: Path) -> None:
    cluster = LocalCluster(Ottla, directory, 3, {**SETTINGS, "offsets.topic.replication.factor": 3})
    for node in cluster.nodes:
        node.settings |= {f"{name}.listeners": f"http://127.0.0.1:{free_port()}" for name in ("metrics", "console")}
    with cluster:
        scenario = Scenario(cluster.bootstrap, [1, 2, 3])
        scenario.commit()
        compare_all(scenario, cluster.nodes)
        check_running_group(scenario, cluster.nodes)
        cluster.nodes[2].stop(kill=True)
        compare_all(scenario, cluster.nodes[:2], offline=2)
        until("the broker is fenced", lambda: OFFLINE in scrape(cluster.nodes[:2]))
        check_offline_partition(cluster.nodes[:2])


def test_records_that_are_deleted_unread_are_a_problem(directory: Path) -> None:
    with ExitStack() as stack:
        url = f"http://127.0.0.1:{free_port()}"
        node = start(stack, Ottla(directory, {**SETTINGS, "metrics.listeners": url}))
        client, server = {"bootstrap.servers": node.bootstrap}, ("--server", node.bootstrap)
        ottla("topic", "create", "t", "--partitions", 1, *server)
        ottla("record", "write", "t", *"abcdef", *server)
        for group, offset in (("behind", 1), ("ahead", 4)):
            with closing(Consumer({**client, "group.id": group})) as consumer:
                consumer.commit(offsets=[TopicPartition("t", 0, offset)], asynchronous=False)
        admin = AdminClient(client)
        for deletion in admin.delete_records([TopicPartition("t", 0, 4)]).values():
            deletion.result()
        series = re.compile(r'^ottla_problem\{type="UnreadRecordsDeleted".*subject="(\w+)"', re.MULTILINE)
        assert until("the problem fires", lambda: series.findall(get(f"{url}/metrics")), 90) == ["behind"]


@pytest.mark.requires("Apache Kafka")
def test_apache_kafka(directory: Path) -> None:
    with ExitStack() as stack:
        node = start(stack, Apache(directory, dict(SETTINGS)))
        scenario = Scenario(node.bootstrap, [1, 1, 1])
        scenario.commit()
        scenario.compare(lambda: of_command(node))
