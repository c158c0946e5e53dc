"""Three nodes with full, stalling and damaged disks. The operator's commands come from docs/guide/runbooks.md.

Produce latency recovers while one disk stalls, which needs root for `fsfreeze`. Lost segments are fetched again, and
`ottla cluster verify` finds and repairs a corrupt one.
"""

import json
import shlex
import shutil
import statistics
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import disks
import pytest
import quorum
from confluent_kafka import Consumer, Producer, TopicPartition
from ledger import LARGE, MIB, PARTITIONS, PREFERRED_LEADERS, Ledger, degraded, three_nodes
from replicas import flip
from test_runbooks import blocks

from harness.load import Attempt, Loop
from harness.local_cluster import LocalCluster, error_of, ottla, retry
from harness.nodes import Apache, Ottla
from harness.waiting import Failure, until
from harness.worker import start_broker

DISK_BYTES = 24 * MIB
#: Records that are dated this far ahead outlast `in_a_second`. Brokers accept up to an hour.
AHEAD_SECONDS = 3000
#: Latency is normal once no write has taken SLOW_SECONDS for CALM_SECONDS, which span three stalls.
SLOW_SECONDS, CALM_SECONDS = 1, 10
#: The aim is 15 s. This leaves room for a loaded host.
RECOVERY_SECONDS_MAX = 60


def follow(cluster: LocalCluster[Ottla], block: str) -> str:
    """Runs a block of a runbook, with this cluster in place of the default address."""
    printed = ""
    for line in block.replace("localhost:9092", cluster.bootstrap).splitlines():
        program, *words = shlex.split(line)
        assert program == "ottla"
        printed += ottla(*words) if cluster.bootstrap in words else cluster.ottla(*words)
    return printed


def in_a_second(retention: str) -> str:
    """Shortens the runbook's retention, since age counts from a record's arrival, which no test can backdate."""
    assert "retention.ms=3600000" in retention
    return retention.replace("3600000", "1000")


def verify(cluster: LocalCluster[Ottla], ledger: Ledger, expired: int = 0) -> None:
    """No acknowledged record is lost, and all replicas are equal."""

    def compare() -> str:
        try:
            return cluster.ottla("cluster", "verify", ledger.topic)
        except Failure as failure:
            # Only a replica that was not compared is retried: a degraded broker may leave the ISR again.
            assert " 0 different" in str(failure)
            raise

    ledger.wait_until_in_sync()
    ledger.check(expired)
    assert f"{len(PARTITIONS)} equal" in retry("all replicas are compared", compare)


class FullDisk:
    """The runbook's topic `clicks` takes the space, while `orders` is written to and must lose nothing."""

    def __init__(self, directory: Path, stack: ExitStack, small: list[int]) -> None:
        self.cluster = three_nodes(directory)
        self.disks = [node.folder / "data" for node in self.cluster.nodes if node.id in small]
        for disk in self.disks:
            stack.enter_context(disks.tmpfs(disk, DISK_BYTES))
        stack.enter_context(self.cluster)
        self.clicks, self.orders = (Ledger(self.cluster.bootstrap, topic) for topic in ("clicks", "orders"))
        self.expired = 0

    def write_old_records(self, share_of_disk: float) -> None:
        self.expired = round(share_of_disk * DISK_BYTES / (LARGE * len(PARTITIONS)))
        for _ in range(self.expired):
            self.clicks.write(LARGE)
        self.clicks.write(ahead_seconds=AHEAD_SECONDS)

    def recover(self, remedy: str) -> None:
        look, retention, deletion = blocks("A disk is full")
        until("broker 3 is degraded", lambda: "low disk space" in degraded(self.cluster).get(3, ""))
        shown = follow(self.cluster, look)
        assert f"low disk space in {self.disks[-1]}" in shown and "clicks" in shown
        follow(self.cluster, in_a_second(retention) if remedy == "retention" else f"{deletion.strip()} --erase")
        until("space is free", lambda: all(shutil.disk_usage(disk).free > DISK_BYTES / 10 for disk in self.disks))

    def verify(self, remedy: str) -> None:
        verify(self.cluster, self.orders)
        if remedy == "retention":
            verify(self.cluster, self.clicks, self.expired)


@pytest.mark.namespaces
@pytest.mark.requires("ip")
@pytest.mark.usefixtures("network")
class TestFull:
    @pytest.mark.parametrize(("remedy", "state"), [("retention", "restarted"), ("deletion", "running")])
    def test_by_replication(self, remedy: str, state: str, directory: Path, stack: ExitStack) -> None:
        """Node 3 has a smaller disk than the others, which go on without it."""
        full = FullDisk(directory, stack, small=[3])
        node = full.cluster.nodes[2]
        with full.orders.load():
            full.write_old_records(share_of_disk=1.15)
            assert shutil.disk_usage(full.disks[0]).free > DISK_BYTES / 100, "followers have used up the reserve"
            until("broker 3 leads nothing", lambda: 3 not in full.orders.leaders())
            if state == "restarted":
                node.stop()
                node.start().wait_ready()
            full.recover(remedy)
        full.verify(remedy)

    @pytest.mark.parametrize(("remedy", "state"), [("retention", "running"), ("deletion", "restarted")])
    def test_by_another_program(self, remedy: str, state: str, directory: Path, stack: ExitStack) -> None:
        """No node has a free block, and the other program's files stay."""
        full = FullDisk(directory, stack, small=[1, 2, 3])
        node = full.cluster.nodes[2]
        full.write_old_records(share_of_disk=0.5)
        until("each disk has its ballast", lambda: all((disk / ".ottla_ballast").exists() for disk in full.disks))
        with full.orders.load():
            if state == "restarted":
                # A running node would release its ballast before the start needs it.
                node.stop(kill=True)
            for disk in full.disks:
                disks.fill(disk)
            if state == "restarted":
                node.start().wait_ready()
            full.recover(remedy)
        full.verify(remedy)


def test_demotion_by_hand(directory: Path) -> None:
    look, demote, promote = blocks("A broker is slow")
    with three_nodes(directory) as cluster:
        orders, node = Ledger(cluster.bootstrap, "orders"), cluster.nodes[2]
        with orders.load():
            assert "It leads no partitions" in follow(cluster, demote)
            node.stop()
            node.start().wait_ready()
            orders.wait_until_in_sync()
            assert shlex.split(demote)[-1] in follow(cluster, look), "the reason is shown"
            assert 3 not in orders.leaders()
            follow(cluster, promote)
            until("broker 3 leads again", lambda: orders.leaders() == PREFERRED_LEADERS)
        verify(cluster, orders)


def normal_since(load: Loop, began: float) -> float | None:
    """Returns the end of the last slow write, if enough fast ones have followed it."""
    writes = load.successes(ended_after=began)
    slow = [write.ended for write in writes if write.ended - write.began > SLOW_SECONDS]
    since = max(slow, default=began)
    return since if writes and writes[-1].ended - since > CALM_SECONDS else None


def median_ms(writes: list[Attempt]) -> int:
    return round(1000 * statistics.median(write.ended - write.began for write in writes))


@pytest.mark.requires("root", "/dev/loop-control", "mkfs.ext4", "fsfreeze", "losetup", "findmnt")
@pytest.mark.parametrize("role", ["voter", "leader"])
def test_stalls(role: str, directory: Path, stack: ExitStack, reports: list[Callable[[], str]]) -> None:
    """One disk stalls, on a node with this role in the controller quorum."""
    cluster = three_nodes(directory)
    disk_of = {it.id: disks.LoopDisk(stack, directory / f"{it.id}.img", it.folder / "data") for it in cluster.nodes}
    stack.enter_context(cluster)
    orders = Ledger(cluster.bootstrap, "orders")
    with orders.load() as load:
        until("ten writes", lambda: len(load.successes()) >= 10)
        rows = json.loads(cluster.ottla("cluster", "--format", "json"))
        slow = next(row["broker"] for row in rows if row["quorum"] == role)
        before, began = median_ms(load.successes()), time.monotonic()
        with disk_of[slow].stalling():
            since = until("normal latency", lambda: normal_since(load, began), RECOVERY_SECONDS_MAX + CALM_SECONDS)
            after = median_ms(load.successes(began_after=since))
            reports.append(
                lambda: f"Stalls on a quorum {role}: produce latency is normal after {since - began:.1f} s "
                f"(median {before} ms before, {after} ms after)"
            )
            assert since > began, "the stalls have delayed no write"
            reasons = degraded(cluster)
            assert list(reasons) == [slow] and "disk stalls" in reasons[slow]
            assert slow not in orders.leaders()
    # It rejoins the ISR by itself.
    verify(cluster, orders)


def segments(node: Ottla, partition: int) -> list[Path]:
    return sorted((node.folder / "data" / f"orders-{partition}").glob("*.log"))


def test_lost_segments(directory: Path) -> None:
    """Node 1 loses first and middle segments, of partitions that it leads and of those that it follows."""
    # The scrubber would race with `verify` for the corrupt batch.
    with three_nodes(directory, {"log.scrub.bytes.per.second": 0}) as cluster:
        orders, node = Ledger(cluster.bootstrap, "orders"), cluster.nodes[0]
        for _ in range(10):
            orders.write(LARGE)
        node.stop()
        for partition, lost in enumerate([[0], [0], [0, 2], [1], [1], [1, 2]]):
            logs = segments(node, partition)
            assert len(logs) == 4
            for index in lost:
                for suffix in (".log", ".index", ".timeindex"):
                    logs[index].with_suffix(suffix).unlink()
        node.start().wait_ready()
        orders.wait_until_in_sync()
        until("broker 1 leads again", lambda: orders.leaders() == PREFERRED_LEADERS)
        verify(cluster, orders)
        for partition in PARTITIONS:
            contents = {b"".join(map(Path.read_bytes, segments(it, partition))).rstrip(b"\0") for it in cluster.nodes}
            assert len(contents) == 1, f"the files of partition {partition} differ"

        flip(segments(cluster.nodes[1], 0)[1], LARGE // 2)
        assert "1 different" in error_of(lambda: cluster.ottla("cluster", "verify", "orders"))
        assert "repaired" in cluster.ottla("cluster", "verify", "orders", "--repair")
        verify(cluster, orders)


def test_consumers_of_the_only_replica_wait_at_damage(directory: Path, stack: ExitStack) -> None:
    """Partition 0 has a flipped byte, and partition 1 has lost its second segment. Partition 2 is intact."""
    node = start_broker(stack, directory, {"num.partitions": 3, "log.segment.bytes": MIB})
    producer = Producer({"bootstrap.servers": node.bootstrap})
    for _ in range(6):
        for partition in range(3):
            producer.produce("orders", b"v" * 400_000, partition=partition)
        assert producer.flush(30) == 0
    node.stop()
    flip(segments(node, 0)[1], 1000)
    segments(node, 1)[1].unlink()
    node.start().wait_ready()

    consumer = Consumer({"bootstrap.servers": node.bootstrap, "group.id": "unused", "enable.auto.commit": False})
    stack.callback(consumer.close)
    consumer.assign([TopicPartition("orders", partition, 0) for partition in range(3)])
    offsets: list[list[int]] = [[], [], []]

    def has_read(expected: list[list[int]]) -> bool:
        for record in consumer.consume(20, 0.2):
            if not record.error():
                offsets[record.partition()].append(record.offset())
        return offsets == expected

    def status() -> str:
        return error_of(lambda: ottla("status", "--server", node.bootstrap))

    until("the consumer waits", lambda: has_read([[0, 1], [], list(range(6))]))
    said = retry("the status names both partitions", lambda: names_both(status()))
    assert "ottla cluster verify orders --give-up" in " ".join(said.split()), said
    ottla("cluster", "verify", "orders", "--give-up", "--server", node.bootstrap)
    until("the consumer goes on", lambda: has_read([[0, 1, 3, 4, 5], [0, 1, 4, 5], list(range(6))]))


def names_both(said: str) -> str:
    if not all(f"partition {partition} on broker" in " ".join(said.split()) for partition in (0, 1)):
        raise Failure(said)
    return said


@pytest.mark.requires("Apache Kafka")
def test_lost_segments_come_from_apache_kafka(directory: Path) -> None:
    with quorum.Cluster(directory, [Ottla, Apache, Apache], {"offsets.topic.num.partitions": 1}) as cluster:
        orders, node = Ledger(cluster.bootstrap, "orders"), cluster.nodes[0]
        for _ in range(10):
            orders.write(LARGE)
        node.stop()

        def contents() -> list[bytes]:
            return [b"".join(map(Path.read_bytes, segments(node, it))).rstrip(b"\0") for it in PARTITIONS]

        before = contents()
        for partition in PARTITIONS:
            segments(node, partition)[partition % 3].unlink()
        node.start().wait_ready()
        orders.wait_until_in_sync()
        assert [old == new for old, new in zip(before, contents(), strict=True)] == [True] * len(PARTITIONS)
        orders.check()
