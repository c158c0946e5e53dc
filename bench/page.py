"""Results of both brokers as a table for the terminal, or as the page docs/benchmarks.md."""

import os
import pathlib
import platform
import re
import statistics
import subprocess

PAGE = pathlib.Path(__file__).resolve().parent.parent / "docs" / "benchmarks.md"

# The tables of the page, each with its heading, the switch that measures it alone, and its method.
PARTS: dict[str, tuple[str, str, str]] = {
    "batches": ("Single node", "--workloads batches",
                "Six partitions that already hold 250 MB, and 128 KB batches, one per request. Both brokers serve a backlog with `sendfile`, "
                "and so at about the same cost. Consumers read it from the page cache or, once it "
                "was evicted, from disk; with three consumers, each delivery counts as a record. *One record at a time* is 2,000 records "
                "of 100 bytes a second, with a consumer that receives each."),
    "partitions": ("Partitions, batch sizes and compression", "--workloads partitions",
                   "1 KB records. 16 KB is the Java client's default `batch.size`, and as with that client a request has a batch for each "
                   "partition, up to 1 MB. The compressed rows have 16 partitions and batches of 16 KB before compression. Both brokers "
                   "decompress them to validate the records; the bare program does not."),
    "consumers": ("Consumers that keep up", "--workloads consumers",
                  "1,000 batches of 16 KB a second, one per request, which consumers fetch as they arrive. CPU is per 1 KB record produced, "
                  "and includes all deliveries."),
    "replicas": ("Three nodes", "--workloads replicas",
                 "Replication factor 3 and min.insync.replicas=2; CPU is the sum of all nodes. The batches are those of the first table. "
                 "Single records are sent 250 times a second, which three JVMs on these cores keep up with."),
    "direct": ("Direct I/O", "--direct",
               "The bare program with three kinds of storage, on one partition at a fixed rate: 100 MB/s in 128 KB batches, 32 MB/s in 16 KB "
               "batches. *Page cache* syncs every 16 MiB in the background, so its CPU includes writeback and its latencies are those under "
               "writeback. The others write with `O_DIRECT` and serve consumers from their own tail cache. The last one acknowledges "
               "from memory and writes 1 MiB at a time: it is an upper bound for the saving, since `kill -9` would lose acknowledged records."),
    "records": ("Startup and idle cost", "", "One node on an empty directory."),
    "cluster": ("Three idle nodes", "--cluster", "Memory and CPU are those of the largest node. Partitions have three replicas."),
    "tls": ("TLS", "--page tls",
            "Ottla only, with librdkafka through confluent-kafka, which limits the rates: one partition, acks=all, batches of up to 1 MB."),
    "gaps": ("Failover", "--gaps",
             "The longest gap between two acknowledgements of a producer that sends every 5 ms, and between two commits of a group that "
             "consumes those records every 20 ms. The affected node leads the partition, the groups and the quorum. *Stop* is a graceful "
             "shutdown, and *return* the next start. Ottla then restores the node's leaderships at once; Apache Kafka does so within five "
             "minutes, which the table does not include. Clients use their default timeouts and retries: librdkafka backs off for 100 ms, and "
             "a KafkaJS group retries the old coordinator for seconds. KafkaJS has at most 200 sends in flight. The million offsets belong "
             "to 20,000 groups with one coordinator; their commits are raw requests, retried every 10 ms."),
    "size": ("100,000 partitions", "--size",
             "100 empty topics of 1,000 partitions, Ottla only. A partition is *served* when a new client gets its end offset. "
             "Idle CPU is the mean over five minutes. At startup, the directories are still in the operating system's cache."),
    "many": ("Connection, partition and group counts", "--many",
             "Raw requests with one record or one offset each. The rows of a pair are measured alternately, with 50 connections and 10 "
             "partitions unless stated. Ottla does the same work per request at any scale. It takes longer with thousands of sockets or "
             "logs because their state no longer fits the CPU caches, and because ext4 updates the modification time of each file that "
             "was not just written."),
    "groups": ("Consumer groups", "--groups",
               "One Java program simulates all members with raw requests, so that no client library limits them."),
    "changes": ("Change data capture", "--changes",
                "A snapshot of one PostgreSQL table with 500,000 rows, then as many inserts, written as JSON to the same broker. Each connector "
                "runs on its own worker, Ottla's or Apache Kafka's, whose CPU and memory are measured. Commit-to-consumer latency is for "
                "single rows."),
    "amqp": ("AMQP", "--amqp",
             "RabbitMQ's PerfTest 2.22 against Ottla and against a quorum queue of RabbitMQ 4.2: one publisher and one consumer on the first "
             "node, persistent 1 KB messages, up to 500 unconfirmed, a prefetch of 500, and an acknowledgement for each message. CPU is the "
             "sum of all nodes, which share the cores with PerfTest; Erlang's busy waiting is off. RabbitMQ syncs a message to disk before "
             "it confirms it, so its rate and latency depend on the disk; Ottla replicates it, and does not sync. The unpaced rows have "
             "100,000 messages, the paced ones 10,000. Latency is from publisher to consumer, as the median of "
             "PerfTest's figures for each second. The backlog has 16-byte messages, Ottla only, and its memory is the resident size without mapped files."),
    "sql": ("SQL server", "--sql",
            "Inside a node, Ottla only. Pull queries ask for random keys of a table of 100,000 rows over HTTP/1.1, from `wrk` on the same "
            "cores. Of the idle queries, half are filters and half aggregations; their memory includes the broker's for their topics. "
            "Produce latency is for 1,000 single records a second; the busy query is an aggregation with a backlog."),
    "tiered": ("Tiered storage", "--tiered",
               "One partition with 1 GB of history, in 16 MiB segments on Apache Kafka's `LocalTieredStorage` layout. CPU per record "
               "includes the upload; Ottla also verifies each batch and syncs the copy to disk. Readers run at full speed on the same "
               "cores as the paced producer. New replicas start at the last tiered offset (KIP-1023). The MinIO rows have 128 MiB "
               "segments, a cold cache, and a proxy that adds the latency. Their requests include the ownership checks, here four a "
               "second and by default one in five seconds. Start-up is measured on a directory store, with `ottla record read`."),
    "mirror": ("Mirroring", "--mirror",
               "A mirror link, and Apache Kafka's MirrorMaker 2 with one task, copy a backlog between the same two Ottla nodes: six "
               "partitions, batches of 128 KB, LZ4. CPU is that of both nodes and of MirrorMaker, which has copied as much before."),
    "tools": ("Command-line tools", "--tools",
              "The same command lines against one node, including process startup."),
    # These need perf, which some machines lack; all others are written before.
    "tails": ("Tail latency", "--tails",
              "1,000 single records a second, alone and alongside 20 MB/s of batches in 64 MB segments, traced with `perf sched`. "
              "Waits of 0.3 ms or more are counted. Time that the hypervisor steals from a core appears as run time of its thread."),
    "budget": ("CPU profile", "--budget",
               "Ottla's CPU time per record in µs, sampled with `perf` during the workloads above; sampling adds to it. A record is copied "
               "twice on each replica, in the first two steps, and not at all when batches are fetched. The counts are from a second pass."),
}

# The rows of the summary: a label, and the table and row that it quotes.
SUMMARY: list[tuple[str, str, str]] = [
    ("Start to first acknowledged record, s", "records", "start to first acknowledged record, s"),
    ("Idle memory, MiB", "records", "resident when idle, MiB"),
    ("Broker CPU per 1 KB record produced, µs", "batches", "1 KB, produce: CPU per record, µs"),
    ("Broker CPU per 100 B record produced, µs", "batches", "100 B, produce: CPU per record, µs"),
    ("Broker CPU per 1 KB record consumed, µs", "batches", "1 KB, consume: CPU per record, µs"),
    ("Broker CPU per single record, produced and consumed, µs", "batches", "one record at a time: CPU per record, µs"),
    ("End-to-end latency at 2,000 records/s, p50, ms", "batches", "one record at a time: end-to-end p50, ms"),
    ("CPU of three nodes per replicated 1 KB record, µs", "replicas", "1 KB, produce: CPU per record, µs"),
    ("Failover after kill -9, Java producer, ms", "gaps", "kill -9: Java producer, ms"),
    ("Failover after kill -9, KafkaJS consumer group, ms", "gaps", "kill -9: kafkajs group, ms"),
]

# Rows that are rates, where more is better. All others are costs.
RATE = re.compile(r"(records/s|messages/s|(messages|records|MiB) per CPU s|: per s|records per (broker CPU )?s)( †)?$")

# A section that `bench` does not measure: it is edited in the page, and kept.
SIMULATED = "Large clusters (simulated)"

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
        ratio = f"{values[0] / values[1]:.2f}" if len(values) >= 2 and values[0] and values[1] else ""
        found.append((name, cells, ratio))
    return found


def heads_of(columns: Columns) -> list[str]:
    """The heads of a table. Only Ottla beside another program has a ratio, which follows these two."""
    names = [*columns]
    return [*names[:2], "ratio", *names[2:]] if len(names) >= 2 and names[0] == "Ottla" else names


def in_order(heads: list[str], cells: list[str], ratio: list[str]) -> list[str]:
    return [*cells[:2], *ratio, *cells[2:]] if "ratio" in heads else cells


def as_text(columns: Columns) -> str:
    """A table for the terminal."""
    heads = heads_of(columns)
    table = [("", heads), *((name, in_order(heads, cells, [ratio])) for name, cells, ratio in rows(columns))]
    widths = [max(len(cells[at]) for _, cells in table) + 3 for at in range(len(heads))]
    first = max(52, *(len(name) for name, _ in table))
    lines = [f"{name:{first}}" + "".join(f"{cell:>{width}}" for cell, width in zip(cells, widths)) for name, cells in table]
    return "\n".join(lines)


def better(name: str) -> str:
    """The direction in which a row's values, and so its ratio, favour Ottla."""
    return "higher" if RATE.search(name) else "lower"


def as_markdown(columns: Columns) -> str:
    """A table for the page."""
    heads = heads_of(columns)
    if "ratio" in heads:
        heads.insert(3, "better")
    lines = [f"| | {' | '.join(heads)} |", "|---|" + "---:|" * len(heads)]
    lines += [f"| {' | '.join([name, *in_order(heads, cells, [ratio, better(name)])])} |" for name, cells, ratio in rows(columns)]
    return "\n".join(lines)


def summary(sections: dict[str, str]) -> str:
    """The headline rows of the sections, without their ranges."""
    lines = ["| | Ottla | Apache Kafka | ratio | better |", "|---|---:|---:|---:|---:|"]
    for label, part, name in SUMMARY:
        row = re.search(rf"^\| {re.escape(name)} ((?:\|[^|]*){{4}}\|)", sections.get(PARTS[part][0], ""), re.MULTILINE)
        if row:
            lines.append(f"| {label} " + re.sub(r" \(.*?\)", "", row[1]))
    return "\n".join(lines)


def processor() -> str:
    """The processor's name, as the system tells it."""
    try:
        lines = pathlib.Path("/proc/cpuinfo").read_text(encoding="utf-8").splitlines()
    except OSError:
        lines = []
    names = (line.split(":", 1)[1].strip() for line in lines if line.startswith("model name"))
    return next(names, platform.machine())


def introduction(sections: dict[str, str]) -> str:
    """The top of the page: summary and method."""
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    return f"""<!-- Written by `cargo xtask bench --page`: run that instead of editing figures. -->
# Benchmarks

Ottla and Apache Kafka run the same workload in turn, on the same host, with the same clients and settings.
The ratio is Ottla's value divided by Apache Kafka's, and the last column says whether lower or higher is better. Compare ratios: absolute values depend on the host.

## Summary

{summary(sections)}

## Method

- Host: {os.cpu_count()} cores of {processor()}, {memory:.0f} GiB of memory, Linux {platform.release()}. Clients share these cores, which limits throughput.
- Each table is from one run, and names its command and its build. `cargo xtask bench --page` runs them all and writes this page.
- A value with a range is the median of five measurements. Broker CPU is the user and system time of the process; *resident* is its RSS.
- The first four tables use a native load generator with prebuilt batches (`bench/generator`): an idempotent producer with acks=all and five requests in flight, and consumers with fetch sessions and the Java client's default limits. Apache Kafka 4.3.1 has a 1 GiB heap and G1, and both brokers their default socket and thread settings.
- There, each broker first repeats a workload until two runs in a row improve on its best by less than 5%, and the JIT compilers use less than 5% of its CPU. Then the brokers take turns. A run writes up to 250 MB, and writeback is in neither broker's figure.
- The *bare program* answers the same requests with little more than the system calls and the checksum. It shows how much of a cost is the kernel's. On loopback that includes waking the client and its side of TCP, which is most of the cost of a fetch.
- † marks rates and tail latencies that depend on the cores that clients and brokers share. Do not size a cluster by them.
- Before writing batches, the benchmark touches the free memory that they will fill. In a virtual machine, memory that was returned to the hypervisor costs either broker several times as much.
"""


def write(tables: dict[str, Columns], quick: bool) -> None:
    """Writes these tables into the page; its other tables stay."""
    build = "cargo xtask optimize" if "optimized" in os.environ.get("OTTLA", "") else "cargo build --release"
    commit = subprocess.run(["git", "rev-parse", "--short", "HEAD"], cwd=PAGE.parent, capture_output=True, text=True, check=False)
    cold = " With `--quick` the JVM has not warmed up, so Apache Kafka looks slower than it is." if quick else ""
    texts = PAGE.read_text(encoding="utf-8").split("\n## ")[1:] if PAGE.exists() else []
    sections = {text.partition("\n")[0]: f"\n## {text}" for text in texts}
    for part, columns in tables.items():
        heading, switch, method = PARTS[part]
        command = " ".join(filter(None, ["cargo xtask bench", "--quick" if quick else "", switch]))
        origin = f"`{command}`, built with `{build}` at {commit.stdout.strip() or 'an unknown commit'}.{cold}"
        sections[heading] = f"\n## {heading}\n\n{origin}\n\n{method}\n\n{as_markdown(columns)}\n"
    # Sections that other scripts write follow in their present order.
    headings = dict.fromkeys([*(heading for heading, _, _ in PARTS.values()), *sections, SIMULATED])
    kept = [heading for heading in headings if heading not in ("Summary", "Method")]
    PAGE.write_text(introduction(sections) + "".join(sections.get(heading, "") for heading in kept), encoding="utf-8")


def write_section(heading: str, text: str) -> None:
    """Replaces or adds a section that is not one of PARTS."""
    top, *texts = PAGE.read_text(encoding="utf-8").split("\n## ")
    sections = {text.partition("\n")[0]: text for text in texts} | {heading: f"{heading}\n\n{text}\n"}
    PAGE.write_text("\n## ".join([top, *sections.values()]), encoding="utf-8")
