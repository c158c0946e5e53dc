"""What consumed AMQP queues cost on one node, idle and at 1,000 messages a second, beside RabbitMQ."""

import contextlib
import os
import pathlib
import statistics
import struct
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from amqp_client import Client, message
from amqp_load import PACED_RATE, PREFETCH, Figures, started
from amqp_servers import Ottla, RabbitMq, Server

QUEUES, MANY_QUEUES = 500, 10_000
MESSAGE_BYTES = 1024
DECLARING_CONNECTIONS = 16
#: Until the work that follows a declaration is done.
SETTLE_SECONDS = 20


def declare(server: Server, queues: Sequence[bytes], queue_type: bytes) -> None:
    def part(index: int) -> None:
        with contextlib.closing(Client(server.amqp_port)) as client:
            for queue in queues[index::DECLARING_CONNECTIONS]:
                client.declare(queue, queue_type)

    with ThreadPoolExecutor(DECLARING_CONNECTIONS) as pool:
        list(pool.map(part, range(DECLARING_CONNECTIONS)))


def idle(server: Server, seconds: int) -> Figures:
    time.sleep(SETTLE_SECONDS)
    before = server.cpu_seconds()
    time.sleep(seconds)
    return {
        "CPU, ms per s": (server.cpu_seconds() - before) * 1000 / seconds,
        "descriptors": len(list(pathlib.Path(f"/proc/{server.pid}/fd").iterdir())),
        "memory, MiB": server.memory_mib(),
    }


def paced(server: Server, consumer: Client, queues: Sequence[bytes], count: int) -> Figures:
    """Publishes to the queues in turn, and waits until every message is delivered."""

    def latency_ms() -> float:
        (sent,) = struct.unpack_from("d", consumer.take())
        return (time.monotonic() - float(sent)) * 1000

    def read_confirms() -> None:
        while publisher.confirmed() < count:
            pass

    with contextlib.closing(Client(server.amqp_port)) as publisher, ThreadPoolExecutor(2) as pool:
        delivered, confirmed = pool.submit(lambda: [latency_ms() for _ in range(count)]), pool.submit(read_confirms)
        began, before = time.monotonic(), server.cpu_seconds()
        for number in range(count):
            time.sleep(max(0, began + number / PACED_RATE - time.monotonic()))
            body = struct.pack("d", time.monotonic()).ljust(MESSAGE_BYTES)
            publisher.socket.sendall(message(queues[number % len(queues)], body))
        confirmed.result()
        percentiles = statistics.quantiles(delivered.result(), n=100)
    cpu_us = (server.cpu_seconds() - before) * 1e6 / count
    return {"CPU per message, µs": cpu_us, "p50, ms": percentiles[49], "p99, ms": percentiles[98]}


def column(name: str, queue_type: bytes, count: int, seconds: int) -> Figures:
    queues, cases = [b"queue-%d" % number for number in range(count)], {}
    with started(name, 1) as (server,), contextlib.closing(Client(server.amqp_port)) as consumer:
        declare(server, queues, queue_type)
        for queue in queues:
            consumer.consume(queue, PREFETCH)
        cases["idle"] = idle(server, 3 * seconds)
        for label, used in {"one": queues[:1], "all": queues}.items():
            paced(server, consumer, used, max(len(used), PACED_RATE))
            cases[f"{PACED_RATE:,}/s to {label}"] = paced(server, consumer, used, PACED_RATE * seconds)
    return {f"{count:,} queues, {case}: {row}": it for case, rows in cases.items() for row, it in rows.items()}


def measure(quick: bool, second: str | None) -> dict[str, Figures]:
    """`second` is the path of another build of Ottla."""
    seconds = 5 if quick else 10
    columns = {Ottla.name: column(Ottla.name, b"quorum", QUEUES, seconds)}
    for queue_type in ("quorum", "classic"):
        columns[f"{RabbitMq.name}, {queue_type}"] = column(RabbitMq.name, queue_type.encode(), QUEUES, seconds)
    if second:
        with mock.patch.dict(os.environ, OTTLA=second):
            columns[second] = column(Ottla.name, b"quorum", QUEUES, seconds)
    if not quick:
        columns[Ottla.name] |= column(Ottla.name, b"quorum", MANY_QUEUES, seconds)
    return columns
