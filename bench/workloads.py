"""Produce and fetch workloads: each server is warmed until its figures settle, then all are measured in turn."""

import contextlib
import dataclasses
import sys
import time
from collections.abc import Callable, Iterator

import load
import results
from load import Figures, Server, Watch
from runs import RUNS, hold_memory, use_memory

#: Uncompressed bytes that one run produces at full speed.
VOLUME = 250_000_000
#: A JVM is warm when its last WINDOW runs beat no earlier best by IMPROVEMENT, and its JIT compilers are idle.
WINDOW, IMPROVEMENT, COMPILER_SHARE_MAX = 2, 0.05, 0.05
WARM_UP_SECONDS_MAX = 25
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
    #: Whether the page cache grows into memory that nothing has touched; see `use_memory`.
    has_fresh_memory: bool = False
    #: The keys of BACKLOGS.
    backlogs: tuple[str, ...] = ()
    #: Further rows: keys of ROWS.
    rows: tuple[str, ...] = ()

    def requests(self, scale: float) -> int:
        at_full_speed = VOLUME / self.replicas / max(self.batch_bytes, 1) / self.batches_per_request
        return int((self.rate * self.seconds or at_full_speed) * scale)

    def options(self, topic: str, scale: float) -> dict[str, object]:
        names = ("record_bytes", "batch_bytes", "batches_per_request", "compression", "rate", "consumers")
        return {"topic": topic, "requests": self.requests(scale)} | {name: getattr(self, name) for name in names}

    def produce(self, server: Server, topic: str, scale: float, watch: Watch = contextlib.nullcontext) -> Figures:
        return self.per_request(server.run("produce", self.options(topic, scale), watch), self.requests(scale))

    def consume(self, server: Server, topic: str, consumers: int, watch: Watch) -> Figures:
        return server.run("consume", {"topic": topic, "consumers": consumers}, watch)

    def per_request(self, figures: Figures, requests: int) -> Figures:
        return figures | {"requests": requests / figures["seconds"], "wakeups": figures["sleeps"] / requests,
                          "request_kb": figures["records"] * self.record_bytes / 1000 / requests}

    def steps(self, server: Server, scale: float, pause: float = UPKEEP_SECONDS,
              watch: Callable[[str], Watch] = lambda _: contextlib.nullcontext,
              kept: contextlib.ExitStack | None = None) -> dict[str, Figures]:
        """One run: the figures of each step. The topic is deleted at once, or when `kept` closes."""
        with contextlib.ExitStack() as stack:
            topic = (kept or stack).enter_context(server.topic(self.partitions, self.replicas))
            time.sleep(pause if server.is_broker else 0)
            if self.is_prefilled:
                self.produce(server, topic, scale)
            name = self.name if self.consumers else f"{self.name}, produce"
            steps = {name: self.produce(server, topic, scale, watch(name))}
            for backlog in self.backlogs:
                consumers, is_cold = BACKLOGS[backlog]
                if is_cold:
                    server.evict(topic)
                name = f"{self.name}, {backlog}"
                steps[name] = self.consume(server, topic, consumers, watch(name))
        return steps


#: The number of consumers, and whether they read from disk.
BACKLOGS = {"consume": (1, False), "three consumers": (3, False), "consume from disk": (1, True)}
#: † marks what depends on the cores that clients and servers share.
ROWS = {"rate": "records/s †", "ack_p50": "acknowledged p50, ms", "ack_p99": "acknowledged p99, ms †",
        "ack_p999": "acknowledged p99.9, ms †", "read_p50": "end-to-end p50, ms", "read_p99": "end-to-end p99, ms †",
        "request_kb": "KB of values per request", "requests": "requests/s", "wakeups": "wake-ups per request"}

LARGE = Workload("1 KB", 6, 128 * KIB, is_prefilled=True, backlogs=tuple(BACKLOGS),
                 rows=("rate", "request_kb", "requests", "wakeups"))
SMALL = Workload("100 B", 6, 128 * KIB, record_bytes=100, is_prefilled=True)
SINGLE = Workload("one record at a time", 1, 0, record_bytes=100, rate=2000, consumers=1, rows=("read_p50", "read_p99"))
#: At about the rate of a real client.
PACED = dataclasses.replace(LARGE, name="1 KB, paced", rate=2000, is_prefilled=False, backlogs=())
REPLICATED = Workload("1 KB", 6, 128 * KIB, replicas=3, rows=("rate",))

PARTS = {
    "batches": [LARGE, PACED, SMALL, SINGLE],
    "single": [SINGLE],
    "small": [Workload("100 partitions, single records", 100, 0, record_bytes=500, rate=5000, consumers=1)],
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


def repeat_until_warm(server: Server, name: str, run: Callable[[], dict[str, Figures]], seconds: float) -> bool:
    """Tells whether the figures have stopped improving in time. Native code gets one run."""
    began, runs = time.monotonic(), [run()]
    if not server.is_jvm:
        return True
    while not is_warm(runs) and time.monotonic() < began + seconds:
        runs.append(run())
    history = " ".join("/".join(f"{step['cpu']:.3g}" for step in one.values()) for one in runs)
    print(f"warm-up of {server.name}, {name}, {time.monotonic() - began:.0f} s, µs: {history}", file=sys.stderr)
    return is_warm(runs)


def warm_up(server: Server, workload: Workload) -> bool:
    # Reading from disk takes long, and runs the same code.
    workload = dataclasses.replace(workload, backlogs=workload.backlogs[:1], is_prefilled=False)
    return repeat_until_warm(server, workload.name, lambda: workload.steps(server, 1, pause=0), WARM_UP_SECONDS_MAX)


def compile_request_paths(server: Server, replicas: int) -> None:
    """A JVM compiles a method after thousands of calls, which small requests reach much sooner than large ones."""
    flood = Workload("small requests", 6, 0, record_bytes=100, replicas=replicas, rate=1_000_000,
                     seconds=0.01 / replicas, consumers=1)
    with server.topic(flood.partitions, replicas) as topic:
        repeat_until_warm(server, flood.name, lambda: {flood.name: flood.produce(server, topic, 1)},
                          2 * WARM_UP_SECONDS_MAX)


def sample(servers: list[Server], workload: Workload, quick: bool, count: int) -> dict[str, list[dict[str, Figures]]]:
    """The runs of each server, which take turns."""
    runs: dict[str, list[dict[str, Figures]]] = {server.name: [] for server in servers}
    scale, pause = (0.5, 0.3) if quick else (1, UPKEEP_SECONDS)
    with contextlib.ExitStack() as stack:
        # The next run would get the pages of a deleted topic.
        kept = stack if workload.has_fresh_memory else None
        if kept:
            kept.enter_context(hold_memory(4))
        for number in range(1 if quick else count):
            if not kept:
                use_memory(1)
            for server in servers[number % len(servers):] + servers[:number % len(servers)]:
                runs[server.name].append(workload.steps(server, scale, pause, kept=kept))
    return runs


def compare(servers: list[Server], workloads: list[Workload], quick: bool, count: int = RUNS) -> results.Columns:
    columns: results.Columns = {server.name: {} for server in servers}
    for workload in workloads:
        use_memory(1)
        warm = {server.name: not server.is_jvm if quick else warm_up(server, workload) for server in servers}
        for name, ones in sample(servers, workload, quick, count).items():
            for step, first in ones[0].items():
                for key, row in {"cpu": CPU, **{key: ROWS[key] for key in workload.rows if key in first}}.items():
                    columns[name][f"{step}: {row}"] = results.Middle([one[step][key] for one in ones], warm[name])
    return columns


@contextlib.contextmanager
def started(quick: bool, only: str | None = None, second: str | None = None,
            replicas: int = 1) -> Iterator[list[Server]]:
    """Both brokers, a `second` build of Ottla and, beside single nodes, the bare program."""
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(load.broker(kind, replicas)) for kind in load.kinds(only, second)]
        for server in [] if quick else servers:
            compile_request_paths(server, replicas)
        yield servers + ([stack.enter_context(load.bare())] if replicas == 1 else [])


def measure(part: str, quick: bool, only: str | None = None, second: str | None = None) -> results.Columns:
    with started(quick, only, second, PARTS[part][0].replicas) as servers:
        return compare(servers, PARTS[part], quick)
