"""The cost of the trash on one node: a large topic, many deleted topics, and many removed segments."""

import argparse
import contextlib
import os
import statistics
import sys
import time
from collections.abc import Iterator
from pathlib import Path

BENCH = Path(__file__).resolve().parent
sys.path.insert(0, str(BENCH.parent / "interop"))

from harness import install, nodes  # noqa: E402
from harness.local_cluster import ottla  # noqa: E402
from harness.run import requirements  # noqa: E402
from harness.waiting import expect, until  # noqa: E402

TOPIC = "large"
RECORD_BYTES = 100_000
TOPICS_PER_REQUEST = 100
STARTS = 5
SETTLE_SECONDS = 3
SEGMENT_BYTES = 1000
TIMEOUT_SECONDS = 300


@contextlib.contextmanager
def started(settings: dict[str, int]) -> Iterator[nodes.Ottla]:
    node = nodes.Ottla(nodes.fresh(nodes.CACHE / "bench" / "undo"), settings)
    try:
        node.start().wait_ready()
        yield node
    finally:
        node.stop(kill=True)
        nodes.fresh(node.folder)


def fill(node: nodes.Ottla, records: int, partitions: int) -> None:
    from confluent_kafka import Producer

    ottla("topic", "create", TOPIC, "--partitions", str(partitions), "--server", node.bootstrap)
    producer = Producer({"bootstrap.servers": node.bootstrap, "enable.idempotence": True})
    value = os.urandom(RECORD_BYTES)
    for number in range(records):
        producer.produce(TOPIC, value, partition=number % partitions)
        if number % 1000 == 0:
            producer.flush(TIMEOUT_SECONDS)
    producer.flush(TIMEOUT_SECONDS)
    expect(served_records(node, partitions) == records, "some records were not written; is the disk full?")


def served_records(node: nodes.Ottla, partitions: int) -> int:
    from confluent_kafka import Consumer, TopicPartition

    with contextlib.closing(Consumer({"bootstrap.servers": node.bootstrap, "group.id": "bench"})) as consumer:
        ranges = [consumer.get_watermark_offsets(TopicPartition(TOPIC, index), 10) for index in range(partitions)]
    return sum(int(end - start) for start, end in ranges)


def undo(gigabytes: float, partitions: int) -> None:
    from confluent_kafka import KafkaException

    records = round(gigabytes * 1e9 / RECORD_BYTES)
    with started({}) as node:
        fill(node, records, partitions)
        ottla("topic", "delete", TOPIC, "--server", node.bootstrap)
        began = time.perf_counter()
        ottla("undo", "--execute", "--server", node.bootstrap)
        until("all records are served", lambda: served_records(node, partitions) == records, tolerate=(KafkaException,))
        took = time.perf_counter() - began
    print(f"Undo of {gigabytes:g} GB in {partitions} partitions, until all are served: {took:.2f} s\n", flush=True)


def report(node: nodes.Ottla, stage: str, settle_seconds: float) -> None:
    time.sleep(settle_seconds)
    resident, starts = node.resident_mib(), []
    for _ in range(STARTS):
        node.stop()
        began = time.perf_counter()
        node.start().wait_ready()
        starts.append(time.perf_counter() - began)
    time.sleep(settle_seconds)
    print(f"| {stage} | {resident:.1f} MiB | {statistics.median(starts):.2f} s | {node.resident_mib():.1f} MiB |")


def create_and_delete(node: nodes.Ottla, count: int) -> None:
    """Each topic gets a record, so that it has files."""
    from confluent_kafka import Producer
    from confluent_kafka.admin import AdminClient, NewTopic

    admin = AdminClient({"bootstrap.servers": node.bootstrap})
    for first in range(0, count, TOPICS_PER_REQUEST):
        names = [f"topic-{number}" for number in range(first, min(first + TOPICS_PER_REQUEST, count))]
        for created in admin.create_topics([NewTopic(name, 1, 1) for name in names]).values():
            created.result(TIMEOUT_SECONDS)
        producer = Producer({"bootstrap.servers": node.bootstrap, "allow.auto.create.topics": False})
        for name in names:
            producer.produce(name, b"x")
        expect(not producer.flush(TIMEOUT_SECONDS), "some records were not written")
        for deleted in admin.delete_topics(names).values():
            deleted.result(TIMEOUT_SECONDS)


def churn(count: int, settle_seconds: float) -> None:
    print("| Node | Resident | Start, median | Resident after the start |\n|---|---|---|---|")
    with started({}) as node:
        report(node, "New", settle_seconds)
        create_and_delete(node, count)
        report(node, f"After {count:,} created and deleted topics", settle_seconds)


def retention_typo(segments: int, partitions: int) -> tuple[float, float]:
    """Returns the node's CPU seconds for a retention that removes all segments, and for its undo."""
    from confluent_kafka import KafkaException, Producer

    with started({"log.retention.check.interval.ms": 1000, "log.initial.task.delay.ms": 1000}) as node:
        server = ("--server", node.bootstrap)
        ottla("topic", "create", TOPIC, "--partitions", str(partitions), *server)
        ottla("config", "set", "topic", TOPIC, f"internal.segment.bytes={SEGMENT_BYTES}", *server)
        # Each record is a batch, and fills a segment.
        producer = Producer({"bootstrap.servers": node.bootstrap, "batch.num.messages": 1, "enable.idempotence": True})
        for number in range(segments):
            producer.produce(TOPIC, bytes(SEGMENT_BYTES // 2), partition=number % partitions)
        expect(not producer.flush(TIMEOUT_SECONDS), "some records were not written")
        time.sleep(SETTLE_SECONDS)

        def cost(expected: int, *command: str) -> float:
            began = node.cpu_seconds()
            ottla(*command, *server)
            until(
                f"{expected} records are served",
                lambda: served_records(node, partitions) == expected,
                TIMEOUT_SECONDS,
                tolerate=(KafkaException,),
            )
            time.sleep(SETTLE_SECONDS)
            return float(node.cpu_seconds() - began)

        return cost(0, "config", "set", "topic", TOPIC, "retention.ms=1"), cost(segments, "undo", "--execute")


def scaling(segments: int) -> None:
    print("| Segments | Partitions | CPU of the typo | CPU of its undo |\n|---|---|---|---|")
    for count, partitions in [(segments // 10, 4), (segments, 4), (segments // 10, 40), (segments, 400)]:
        typo, undone = retention_typo(count, partitions)
        print(f"| {count:,} | {partitions} | {typo:.2f} s | {undone:.2f} s |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--gigabytes", type=float, default=10, help="the size of the topic; 0 skips this part")
    parser.add_argument("--partitions", type=int, default=6)
    parser.add_argument("--topics", type=int, default=10_000, help="how many are deleted; 0 skips this part")
    parser.add_argument("--segments", type=int, default=16_000, help="how many a typo removes; 0 skips this part")
    parser.add_argument("--settle-seconds", type=float, default=15, help="the pause before memory is measured")
    options = parser.parse_args()
    python = install.python(*requirements(BENCH))
    if not python.parent.parent.samefile(sys.prefix):
        os.execv(python, [str(python), *sys.argv])
    if options.gigabytes:
        undo(options.gigabytes, options.partitions)
    if options.topics:
        churn(options.topics, options.settle_seconds)
    if options.segments:
        scaling(options.segments)


if __name__ == "__main__":
    main()
