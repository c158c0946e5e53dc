"""Ottla's AMQP server beside RabbitMQ's quorum queues, under RabbitMQ's PerfTest."""

import contextlib
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence

import amqp_servers
from amqp_client import Client, message
from amqp_servers import Server
from harness import nodes
from runs import use_memory

PERF_TEST = "2.22.1"
#: RabbitMQ's default of one scheduler per core, but without busy waiting, which would count as its CPU time.
ERLANG_FLAGS = amqp_servers.NO_SPINNING
#: Messages that are not yet confirmed, and not yet acknowledged.
CONFIRM_WINDOW, PREFETCH = 500, 500
PACED_RATE = 1000
BACKLOG_MESSAGE_BYTES, FILL_WINDOW = 16, 5000
Figures = dict[str, float]


def perf_test(cluster: Sequence[Server], queue: str, options: str) -> str:
    """Runs one publisher and one consumer, unless the options say otherwise, and returns the report."""
    jars = amqp_servers.classpath("com.rabbitmq", "perf-test", PERF_TEST)
    durable = f"--queue {queue} --quorum-queue --flag persistent --confirm {CONFIRM_WINDOW} --qos {PREFETCH}"
    main = ["java", *amqp_servers.SMALL_JVM, "-cp", jars, "com.rabbitmq.perf.PerfTest"]
    command = [*main, "--uri", cluster[0].url, *durable.split(), *options.split()]
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode:
        raise RuntimeError(f"PerfTest failed on {cluster[0].name}: {done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout


def figure(report: str, pattern: str) -> float:
    """The median of a value that PerfTest reports once, or each second."""
    if not (found := re.findall(pattern, report)):
        raise RuntimeError(f"PerfTest's report lacks {pattern}: {report[-2000:]}")
    return statistics.median(map(float, found))


def traffic(cluster: Sequence[Server], count: int, paced_seconds: int) -> Figures:
    def cpu_seconds() -> float:
        return sum(server.cpu_seconds() for server in cluster)

    def transfer(messages: int, options: str = "") -> tuple[str, float]:
        before = cpu_seconds()
        report = perf_test(cluster, "traffic", f"--size 1024 --pmessages {messages} --cmessages {messages} {options}")
        return report, messages / (cpu_seconds() - before)

    transfer(count // 10)
    use_memory(1)
    report, per_cpu_second = transfer(count)
    figures = {
        "messages per CPU s": per_cpu_second,
        "messages/s": figure(report, r"receiving rate avg: (\d+)"),
    }
    report, per_cpu_second = transfer(PACED_RATE * paced_seconds, f"--rate {PACED_RATE}")
    for name, at in {"p50": 1, "p99": 4}.items():
        # The report's own total is dominated by the start of its JVM.
        latency_us = figure(report, rf"99th consumer latency: (?:\d+/){{{at}}}(\d+)")
        figures[f"paced {PACED_RATE:,}/s: {name}, ms"] = latency_us / 1000
    return figures | {f"paced {PACED_RATE:,}/s: messages per CPU s": per_cpu_second}


def fill(server: Server, queue: bytes, count: int) -> None:
    """Publishes persistent messages with confirms, as raw frames: PerfTest would take many minutes for millions."""
    frames = message(queue, bytes(BACKLOG_MESSAGE_BYTES))
    with contextlib.closing(Client(server.amqp_port)) as client:
        sent = confirmed = 0
        while confirmed < count:
            if batch := min(count - sent, FILL_WINDOW - (sent - confirmed)):
                client.socket.sendall(frames * batch)
                sent += batch
            confirmed = max(confirmed, client.confirmed())


def backlog(server: Server, counts: Sequence[int]) -> Figures:
    figures, size = {}, f"--size {BACKLOG_MESSAGE_BYTES}"
    perf_test([server], "backlog", f"{size} --consumers 0 --pmessages 1")
    for count, earlier in zip(counts, [0, *counts], strict=False):
        fill(server, b"backlog", count - earlier)
        # A consumer makes the server load what it needs to deliver.
        perf_test([server], "backlog", f"{size} --producers 0 --cmessages 1000")
        time.sleep(2)
        figures[f"memory with a backlog of {count:,}, MiB"] = server.memory_mib()
    return figures


@contextlib.contextmanager
def started(name: str, count: int) -> Iterator[Sequence[Server]]:
    print(f"measuring {name} on {count} node(s) ...", file=sys.stderr)
    nodes.CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=nodes.CACHE) as directory:
        if name == amqp_servers.Ottla.name:
            with amqp_servers.ottla(pathlib.Path(directory), count) as cluster:
                yield cluster
        else:
            with amqp_servers.rabbitmq(pathlib.Path(directory), count, erlang_flags=ERLANG_FLAGS) as rabbits:
                yield rabbits


def compare(count: int, quick: bool) -> dict[str, Figures]:
    columns = {}
    for name in (amqp_servers.Ottla.name, amqp_servers.RabbitMq.name):
        with started(name, count) as cluster:
            columns[name] = traffic(cluster, *((10_000, 5) if quick else (100_000, 10)))
    return columns


def measure(quick: bool) -> dict[str, Figures]:
    scale = 10 if quick else 1
    columns: dict[str, Figures] = {amqp_servers.Ottla.name: {}, amqp_servers.RabbitMq.name: {}}
    for count, label in {1: "one node", 3: "three nodes"}.items():
        for name, measured in compare(count, quick).items():
            columns[name] |= {f"{label}, {row}": value for row, value in measured.items()}
    # RabbitMQ would take many minutes to store them.
    with started(amqp_servers.Ottla.name, 1) as (server,):
        columns[server.name] |= backlog(server, [1_000_000 // scale, 10_000_000 // scale])
    return columns
