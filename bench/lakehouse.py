"""Topics as Iceberg tables: throughput beside Apache's sink connector, memory, and the broker's latency.

Every table is read back with DuckDB, and a wrong number of rows ends the run.
"""

# ruff: noqa: E402
import argparse
import contextlib
import json
import os
import random
import re
import statistics
import string
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

INTEROP = Path(__file__).resolve().parent.parent / "interop"
sys.path[:0] = [str(INTEROP), str(INTEROP / "lakehouse")]

from harness import install, nodes
from harness.run import requirements

PYTHON = install.python(*requirements(INTEROP / "harness"), *requirements(INTEROP / "lakehouse"))
if Path(sys.executable) != PYTHON:
    os.execv(PYTHON, [str(PYTHON), *sys.argv])

import load
import results
from harness.servers import started
from harness.waiting import Failure, expect
from iceberg_sink import Sink
from judges import Endpoint
from lake import Lake, s3_environment
from paced import create
from sustained import probe

Figures = dict[str, float]
MIB = 1 << 20
RECORDS, KEYS = 500_000, 10_000_000
COMMIT_MS = 5000
TIMEOUT_SECONDS = 900
TABLE = "kafka.orders"


def record_schema(**fields: object) -> object:
    return {"type": "record", "name": "Order", "fields": [{"name": name, "type": it} for name, it in fields.items()]}


TEXTS = {"customer": 2, "street": 4, "product": 6, "referrer": 10, "agent": 15, "comment": 30, "description": 68}
ORDER = record_schema(
    id="long", at={"type": "long", "logicalType": "timestamp-millis"}, quantity="int", price="double", paid="boolean",
    status="string", session="string", coupon=["null", "string"], tags={"type": "array", "items": "string"},
    **dict.fromkeys(TEXTS, "string"),
)


def avro_long(number: int) -> bytes:
    """Encodes a number that is not negative."""
    encoded, rest = bytearray(), number << 1
    while rest > 0x7F:
        encoded.append(rest & 0x7F | 0x80)
        rest >>= 7
    encoded.append(rest)
    return bytes(encoded)


def fill(lake: Lake, count: int) -> float:
    """Produces orders, and returns their MiB. All but the ID repeats after 20 MB, which no compression reaches."""
    rng, serialize = random.Random(1), lake.avro("orders-value", ORDER)
    words = ["".join(rng.choices(string.ascii_lowercase, k=rng.randint(3, 9))) for _ in range(5000)]
    samples = [serialize({
        "id": 0, "at": 1_790_000_000_000 + number, "quantity": rng.randrange(20), "price": rng.randrange(10**5) / 100,
        "paid": rng.random() < 0.9, "status": rng.choice(words[:5]), "session": rng.randbytes(16).hex(),
        "coupon": rng.choice([None, *words[:2]]), "tags": rng.choices(words[:50], k=2),
        **{name: " ".join(rng.choices(words, k=length)) for name, length in TEXTS.items()},
    }) for number in range(min(count, 20_000))]
    prefix, rests = samples[0][:5], [sample[6:] for sample in samples]
    create(lake.node, "orders", 6)
    lake.produce("orders", ({"value": prefix + avro_long(n) + rests[n % len(rests)]} for n in range(count)))
    return count * sum(map(len, samples)) / len(samples) / MIB


@contextlib.contextmanager
def fresh_lake() -> Iterator[Lake]:
    directory = nodes.fresh(nodes.CACHE / "bench" / "lakehouse")
    with contextlib.ExitStack() as stack:
        yield Lake(stack, directory)
    nodes.fresh(directory)


def enable(lake: Lake, settings: dict[str, object]) -> None:
    lake.alter("orders", {"iceberg.enable": "true", **settings})


def process_status(pid: int, name: str) -> int:
    return int(re.findall(rf"{name}:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0])


def peak_mib(pid: int) -> float:
    return process_status(pid, "VmHWM") / 1024


def committed(lake: Lake) -> int:
    """Returns the number of records that the table has taken."""
    with nodes.HTTP.open(f"{lake.metrics}/metrics") as response:
        found = re.findall(r"^ottla_iceberg_records_total\S* (\S+)", response.read().decode(), re.MULTILINE)
    return int(sum(map(float, found)))


def until_committed(lake: Lake, count: int, meanwhile: Callable[[], object] = lambda: time.sleep(0.25)) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while committed(lake) < count:
        if time.monotonic() > deadline:
            raise Failure(lake.ottla("table", "status"))
        meanwhile()


def check(lake: Lake, count: int, source: str = f"lake.{TABLE}") -> None:
    # Compaction would compete with the scan.
    lake.alter("orders", {"iceberg.maintenance.enable": "false"})
    found = lake.duckdb.sql(f"SELECT count(*) AS n, count(DISTINCT id) AS ids FROM {source}").to_pylist()
    expect(found == [{"n": count, "ids": count}], f"{source} has {found}, not {count}")


def throughput_figures(mib: float, cpu_seconds: float, pid: int) -> Figures:
    return {"appends: MiB per CPU s": mib / cpu_seconds, "appends: peak resident, MiB": peak_mib(pid)}


def appends(lake: Lake, scale: float) -> Figures:
    count = int(RECORDS * scale)
    mib, before = fill(lake, count), lake.node.cpu_seconds()
    enable(lake, {"iceberg.commit.interval.ms": COMMIT_MS})
    until_committed(lake, count)
    figures = throughput_figures(mib, lake.node.cpu_seconds() - before, lake.node.process.pid)
    check(lake, count)
    return figures


def apache(lake: Lake, scale: float) -> Figures:
    count = int(RECORDS * scale)
    mib = fill(lake, count)
    create(lake.node, "control-iceberg")
    with contextlib.ExitStack() as stack:
        sink = started(stack, Sink(lake.node.folder.with_name("sink"), lake.bootstrap))
        stack.callback(sink.kill)
        sink.copy("orders", ORDER, "warm", count, COMMIT_MS)
        before = sink.cpu_seconds() + lake.node.cpu_seconds()
        metadata = sink.copy("orders", ORDER, "orders", count, COMMIT_MS)
        assert sink.process
        figures = throughput_figures(mib, sink.cpu_seconds() + lake.node.cpu_seconds() - before, sink.process.pid)
    check(lake, count, f"iceberg_scan('{metadata}')")
    return figures


def partitions(lake: Lake, scale: float) -> Figures:
    count = int(RECORDS * scale)
    mib, before = fill(lake, count), lake.node.cpu_seconds()
    enable(lake, {"iceberg.partition.by": "bucket(1000, id)"})
    until_committed(lake, count)
    figures = {"1,000 table partitions: MiB per CPU s": mib / (lake.node.cpu_seconds() - before),
               "1,000 table partitions: peak resident, MiB": peak_mib(lake.node.process.pid)}
    check(lake, count)
    return figures


def keys(lake: Lake, scale: float) -> Figures:
    prefix = lake.register("orders-value", record_schema(updated="boolean", id="long"))
    inserts = range(int(KEYS * scale))
    updates = inserts[::10]
    create(lake.node, "orders", 6)
    for numbers, start in ((inserts, prefix + b"\0"), (updates, prefix + b"\1")):
        lake.produce("orders", ({"key": b"order-%d" % n, "value": start + avro_long(n)} for n in numbers))
    count, before = len(inserts) + len(updates), lake.node.cpu_seconds()
    enable(lake, {"iceberg.mode": "upsert", "iceberg.key.format": "string"})
    until_committed(lake, count)
    name = f"upserts of {len(inserts):,} keys"
    figures = {f"{name}: records per CPU s": count / (lake.node.cpu_seconds() - before),
               f"{name}: peak resident, MiB": peak_mib(lake.node.process.pid)}
    check(lake, len(inserts))
    check(lake, len(updates), f"lake.{TABLE} WHERE updated")
    return figures


def latency(lake: Lake, scale: float) -> Figures:
    count = int(2 * RECORDS * scale)
    fill(lake, count)
    # The backlog's writeback would be in both figures.
    os.sync()
    node = load.Server(lake.node.name, lake.bootstrap, [lake.node.process.pid], lake.node.folder)
    with load.bare() as bare, node.topic(1) as topic, bare.topic(1) as control:

        def p99s() -> tuple[float, float]:
            return probe(node, topic, 0.5, 1000)["ack_p99"], probe(bare, control, 0.5, 1000)["ack_p99"]

        p99s()
        alone = [p99s() for _ in range(5)]
        enable(lake, {"iceberg.commit.interval.ms": 1000})
        busy: list[tuple[float, float]] = []
        until_committed(lake, count, lambda: busy.append(p99s()))
    # In the last second, the writer may only have waited for its commit.
    expect(busy[:-1], "the backlog was too short to measure beside it; use a larger --scale")
    check(lake, count)
    return {f"{what} {when}: p99, ms": statistics.median(sample[index] for sample in samples)
            for index, what in enumerate(("produce latency", "the bare program's"))
            for when, samples in (("without a table", alone), ("while a table catches up", busy[:-1]))}


def idle(lake: Lake, _scale: float, name: str = "idle without a table") -> Figures:
    # The blocking threads of the start have ended by then.
    time.sleep(12)
    return {f"{name}: threads": process_status(lake.node.process.pid, "Threads"),
            f"{name}: resident, KiB": process_status(lake.node.process.pid, "VmRSS")}


PARTS: dict[str, Callable[[Lake, float], Figures]] = {
    "appends": appends, "apache": apache, "partitions": partitions, "keys": keys, "latency": latency, "idle": idle,
}


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS)
    arguments.add_argument("--scale", type=float, default=1, help="multiplies the numbers of records and keys")
    arguments.add_argument("--without", metavar="BINARY", help="also measures an idle build from before tables")
    arguments.add_argument("--json", type=Path, metavar="FILE", help="also writes the figures to this file")
    arguments.add_argument("--write", action="store_true", help=argparse.SUPPRESS)
    options = arguments.parse_args()
    if options.write:
        print(results.ONLY_PRINTED, file=sys.stderr)
    os.environ.update(s3_environment(Endpoint("").s3_url))
    columns: dict[str, Figures] = {"Ottla": {}}
    for part in options.parts:
        with fresh_lake() as lake:
            figures = PARTS[part](lake, options.scale)
        print(f"{part}: {figures}", file=sys.stderr)
        columns.setdefault("Apache's sink" if part == "apache" else "Ottla", {}).update(figures)
    if options.without:
        os.environ["OTTLA"] = options.without
        with fresh_lake() as lake:
            columns["Ottla"] |= idle(lake, options.scale, "idle, the build before tables")
    print(results.as_text(columns))
    if options.json:
        options.json.write_text(json.dumps(columns))


if __name__ == "__main__":
    main()
