"""The start of one node on an empty directory, and what it then costs when idle."""

import contextlib
import time

import results
from confluent_kafka import Producer
from harness import nodes
from runs import evict

#: The window includes work that a node does once a minute.
SETTLE_SECONDS, IDLE_SECONDS = 5, 60


def first_record(node: nodes.Node) -> float:
    """Starts a node, and returns the seconds until it has acknowledged a record."""
    producer = Producer({"bootstrap.servers": node.bootstrap, "reconnect.backoff.ms": 5, "reconnect.backoff.max.ms": 10,
                         "retry.backoff.ms": 5, "log_level": 0, "topic.metadata.refresh.fast.interval.ms": 10,
                         "message.timeout.ms": 120_000})
    errors: list[object] = []
    began = time.perf_counter()
    node.start()
    producer.produce("first", b"x", on_delivery=lambda error, _: errors.append(error))
    while not errors:
        producer.poll(0.01)
    if errors[0]:
        raise RuntimeError(f"{node.name} did not acknowledge a record: {errors[0]}")
    return time.perf_counter() - began


def measure(kinds: list[type[nodes.Node]], quick: bool) -> results.Columns:
    """The nodes start in turn, and are idle together."""
    settle, seconds = (2, 5) if quick else (SETTLE_SECONDS, IDLE_SECONDS)
    starts = {}
    # A binary that was just written is cached in large folios, which are mapped whole and count as resident.
    evict(nodes.Ottla.binary())
    with contextlib.ExitStack() as stack:
        for kind in kinds:
            node = kind(nodes.CACHE / "bench" / kind.__name__)
            stack.callback(nodes.fresh, node.folder)
            stack.callback(node.stop, kill=True)
            # The first start reads the program from disk.
            for _ in range(2):
                node.stop(kill=True)
                nodes.fresh(node.folder)
                starts[node] = first_record(node)
        time.sleep(settle)
        before = {node: node.running_ms() for node in starts}
        time.sleep(seconds)
        return {node.name: {"start to first acknowledged record, s": took,
                            "resident when idle, MiB": node.resident_mib(),
                            "CPU when idle, ms per s": (node.running_ms() - before[node]) / seconds}
                for node, took in starts.items()}
