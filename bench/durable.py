"""What a flush before each commit costs: keyed traffic over 100 partitions, with and without it on each broker."""

import contextlib
import dataclasses
import statistics
import sys
import time

from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource

import load
import production
import results
from harness import nodes
from load import Figures
from production_clients import TIMEOUT_SECONDS, JavaClients, Topic, Traffic, java_clients
from workloads import CPU

#: The replicas, which is also the number of nodes.
PARTS = {"node": 1, "cluster": 3}
SAMPLE_SECONDS = 3


@dataclasses.dataclass
class Column:
    """A topic, and for Ottla the value of `log.flush.before.ack` while it is measured."""

    name: str
    topic: Topic
    flush_before_ack: str | None = None
    samples: list[Figures] = dataclasses.field(default_factory=list)

    def configure(self) -> None:
        if self.flush_before_ack:
            entry = ConfigEntry("log.flush.before.ack", self.flush_before_ack,
                                incremental_operation=AlterConfigOpType.SET)
            brokers = [ConfigResource(ConfigResource.Type.BROKER, "", incremental_configs=[entry])]
            for changed in self.topic.admin.incremental_alter_configs(brokers).values():
                changed.result(TIMEOUT_SECONDS)

    def sample(self, clients: JavaClients) -> None:
        """Adds the figures of `production.sample`, and the end-to-end latency."""
        address, rate = self.topic.server.address, self.topic.traffic.rate
        percentiles: list[float] = []

        def send_timed(count: int) -> None:
            percentiles.extend(clients.ask("time", address, count, rate))

        self.configure()
        with clients.connected(self.topic) as send:
            send(rate)
            figures = production.sample(self.topic, send_timed, rate * SAMPLE_SECONDS)
        p50, p99 = percentiles
        self.samples.append(figures | {"p50": p50, "p99": p99})
        print(f"{time.strftime('%X')} {self.name}: {figures['cpu']:.3g} µs, p99 {p99:.1f} ms", file=sys.stderr)

    def rows(self) -> Figures:
        latencies = {f"end-to-end {it}, ms": results.Middle([run[it] for run in self.samples]) for it in ("p50", "p99")}
        rate = statistics.median(run["rate"] for run in self.samples)
        return {CPU: production.summary(self.samples)[CPU], **latencies, "records/s †": rate}


def compare(replicas: int, clients: JavaClients, quick: bool) -> results.Columns:
    traffic = Traffic("keyed", replicas=replicas)
    flushed = dataclasses.replace(traffic, topic_settings={"flush.messages": "1"})
    with contextlib.ExitStack() as stack:
        ottla, apache = (stack.enter_context(load.broker(kind, replicas)) for kind in (nodes.Ottla, load.Apache))
        columns = [Column(ottla.name, Topic(ottla, traffic), "leader"),
                   Column("Ottla, no flush", Topic(ottla, traffic), "false"),
                   Column(apache.name, Topic(apache, traffic)),
                   Column("Kafka, flush.messages=1", Topic(apache, flushed))]
        with clients.connected(columns[2].topic) as send:
            production.warm_up(columns[2].topic, send, 0 if quick else production.WARM_UP_SECONDS[0])
        for _ in range(1 if quick else production.SAMPLES):
            for column in columns:
                column.sample(clients)
    return {column.name: column.rows() for column in columns}


def measure(wanted: str, quick: bool) -> results.Columns:
    columns: results.Columns = {}
    with java_clients("-XX:TieredStopAtLevel=1") as clients:
        for part, replicas in PARTS.items():
            if wanted not in ("all", part):
                continue
            for name, rows in compare(replicas, clients, quick).items():
                columns.setdefault(name, {}).update({f"{part}: {row}": value for row, value in rows.items()})
    return columns
