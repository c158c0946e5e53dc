"""What the trash keeps when programs delete the records that they have processed, on three brokers."""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec
from directories import settings, wait

from harness.local_cluster import LocalCluster, OttlaBuild
from harness.nodes import java_program
from harness.waiting import TIMEOUT_SECONDS, until

SETTINGS = {"group.initial.rebalance.delay.ms": 0, "group.streams.initial.rebalance.delay.ms": 0}
ROUNDS = 4


@pytest.fixture
def cluster(directory: Path) -> Iterator[LocalCluster[OttlaBuild]]:
    with LocalCluster(OttlaBuild, directory, 3, SETTINGS) as running:
        yield running


def trash(cluster: LocalCluster[OttlaBuild]) -> list[str]:
    return [it["topic"] for it in json.loads(cluster.ottla("trash", "records", "--format", "json"))]


def history(cluster: LocalCluster[OttlaBuild], *options: str) -> list[str]:
    """The changes by other clients than `ottla`."""
    entries = json.loads(cluster.ottla("history", *options, "--format", "json"))
    return [it["summary"] for it in entries if it["client"] != "ottla"]


def log_starts(admin: AdminClient, topics: list[str]) -> list[int]:
    asked = {TopicPartition(topic, 0): OffsetSpec.earliest() for topic in topics}
    return [it.result(TIMEOUT_SECONDS).offset for it in admin.list_offsets(asked).values()]


@pytest.mark.requires("Apache Kafka")
@pytest.mark.parametrize(("guarantee", "protocol"), [("at_least_once", "classic"), ("exactly_once_v2", "streams")])
def test_foreign_key_joins_leave_the_trash_and_the_history_empty(
    cluster: LocalCluster[OttlaBuild], guarantee: str, protocol: str
) -> None:
    for topic in ("orders", "customers", "joined"):
        cluster.ottla("topic", "create", topic, "--partitions", 1)
    admin, producer = AdminClient(settings(cluster.bootstrap)), Producer(settings(cluster.bootstrap))
    producer.produce("customers", key="ann", value="Ann")

    def subscription_topics() -> list[str] | None:
        names = [it for it in admin.list_topics(timeout=TIMEOUT_SECONDS).topics if it.endswith("-topic")]
        return names if len(names) == 4 else None

    command = java_program("ForeignKeyJoins", cluster.bootstrap, guarantee, protocol)
    with (
        (cluster.folder / "application.log").open("wb") as log,
        subprocess.Popen(command, cwd=cluster.folder, stdout=log, stderr=log) as application,
    ):
        try:
            topics = until("the joins create their topics", subscription_topics)
            orders = iter(range(1_000_000))
            for _ in range(ROUNDS):
                before = until("the topics have leaders", lambda: log_starts(admin, topics), tolerate=(KafkaException,))

                def is_purged(before: list[int] = before) -> bool:
                    producer.produce("orders", key=str(next(orders)), value="ann")
                    producer.flush(TIMEOUT_SECONDS)
                    return all(new > old for new, old in zip(log_starts(admin, topics), before, strict=True))

                until("the joins purge their topics", is_purged, 120)
                assert trash(cluster) == []
        finally:
            application.kill()
    assert history(cluster) == []
    assert not [it for it in history(cluster, "--all") if "records" in it]


@pytest.mark.parametrize("setting", ["auto", "false"])
def test_the_purges_of_a_worker_can_be_undone_unless_its_topic_says_otherwise(
    cluster: LocalCluster[OttlaBuild], setting: str
) -> None:
    cluster.ottla("topic", "create", "jobs", "--partitions", 1, "--set", f"trash.keep.records={setting}")
    cluster.ottla("record", "write", "jobs", *range(ROUNDS + 1))
    admin = AdminClient(settings(cluster.bootstrap))
    worker = Consumer(
        settings(cluster.bootstrap, group_id="worker", auto_offset_reset="earliest", enable_auto_commit=False)
    )
    worker.subscribe(["jobs"])
    for _ in range(ROUNDS):
        [job] = until("a job arrives", lambda: worker.consume(1, 1))
        wait(admin.delete_records(worker.commit(job, asynchronous=False)))
    worker.close()
    assert log_starts(admin, ["jobs"]) == [ROUNDS]
    if setting == "false":
        assert trash(cluster) == []
        assert history(cluster, "--all") == []
        return
    cluster.ottla("trash", "restore", "jobs", "--all")
    # The restore has raised the leader epoch, which librdkafka's admin client does not refresh.
    assert log_starts(AdminClient(settings(cluster.bootstrap)), ["jobs"]) == [0]
