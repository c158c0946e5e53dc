"""Produce and fetch workloads: each server is warmed until its figures settle, then all are measured in turn."""

import contextlib
import dataclasses
import os
import sys
import time
from collections.abc import Callable, Iterator

import load
from harness import nodes
import page
from load import Figures, Server, Watch
from runs import RUNS, use_memory

#: Uncompressed bytes that one run produces at full speed.
VOLUME = 250_000_000
#: A server is warm when its last WINDOW runs beat no earlier best by IMPROVEMENT, and its JIT compilers are idle.
WINDOW, IMPROVEMENT, COMPILER_SHARE_MAX = 2, 0.05, 0.05
WARM_UP_RUNS_MAX = 25
#: A broker syncs the files of a new topic and removes those of the previous one within this time.
UPKEEP_SECONDS = 1.1
CPU = "CPU per record, µs"
KIB = 1024


@dataclasses.dataclass(frozen=True)
class Workload:
    """A new topic that is produced to, and then read as a backlog."""

    name: str
    partitions: int
    batch_bytes: int
    record_bytes: int = 1000
    #: librdkafka sends one batch per request; the Java client one for each partition, up to 1 MB.
    batches_per_request: int = 1
    compression: str = "none"
    replicas: int = 1
    #: Requests per second for `seconds`; 0 is full speed.
    rate: int = 0
    seconds: float = 1
    #: Consumers that read the records as they arrive.
    consumers: int = 0
    #: Whether the topic first gets as much again: Ottla allocates disk space ahead only for larger logs.
    is_prefilled: bool = False
    #: The keys of BACKLOGS.
    backlogs: tuple[str, ...] = ()
    #: Further rows: keys of ROWS.
    rows: tuple[str, ...] = ()

    def options(self, topic: str, scale: float) -> dict[str, object]:
        requests = self.rate * self.seconds or VOLUME / self.replicas / self.batch_bytes / self.batches_per_request
        names = ("record_bytes", "batch_bytes", "batches_per_request", "compression", "rate", "consumers")
        return {"topic": topic, "requests": int(requests * scale)} | {name: getattr(self, name) for name in names}

    def steps(self, server: Server, scale: float, pause: float = UPKEEP_SECONDS,
              watch: Callable[[str], Watch] = lambda _: contextlib.nullcontext) -> dict[str, Figures]:
        """One run: the load generator's figures for each step."""
        with server.topic(self.partitions, self.replicas) as topic:
            time.sleep(pause if server.is_broker else 0)
            if self.is_prefilled:
                server.run("produce", self.options(topic, scale))
            name = self.name if self.consumers else f"{self.name}, produce"
            steps = {name: server.run("produce", self.options(topic, scale), watch(name))}
            for backlog in self.backlogs:
                consumers, is_cold = BACKLOGS[backlog]
                if is_cold:
                    server.evict(topic)
                name = f"{self.name}, {backlog}"
                steps[name] = server.run("consume", {"topic": topic, "consumers": consumers}, watch(name))
        return steps


#: The number of consumers, and whether they read from disk.
BACKLOGS = {"consume": (1, False), "three consumers": (3, False), "consume from disk": (1, True)}
#: † marks what depends on the cores that clients and servers share.
ROWS = {"rate": "records/s †", "ack_p50": "acknowledged p50, ms", "ack_p99": "acknowledged p99, ms †",
        "ack_p999": "acknowledged p99.9, ms †", "read_p50": "end-to-end p50, ms", "read_p99": "end-to-end p99, ms †"}

LARGE = Workload("1 KB", 6, 128 * KIB, is_prefilled=True, backlogs=tuple(BACKLOGS), rows=("rate",))
SMALL = Workload("100 B", 6, 128 * KIB, record_bytes=100, is_prefilled=True)
SINGLE = Workload("one record at a time", 1, 0, record_bytes=100, rate=2000, consumers=1, rows=("read_p50", "read_p99"))
REPLICATED = Workload("1 KB", 6, 128 * KIB, replicas=3, rows=("rate",))

PARTS = {
    "batches": [LARGE, SMALL, SINGLE],
    "partitions": [
        Workload("1 partition, 16 KB batches", 1, 16 * KIB, backlogs=("consume",)),
        Workload("16 partitions, 16 KB batches", 16, 16 * KIB, batches_per_request=16, backlogs=("consume",)),
        Workload("100 partitions, 16 KB batches", 100, 16 * KIB, batches_per_request=60, backlogs=("consume",)),
        Workload("1 partition, 1 MB batches", 1, 1_000_000, backlogs=("consume",)),
        Workload("LZ4", 16, 16 * KIB, batches_per_request=16, compression="lz4"),
        Workload("Zstandard", 16, 16 * KIB, batches_per_request=16, compression="zstd"),
    ],
    "consumers": [
        Workload("16 partitions, one consumer", 16, 16 * KIB, rate=1000, consumers=1),
        Workload("16 partitions, three consumers", 16, 16 * KIB, rate=1000, consumers=3),
        Workload("100 partitions, one consumer", 100, 16 * KIB, rate=1000, consumers=1),
    ],
    "replicas": [
        REPLICATED,
        dataclasses.replace(SINGLE, replicas=3, rate=250, seconds=2, rows=("ack_p50", "ack_p99")),
    ],
}


def is_warm(runs: list[dict[str, Figures]]) -> bool:
    if len(runs) <= WINDOW:
        return False

    def best(some: list[dict[str, Figures]], step: str) -> float:
        return min(run[step]["cpu"] for run in some)

    last = runs[-1].values()
    total = sum(step["cpu"] * step["records"] for step in last)
    compiler = sum(step["compiler"] * step["cpu"] * step["records"] for step in last) / total
    return compiler <= COMPILER_SHARE_MAX and all(
        best(runs[-WINDOW:], step) >= (1 - IMPROVEMENT) * best(runs[:-WINDOW], step) for step in runs[-1])


def report(server: Server, workload: Workload, runs: list[dict[str, Figures]]) -> None:
    history = " ".join("/".join(f"{step['cpu']:.3g}" for step in run.values()) for run in runs)
    print(f"warm-up of {server.name}, {workload.name}, µs: {history}", file=sys.stderr)


def warm_up(server: Server, workload: Workload) -> bool:
    """Tells whether the figures have stopped improving."""
    runs: list[dict[str, Figures]] = []
    # Reading from disk takes long, and runs the same code.
    workload = dataclasses.replace(workload, backlogs=workload.backlogs[:1], is_prefilled=False)
    while not is_warm(runs) and len(runs) < WARM_UP_RUNS_MAX:
        runs.append(workload.steps(server, 1, pause=0))
    report(server, workload, runs)
    return is_warm(runs)


def compile_request_paths(server: Server, replicas: int) -> None:
    """A JVM compiles a method after thousands of calls, which small requests reach much sooner than large ones."""
    flood = Workload("small requests", 6, 0, record_bytes=100, replicas=replicas, rate=1_000_000,
                     seconds=0.01 / replicas, consumers=1)
    runs: list[dict[str, Figures]] = []
    with server.topic(flood.partitions, replicas) as topic:
        while not is_warm(runs) and len(runs) < WARM_UP_RUNS_MAX:
            runs.append({flood.name: server.run("produce", flood.options(topic, 1))})
    report(server, flood, runs)


def compare(servers: list[Server], workloads: list[Workload], quick: bool) -> page.Columns:
    columns: page.Columns = {server.name: {} for server in servers}
    for workload in workloads:
        use_memory(2)
        cold = [server.name for server in servers if server.is_broker and (quick or not warm_up(server, workload))]
        runs: dict[str, list[dict[str, Figures]]] = {server.name: [] for server in servers}
        for number in range(1 if quick else RUNS):
            for server in servers[number % len(servers):] + servers[:number % len(servers)]:
                runs[server.name].append(workload.steps(server, 0.1 if quick else 1))
        mark = " (not warm)" if cold else ""
        for name, ones in runs.items():
            for step in ones[0]:
                for key, row in {"cpu": CPU, **{key: ROWS[key] for key in workload.rows}}.items():
                    columns[name][f"{step}{mark}: {row}"] = page.Middle([one[step][key] for one in ones])
    return columns


@contextlib.contextmanager
def started(kinds: list[type[nodes.Node]], replicas: int) -> Iterator[list[Server]]:
    """These brokers and, beside single nodes, the bare program."""
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(load.broker(kind, replicas)) for kind in kinds]
        yield servers + ([stack.enter_context(load.bare())] if replicas == 1 else [])


def measure(part: str, quick: bool, only: str | None = None, second: str | None = None) -> page.Columns:
    """`second` is the path of another build of Ottla, such as the profile-guided one."""
    both: list[type[nodes.Node]] = [nodes.Ottla, load.Apache]
    kinds = [kind for kind in both if only in (None, kind.__name__.lower())]
    if second:
        kinds.append(load.ottla("Ottla, profile-guided" if "optimized" in second else os.path.basename(second), second))
    replicas = PARTS[part][0].replicas
    with started(kinds, replicas) as servers:
        for server in [] if quick else servers:
            compile_request_paths(server, replicas)
        return compare(servers, PARTS[part], quick)
