"""Figures of both brokers as a table for the terminal, or as the page docs/benchmarks.md."""

import os
import pathlib
import platform
import statistics

PAGE = pathlib.Path(__file__).resolve().parent.parent / "docs" / "benchmarks.md"

# The tables of the page, each with its heading, the switch that measures it alone, and its method.
PARTS: dict[str, tuple[str, str, str]] = {
    "records": ("Records, memory, start", "",
            "librdkafka through confluent-kafka, one producer and one partition, acks=all, batches of up to 1 MB; *paced* is one record "
            "at a time at a fixed rate, its latency from the producer to a consumer. Transactions come from one Java producer."),
    "tls": ("TLS", "--security tls", "The batches of the first table, over a listener with TLS."),
    "cluster": ("Three nodes", "--cluster",
                "Three replicas of three partitions, acks=all, min.insync.replicas=2; all nodes run on the same cores. CPU is that of all "
                "three together, memory and idle CPU those of the largest node. Each µs per record is a core for a million records a second."),
    "gaps": ("When a node goes", "--gaps",
             "The longest time between two acknowledgements of a producer that sends every 5 ms, and between two commits of a group that "
             "reads those records every 20 ms. The node that goes leads the partition, the groups and the quorum; *return* is its next start. "
             "Ottla then gives it its leaderships back at once, Apache Kafka only within five minutes, which the table leaves out. kafkajs has at most 200 sends under way. "
             "Timeouts and retries are the clients' defaults: librdkafka waits 100 ms before it sends again, and a group of kafkajs "
             "tries the old coordinator for seconds. The million offsets are those of 20,000 groups with one coordinator; their "
             "commits are made by hand and tried every 10 ms."),
    "size": ("100,000 partitions", "--size",
             "100 topics of 1,000 partitions without records, Ottla alone. A partition is *served* when a new client gets its end offset. "
             "Idle CPU is the mean of five minutes. At a start, the system still has the folders in its cache."),
    "many": ("Many connections, partitions, groups", "--many",
             "Requests made by hand, with one record or one offset each. Each pair of rows is measured by turns, with 50 connections and 10 partitions "
             "unless it says otherwise. Ottla takes the same steps for a request at any size. They last longer with thousands of sockets or "
             "logs, whose state no longer fits the processor's caches, and ext4 notes a new time of change at each write to a file "
             "that was not just written to."),
    "groups": ("Groups", "--groups",
               "A Java program plays all members by requests of its own, so that no client library slows them down."),
    "changes": ("Changes of a database", "--changes",
                "One table of PostgreSQL, first its 500,000 rows and then as many inserts, in topics of the same broker as JSON. Each connector runs "
                "on a worker of its own, Ottla's or Apache Kafka's, whose CPU and memory are counted; the time from a commit to a consumer is that "
                "of single rows."),
    "tools": ("Command line tools", "--tools",
              "The same command lines, each program started anew, against one node."),
    # These need perf, which some machines lack; all others are written before.
    "tails": ("What the slowest records wait for", "--tails",
              "1,000 single records a second, alone and beside 20 MB/s of batches in segments of 64 MB, while `perf sched` records who runs. "
              "A wait counts from 0.3 ms on. While the host of a virtual machine keeps a core from running, its thread seems to run on."),
    "budget": ("Where the time goes", "--budget",
               "Processor time of Ottla for each record, in µs, by what it was spent on, as `perf` samples it during the work of the first "
               "table. The last two columns are what a program takes that does nothing else: each step alone and without a pause, for "
               "1 KB out of a batch of 1 MB, and the system calls of a single record with its reader. A record is copied "
               "twice on each replica, in the first two steps, and not at all when batches are fetched. The counts are from a second pass, "
               "for each Produce or Fetch request."),
}

Columns = dict[str, dict[str, float]]


class Middle(float):
    """The middle of several runs, which knows the smallest and the largest."""

    smallest: float
    largest: float

    def __new__(cls, runs: list[float]) -> "Middle":
        middle = super().__new__(cls, statistics.median(runs))
        middle.smallest, middle.largest = min(runs), max(runs)
        return middle


def cell(value: float | None) -> str:
    """A figure as text, with the spread of its runs if there were several."""
    if value is None:
        return "–"
    text = f"{value:,.3f}" if value < 10 and not isinstance(value, int) else f"{value:,.0f}"
    return f"{text} ({cell(value.smallest)}–{cell(value.largest)})" if isinstance(value, Middle) else text


def rows(columns: Columns) -> list[tuple[str, list[str], str]]:
    """Name, one cell for each broker, and the ratio of the first to the second."""
    found = []
    for name in dict.fromkeys(name for column in columns.values() for name in column):
        values = [column.get(name) for column in columns.values()]
        cells = [cell(value) for value in values]
        ratio = f"{values[0] / values[1]:.2f}" if len(values) == 2 and values[0] and values[1] else ""
        found.append((name, cells, ratio))
    return found


def heads_of(columns: Columns) -> list[str]:
    """The heads of a table. Only Ottla beside another program has a ratio."""
    return [*columns, "ratio"] if len(columns) == 2 and "Ottla" in columns else [*columns]


def as_text(columns: Columns) -> str:
    """A table for the terminal."""
    heads = heads_of(columns)
    table = [("", heads), *((name, [*cells, ratio][:len(heads)]) for name, cells, ratio in rows(columns))]
    widths = [max(len(cells[at]) for _, cells in table) + 3 for at in range(len(heads))]
    lines = [f"{name:52}" + "".join(f"{cell:>{width}}" for cell, width in zip(cells, widths)) for name, cells in table]
    return "\n".join(lines)


def as_markdown(columns: Columns) -> str:
    """A table for the page."""
    heads = heads_of(columns)
    lines = [f"| | {' | '.join(heads)} |", "|---|" + "---:|" * len(heads)]
    lines += [f"| {' | '.join([name, *cells, ratio][:len(heads) + 1])} |" for name, cells, ratio in rows(columns)]
    return "\n".join(lines)


def processor() -> str:
    """The processor's name, as the system tells it."""
    try:
        lines = pathlib.Path("/proc/cpuinfo").read_text(encoding="utf-8").splitlines()
    except OSError:
        lines = []
    names = (line.split(":", 1)[1].strip() for line in lines if line.startswith("model name"))
    return next(names, platform.machine())


def write(tables: dict[str, Columns], quick: bool) -> None:
    """Writes these tables into the page; its other tables stay."""
    build = "cargo xtask optimize" if "optimized" in os.environ.get("OTTLA", "") else "cargo build --release"
    switch = " --quick" if quick else ""
    cold = "With `--quick` the Java machine is still compiling its code, so Apache Kafka looks slower than it is.\n" if quick else ""
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    text = f"""<!-- Written by `cargo xtask bench --page`: run that instead of changing figures. -->
# Figures

Ottla and Apache Kafka do the same work, one after the other on the same machine, with the same clients and settings.
Ratios matter; the figures themselves depend on the machine. Below 1, Ottla takes less.

Machine: {os.cpu_count()} cores of {processor()}, {memory:.0f} GiB of memory, Linux {platform.release()}; clients run on the same cores.
Broker CPU is user and system time of the broker's process. Ottla is what `{build}` builds.
{cold}
`cargo xtask bench --page{switch}` measures all of it and writes this page; the command under a heading prints one table.
Each table is from one run. A figure with a spread is the middle of five measurements.
Before batches are written, the benchmark touches the free memory that they will fill: in a virtual machine, memory that was given back to the host costs either broker several times as much.
"""
    sections = PAGE.read_text(encoding="utf-8").split("\n## ")[1:] if PAGE.exists() else []
    before = {section.partition("\n")[0]: f"\n## {section}" for section in sections}
    for part, (heading, own_switch, method) in PARTS.items():
        if part not in tables:
            text += before.get(heading, "")
            continue
        command = " ".join(filter(None, ["cargo xtask bench", switch.strip(), own_switch]))
        text += f"\n## {heading}\n\n`{command}`\n\n{method}\n\n{as_markdown(tables[part])}\n"
    PAGE.write_text(text, encoding="utf-8")
