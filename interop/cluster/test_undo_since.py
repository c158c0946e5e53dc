"""On six brokers with three replicas and under load, one `ottla undo` takes back a whole accident."""

import json
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec
from history.nodes import persist

from harness.crash import QUIET
from harness.load import Loop
from harness.local_cluster import LocalCluster
from harness.nodes import Ottla
from harness.waiting import TIMEOUT_SECONDS

REPLICAS = 3
PARTITIONS = 2
RECORDS = 30
TOPICS = [f"orders-{number}" for number in range(100)]
GROUPS = {"billing": 7, "shipping": 19, "audit": RECORDS}
SETTINGS = {
    "auto.create.topics.enable": "false",
    "min.insync.replicas": 2,
    "offsets.topic.replication.factor": REPLICAS,
    "offsets.topic.num.partitions": 6,
    "transaction.state.log.num.partitions": 1,
    "group.initial.rebalance.delay.ms": 0,
    "log.initial.task.delay.ms": 500,
    "log.retention.check.interval.ms": 500,
}
Partition = tuple[str, int]


class SixBrokers(LocalCluster[Ottla]):
    """Three voters and three further brokers. All clients have librdkafka's default client ID."""

    def __init__(self, directory: Path) -> None:
        super().__init__(Ottla, directory, 3, SETTINGS)
        for _ in range(3):
            broker = self.add_broker(Ottla, {})
            broker.settings["listeners"] = f"PLAINTEXT://{broker.bootstrap}"
        self.client: dict[str, Any] = {"bootstrap.servers": self.bootstrap, "logger": QUIET}

    def write(self, partitions: list[Partition], numbers: range) -> None:
        failures = []
        producer = Producer({**self.client, "enable.idempotence": True})
        for topic, index in partitions:
            for number in numbers:
                value = f"{topic} {index} {number}"
                producer.produce(topic, value, partition=index, on_delivery=lambda error, _: failures.append(error))
        assert producer.flush(TIMEOUT_SECONDS) == 0 and not any(failures)

    def consumer(self, group: str) -> Consumer:
        settings = {"group.id": group, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
        return Consumer({**self.client, **settings})


def results(futures: dict[Any, Future[Any]]) -> list[Any]:
    return [future.result(TIMEOUT_SECONDS) for future in futures.values()]


def set_offsets(admin: AdminClient, group: str, offsets: dict[Partition, int]) -> None:
    request = [ConsumerGroupTopicPartitions(group, [TopicPartition(*at, offset) for at, offset in offsets.items()])]
    persist(
        f"{group} has offsets",
        lambda: not any(it.error for it in results(admin.alter_consumer_group_offsets(request))[0].topic_partitions),
    )


def offsets_of(admin: AdminClient, group: str) -> dict[Partition, int]:
    request = [ConsumerGroupTopicPartitions(group)]
    (found,) = persist(f"{group} responds", lambda: results(admin.list_consumer_group_offsets(request)))
    return {(it.topic, it.partition): it.offset for it in found.topic_partitions}


def read(consumer: Consumer, count: int) -> list[str]:
    values: list[str] = []

    def has_all() -> bool:
        values.extend(it.value().decode() for it in consumer.consume(count - len(values), 1) if not it.error())
        return len(values) == count

    persist(f"{count} records are read", has_all)
    return values


@pytest.fixture
def cluster(directory: Path) -> Iterator[SixBrokers]:
    with SixBrokers(directory) as cluster:
        admin = AdminClient(cluster.client)
        results(admin.create_topics([NewTopic("load", 6, REPLICAS)]))
        producer = Producer({**cluster.client, "enable.idempotence": True})

        def produce() -> None:
            errors = []
            for index in range(6):
                producer.produce("load", "x" * 100, partition=index, on_delivery=lambda error, _: errors.append(error))
            assert producer.flush(TIMEOUT_SECONDS) == 0 and not any(errors)

        stop = threading.Event()
        load = Loop(produce, 0.05, stop)
        try:
            persist("the load runs", load.successes)
            yield cluster
        finally:
            stop.set()
            load.thread.join()
        assert not load.last_error()


def test_one_command_restores_100_topics(cluster: SixBrokers, capsys: pytest.CaptureFixture[str]) -> None:
    admin = AdminClient(cluster.client)
    results(admin.create_topics([NewTopic(name, PARTITIONS, REPLICAS) for name in TOPICS]))
    partitions = [(name, index) for name in TOPICS for index in range(PARTITIONS)]
    cluster.write(partitions, range(RECORDS))
    offsets = {group: {at: offset - at[1] for at in partitions} for group, offset in GROUPS.items()}
    for group in GROUPS:
        set_offsets(admin, group, offsets[group])
    for name in TOPICS:
        results(admin.delete_topics([name]))
    persist("the offsets are gone", lambda: not any(offsets_of(admin, group) for group in GROUPS))

    # The period includes the creation of all topics, which must not cost any of them.
    began = time.monotonic()
    printed = cluster.ottla("undo", "--since", "10m", "--execute")
    with capsys.disabled():
        print(f"\nottla undo --since restored {len(TOPICS)} topics in {time.monotonic() - began:.1f} s")
    assert printed.count("from the trash") == len(TOPICS) and "topic load stays" in printed

    consumer = cluster.consumer("reader")
    consumer.assign([TopicPartition(*at, OFFSET_BEGINNING) for at in partitions])
    expected = [f"{name} {index} {number}" for name, index in partitions for number in range(RECORDS)]
    assert sorted(read(consumer, len(expected))) == sorted(expected)
    consumer.close()
    assert {group: offsets_of(admin, group) for group in GROUPS} == offsets
    assert "nothing to undo" in cluster.ottla("undo", "--since", "10m", "--execute")


def test_groups_return_to_the_records_that_a_corrected_typo_made_them_skip(cluster: SixBrokers) -> None:
    admin = AdminClient(cluster.client)
    results(admin.create_topics([NewTopic("clicks", 6, REPLICAS)]))
    # Each broker leads a partition, so a group's coordinator has to ask the others.
    partitions = [("clicks", index) for index in range(6)]
    cluster.write(partitions, range(RECORDS))
    for group, offset in {"plain": 10, "transactional": 20, "current": RECORDS}.items():
        set_offsets(admin, group, dict.fromkeys(partitions, offset))
    cluster.ottla("config", "set", "topic", "clicks", "retention.ms=1")
    earliest = {TopicPartition(*at): OffsetSpec.earliest() for at in partitions}
    persist("all records expire", lambda: all(it.offset == RECORDS for it in results(admin.list_offsets(earliest))))
    cluster.ottla("config", "set", "topic", "clicks", "retention.ms=86400000")
    cluster.write(partitions, range(RECORDS, RECORDS + 5))

    producer = Producer({**cluster.client, "transactional.id": "copier"})
    producer.init_transactions(TIMEOUT_SECONDS)
    for group in ("plain", "transactional", "current"):
        consumer = cluster.consumer(group)
        consumer.subscribe(["clicks"])
        read(consumer, 5 * len(partitions))
        if group == "transactional":
            producer.begin_transaction()
            positions = consumer.position(consumer.assignment())
            producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata(), TIMEOUT_SECONDS)
            producer.commit_transaction(TIMEOUT_SECONDS)
        else:
            consumer.commit(asynchronous=False)
        consumer.close()

    def skipped() -> list[tuple[str, int]]:
        return [(it["group"], it["offset"]) for it in json.loads(cluster.ottla("undo", "--format", "json"))["skipped"]]

    persist("the plan names the groups", lambda: skipped() == [("plain", 10)] * 6 + [("transactional", 20)] * 6)
    cluster.ottla("undo", "--reset-groups", "--execute")
    assert "86400000" in cluster.ottla("config", "get", "topic", "clicks", "retention.ms")
    for group, offset in {"plain": 10, "transactional": 20, "current": RECORDS + 5}.items():
        assert offsets_of(admin, group) == dict.fromkeys(partitions, offset)
    consumer = cluster.consumer("plain")
    consumer.subscribe(["clicks"])
    expected = [f"clicks {index} {number}" for index in range(6) for number in range(10, RECORDS + 5)]
    assert sorted(read(consumer, len(expected))) == sorted(expected)
    consumer.close()

    set_offsets(AdminClient(cluster.client), "plain", dict.fromkeys(partitions, RECORDS + 5))
    cluster.ottla("undo", "--execute")
    assert offsets_of(admin, "plain") == dict.fromkeys(partitions, 10)
