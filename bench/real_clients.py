"""Workloads with librdkafka in place of the load generator, and the requests that it really makes."""

import contextlib
import dataclasses
import json
import time
from collections.abc import Callable
from typing import Any

import results
import workloads
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from load import Figures, Server, Watch
from runs import RUNS
from workloads import KIB, VOLUME, Workload

TIMEOUT_SECONDS = 120
#: Python produces about this many in two seconds.
RECORDS_MAX = 1_000_000


class Statistics:
    """The request counters of one client."""

    def __init__(self, api: str) -> None:
        self.api = api
        self.reports: list[str] = []
        self.settings = {"statistics.interval.ms": 50, "stats_cb": self.reports.append}

    def requests(self, client: Producer | Consumer) -> int:
        """Waits for a report from after this call."""
        client.poll(0)
        self.reports.clear()
        while not self.reports:
            client.poll(0.01)
        return sum(broker["req"].get(self.api, 0) for broker in json.loads(self.reports[-1])["brokers"].values())


@dataclasses.dataclass(frozen=True)
class Librdkafka(Workload):
    """Records without keys, placed by the default partitioner."""

    has_tls: bool = False

    def settings(self, server: Server) -> dict[str, Any]:
        return {"bootstrap.servers": server.address, "log_level": 0, **(server.tls if self.has_tls else {})}

    def produce(self, server: Server, topic: str, scale: float, watch: Watch = contextlib.nullcontext) -> Figures:
        count, value = int(min(VOLUME / self.record_bytes, RECORDS_MAX) * scale), b"x" * self.record_bytes
        statistics, errors = Statistics("Produce"), []
        producer = Producer({
            **self.settings(server), **statistics.settings, "acks": "all", "batch.size": self.batch_bytes,
            "delivery.report.only.error": True, "on_delivery": lambda error, _: errors.append(error)})
        for partition in range(self.partitions):
            producer.produce(topic, value, partition=partition)
        producer.flush(TIMEOUT_SECONDS)

        def send() -> int:
            for _ in range(count // 1000):
                while len(producer) > 50_000:
                    producer.poll(0.001)
                for _ in range(1000):
                    producer.produce(topic, value)
            if producer.flush(TIMEOUT_SECONDS) or errors:
                raise RuntimeError(f"{server.name} did not acknowledge all records: {errors[:1]}")
            return count

        figures = timed(server, send, watch)
        return self.per_request(figures, statistics.requests(producer) - self.partitions)

    def consume(self, server: Server, topic: str, consumers: int, watch: Watch) -> Figures:
        assert consumers == 1
        statistics = Statistics("Fetch")
        # By default librdkafka pauses for a second whenever its queue is full.
        consumer = Consumer({**self.settings(server), **statistics.settings, "group.id": "bench",
                             "enable.auto.commit": False, "fetch.queue.backoff.ms": 5})
        partitions = [TopicPartition(topic, number, OFFSET_BEGINNING) for number in range(self.partitions)]
        count: int = sum(consumer.get_watermark_offsets(partition, TIMEOUT_SECONDS)[1] for partition in partitions)

        def read() -> int:
            consumer.assign(partitions)
            left = count
            while left:
                records = consumer.consume(min(left, 500), TIMEOUT_SECONDS)
                if not records or records[-1].error():
                    raise RuntimeError(f"{server.name} did not deliver the last {left} records")
                left -= len(records)
            return count

        with contextlib.closing(consumer):
            figures = timed(server, read, watch)
            return self.per_request(figures, statistics.requests(consumer))


def timed(server: Server, work: Callable[[], int], watch: Watch) -> Figures:
    """`work` returns its number of records."""

    def figures() -> Figures:
        began = time.perf_counter()
        return {"records": work(), "seconds": time.perf_counter() - began}

    server.settle()
    return server.cost(figures, watch)


LARGE = Librdkafka("1 KB", 6, 128 * KIB, backlogs=("consume",), rows=("request_kb", "requests", "wakeups"))
SMALL = dataclasses.replace(LARGE, name="100 B", record_bytes=100)
PARTS: dict[str, list[Workload]] = {
    "fresh": [dataclasses.replace(it, name=f"{it.name}, fresh memory", backlogs=(), has_fresh_memory=True)
              for it in (LARGE, SMALL)],
    "plain": [LARGE, SMALL],
    "tls": [dataclasses.replace(it, name=f"{it.name}, TLS", has_tls=True) for it in (LARGE, SMALL)],
}


def measure(servers: list[Server], wanted: str, quick: bool, count: int = RUNS) -> results.Columns:
    chosen = [workload for name, part in PARTS.items() if wanted in ("all", name) for workload in part]
    return workloads.compare([server for server in servers if server.is_broker], chosen, quick, count)
