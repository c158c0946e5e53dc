"""A rename and a repartition of a large topic: their time, a running producer's pause, and peak memory."""

import argparse
import itertools
import os
import random
import subprocess
import sys
import threading
import time
from dataclasses import dataclass
from pathlib import Path

BENCH = Path(__file__).resolve().parent
sys.path.insert(0, str(BENCH.parent / "interop"))

from harness import install, nodes  # noqa: E402
from harness.local_cluster import ottla  # noqa: E402
from harness.run import requirements  # noqa: E402
from harness.waiting import expect, until  # noqa: E402

OLD_NAME = "oders"
TOPIC = "orders"
GROUP = "billing"
KEYS = 100_000
VALUE_BYTES = 1_000
PRODUCE_INTERVAL_SECONDS = 0.005
TIMEOUT_SECONDS = 600


@dataclass
class Run:
    seconds: float
    peak_mib: float


class Probe:
    """Writes one record at a time, and notes when each is acknowledged.

    The records have no key and go to partition 0, so they are valid on both sides of the switch.
    """

    def __init__(self, server: str) -> None:
        from confluent_kafka import Producer

        self.producer = Producer({"bootstrap.servers": server, "enable.idempotence": True, "linger.ms": 0})
        self.times: list[float] = []
        self.errors: list[object] = []
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.produce, daemon=True)
        self.thread.start()
        self.wait_for_acknowledgement()

    def produce(self) -> None:
        while not self.stopped.wait(PRODUCE_INTERVAL_SECONDS):
            self.producer.produce(TOPIC, b"probe", partition=0, on_delivery=self.delivered)
            self.producer.flush(TIMEOUT_SECONDS)

    def delivered(self, error: object, _: object) -> None:
        if error is None:
            self.times.append(time.perf_counter())
        else:
            self.errors.append(error)

    def wait_for_acknowledgement(self) -> None:
        count = len(self.times)
        until("the producer goes on", lambda: len(self.times) > count or None, TIMEOUT_SECONDS)

    def stop(self) -> float:
        """Returns the longest time between two acknowledgements."""
        self.wait_for_acknowledgement()
        self.stopped.set()
        self.thread.join()
        expect(not self.errors, f"the producer got errors: {self.errors[:3]}")
        return max(later - earlier for earlier, later in itertools.pairwise(self.times))


def fill(server: str, records: int, partitions: int) -> None:
    from confluent_kafka import Producer

    ottla("topic", "create", OLD_NAME, "--partitions", partitions, "--server", server)
    producer = Producer({"bootstrap.servers": server, "enable.idempotence": True})
    values = [random.randbytes(VALUE_BYTES) for _ in range(1000)]
    for number in range(records):
        producer.produce(OLD_NAME, values[number % len(values)], f"order-{number % KEYS}")
        if number % 50_000 == 0:
            producer.flush(TIMEOUT_SECONDS)
    expect(producer.flush(TIMEOUT_SECONDS) == 0, "some records were not written")
    ottla("group", "seek", GROUP, "--to-latest", "--topics", OLD_NAME, "--execute", "--server", server)


def peak_mib(pid: int) -> float:
    """0 for a process that has ended."""
    status = Path(f"/proc/{pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) / 1024 if "VmHWM:" in status else 0


def measure(server: str, *words: object) -> Run:
    command = [nodes.Ottla.binary(), "topic", *map(str, words), "--execute", "--server", server]
    began, peak = time.perf_counter(), 0.0
    # The peak in `getrusage` would include this process's, from before the child's `exec`.
    with subprocess.Popen(command, stdout=sys.stderr) as child:
        while child.poll() is None:
            peak = max(peak, peak_mib(child.pid))
            time.sleep(PRODUCE_INTERVAL_SECONDS)
    expect(child.returncode == 0, f"{words[0]} failed")
    return Run(time.perf_counter() - began, peak)


def stored_records(server: str, partitions: int) -> int:
    from confluent_kafka import Consumer, TopicPartition

    consumer = Consumer({"bootstrap.servers": server, "group.id": "count"})
    ends = [consumer.get_watermark_offsets(TopicPartition(TOPIC, it), TIMEOUT_SECONDS)[1] for it in range(partitions)]
    consumer.close()
    return int(sum(ends))


def report(node: nodes.Ottla, options: argparse.Namespace) -> None:
    server, pid = node.bootstrap, node.process.pid
    records = int(options.gigabytes * 1e9 / VALUE_BYTES)
    fill(server, records, options.before)
    filled = peak_mib(pid)
    rename = measure(server, "rename", OLD_NAME, TOPIC)
    renamed = peak_mib(pid)
    probe = Probe(server)
    flags = ["--partitions", options.after, "--throttle", options.throttle, "--without-undo"]
    flags.append("--accept-failed-deliveries")
    repartition = measure(server, "repartition", TOPIC, *flags)
    pause = probe.stop()
    expect(stored_records(server, options.after) == records + len(probe.times), "the number of records is wrong")

    print(f"{options.gigabytes:g} GB in {records:,} records; the broker's peak after writing them: {filled:,.0f} MiB\n")
    print("| | Time | Producer's longest pause | Command's peak memory | Broker's peak memory |\n|---|---|---|---|---|")
    print(f"| Rename | {rename.seconds:.2f} s | At most its time | {rename.peak_mib:,.0f} MiB | {renamed:,.0f} MiB |")
    print(
        f"| Repartition from {options.before} to {options.after} | {repartition.seconds:.2f} s "
        f"| {pause * 1000:,.0f} ms | {repartition.peak_mib:,.0f} MiB | {peak_mib(pid):,.0f} MiB |"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--gigabytes", type=float, default=2)
    parser.add_argument("--before", type=int, default=12, help="the number of partitions")
    parser.add_argument("--after", type=int, default=3)
    parser.add_argument("--throttle", default="10GB", help="per second; the command's own default is 50MB")
    options = parser.parse_args()
    python = install.python(*requirements(BENCH))
    if not python.parent.parent.samefile(sys.prefix):
        os.execv(python, [str(python), *sys.argv])
    node = nodes.Ottla(nodes.fresh(nodes.CACHE / "bench" / "topic-changes"), nodes.NO_HTTP)
    try:
        node.start().wait_ready()
        report(node, options)
    finally:
        node.stop(kill=True)
        nodes.fresh(node.folder)


if __name__ == "__main__":
    main()
