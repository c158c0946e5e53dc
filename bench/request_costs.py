"""The CPU of single requests: REST produce beside kcat, and a topic or a schema version among few and among many.

Usage: python3 bench/request_costs.py rest|topics|schemas [--count N]. A wrong result ends the run.
"""

# ruff: noqa: E402
import argparse
import contextlib
import functools
import http.client
import json
import resource
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "interop"))

import results
from harness import nodes
from harness.local_cluster import ottla, start
from harness.waiting import expect
from results import Columns

RECORDS = "application/vnd.kafka.json.v2+json"
#: Each figure among few or many is the mean of this many requests.
SAMPLE = 200


class Bench:
    """A node with all services, and a connection each to its REST Proxy and its Schema Registry."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ottla-bench-")))
        ports = {name: nodes.free_port() for name in nodes.SERVICES}
        settings = {f"{name}.listeners": f"http://127.0.0.1:{port}" for name, port in ports.items()}
        self.node = start(stack, nodes.Ottla(self.folder, settings))
        self.rest = http.client.HTTPConnection("127.0.0.1", ports["rest.proxy"])
        self.registry = http.client.HTTPConnection("127.0.0.1", ports["schema.registry"])

    def cpu_seconds(self, work: Callable[[], object]) -> float:
        before: float = self.node.cpu_seconds()
        work()
        after: float = self.node.cpu_seconds()
        return after - before

    def kcat(self, *words: object) -> bytes:
        command = ["kcat", "-b", self.node.bootstrap, *map(str, words)]
        return subprocess.run(command, check=True, capture_output=True).stdout


def send(server: http.client.HTTPConnection, method: str, path: str, body: Any, media: str = "application/json") -> Any:
    server.request(method, path, body if isinstance(body, bytes) else json.dumps(body), {"Content-Type": media})
    response = server.getresponse()
    text = response.read()
    expect(response.status < 300, f"{method} {path}: {response.status} {text[:300]!r}")
    return json.loads(text or "null")


def reading(number: int) -> tuple[str, str]:
    """A key and a value as JSON texts, of 200 bytes together."""
    value = {"sensor": number % 5000, "at": 1_800_000_000_000 + number, "celsius": number % 700 / 10, "ok": True,
             "site": f"plant-{number % 31}", "tags": ["roof", "north"], "serial": f"{number * 2654435761:072x}"}
    return f'"sensor-{number % 5000}"', json.dumps(value, separators=(",", ":"))


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def rest(bench: Bench, count: int) -> Columns:
    readings = [reading(number) for number in range(count)]
    lines = [f"{key}|{value}".encode() for key, value in readings]
    (file := bench.folder / "readings").write_bytes(b"\n".join(lines) + b"\n")

    def measured(topic: str, produce: Callable[[str], object]) -> tuple[float, float]:
        """The microseconds per record of the node, and of the programs that `produce` runs."""
        ottla("topic", "create", topic, "--partitions", 6, "--server", bench.node.bootstrap)
        before = children_cpu_seconds()
        of_node = bench.cpu_seconds(lambda: produce(topic))
        of_programs = children_cpu_seconds() - before
        stored = bench.kcat("-C", "-t", topic, "-K|", "-e", "-q").splitlines()
        expect(sorted(stored) == sorted(lines), f"{topic} does not have the records that were sent")
        return of_node * 1e6 / count, of_programs * 1e6 / count

    def post(topic: str, size: int) -> None:
        for first in range(0, count, size):
            records = ",".join(f'{{"key":{key},"value":{value}}}' for key, value in readings[first:first + size])
            send(bench.rest, "POST", f"/topics/{topic}", f'{{"records":[{records}]}}'.encode(), RECORDS)

    send(bench.rest, "POST", "/topics/first", {"records": [{"value": 1}]}, RECORDS)
    of_node, of_kcat = measured("kcat", lambda topic: bench.kcat("-P", "-t", topic, "-K|", "-l", file))
    columns: Columns = {"Ottla": {}, "kcat": {}, "kcat's broker": {}}
    for size in (100, 10_000):
        row = f"{size:,} records a request: CPU per record, µs"
        columns["Ottla"][row], _ = measured(f"rest-{size}", functools.partial(post, size=size))
        columns["kcat"][row] = of_node + of_kcat
        columns["kcat's broker"][row] = of_node
    return columns


def among_few_and_many(
    bench: Bench, count: int, fill: Callable[[range], object], requests: Mapping[str, Callable[[int], object]]
) -> Columns:
    """`fill` adds the objects of some numbers in any way. The first request adds one, and the others change it."""

    def repeat(request: Callable[[int], object], numbers: Iterable[int]) -> None:
        for number in numbers:
            request(number)

    figures: dict[str, float] = {}
    existing = 0
    for size in (10, count):
        fill(range(existing, size))
        existing = size + SAMPLE
        for name, request in requests.items():
            seconds = bench.cpu_seconds(functools.partial(repeat, request, range(size, existing)))
            figures[f"{name} among {size:,}: CPU ms"] = seconds * 1e3 / SAMPLE
    return {"Ottla": figures}


def topics(bench: Bench, count: int) -> Columns:
    path = f"/v3/clusters/{nodes.CLUSTER_ID}/topics"

    def create(number: int) -> None:
        configs = [{"name": "retention.ms", "value": str(86_400_000 + number)}]
        send(bench.rest, "POST", path, {"topic_name": f"topic-{number}", "partitions_count": 1, "configs": configs})

    def change(number: int) -> None:
        send(bench.rest, "PUT", f"{path}/topic-{number}/configs/max.message.bytes", {"value": "2000000"})

    def shorten(number: int) -> None:
        send(bench.rest, "PUT", f"{path}/topic-{number}/configs/retention.ms", {"value": "3600000"})

    requests = {"create a topic": create, "change a topic": change, "shorten a retention": shorten}
    columns = among_few_and_many(bench, count, lambda numbers: [*map(create, numbers)], requests)
    expect(send(bench.rest, "GET", f"{path}/topic-{count}/configs/max.message.bytes", b"")["value"] == "2000000",
           "the topic has not changed")
    return columns


def schemas(bench: Bench, count: int) -> Columns:
    def register(number: int) -> None:
        fields = [{"name": f"field_{n}", "type": "long", "default": 0} for n in (*range(-49, 0), number)]
        schema = json.dumps({"type": "record", "name": "Reading", "fields": fields}).replace("field_-", "common_")
        send(bench.registry, "POST", "/subjects/readings-value/versions", {"schema": schema})

    columns = among_few_and_many(bench, count, lambda numbers: [*map(register, numbers)], {"a new version": register})
    versions = send(bench.registry, "GET", "/subjects/readings-value/versions", b"")
    expect(len(versions) == count + SAMPLE, f"the subject has {len(versions)} versions")
    return columns


#: With their default counts.
PARTS = {"rest": (rest, 500_000), "topics": (topics, 10_000), "schemas": (schemas, 10_000)}


def measure(part: str, count: int | None) -> Columns:
    run, default_count = PARTS[part]
    with contextlib.ExitStack() as stack:
        return run(Bench(stack), count or default_count)


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("part", choices=PARTS)
    arguments.add_argument("--count", type=int, help="of records, topics or versions; more than 210")
    arguments.add_argument("--json", type=Path, metavar="FILE", help="also writes the figures to this file")
    options = arguments.parse_args()
    columns = measure(options.part, options.count)
    print(results.as_text(columns))
    if options.json:
        options.json.write_text(json.dumps(columns))


if __name__ == "__main__":
    main()
