"""`connect-mirror-maker` between two Ottla nodes. test_mirror.py has it take turns with Apache Kafka's."""

import subprocess
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import ottla, start
from harness.waiting import TIMEOUT_SECONDS

INTERNAL = ["checkpoints.topic", "heartbeats.topic", "offset-syncs.topic", "offset.storage", "status.storage"]
INTERVALS = ["refresh.topics", "refresh.groups", "emit.checkpoints", "sync.group.offsets"]


class Flow:
    """Topic `t` of A, which is copied to B."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        settings = {**nodes.NO_HTTP, "offsets.topic.num.partitions": 1, "message.max.bytes": 5_000_000}
        self.a, self.b = (start(stack, nodes.Ottla(directory / name, dict(settings))) for name in "ab")
        self.file, self.log, self.stack = directory / "mm2.properties", directory / "mm2.log", stack

    def start(self, *more: str) -> subprocess.Popen[bytes]:
        lines = [
            "clusters=A,B", f"A.bootstrap.servers={self.a.bootstrap}", f"B.bootstrap.servers={self.b.bootstrap}",
            "A->B.enabled=true", "emit.heartbeats.enabled=false", "sync.group.offsets.enabled=true",
            "offset.storage.partitions=1", "status.storage.partitions=1", "B.scheduled.rebalance.max.delay.ms=0",
            "replication.factor=1", "config.storage.replication.factor=1",
            *(f"{name}.replication.factor=1" for name in INTERNAL),
            *(f"{name}.interval.seconds=1" for name in INTERVALS), *more,
        ]
        self.file.write_text("\n".join(lines))
        with self.log.open("w") as log:
            command = [nodes.Ottla.binary(), "connect-mirror-maker", self.file]
            process = self.stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
        self.stack.callback(process.kill)
        return process

    def topic(self, *words: object) -> None:
        ottla("kafka-topics", "--bootstrap-server", self.a.bootstrap, "--topic", "t", *words)

    def fill(self, count: int, partitions: int = 1, size: int = 10) -> None:
        producer = Producer({"bootstrap.servers": self.a.bootstrap, "message.max.bytes": 5_000_000})
        for number in range(count):
            producer.produce("t", b"x" * size, partition=number % partitions)
        assert producer.flush(TIMEOUT_SECONDS) == 0

    def copied(self) -> int:
        ends = ottla("kafka-get-offsets", "--bootstrap-server", self.b.bootstrap).split()
        return sum(int(line.split(":")[2]) for line in ends if line.startswith("A.t:"))


@pytest.fixture
def flow(directory: Path, stack: ExitStack) -> Flow:
    return Flow(directory, stack)


def group(node: nodes.Node) -> closing[Consumer]:
    return closing(Consumer({"bootstrap.servers": node.bootstrap, "group.id": "g", "enable.auto.commit": False}))


def test_group_near_the_start_gets_offsets(flow: Flow) -> None:
    flow.topic("--create", "--partitions", 2)
    flow.fill(1000, 2)
    with group(flow.a) as source:
        source.commit(offsets=[TopicPartition("t", 0, 0), TopicPartition("t", 1, 300)], asynchronous=False)
    flow.start()
    with group(flow.b) as target:
        partitions = [TopicPartition("A.t", 0), TopicPartition("A.t", 1)]
        # Apache Kafka 4.3.1 gives the same.
        eventually("the offsets", lambda: [it.offset for it in target.committed(partitions, TIMEOUT_SECONDS)], [0, 203])


def test_failed_task_ends_the_process_and_large_records_are_copied(flow: Flow) -> None:
    flow.fill(1, size=2_000_000)
    assert flow.start("B.producer.max.request.size=1000000").wait(TIMEOUT_SECONDS) == 1
    assert "A->B: a task of MirrorSourceConnector failed" in flow.log.read_text()
    process = flow.start()
    eventually("the records on B", flow.copied, 1)
    process.terminate()
    assert process.wait(TIMEOUT_SECONDS) == 0


def test_topic_recreated_during_a_stop_is_copied_from_its_start(flow: Flow) -> None:
    for is_recreated, count, total in [(False, 1000, 1000), (False, 10, 1010), (True, 3000, 4010)]:
        if is_recreated:
            flow.topic("--delete")
            flow.topic("--create", "--partitions", 1)
        flow.fill(count)
        process = flow.start()
        eventually("the records on B", flow.copied, total)
        process.terminate()
        assert process.wait(TIMEOUT_SECONDS) == 0
        assert ("t-0 was re-created" in flow.log.read_text()) == is_recreated


def test_aborted_records_are_not_copied(flow: Flow) -> None:
    flow.topic("--create", "--partitions", 1)
    producer = Producer({"bootstrap.servers": flow.a.bootstrap, "transactional.id": "writer"})
    producer.init_transactions(TIMEOUT_SECONDS)
    for value, end in [(b"aborted", producer.abort_transaction), (b"committed", producer.commit_transaction)]:
        producer.begin_transaction()
        producer.produce("t", value)
        assert producer.flush(TIMEOUT_SECONDS) == 0
        end(TIMEOUT_SECONDS)
    flow.start()
    eventually("a record on B", lambda: flow.copied() > 0, True)
    with group(flow.b) as target:
        target.assign([TopicPartition("A.t", 0, 0)])
        assert target.poll(TIMEOUT_SECONDS).value() == b"committed"
