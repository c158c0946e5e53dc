"""What a flush before each commit costs: keyed traffic and large batches, with and without it on each broker."""

import contextlib
import dataclasses
import os
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import cgroups
import load
import production
import results
import workloads
from harness import local_cluster, nodes
from load import Figures
from old_data_brokers import DISK_BYTES_PER_SECOND, DISK_IOPS
from production_clients import JavaClients, Topic, Traffic, java_clients
from runs import use_memory
from workloads import CPU

#: The replicas, which is also the number of nodes.
PARTS = {"node": 1, "cluster": 3}
SAMPLE_SECONDS = 3
LARGE = workloads.Workload("large batches", partitions=6, batch_bytes=1_000_000)


@dataclasses.dataclass
class Column:
    """A topic, and for Ottla the value of `log.flush.before.ack` while it is measured."""

    name: str
    topic: Topic
    flush_before_ack: str | None = None

    def configure(self) -> None:
        if self.flush_before_ack:
            setting = f"log.flush.before.ack={self.flush_before_ack}"
            local_cluster.ottla("config", "set", "broker", "all", setting, "--server", self.topic.server.address)

    def sample(self, clients: JavaClients) -> Figures:
        """The figures of `production.sample`, and the end-to-end latency."""
        address, rate = self.topic.server.address, self.topic.traffic.rate
        percentiles: list[float] = []

        def send_timed(count: int) -> None:
            percentiles.extend(clients.ask("time", address, count, rate))

        self.configure()
        with clients.connected(self.topic) as send:
            send(rate)
            figures = production.sample(self.topic, send_timed, rate * SAMPLE_SECONDS)
        p50, p99 = percentiles
        print(f"{time.strftime('%X')} {self.name}: {figures['cpu']:.3g} µs, p99 {p99:.1f} ms", file=sys.stderr)
        return figures | {"p50": p50, "p99": p99}


def rows(samples: list[Figures]) -> Figures:
    latencies = {f"end-to-end {it}, ms": results.Middle([run[it] for run in samples]) for it in ("p50", "p99")}
    rate = statistics.median(run["rate"] for run in samples)
    return {CPU: production.summary(samples)[CPU], **latencies, "records/s †": rate}


def synchronous_mb_per_second(folder: Path) -> float:
    """What the disk takes from as many writers as `LARGE` has partitions, each of which flushes every append."""
    block, count = os.urandom(LARGE.batch_bytes), LARGE.requests(1) // LARGE.partitions

    def write(_: int) -> None:
        with tempfile.TemporaryFile(dir=folder, buffering=0) as file:
            for _ in range(count):
                file.write(block)
                os.fdatasync(file.fileno())

    began = time.perf_counter()
    with ThreadPoolExecutor(LARGE.partitions) as pool:
        list(pool.map(write, range(LARGE.partitions)))
    return LARGE.partitions * count * len(block) / 1e6 / (time.perf_counter() - began)


def large_batches(column: Column, samples: int) -> Figures:
    """The load generator at full speed. Each sample is followed by one of the disk itself."""
    server = column.topic.server
    rates, shares, written = [], [], []

    def written_bytes() -> int:
        return cgroups.counter(Path(f"/proc/{server.pids[0]}/io"), "write_bytes: ")

    column.configure()
    for _ in range(samples):
        use_memory(1)
        topic = Topic(server, dataclasses.replace(column.topic.traffic, partitions=LARGE.partitions))
        before = written_bytes()
        figures = LARGE.produce(server, topic.name, 1)
        written.append((written_bytes() - before) / (figures["records"] * LARGE.record_bytes))
        os.sync()
        rates.append(figures["rate"] * LARGE.record_bytes / 1e6)
        shares.append(100 * rates[-1] / synchronous_mb_per_second(server.folder))
    return {"MB/s †": results.Middle(rates), "share of the disk's synchronous rate, %": results.Middle(shares),
            "bytes written per byte": results.Middle(written)}


def keyed(columns: list[Column], clients: JavaClients, samples: int) -> results.Columns:
    """The columns take turns."""
    use_memory(1)
    runs: dict[str, list[Figures]] = {column.name: [] for column in columns}
    for _ in range(samples):
        for column in columns:
            runs[column.name].append(column.sample(clients))
    return {name: rows(ones) for name, ones in runs.items()}


def compare(replicas: int, clients: JavaClients, quick: bool) -> Iterator[tuple[str, results.Columns]]:
    """Yields each workload's name and figures."""
    samples = 1 if quick else production.SAMPLES
    traffic = Traffic("keyed", replicas=replicas)
    flushed = dataclasses.replace(traffic, topic_settings={"flush.messages": "1"})
    with contextlib.ExitStack() as stack:
        group = stack.enter_context(cgroups.created(nodes.CACHE, "write", DISK_BYTES_PER_SECOND, DISK_IOPS))
        ottla, apache = (stack.enter_context(load.broker(kind, replicas)) for kind in (nodes.Ottla, load.Apache))
        columns = [Column(ottla.name, Topic(ottla, traffic), "leader"),
                   Column(apache.name, Topic(apache, traffic)),
                   Column("Ottla, no flush", Topic(ottla, traffic), "false"),
                   Column("Apache Kafka, flush", Topic(apache, flushed))]
        with clients.connected(columns[1].topic) as send:
            production.warm_up(columns[1].topic, send, 0 if quick else production.WARM_UP_SECONDS[0])
        if replicas > 1:
            yield "three nodes", keyed(columns, clients, samples)
            return
        yield "one node", keyed(columns, clients, samples)
        yield "large batches", {column.name: large_batches(column, samples) for column in columns}
        for pid in ottla.pids + apache.pids:
            group.add(pid)
        yield "slow disk", keyed(columns, clients, samples)


def measure(wanted: str, quick: bool) -> results.Columns:
    columns: results.Columns = {}
    with java_clients("-XX:TieredStopAtLevel=1") as clients:
        for part, replicas in PARTS.items():
            for workload, found in compare(replicas, clients, quick) if wanted in ("all", part) else ():
                for name, figures in found.items():
                    columns.setdefault(name, {}).update({f"{workload}: {row}": it for row, it in figures.items()})
    return columns
