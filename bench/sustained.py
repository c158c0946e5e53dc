"""The latency of single records while Apache Kafka's producer-perf-test writes 40 MB/s to another topic."""

import contextlib
import dataclasses
import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import host
import results
from confluent_kafka import Consumer, TopicPartition
from harness import nodes
from load import Figures, Server
from runs import RUNS
from workloads import COMPILER_SHARE_MAX, SINGLE

PARTITIONS, RECORD_BYTES, RECORDS_PER_SECOND = 16, 1000, 40_000
#: One record is in flight, so at a higher rate a round trip of a millisecond would become a growing queue.
PROBE_RATE = 250
TIMER_SECONDS = 0.01
PERCENTILES = {"read_p50": "p50", "read_p99": "p99", "read_p999": "p99.9"}


@contextlib.contextmanager
def writing(server: Server, topic: str) -> Iterator[None]:
    command = nodes.java(
        "org.apache.kafka.tools.ProducerPerformance", "--bootstrap-server", server.address, "--topic", topic,
        "--num-records", str(RECORDS_PER_SECOND * 300), "--record-size", str(RECORD_BYTES),
        "--throughput", str(RECORDS_PER_SECOND), heap="-Xmx512m")
    path = server.folder / "writer.log"
    with path.open("wb") as log, subprocess.Popen(command, stdout=log, stderr=log) as writer:
        try:
            yield
            if writer.poll() is not None:
                raise RuntimeError(f"the writer ended early on {server.name}:\n{path.read_text()[-2000:]}")
        finally:
            writer.kill()


def probe(server: Server, topic: str, seconds: float, rate: int = PROBE_RATE) -> Figures:
    single = dataclasses.replace(SINGLE, rate=rate, seconds=seconds)
    stolen = host.stolen_seconds()
    figures = server.run("produce", single.options(topic, 1), settles=False)
    return figures | {"stolen": (host.stolen_seconds() - stolen) * 1e3 / figures["seconds"]}


def longest_timer_delay(core: int, ended: threading.Event) -> float:
    """The most ms by which the calling thread, pinned to a core, wakes up late."""
    os.sched_setaffinity(0, {core})
    longest, last = 0.0, time.monotonic()
    while not ended.wait(TIMER_SECONDS):
        now = time.monotonic()
        longest, last = max(longest, now - last - TIMER_SECONDS), now
    return longest * 1e3


def probe_beside_timers(server: Server, topic: str, seconds: float) -> Figures:
    """One stall of the host decides a sample's p99, and steal time does not show every stall."""
    cores, ended = os.sched_getaffinity(0), threading.Event()
    with ThreadPoolExecutor(len(cores)) as pool:
        delays = [pool.submit(longest_timer_delay, core, ended) for core in cores]
        try:
            figures = probe(server, topic, seconds)
        finally:
            ended.set()
    return figures | {"timer_delay": max(delay.result() for delay in delays)}


def under_load(server: Server, bare: Server, quick: bool) -> Figures:
    """One writer runs through all samples, so that they meet writeback, and not the start of its JVM."""
    warm_up, seconds = (6, 2) if quick else (20, 8)
    with (server.topic(PARTITIONS) as bulk, server.topic(1) as single, bare.topic(1) as control,
          contextlib.closing(Consumer({"bootstrap.servers": server.address, "group.id": "bench"})) as offsets,
          writing(server, bulk)):

        def counters() -> tuple[float, ...]:
            records = sum(offsets.get_watermark_offsets(TopicPartition(bulk, at), 30)[1] for at in range(PARTITIONS))
            return time.monotonic(), records, server.cpu_seconds(), server.compiler_seconds()

        probe(server, single, warm_up)
        print(f"sampling {server.name}, pid {server.pids[0]}", file=sys.stderr)
        before = counters()
        samples = [probe_beside_timers(server, single, seconds) for _ in range(RUNS)]
        took, records, cpu, compiler = (now - then for now, then in zip(counters(), before, strict=True))
        floor = probe(bare, control, seconds / 2)
    for sample in samples:
        print(f"p99 {sample['read_p99']:.2f} ms, longest timer delay {sample['timer_delay']:.1f} ms, "
              f"steal time {sample['stolen']:.0f} ms per s", file=sys.stderr)
    is_warm = compiler <= COMPILER_SHARE_MAX * cpu
    return {
        **{f"end-to-end {name}, ms": results.Middle([sample[key] for sample in samples], is_warm)
           for key, name in PERCENTILES.items()},
        "p99 of the bare program beside that load, ms": floor["read_p99"],
        "broker CPU, ms per s": results.Middle([cpu * 1e3 / took], is_warm),
        "load reached, MB/s": records * RECORD_BYTES / 1e6 / took,
        "longest timer delay, ms": results.Middle([sample["timer_delay"] for sample in samples]),
        "steal time, ms per s": results.Middle([sample["stolen"] for sample in samples]),
    }


def measure(servers: list[Server], quick: bool) -> results.Columns:
    """The last server is the bare program."""
    return {server.name: under_load(server, servers[-1], quick) for server in servers[:-1]}
