"""The trash on six brokers with three replicas and small file systems, and its bounds on one node.

A topic that fills 60% of each disk is deleted and restored, and at 93% the runbook frees the space within one retention
check. The command rejects what the trash cannot keep, and the history names what others have deleted for good.
"""

import json
import shutil
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

import disks
import pytest
from confluent_kafka.admin import AdminClient
from ledger import MIB, Ledger
from test_disks import AHEAD_SECONDS, follow, in_a_second, verify
from test_runbooks import blocks

from harness.local_cluster import LocalCluster, error_of, retry
from harness.nodes import Ottla
from harness.waiting import TIMEOUT_SECONDS, until

DISK_BYTES = 48 * MIB
#: Each broker has three of the six partitions, and leads one.
REPLICAS = [[1 + (first + nth) % 6 for nth in range(3)] for first in range(6)]
#: One write takes 0.6% of each disk.
RECORD_BYTES = 100_000
RETENTION_CHECK_SECONDS = 10
#: The trash's own check of the free space, with room for a loaded host.
EVICTION_SECONDS = 15
SETTINGS = {
    "offsets.topic.replication.factor": 3,
    "offsets.topic.num.partitions": 1,
    "log.retention.check.interval.ms": RETENTION_CHECK_SECONDS * 1000,
    "log.initial.task.delay.ms": 1000,
    # The default reserve of a large disk is a small share of it, but 5% of a small one.
    "log.dirs.min.free.bytes": DISK_BYTES // 200,
}


def run(cluster: LocalCluster[Ottla], *words: str) -> str:
    """Returns both outputs of a command, whatever its exit code."""
    command = [Ottla.binary(), *words, "--server", cluster.bootstrap]
    done = subprocess.run(command, capture_output=True, encoding="utf-8", timeout=TIMEOUT_SECONDS, check=False)
    return done.stdout + done.stderr


def delete_as_kafka(cluster: LocalCluster[Ottla], topics: list[str]) -> None:
    """Kafka's API deletes even what the trash cannot keep."""
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for deletion in admin.delete_topics(topics, request_timeout=TIMEOUT_SECONDS).values():
        deletion.result()


def last_change(cluster: LocalCluster[Ottla]) -> dict:
    return json.loads(cluster.ottla("history", "--format", "json"))[0]


class SixBrokers:
    """The runbook's topic `clicks` takes the space, while `orders` is written to and must lose nothing."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self.cluster = LocalCluster(Ottla, directory, 3, SETTINGS)
        for _ in range(3):
            self.cluster.add_broker(Ottla, {"listeners": "PLAINTEXT://127.0.0.1:{port}"})
        self.disks = [node.folder / "data" for node in self.cluster.nodes]
        for disk in self.disks:
            stack.enter_context(disks.tmpfs(disk, DISK_BYTES))
        stack.enter_context(self.cluster)
        self.clicks, self.orders = (Ledger(self.cluster.bootstrap, name, REPLICAS) for name in ("clicks", "orders"))

    def used(self) -> list[float]:
        return [1 - shutil.disk_usage(disk).free / DISK_BYTES for disk in self.disks]

    def fill(self, share_of_disk: float, ahead_seconds: int = 0) -> int:
        """Writes to `clicks` until every disk is that full, and returns the number of records per partition."""
        count = 0
        while min(self.used()) < share_of_disk:
            self.clicks.write(RECORD_BYTES, ahead_seconds)
            count += 1
        return count

    def wait_for_space(self, share_of_disk: float, seconds: float) -> None:
        until(f"every disk is under {share_of_disk:.0%}", lambda: max(self.used()) < share_of_disk, seconds)


@pytest.mark.namespaces
@pytest.mark.requires("ip")
@pytest.mark.usefixtures("network")
class TestSpace:
    def test_a_topic_with_most_of_each_disk_is_restored(self, directory: Path, stack: ExitStack) -> None:
        six = SixBrokers(directory, stack)
        with six.orders.load():
            six.fill(max(six.used()) + 0.6)
            printed = run(six.cluster, "topic", "delete", "clicks")
            # Nothing signals that no eviction will come.
            time.sleep(EVICTION_SECONDS)
            assert min(six.used()) > 0.6, "the trash has evicted the topic"
            assert printed == "deleted clicks\n"
            assert last_change(six.cluster)["summary"] == "deleted topic clicks"
            six.cluster.ottla("trash", "restore", "clicks")
        verify(six.cluster, six.clicks)
        verify(six.cluster, six.orders)

    def test_a_shorter_retention_frees_an_almost_full_disk(self, directory: Path, stack: ExitStack) -> None:
        _, retention, _ = blocks("A disk is full")
        six = SixBrokers(directory, stack)
        with six.orders.load():
            expired = six.fill(max(six.used()) + 0.2)
            six.fill(0.93, AHEAD_SECONDS)
            until("doctor warns", lambda: "almost full" in run(six.cluster, "doctor"))
            follow(six.cluster, in_a_second(retention))
            six.wait_for_space(0.9, RETENTION_CHECK_SECONDS + EVICTION_SECONDS)
            until("doctor is content", lambda: "almost full" not in run(six.cluster, "doctor"))
        verify(six.cluster, six.clicks, expired)
        verify(six.cluster, six.orders)

    def test_a_deletion_frees_an_almost_full_disk_and_is_known_to_be_final(
        self, directory: Path, stack: ExitStack
    ) -> None:
        _, _, deletion = blocks("A disk is full")
        six = SixBrokers(directory, stack)
        with six.orders.load():
            six.fill(0.83)
            assert "the trash may keep clicks for only an hour" in run(six.cluster, *deletion.split()[1:])
            six.cluster.ottla("trash", "restore", "clicks")
            six.clicks.wait_until_in_sync()
            six.fill(0.93)
            error = error_of(lambda: six.cluster.ottla(*deletion.split()[1:]))
            assert "the trash has no room for clicks" in error and "--erase" in error
            delete_as_kafka(six.cluster, ["clicks"])
            six.wait_for_space(0.2, EVICTION_SECONDS)
            assert "cannot be restored: evicted" in last_change(six.cluster)["summary"]
            error = error_of(lambda: six.cluster.ottla("trash", "restore", "clicks"))
            assert "has evicted its copy for disk space" in error and "is down" not in error
        verify(six.cluster, six.orders)


def test_the_balancer_shows_the_bytes_of_the_trash(directory: Path) -> None:
    with LocalCluster(Ottla, directory, 3, SETTINGS | {"balancer.enable": "true"}) as cluster:
        Ledger(cluster.bootstrap, "clicks").write(RECORD_BYTES)
        cluster.ottla("topic", "delete", "clicks")

        def is_shown() -> bool:
            brokers = json.loads(cluster.ottla("cluster", "balancer", "--format", "json"))["brokers"]
            return len(brokers) == 3 and all(it.get("trash_bytes", 0) > 6 * RECORD_BYTES for it in brokers)

        retry("each broker reports its trash", is_shown)


def test_the_command_and_the_history_name_what_exceeds_the_bounds(directory: Path) -> None:
    names = [f"t{number}" for number in range(1_003)]
    with LocalCluster(Ottla, directory, 1, {}) as cluster:
        cluster.ottla("topic", "create", "older", *names)
        cluster.ottla("topic", "delete", "older")
        error = error_of(lambda: cluster.ottla("topic", "delete", *names))
        assert "would be final: the trash holds at most 1,000 topics" in error and "--erase" in error
        delete_as_kafka(cluster, names)

        def listed() -> set[str]:
            return {row["topic"] for row in json.loads(cluster.ottla("trash", "--format", "json"))}

        until("the trash is full of the newer topics", lambda: len(listed() & set(names)) == 1_000)
        unkept = set(names) - listed()

        def has_marked() -> bool:
            many, older, *_ = json.loads(cluster.ottla("history", "--format", "json"))
            marked = {it["what"].removeprefix("topic ") for it in many["changes"] if "unrestorable" in it}
            assert older["summary"] == "deleted topic older (cannot be restored: not in the trash)"
            return marked == unkept and many["summary"].endswith("(3 cannot be restored)")

        until("the history marks them", has_marked)
