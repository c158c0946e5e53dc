"""Fills template.txt. `{{FORM part: row}}` stands for cells of that row, and `$name` for a fact about the run."""

import re
import string
import subprocess
from collections.abc import Callable
from pathlib import Path

import sustained
from harness import nodes
from results import cell, ratio
from workloads import CPU

from page import charts
from page.parts import PARTS
from page.store import Measured

#: A row's figure in each column of its part. Ottla's is the first, and its peer's the second.
Values = list[float | None]
COLUMNS_MAX = 5
FORMS: dict[str, Callable[[Values], list[str]]] = {
    "one": lambda it: [cell(it[0])],
    "both": lambda it: [*map(cell, it[:2])],
    "median": lambda it: [cell(it[0] and float(it[0]))],
    "pair": lambda it: [*map(cell, it[:2]), ratio(it[0], it[1])],
    "bare": lambda it: [*FORMS["pair"](it), ratio(it[0], it[2])],
    "flushes": lambda it: [*FORMS["pair"](it), cell(it[3]), ratio(it[0], it[3]), cell(it[2]), ratio(it[2], it[1])],
    "each": lambda it: [*map(cell, it)],
}
#: The chart in the project's README.
SUMMARY = {
    "Start to first acknowledged record, s": ("startup", "start to first acknowledged record, s"),
    "Idle memory, MiB": ("startup", "resident when idle, MiB"),
    "Broker CPU per 1 KB record produced, µs": ("clients", f"1 KB, produce: {CPU}"),
    "Broker CPU per 1 KB record consumed, µs": ("clients", f"1 KB, consume: {CPU}"),
    "End-to-end p99 beside 40 MB/s, ms": ("sustained", "end-to-end p99, ms"),
    "Produce p99 beside readers of old data, ms": ("old_data", "readers: produce p99, ms"),
    "Failover after kill -9, Java producer, ms": ("failover", "kill -9: Java producer, ms"),
}
#: Its further rows: the two columns of the part `durable` that each compares.
KEYED = {"Broker CPU per keyed record, µs": (0, 1), "The same if both flush": (0, 3), "If neither does": (2, 1)}
SHARES = {
    "Real configuration, three nodes": ("real", f"fixed rate: {CPU}"),
    "librdkafka, keyed, LZ4": ("production", f"100 partitions, librdkafka: {CPU}"),
    "Java client, keyed, LZ4": ("production", f"100 partitions, java: {CPU}"),
    "librdkafka, produce 1 KB": ("clients", f"1 KB, produce: {CPU}"),
    "librdkafka, produce 100 B": ("clients", f"100 B, produce: {CPU}"),
    "librdkafka, 1 KB, fresh memory": ("fresh", f"1 KB, fresh memory, produce: {CPU}"),
    "librdkafka, consume a backlog": ("clients", f"1 KB, consume: {CPU}"),
    "TLS, produce 1 KB": ("tls", f"1 KB, TLS, produce: {CPU}"),
    "TLS, consume a backlog": ("tls", f"1 KB, TLS, consume: {CPU}"),
    "Load generator, produce 1 KB": ("batches", f"1 KB, produce: {CPU}"),
    "Single records": ("consumers", f"one record at a time: {CPU}"),
    "A consumer that keeps up": ("consumers", f"16 partitions, one consumer: {CPU}"),
    "Transactions": ("transactions", "broker CPU per transaction, µs"),
    "Three nodes, produce 1 KB": ("replicas", f"1 KB, produce: {CPU}"),
    "Tiered storage, produce 1 KB": ("tiered", "produce and upload 1 KB: broker CPU per record, µs"),
}


def facts(measured: dict[str, Measured], build: str) -> dict[str, str]:
    seconds = sum(it.seconds for it in measured.values())

    def busy(share: Callable[[Measured], float]) -> str:
        mean = sum(share(it) * it.seconds for it in measured.values()) / seconds
        worst = max(measured, key=lambda part: share(measured[part]))
        return f"{mean:.1%} (at most {share(measured[worst]):.1%}, in the part `{worst}`)"

    missing = ", ".join(f"`{part}`" for part in PARTS if part not in measured)
    return {"version": subprocess.check_output([nodes.Ottla.binary(), "--version"], text=True).splitlines()[0],
            "build": build, "host": next(iter(measured.values())).origin[0], "kafka": nodes.KAFKA,
            "worker": nodes.KAFKA_CONNECTORS, "other_work": busy(lambda it: it.other_work),
            "stolen": busy(lambda it: it.stolen), "missing": missing and f" Not measured: {missing}."}


def write(measured: dict[str, Measured], build: str, folder: Path) -> Path:
    def values(part: str, row: str) -> Values:
        found = [column.get(row) for column in measured[part].columns.values()] if part in measured else []
        if part not in PARTS or (found and found[0] is None):
            raise KeyError(f"the part {part} has no row '{row}'")
        return found + [None] * (COLUMNS_MAX - len(found))

    def pairs(rows: dict[str, tuple[str, str]]) -> charts.Pairs:
        found = {label: values(*row) for label, row in rows.items()}
        return {label: (ours, theirs) for label, (ours, theirs, *_) in found.items() if ours and theirs}

    text = string.Template(Path(__file__).with_name("template.txt").read_text()).substitute(facts(measured, build))
    text = re.sub(r"{{(\w+) (\w+): (.*?)}}", lambda it: " | ".join(FORMS[it[1]](values(it[2], it[3]))), text)
    latencies = {name: ("sustained", f"end-to-end {name}, ms") for name in sustained.PERCENTILES.values()}
    cpu = values("durable", f"one node: {CPU}")
    compared = {label: (cpu[ours], cpu[theirs]) for label, (ours, theirs) in KEYED.items()}
    keyed = {label: (ours, theirs) for label, (ours, theirs) in compared.items() if ours and theirs}
    (folder / "images").mkdir(exist_ok=True)
    (folder / "images" / "benchmark-summary.svg").write_text(charts.summary(pairs(SUMMARY) | keyed))
    (folder / "images" / "benchmark-cpu.svg").write_text(charts.shares(pairs(SHARES)))
    (folder / "images" / "benchmark-latency.svg").write_text(charts.latencies(pairs(latencies)))
    (folder / "benchmarks.md").write_text(text)
    return folder / "benchmarks.md"
