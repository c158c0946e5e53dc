"""A mirror link beside Apache Kafka's MirrorMaker 2, between the same two Ottla nodes."""

import base64
import collections
import contextlib
import pathlib
import queue
import random
import signal
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import mirror_peers
from harness import nodes
from harness.local_cluster import ottla
from harness.nodes import NO_HTTP
from runs import use_memory

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

PARTITIONS = 6
ROUND_TRIP_SECONDS = 0.1
IDLE_SECONDS = 60
CPU = "1 KB records: CPU per record, all processes, µs"
RATE = "1 KB records: records/s"


class Distance:
    """A proxy on loopback that delays the responses of a server."""

    def __init__(self, port: int) -> None:
        self.listener, self.upstream, self.delay = socket.create_server(("127.0.0.1", 0)), port, 0.0
        self.port: int = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                near = self.listener.accept()[0]
                far = socket.create_connection(("127.0.0.1", self.upstream))
                for source, target, is_delayed in ((near, far, False), (far, near, True)):
                    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    pieces: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()
                    threading.Thread(target=self.read, args=(source, pieces, is_delayed), daemon=True).start()
                    threading.Thread(target=self.write, args=(target, pieces), daemon=True).start()

    def read(self, source: socket.socket, pieces: queue.SimpleQueue[tuple[float, bytes]], is_delayed: bool) -> None:
        with contextlib.suppress(OSError):
            while piece := source.recv(1 << 20):
                pieces.put((time.monotonic() + self.delay * is_delayed, piece))
        pieces.put((0.0, b""))

    @staticmethod
    def write(target: socket.socket, pieces: queue.SimpleQueue[tuple[float, bytes]]) -> None:
        with contextlib.suppress(OSError):
            while (item := pieces.get())[1]:
                time.sleep(max(item[0] - time.monotonic(), 0))
                target.sendall(item[1])
            target.shutdown(socket.SHUT_RDWR)


@contextlib.contextmanager
def pair() -> Iterator[tuple[Any, Any, Distance]]:
    """A source, whose listener FAR is behind a proxy, and a target."""
    quiet = {**NO_HTTP, "offsets.topic.num.partitions": 1}
    with tempfile.TemporaryDirectory(prefix="ottla-bench-mirror-") as folder, contextlib.ExitStack() as stack:
        source, target = (nodes.Ottla(pathlib.Path(folder) / name, dict(quiet)) for name in "ab")
        distance = Distance(nodes.free_port())
        stack.callback(distance.listener.close)
        source.settings |= {
            "listeners": f"PLAINTEXT://127.0.0.1:{{port}},CONTROLLER://127.0.0.1:{source.controller_port},"
            f"FAR://127.0.0.1:{distance.upstream}",
            "advertised.listeners": f"PLAINTEXT://127.0.0.1:{{port}},FAR://127.0.0.1:{distance.port}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,FAR:PLAINTEXT",
        }
        for node in (source, target):
            stack.callback(node.stop, kill=True)
            node.start().wait_ready()
        yield source, target, distance


def fill(source: Any, topic: str, count: int) -> None:
    """Batches of 128 KB, compressed with LZ4 to about half."""
    producer = Producer(
        {
            "bootstrap.servers": source.bootstrap,
            "batch.size": 131_072,
            "linger.ms": 50,
            "compression.type": "lz4",
            "enable.idempotence": True,
        }
    )
    values = [base64.b64encode(random.randbytes(384)) * 2 for _ in range(5_000)]
    for number in range(count):
        producer.produce(topic, values[number % len(values)], partition=number // 1_000 % PARTITIONS)
        if number % 50_000 == 0:
            producer.flush()
    producer.flush()


def copy(
    target: Any, topic: str, count: int, cpu: Callable[[], float], begin: Callable[[], object]
) -> tuple[float, float]:
    """CPU in µs per record from `begin` on, and records per second from the first record on."""
    use_memory(1)
    reader = Consumer({"bootstrap.servers": target.bootstrap, "group.id": "bench"})
    before, samples = cpu(), collections.deque[tuple[float, int]]()
    begin()
    while not samples or samples[-1][1] < count:
        with contextlib.suppress(KafkaException):
            ends = (reader.get_watermark_offsets(TopicPartition(topic, index), 5) for index in range(PARTITIONS))
            if copied := sum(end for _, end in ends):
                samples.append((time.monotonic(), copied))
        time.sleep(0.02)
    used = cpu() - before
    reader.close()
    return used * 1e6 / count, (count - samples[0][1]) / max(samples[-1][0] - samples[0][0], 0.02)


def link(source: Any, target: Any, distance: Distance, count: int, delays: Sequence[float]) -> dict[str, float]:
    def through(name: str, address: str) -> tuple[float, float]:
        def mirror(*words: object) -> str:
            return ottla("mirror", *words, "--server", target.bootstrap)

        figures = copy(
            target,
            "t",
            count,
            lambda: source.cpu_seconds() + target.cpu_seconds(),
            lambda: mirror("create", name, "--from", address, "--topics", "t"),
        )
        mirror("failover", name, "--no-fence", "--execute")
        ottla("topic", "delete", "--erase", "t", "--server", target.bootstrap)
        return figures

    figures = dict(zip((CPU, RATE), through("near", source.bootstrap), strict=True))
    for distance.delay in delays:
        name = f"through a proxy that adds {distance.delay * 1000:.0f} ms: records/s"
        figures[name] = through(f"far-{distance.delay}", f"127.0.0.1:{distance.port}")[1]
    return figures


def mirror_maker(source: Any, target: Any, count: int) -> dict[str, float]:
    """The JVM has copied as many records before."""
    file = source.folder / "mm2.properties"
    factors = [
        "",
        "checkpoints.topic.",
        "heartbeats.topic.",
        "offset-syncs.topic.",
        "offset.storage.",
        "status.storage.",
        "config.storage.",
    ]
    file.write_text(
        "\n".join(
            [
                "clusters = A, B",
                f"A.bootstrap.servers = {source.bootstrap}",
                f"B.bootstrap.servers = {target.bootstrap}",
                "A->B.enabled = true",
                "topics = t",
                "emit.heartbeats.enabled = false",
                "B.producer.compression.type = lz4",
                "B.producer.batch.size = 131072",
                *(f"{name}replication.factor = 1" for name in factors),
            ]
        )
    )
    with (source.folder / "mm2.log").open("wb") as log:
        process = subprocess.Popen(mirror_peers.mirror_maker(file, "-Xmx1g"), stdout=log, stderr=log)
    try:

        def cpu() -> float:
            return float(source.cpu_seconds() + target.cpu_seconds() + nodes.cpu_seconds_of(process.pid))

        copy(target, "A.t", count, cpu, lambda: None)
        process.send_signal(signal.SIGSTOP)
        fill(source, "t", count)
        used, rate = copy(target, "A.t", count * 2, cpu, lambda: process.send_signal(signal.SIGCONT))
        return {CPU: used * 2, RATE: rate}
    finally:
        process.kill()
        process.wait()


def idle(partitions: int, seconds: float) -> dict[str, float]:
    with pair() as (source, target, _):
        for number in range(partitions // 100):
            ottla("topic", "create", f"idle-{number}", "--partitions", 100, "--server", source.bootstrap)
        ottla("mirror", "create", "idle", "--from", source.bootstrap, "--server", target.bootstrap)
        time.sleep(seconds / 4)
        before = target.cpu_seconds()
        time.sleep(seconds)
        used = (target.cpu_seconds() - before) * 1000 / seconds
        return {f"{partitions:,} idle partitions: CPU of the mirror's node, ms per s": used}


def compare(quick: bool, delays: Sequence[float] = ()) -> dict[str, dict[str, float]]:
    count = 120_000 if quick else 1_200_000
    with pair() as (source, target, distance):
        ottla("topic", "create", "t", "--partitions", PARTITIONS, "--server", source.bootstrap)
        fill(source, "t", count)
        return {
            nodes.Ottla.name: link(source, target, distance, count, delays),
            nodes.Apache.name: mirror_maker(source, target, count),
        }


def measure(quick: bool) -> dict[str, dict[str, float]]:
    columns = compare(quick, (0.0, ROUND_TRIP_SECONDS))
    columns[nodes.Ottla.name] |= idle(*((1_000, IDLE_SECONDS / 6) if quick else (10_000, IDLE_SECONDS)))
    return columns
