"""What direct I/O with an own tail cache would save: the bare program with each kind of storage."""

import contextlib
import dataclasses

import load
import results
import workloads
from workloads import KIB, SINGLE, Workload

STORAGES = {"page cache": "flushed", "direct I/O": "direct", "direct I/O after the acknowledgement": "direct-deferred"}
TAILS = ("ack_p50", "ack_p99", "ack_p999")
WORKLOADS = [
    Workload("128 KB batches", 1, 128 * KIB, rate=800, seconds=2, rows=TAILS),
    Workload("128 KB batches, three consumers", 1, 128 * KIB, rate=800, consumers=3),
    Workload("16 KB batches, one consumer", 1, 16 * KIB, rate=2000, seconds=2, consumers=1, rows=TAILS),
    dataclasses.replace(SINGLE, rows=("ack_p50",)),
]


def measure(quick: bool) -> results.Columns:
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(load.bare(name, storage)) for name, storage in STORAGES.items()]
        return workloads.compare(servers, WORKLOADS, quick)
