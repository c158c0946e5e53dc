"""The time from `ottla.start()`, which the pytest fixture calls, to the first acknowledged record."""

import argparse
import os
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

BENCH = Path(__file__).resolve().parent
sys.path[:0] = [str(BENCH.parent / "interop"), str(BENCH.parent / "packages" / "python" / "src")]

import ottla  # noqa: E402
from harness import install, nodes  # noqa: E402
from harness.run import requirements  # noqa: E402

#: Starts a cluster, which the stack stops, and returns its bootstrap servers.
Start = Callable[[ExitStack], str]


def start_ottla(stack: ExitStack, count: int = 1, topics: tuple[str, ...] = ("orders",)) -> str:
    return stack.enter_context(ottla.start(nodes=count, topics=topics)).bootstrap_servers


def start_apache(stack: ExitStack) -> str:
    node = nodes.Apache(stack.enter_context(tempfile.TemporaryDirectory()))
    stack.callback(node.stop, kill=True)
    return str(node.start().wait_ready().bootstrap)


def first_record(start: Start, stack: ExitStack) -> tuple[float, float]:
    """Returns the seconds until the cluster is ready, and until it has acknowledged a record."""
    from confluent_kafka import Producer

    began = time.perf_counter()
    servers = start(stack)
    ready = time.perf_counter() - began
    errors: list[object] = []
    producer = Producer({"bootstrap.servers": servers, "acks": "all"})
    producer.produce("orders", b"tea", on_delivery=lambda error, _: errors.append(error))
    producer.flush(60)
    if errors != [None]:
        raise RuntimeError(f"the record was not acknowledged: {errors}")
    return ready, time.perf_counter() - began


def report(name: str, start: Start, rounds: int, at_once: int = 1) -> None:
    samples: list[tuple[float, float]] = []
    for _ in range(rounds):
        # No cluster stops before all have their record.
        with ExitStack() as stack, ThreadPoolExecutor(at_once) as pool:
            samples += pool.map(partial(first_record, start), [stack] * at_once)
    ready, acknowledged = zip(*samples, strict=True)
    figures = (statistics.median(ready), statistics.median(acknowledged), max(acknowledged))
    print(f"| {name} |", *(f"{seconds:.3f} s |" for seconds in figures), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--no-apache", action="store_true")
    options = parser.parse_args()
    python = install.python(*requirements(BENCH))
    if not python.parent.parent.samefile(sys.prefix):
        os.execv(python, [str(python), *sys.argv])
    os.environ["OTTLA_BIN"] = nodes.Ottla.binary()
    print("| Cluster | Ready, median | First record, median | First record, slowest |\n|---|---|---|---|")
    report("Ottla, one node", start_ottla, options.rounds)
    report("Ottla, three nodes", partial(start_ottla, count=3), options.rounds)
    report("Ottla, fifty clusters at once", start_ottla, 1, at_once=50)
    report("Ottla, one node, auto-created topic", partial(start_ottla, topics=()), options.rounds)
    if not options.no_apache:
        nodes.apache_libs()
        report(f"Apache Kafka {nodes.KAFKA}, the same, with formatting", start_apache, min(3, options.rounds))


if __name__ == "__main__":
    main()
