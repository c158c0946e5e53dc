"""What a schema adds to the CPU of `ottla record write`, of `ottla record read`, and of a strict topic's broker.

Usage: python3 bench/schema_costs.py [--count N]. A wrong result ends the run.
"""

# ruff: noqa: E402
import argparse
import contextlib
import json
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "interop"))

import results
from harness import nodes
from harness.waiting import expect
from request_costs import Bench, children_cpu_seconds, send
from results import Columns

#: The types of each field in Avro, Protobuf and JSON Schema.
LONG = ("long", "int64", "integer")
INT = ("int", "int32", "integer")
TEXT = ("string", "string", "string")
FIELDS = {"trip": LONG, "rider": TEXT, "station": TEXT, "plan": TEXT, "km": ("double", "double", "number"),
          "minutes": INT, "started": TEXT, "electric": ("boolean", "bool", "boolean"), "bike": INT, "remark": TEXT}
SCHEMAS = {
    "Avro": ("AVRO", json.dumps({"type": "record", "name": "Trip",
                                 "fields": [{"name": name, "type": types[0]} for name, types in FIELDS.items()]})),
    "Protobuf": ("PROTOBUF", 'syntax = "proto3"; message Trip { '
                 + " ".join(f"{types[1]} {name} = {at};" for at, (name, types) in enumerate(FIELDS.items(), 1)) + " }"),
    "JSON Schema": ("JSON", json.dumps({"type": "object", "required": [*FIELDS], "additionalProperties": False,
                                        "properties": {name: {"type": types[2]} for name, types in FIELDS.items()}})),
}
WITH, WITHOUT = "With a schema", "Without"


def trip(number: int) -> dict[str, Any]:
    """About 200 bytes of JSON."""
    mixed = number * 2654435761 % 2**32
    return {"trip": number, "rider": f"rider-{mixed % 90_000}", "station": f"station {mixed % 700}",
            "plan": ("day", "annual", "student")[mixed % 3], "km": mixed % 2_000 / 100, "minutes": mixed % 180,
            "started": f"2027-03-{1 + mixed % 28:02}T{mixed % 24:02}:{mixed % 60:02}:00Z", "electric": mixed % 4 == 0,
            "bike": mixed % 5_000, "remark": f"{mixed:x}" * (mixed % 6)}


class Trips:
    """A file of JSON Lines, and commands that write it to topics and read it back."""

    def __init__(self, bench: Bench, count: int) -> None:
        self.bench = bench
        self.count = count
        self.registry = f"http://127.0.0.1:{bench.registry.port}"
        self.file = bench.folder / "trips"
        self.output = bench.folder / "output"
        self.file.write_text("".join(json.dumps(trip(n), separators=(",", ":")) + "\n" for n in range(count)))

    def run(self, *words: str) -> tuple[float, float]:
        """The microseconds per record of a command, and of the node meanwhile."""
        command = [nodes.Ottla.binary(), *words, "--server", self.bench.node.bootstrap]
        before = children_cpu_seconds()
        with self.file.open() as given, self.output.open("w") as output:
            of_node = self.bench.cpu_seconds(
                lambda: subprocess.run(command, stdin=given, stdout=output, stderr=subprocess.PIPE, check=True))
        return (children_cpu_seconds() - before) * 1e6 / self.count, of_node * 1e6 / self.count

    def create(self, topic: str, schema: tuple[str, str] | None, is_strict: bool = False) -> None:
        self.run("topic", "create", topic, "--partitions", "6")
        if schema:
            body = {"schemaType": schema[0], "schema": schema[1]}
            send(self.bench.registry, "POST", f"/subjects/{topic}-value/versions", body)
        if is_strict:
            self.run("config", "set", "topic", topic,
                     "confluent.value.schema.validation=true", "schema.validation.strict=true")

    def write(self, topic: str, *options: str) -> tuple[float, float]:
        return self.run("record", "write", topic, "--schema-registry", self.registry, *options)

    def read(self, topic: str) -> float:
        used = self.run("record", "read", topic, "--from", "beginning", "--format", "json",
                        "--schema-registry", self.registry)
        with self.output.open() as lines:
            found = [json.loads(json.loads(line)["value"]) for line in lines]
        # Protobuf's JSON has a 64-bit number as a string.
        found = [{**value, "trip": int(value["trip"])} for value in found]
        expect(len({value["trip"] for value in found}) == len(found) == self.count, f"{topic} lacks records")
        expect(all(value == trip(value["trip"]) for value in found), f"{topic} has other values than were written")
        return sum(used)


def measure(count: int) -> Columns:
    columns: Columns = {WITH: {}, WITHOUT: {}}

    def add(row: str, with_schema: float, without: float) -> None:
        columns[WITH][f"{row}: CPU per record, µs"] = with_schema
        columns[WITHOUT][f"{row}: CPU per record, µs"] = without

    with contextlib.ExitStack() as stack:
        trips = Trips(Bench(stack), count)
        trips.create("plain", None)
        plain_write = sum(trips.write("plain"))
        plain_read = trips.read("plain")
        for name, schema in SCHEMAS.items():
            topic = schema[0].lower()
            trips.create(topic, schema)
            trips.create(f"{topic}-strict", schema, is_strict=True)
            of_command, of_node = trips.write(topic, "--value-schema")
            of_strict_command, of_strict_node = trips.write(f"{topic}-strict", "--value-schema")
            add(f"write {name}", of_command + of_node, plain_write)
            add(f"read {name}", trips.read(f"{topic}-strict"), plain_read)
            add(f"strict {name}", of_strict_command + of_strict_node, of_command + of_node)
            add(f"strict {name}, the broker alone", of_strict_node, of_node)
    return columns


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("--count", type=int, default=500_000, help="of records")
    arguments.add_argument("--json", type=Path, metavar="FILE", help="also writes the figures to this file")
    options = arguments.parse_args()
    columns = measure(options.count)
    print(results.as_text(columns))
    if options.json:
        options.json.write_text(json.dumps(columns))


if __name__ == "__main__":
    main()
