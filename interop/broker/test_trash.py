"""Data directories with a trash: Apache Kafka serves what was restored, and a newer Ottla restores an older trash.

OTTLA_FIRST_TRASH may name a binary of commit 4755aa65. Otherwise the test builds one.
"""

import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka import KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec
from directories import complaints, facts, settings, wait

from harness import builds
from harness.local_cluster import OttlaBuild, ottla
from harness.nodes import NO_HTTP, Apache, Node
from harness.waiting import TIMEOUT_SECONDS, until

DELETED, TRUNCATED, EXPIRED = "deleted", "truncated", "expired"
TOPICS = [DELETED, TRUNCATED, EXPIRED]
SETTINGS = {**NO_HTTP, "log.retention.check.interval.ms": 200, "log.initial.task.delay.ms": 200}
KILL = pytest.mark.parametrize("kill", [False, True], ids=["stopped", "killed"])


@contextlib.contextmanager
def running(node: Node, kill: bool = False) -> Iterator[str]:
    try:
        yield node.start().wait_ready().bootstrap
    finally:
        node.stop(kill)


def write(bootstrap: str) -> None:
    """Each transaction takes 41 offsets in several segments, and every second one is aborted."""
    producer = Producer(settings(bootstrap, transactional_id="writer", batch_size=500))
    producer.init_transactions(TIMEOUT_SECONDS)
    for number in range(4):
        producer.begin_transaction()
        for topic in TOPICS:
            for index in range(40):
                producer.produce(topic, f"{number} {index}".ljust(100, "."), partition=0)
        assert producer.flush(TIMEOUT_SECONDS) == 0
        (producer.commit_transaction if number % 2 else producer.abort_transaction)(TIMEOUT_SECONDS)
    # A new producer waits for the markers of the last transaction.
    Producer(settings(bootstrap, transactional_id="writer")).init_transactions(TIMEOUT_SECONDS)


def fill_the_trash(bootstrap: str) -> list[str]:
    """Returns what the node has shown before the deletions."""
    admin = AdminClient(settings(bootstrap))
    wait(admin.create_topics([NewTopic(name, 1, 1, config={"internal.segment.bytes": "2048"}) for name in TOPICS]))
    write(bootstrap)
    before: list[str] = facts(bootstrap)
    # Both offsets are inside aborted transactions.
    for offset in (25, 110):
        wait(admin.delete_records([TopicPartition(TRUNCATED, 0, offset)]))
    wait(admin.delete_topics([DELETED]))
    ottla("config", "set", "topic", EXPIRED, "retention.ms=1", "--server", bootstrap)
    earliest = {TopicPartition(EXPIRED, 0): OffsetSpec.earliest()}
    until("records expire", lambda: all(it.result().offset for it in admin.list_offsets(earliest).values()))
    return before


def restore(bootstrap: str) -> None:
    ottla("trash", "restore", DELETED, "--server", bootstrap)
    ottla("config", "unset", "topic", EXPIRED, "retention.ms", "--server", bootstrap)
    for topic in (TRUNCATED, TRUNCATED, EXPIRED):
        ottla("trash", "records", topic, "--restore", "--server", bootstrap)


@pytest.mark.requires("Apache Kafka")
@KILL
def test_restored_records_move_to_apache_kafka_and_back(kill: bool, directory: Path) -> None:
    with running(OttlaBuild(directory, SETTINGS), kill) as bootstrap:
        shown = fill_the_trash(bootstrap)
        restore(bootstrap)
        assert facts(bootstrap) == shown
    # Ottla creates the index files of an active segment late. After a kill, Apache Kafka rebuilds them and says so.
    active = [str(max((directory / "data" / f"{topic}-0").glob("*.log"))) for topic in TOPICS]
    expected = tuple(f"Could not find offset index file corresponding to log file {it}" for it in active if kill)
    apache = Apache(directory)
    (directory / "server.log").rename(directory / "ottla.log")
    with running(apache, kill) as bootstrap:
        assert until("Apache Kafka leads", lambda: facts(bootstrap), tolerate=(KafkaException,)) == shown
        write(bootstrap)
        shown = facts(bootstrap)
    assert not [line for line in complaints(apache) if not any(text in line for text in expected)]
    with running(OttlaBuild(directory, SETTINGS)) as bootstrap:
        assert facts(bootstrap) == shown


@pytest.mark.timeout(3600)
@KILL
def test_an_older_trash_is_restored(kill: bool, directory: Path) -> None:
    older = OttlaBuild(directory, SETTINGS)
    older.program = builds.release_0_2()
    with running(older, kill) as bootstrap:
        shown = fill_the_trash(bootstrap)
    with running(OttlaBuild(directory, SETTINGS), kill) as bootstrap:
        restore(bootstrap)
        assert facts(bootstrap) == shown
    with running(OttlaBuild(directory, SETTINGS)) as bootstrap:
        assert facts(bootstrap) == shown


def files_with(directory: Path, marker: str) -> list[str]:
    files = (path for path in (directory / "data").rglob("*") if path.is_file())
    return [path.name for path in files if marker.encode() in path.read_bytes()]


@pytest.mark.requires("Apache Kafka")
@KILL
def test_an_erased_segment_moves_to_apache_kafka(kill: bool, directory: Path) -> None:
    with running(OttlaBuild(directory, SETTINGS), kill) as bootstrap:
        admin = AdminClient(settings(bootstrap))
        wait(admin.create_topics([NewTopic(name, 1, 1) for name in TOPICS]))
        write(bootstrap)
        # Offset 91 is inside the third transaction, which is aborted, and inside a batch.
        for topic in TOPICS:
            ottla("topic", "trim", topic, "--offset", 91, "--erase", "--execute", "--server", bootstrap)
        assert [files_with(directory, marker) for marker in ("0 0...", "1 39...", "2 8...")] == [[], [], []]
        assert files_with(directory, "2 9...")
        shown = facts(bootstrap)
    apache = Apache(directory)
    (directory / "server.log").rename(directory / "ottla.log")
    with running(apache) as bootstrap:
        assert until("Apache Kafka leads", lambda: facts(bootstrap), tolerate=(KafkaException,)) == shown
        write(bootstrap)
    assert not [line for line in complaints(apache) if "Could not find offset index file" not in line]
