"""Tiered storage: both brokers on LocalTieredStorage, and Ottla on MinIO with and without latency."""

import contextlib
import multiprocessing
import os
import pathlib
import re
import socket
import threading
import time
from collections.abc import Callable
from typing import Any

import batched
from harness import nodes
import paced
import runs
import tiered
from confluent_kafka import Producer
from harness.local_cluster import ottla
from harness.nodes import HTTP, NO_HTTP
from harness.waiting import until

TOPIC: dict[str, object] = {"remote_storage_enable": "true", "local_retention_bytes": 1, "file_delete_delay_ms": 0}
#: Smaller than the history, so that each pass downloads it.
CACHE: dict[str, object] = {"remote.log.cache.bytes": 256 << 20}
#: The default start method would pickle the nodes, and run the main script again.
FORK = multiprocessing.get_context("fork")
Figures = dict[str, float]


class Apache(tiered.Apache):
    options = ()


def wait(holds: Callable[[], object]) -> float:
    """Returns the seconds until the condition holds."""
    began = time.perf_counter()
    until("the measured step ends", holds, 300, pause=0.05)
    return time.perf_counter() - began


def fill(node: Any, topic: str, count: int, segment_mib: int) -> float:
    """Produces records of 1 KB; returns the broker's CPU per record in µs, until they are uploaded."""
    paced.create(node, topic, segment_bytes=segment_mib << 20, **TOPIC)
    producer = Producer({"bootstrap.servers": node.bootstrap, "acks": "all", "linger.ms": 5, "batch.size": 1_000_000,
                         "queue.buffering.max.messages": 100_000})
    value, cpu = bytes(1000), node.cpu_seconds()
    for _ in range(count):
        while len(producer) > 90_000:
            producer.poll(0.01)
        producer.produce(topic, value, partition=0)
    producer.flush(120)
    wait(lambda: tiered.offset(node.bootstrap, -4, topic) > count - 2 * segment_mib * 1050)
    return float((node.cpu_seconds() - cpu) * 1e6 / count)


def read_forever(node: Any, topic: str, count: int) -> None:
    while True:
        batched.consume(node, topic, count)


def latencies(node: Any, count: int) -> Figures:
    """The three cases take turns. The reader of local records shows what any reader costs on these cores."""
    paced.create(node, "paced", **TOPIC)
    batched.produce(node, "local", count // 2, 1000)
    load = paced.Paced(node, "paced", 2000)
    load.run(3)

    def p99(topic: str | None, records: int) -> float:
        reader = FORK.Process(target=read_forever, args=(node, topic, records), daemon=True)
        if topic:
            reader.start()
        found = float(paced.at(load.run(2)[1], 0.99))
        if topic:
            reader.kill()
            reader.join()
        return found

    cases = ("", " beside a reader of local records", " beside a reader of history")
    names = [f"paced 2,000/s{case}: p99, ms" for case in cases]
    figures: Figures = runs.repeated(names, lambda _: (p99(None, 0), p99("local", count // 2), p99("long", count)))
    load.close()
    return figures


def start_local(kind: Any, folder: pathlib.Path, stack: contextlib.ExitStack) -> Any:
    node = (Apache if kind is nodes.Apache else kind)(folder / "first", {
        **NO_HTTP, **CACHE, **tiered.local_storage(folder / "store"),
        "follower.fetch.last.tiered.offset.enable": "true"})
    stack.callback(node.start().stop)
    return node.wait_ready(180)


def produce_and_read(node: Any, folder: pathlib.Path, count: int, samples: int) -> Figures:
    """Leaves the topics `warm` and `long`."""
    fill(node, "warm", count // 2, 16)

    def produce(run: int) -> tuple[float]:
        runs.use_memory(2 * count // 1_000_000 + 1)
        cpu = fill(node, f"run-{run}", count // 2, 16)
        ottla("topic", "delete", "--erase", f"run-{run}", "--bootstrap-server", node.bootstrap)
        wait(lambda: not any((folder / "store").glob(f"*/run-{run}-*/*.log")))
        return (cpu,)

    fill(node, "long", count, 16)
    figures: Figures = runs.repeated(["produce and upload 1 KB: broker CPU per record, µs"], produce, samples)
    batched.consume(node, "warm", count // 2)
    cpu, rate = batched.consume(node, "long", count)
    return figures | {"read history: broker CPU per record, µs": cpu, "read history: records/s": rate}


def costs(kind: type, quick: bool) -> Figures:
    folder = nodes.fresh(nodes.CACHE / "bench-tiered")
    with contextlib.ExitStack() as stack:
        stack.callback(nodes.fresh, folder)
        return produce_and_read(start_local(kind, folder, stack), folder, 300_000 if quick else 1_000_000, 3)


def on_local_storage(kind: Any, folder: pathlib.Path, count: int, stack: contextlib.ExitStack) -> Figures:
    node = start_local(kind, folder, stack)
    fill(node, "short", count // 10, 16)
    figures = produce_and_read(node, folder, count, runs.RUNS) | latencies(node, count)
    second = type(node)(folder / "second", {
        **node.settings, "node.id": 2, "process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:{port}",
        "controller.quorum.voters": f"1@127.0.0.1:{node.controller_port}"})
    stack.callback(second.start().stop)
    second.wait_ready(180)
    for topic, label in [("warm", ""), ("short", "add a replica, s"), ("long", "the same at ten times the history, s")]:
        tiered.start_reassignment(node.bootstrap, [1, 2], topic)
        took = wait(lambda topic=topic: tiered.placement(node.bootstrap, topic)[1] == [1, 2])  # type: ignore[misc]
        figures |= {label: took} if label else {}
    return figures


def delay_requests(listener: socket.socket, port: int, delay: Any) -> None:
    """A proxy that holds back each GET."""
    def relay(source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError), target:
            while data := source.recv(1 << 20):
                time.sleep(delay.value if data.startswith(b"GET /") else 0)
                target.sendall(data)

    while True:
        client, server = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
        for pair in [(client, server), (server, client)]:
            pair[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=relay, args=pair, daemon=True).start()


def on_minio(folder: pathlib.Path, count: int, stack: contextlib.ExitStack) -> Figures:
    store = tiered.start_minio(folder / "minio", stack)
    listener, delay = socket.create_server(("127.0.0.1", 0)), FORK.Value("d", 0)
    proxy = FORK.Process(target=delay_requests, args=(listener, store.port, delay), daemon=True)
    proxy.start()
    stack.callback(proxy.kill)
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        del os.environ[name]
    os.environ.update(tiered.s3_environment(f"http://127.0.0.1:{listener.getsockname()[1]}"))
    metrics = f"http://127.0.0.1:{nodes.free_port()}"
    node = nodes.Ottla(folder / "s3", {**NO_HTTP, **tiered.FAST, "metrics.listeners": metrics,
                                       "remote.log.storage.url": "s3://lake/bench"})
    stack.callback(node.start().stop)
    node.wait_ready()

    def requests_per_gb(direction: str) -> float:
        page = HTTP.open(f"{metrics}/metrics").read().decode()
        requests, size = (float(re.findall(rf'{name}_total(?:{{topic=""}})? (\d\S*)', page)[0])
                          for name in ("ottla_remote_store_requests", f"remote{direction}bytes"))
        return requests * 1e9 / size

    runs.use_memory(2 * count // 1_000_000 + 1)
    figures = {"MinIO: produce and upload 1 KB: broker CPU per record, µs": fill(node, "long", count, 128),
               "MinIO: requests per GB written": requests_per_gb("copy")}

    def read(seconds: float) -> float:
        delay.value = seconds
        node.stop()
        node.start().wait_ready()
        return float(batched.consume(node, "long", count)[1])

    names = ["MinIO: read history: records/s", "MinIO with 50 ms per request: read history: records/s"]
    figures |= runs.repeated(names, lambda _: (read(0), read(0.05)))
    return {**figures, "MinIO: requests per GB read": requests_per_gb("fetch")}


def start_up(folder: pathlib.Path, segments: int, stack: contextlib.ExitStack) -> Figures:
    """The time from the start of the process to the first remote record, before and after many segments were uploaded
    and deleted."""
    url = (folder / "store").as_uri()
    node = nodes.Ottla(folder / "node", {**NO_HTTP, **tiered.FAST, "remote.log.storage.url": url})
    stack.callback(node.start().stop)
    node.wait_ready()
    fill(node, "kept", 20_000, 1)

    def restart(_: int) -> tuple[float]:
        node.stop()
        began = time.perf_counter()
        node.start().wait_ready()
        ottla("record", "read", "kept", "--max", 1, "--raw", "--bootstrap-server", node.bootstrap)
        return (time.perf_counter() - began,)

    figures: Figures = runs.repeated(["start to first remote record, s"], restart)
    paced.create(node, "gone", 10, internal_segment_bytes=1024, **TOPIC)
    producer = Producer({"bootstrap.servers": node.bootstrap, "batch.num.messages": 1, "log_level": 0})
    for number in range(segments + 10):
        producer.produce("gone", bytes(600), partition=number % 10)
    producer.flush(120)
    wait(lambda: all(len(list(it.glob("*.log"))) == 1 for it in (folder / "node" / "data").glob("gone-?")))
    ottla("topic", "delete", "--erase", "gone", "--bootstrap-server", node.bootstrap)
    wait(lambda: not any(any(it.iterdir()) for it in (folder / "store").glob("gone-*/*")))
    return figures | runs.repeated([f"the same after {segments:,} more segments were uploaded and deleted, s"], restart)


def long_history(folder: pathlib.Path, segments: int, stack: contextlib.ExitStack) -> Figures:
    """The broker's CPU per upload, for the first and the last segments of one partition."""
    url, step = (folder / "store").as_uri(), 250
    node = nodes.Ottla(folder / "node", {**NO_HTTP, **tiered.FAST, "remote.log.storage.url": url})
    stack.callback(node.start().stop)
    node.wait_ready()
    paced.create(node, "long", internal_segment_bytes=1024, **TOPIC)
    producer = Producer({"bootstrap.servers": node.bootstrap, "batch.num.messages": 1, "log_level": 0})

    def upload() -> float:
        cpu = node.cpu_seconds()
        for _ in range(step):
            producer.produce("long", bytes(600), partition=0)
        producer.flush(120)
        wait(lambda: len(list((folder / "node" / "data" / "long-0").glob("*.log"))) == 1)
        return float((node.cpu_seconds() - cpu) * 1e3 / step)

    each = [upload() for _ in range(segments // step + 1)]
    return {"CPU per upload, ms": each[1], f"the same with {segments:,} remote segments, ms": each[-1]}


def measure(node_class: type, quick: bool) -> Figures:
    count, folder = 400_000 if quick else 1_000_000, nodes.fresh(nodes.CACHE / "bench-tiered")
    with contextlib.ExitStack() as stack:
        figures = on_local_storage(node_class, folder, count, stack)
    if node_class is nodes.Ottla:
        with contextlib.ExitStack() as stack:
            figures |= on_minio(nodes.fresh(folder), count, stack)
        with contextlib.ExitStack() as stack:
            figures |= start_up(nodes.fresh(folder), 1_000 if quick else 5_000, stack)
        with contextlib.ExitStack() as stack:
            figures |= long_history(nodes.fresh(folder), 2_000 if quick else 20_000, stack)
    nodes.fresh(folder)
    return figures
