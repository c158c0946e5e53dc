"""The CPU of a node's connectors: beside bulk loaders, across the catalog, and among a thousand others.

Connectors have their default settings, so sources are exactly-once. A wrong result in a target ends the run.
"""

# ruff: noqa: E402
import argparse
import contextlib
import itertools
import json
import os
import sys
import time
import urllib.parse
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

INTEROP = Path(__file__).resolve().parent.parent / "interop"
sys.path[:0] = [str(INTEROP), str(INTEROP / "connect"), str(INTEROP / "connect" / "sinks")]

from harness import install, nodes
from harness.run import requirements

PYTHON = install.python(*requirements(INTEROP / "harness"), *requirements(INTEROP / "connect"))
if Path(sys.executable) != PYTHON:
    os.execv(PYTHON, [str(PYTHON), *sys.argv])

import duckdb
import pipelines
import results
from harness import databases, servers
from harness.local_cluster import ottla
from harness.servers import output, started
from harness.waiting import expect
from harness.worker import JSON, STRING, ConnectApi, Settings, start_broker
from results import Columns

TIMEOUT_SECONDS = 600
CSV_SOURCE = "com.github.jcustenborder.kafka.connect.spooldir.SpoolDirCsvSourceConnector"
PLAIN_JSON = {"key.converter": STRING, "value.converter": JSON, "value.converter.schemas.enable": "false"}
#: For each fifth column: the value in DuckDB's row `n`, and the types in ClickHouse and in Kafka Connect.
COLUMNS = [
    ("n", "Int64", "INT64"),
    ("'sensor-' || hash(n) % 5000", "String", "STRING"),
    ("(hash(n + 1) % 100000)::DOUBLE / 100", "Float64", "FLOAT64"),
    ("(hash(n + 2) % 1000)::INT", "Int32", "INT32"),
    ("md5((n)::TEXT)[:20]", "String", "STRING"),
]
CONVERTERS = ("JsonConverter", "AvroConverter", "ProtobufConverter", "JsonSchemaConverter")
CATALOG = {
    "file sink": pipelines.FileSink, "JDBC sink": pipelines.PostgresJdbcSink, "S3 sink": pipelines.S3Sink,
    "Redis sink": pipelines.RedisSink, "HTTP sink": pipelines.HttpSink, "MongoDB sink": pipelines.MongoSink,
    "search sink": pipelines.SearchSink, "ClickHouse sink": pipelines.ClickHouseSink,
    "Cassandra sink": pipelines.CassandraSink, "RabbitMQ sink": pipelines.RabbitMqSink,
    "file source": pipelines.FileSource, "JDBC source": pipelines.PostgresJdbcSource,
    "PostgreSQL CDC": pipelines.PostgresCdc, "MariaDB CDC": pipelines.MariaDbCdc,
    "MongoDB source": pipelines.MongoSource, "MongoDB CDC": pipelines.MongoCdc,
    "RabbitMQ source": pipelines.RabbitMqSource,
}


@dataclass
class Bench:
    stack: ExitStack
    folder: Path
    node: nodes.Ottla
    connect: ConnectApi
    registry: str
    metrics: str

    def converter(self, name: str) -> Settings:
        return {"key.converter": STRING, "value.converter": name, "value.converter.schema.registry.url": self.registry}

    def passed(self, connector: str) -> int:
        """The records that a connector has written so far."""
        names = ("kafka_connect_sink_task_sink_record_send_total",
                 "kafka_connect_source_task_source_record_write_total")
        with nodes.HTTP.open(self.metrics) as page:
            lines = page.read().decode().splitlines()
        own = [line for line in lines if line.startswith(names) and f'connector="{connector}"' in line]
        return int(sum(float(line.split()[-1]) for line in own))

    def run(self, name: str, config: Settings, count: int) -> float:
        """Returns the node's CPU seconds from a connector's creation until it has written `count` records."""
        before, deadline = self.node.cpu_seconds(), time.monotonic() + TIMEOUT_SECONDS
        self.connect.create(name, config)
        pause = 0.05
        while self.passed(name) < count:
            expect(not (failure := self.connect.failure(name)), f"{name} has failed: {failure}")
            expect(time.monotonic() < deadline, f"{name} is not done, see {self.node.log}")
            time.sleep(pause := min(2 * pause, 1))
        # It commits what it has before it is gone.
        self.connect.request("DELETE", f"/connectors/{name}")
        return self.node.cpu_seconds() - before

    def load_csv(self, file: Path, topic: str, types: list[str], converter: Settings, count: int) -> float:
        """Fills a topic from a CSV file whose columns have these types. The key is the first column."""
        with file.open() as lines:
            names = lines.readline().strip().split(",")
        fields = {name: {"type": kind, "isOptional": False} for name, kind in zip(names, types, strict=True)}
        schema = json.dumps({"name": "Reading", "type": "STRUCT", "isOptional": False, "fieldSchemas": fields})
        config = {"connector.class": CSV_SOURCE, "input.path": file.parent, "input.file.pattern": file.name,
                  "csv.first.row.as.header": "true", "value.schema": schema, "topic": topic, "cleanup.policy": "NONE",
                  "metadata.location": "NONE", **converter}
        return self.run(f"load-{topic}", config, count)


@contextlib.contextmanager
def fresh_bench() -> Iterator[Bench]:
    folder = nodes.CACHE / "bench" / "connector-costs"
    nodes.fresh(folder)
    with ExitStack() as stack:
        stack.callback(nodes.fresh, folder)
        connect, registry, metrics = (f"http://127.0.0.1:{nodes.free_port()}" for _ in range(3))
        listeners = {"connect.listeners": connect, "schema.registry.listeners": registry, "metrics.listeners": metrics}
        node = start_broker(stack, folder, listeners)
        bench = Bench(stack, folder, node, ConnectApi(connect, node.bootstrap), registry, f"{metrics}/metrics")
        # The first connector starts the worker.
        (folder / "empty").touch()
        bench.run("first", {"connector.class": "FileStreamSource", "file": folder / "empty", "topic": "first"}, 0)
        yield bench


def duck(statement: str) -> float:
    """Returns the CPU seconds of a statement."""
    before = time.process_time()
    duckdb.sql(statement)
    return time.process_time() - before


def expect_same(folder: Path, found: str) -> None:
    """Compares the rows that DuckDB reads with this expression to those of the generated file."""
    given = f"FROM '{folder}/rows.json'"
    # The members of a JSON object are in the order of Java's maps.
    stored = f"SELECT {', '.join(duckdb.sql(given).columns)} FROM {found}"
    unmatched = f"({given} EXCEPT ALL {stored}) UNION ALL ({stored} EXCEPT ALL {given})"
    [(differences,)] = duckdb.sql(f"SELECT count(*) FROM ({unmatched})").fetchall()
    expect(differences == 0, f"{differences} rows of {found} differ")


def object_sink(bench: Bench, minio: servers.Minio, topic: str, config: Settings, count: int) -> tuple[float, Path]:
    """Returns the CPU seconds, and a copy of the one object."""
    used = bench.run(f"s3-{topic}", {**minio.sink(topic), "topics": topic, "flush.size": count, **config}, count)
    [key] = minio.objects(topic)
    copy = bench.folder / key.rpartition("/")[2].replace("+", "-")
    login = ("--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{minio.KEY}:{minio.SECRET}")
    output("curl", "--silent", "--fail", "--noproxy", "*", *login, "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD",
           "--output", copy, f"{minio.url}/{topic}/{urllib.parse.quote(key)}")
    return used, copy


def clickhouse_sink(bench: Bench, server: databases.Chdb, topic: str, width: int, count: int) -> tuple[float, float]:
    """Returns the CPU seconds of the sink with its server, and of one INSERT of the file."""

    def sql(statement: str, data: bytes = b"") -> str:
        with nodes.HTTP.open(f"http://127.0.0.1:{server.port}/?query={urllib.parse.quote(statement)}", data) as answer:
            return str(answer.read().decode())

    def cpu_seconds() -> float:
        assert server.process
        return nodes.cpu_seconds_of(server.process.pid)

    columns = ", ".join(f"c{at} {COLUMNS[at % 5][1]}" for at in range(width))
    for table in (topic, f"{topic}_file"):
        sql(f"CREATE TABLE {table} ({columns}) ENGINE = MergeTree ORDER BY c0")
    before = cpu_seconds()
    sql(f"INSERT INTO {topic}_file FORMAT JSONEachRow", (bench.folder / "rows.json").read_bytes())
    loaded = cpu_seconds()
    config = {"connector.class": "ClickHouseSinkConnector", "hostname": "127.0.0.1", "port": server.port,
              "ssl": "false", "topics": topic, **PLAIN_JSON}
    used = bench.run(f"clickhouse-{topic}", config, count) + cpu_seconds() - loaded
    sums = {sql(f"SELECT count() AS rows, sum(cityHash64(*)) AS sum FROM {it}") for it in (topic, f"{topic}_file")}
    expect(len(sums) == 1, f"the tables differ: {sums}")
    return used, loaded - before


def loaders(bench: Bench, options: argparse.Namespace) -> Columns:
    minio = started(bench.stack, servers.Minio(bench.folder / "minio"))
    clickhouse = started(bench.stack, databases.Chdb(bench.folder / "clickhouse"))
    columns: Columns = {"Ottla": {}, "Loader": {}}
    for width, count in ((5, options.rows), (100, options.rows // 20)):

        def note(case: str, ours: float, theirs: float, width: int = width, count: int = count) -> None:
            for name, seconds in zip(columns, (ours, theirs), strict=True):
                columns[name][f"{case}, {width} columns: CPU per row, µs"] = seconds / count * 1e6

        folder, plain, avro = bench.folder, f"plain{width}", f"avro{width}"
        csv = folder / f"csv{width}" / "rows.csv"
        csv.parent.mkdir()
        values = ", ".join(f"{COLUMNS[at % 5][0].replace('(n', f'({at} + n')} AS c{at}" for at in range(width))
        duckdb.sql(f"COPY (SELECT {values} FROM range({count}) AS rows(n)) TO '{csv}'")
        types = [COLUMNS[at % 5][2] for at in range(width)]
        converting = duck(f"COPY (FROM '{csv}') TO '{folder}/rows.json'")
        note("CSV source", bench.load_csv(csv, plain, types, PLAIN_JSON, count), converting)
        bench.load_csv(csv, avro, types, bench.converter("AvroConverter"), count)

        used, copy = object_sink(bench, minio, plain, PLAIN_JSON, count)
        expect_same(folder, f"'{copy}'")
        note("S3 sink, JSON", used, duck(f"COPY (FROM '{folder}/rows.json') TO '{folder}/peer.json'"))
        parquet = {**bench.converter("AvroConverter"),
                   "format.class": "io.confluent.connect.s3.format.parquet.ParquetFormat"}
        used, copy = object_sink(bench, minio, avro, parquet, count)
        expect_same(folder, f"'{copy}'")
        note("S3 sink, Parquet", used, duck(f"COPY (FROM '{folder}/rows.json') TO '{folder}/peer.parquet'"))
        note("ClickHouse sink", *clickhouse_sink(bench, clickhouse, plain, width, count))
    return columns


def catalog(bench: Bench, options: argparse.Namespace) -> Columns:
    """The node's CPU for each record of one number, without the other system's. Keys are strings."""
    columns: Columns = {converter: {} for converter in CONVERTERS}
    for index, label in enumerate(options.connectors):
        with ExitStack() as stack:
            (directory := bench.folder / f"server{index}").mkdir()
            pipeline = CATALOG[label](stack, directory)
            for count, converter in itertools.product((1000, options.rows), CONVERTERS):
                pipeline.prepare(name := f"{converter.lower()}_{count}_{index}", bench.node.bootstrap)
                config = fill_input(bench, pipeline, bench.converter(converter), count)
                used = bench.run(name, config, count)
                columns[converter][f"{label}, {count:,} records: CPU per record, µs"] = used / count * 1e6
                pipeline.topics.delete(pipeline.topic())
    return columns


def fill_input(bench: Bench, pipeline: Any, converter: Settings, count: int) -> Settings:
    """Gives a connector its numbers to read, and returns its config."""
    config = {**converter, **pipeline.config()}
    if isinstance(pipeline, pipelines.Sink):
        (csv := bench.folder / pipeline.name / "numbers.csv").parent.mkdir()
        csv.write_text("n\n" + "".join(f"{n}\n" for n in range(count)))
        keys = {"key.fields": "n", "transforms": "key", "transforms.key.field": "n",
                "transforms.key.type": "org.apache.kafka.connect.transforms.ExtractField$Key"}
        bench.load_csv(csv, pipeline.name, ["INT32"], {**converter, **keys}, count)
        # The tests' configs have tiny objects and requests.
        sizes = {setting: 1000 for setting in ("flush.size", "batch.max.size") if setting in config}
        return config | sizes | {"topics": pipeline.name}
    for first in range(0, count, 10_000):
        pipeline.write(range(first, min(first + 10_000, count)))
    # A subject has schemas of one format, so each run needs a topic of its own.
    return config | {"topic.prefix": pipeline.name} if "topic.prefix" in config else config


def many(bench: Bench, options: argparse.Namespace) -> Columns:
    """The CPU of ten new file sinks among few and among many, without that of the others' idling."""
    ottla("topic", "create", "quiet", "--server", bench.node.bootstrap)
    figures: dict[str, float] = {}

    def create(numbers: range) -> None:
        for number in numbers:
            bench.connect.create(f"sink-{number}", {"connector.class": "FileStreamSink", "topics": "quiet",
                                                    "file": os.devnull})
        for number in numbers:
            bench.connect.wait_running(f"sink-{number}")

    def cost[T](work: Callable[[T], object], argument: T) -> tuple[float, float]:
        began, before = time.monotonic(), bench.node.cpu_seconds()
        work(argument)
        return bench.node.cpu_seconds() - before, time.monotonic() - began

    existing = 0
    for count in (10, options.many // 4, options.many):
        create(range(existing, count))
        idle = cost(time.sleep, 3)[0] / 3
        used, seconds = cost(create, range(count, count + 10))
        existing, process = count + 10, Path(f"/proc/{bench.node.process.pid}")
        figures |= {f"among {count:,}: CPU per new connector, ms": (used - idle * seconds) * 100,
                    f"among {count:,}: idle CPU, % of a core": idle * 100,
                    f"among {count:,}: threads": len(list((process / "task").iterdir())),
                    f"among {count:,}: descriptors": len(list((process / "fd").iterdir())),
                    f"among {count:,}: resident, MiB": bench.node.resident_mib()}
    return {"Ottla": figures}


PARTS = {"loaders": loaders, "catalog": catalog, "many": many}


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("part", choices=PARTS)
    arguments.add_argument("--rows", type=int, default=1_000_000, help="with 100 columns, a twentieth of them")
    arguments.add_argument("--connectors", nargs="+", choices=CATALOG, default=CATALOG, help="those of the catalog")
    arguments.add_argument("--many", type=int, default=1000, help="the number of connectors")
    arguments.add_argument("--json", type=Path, metavar="FILE", help="also writes the figures to this file")
    options = arguments.parse_args()
    with fresh_bench() as bench:
        columns = PARTS[options.part](bench, options)
    print(results.as_text(columns))
    if options.json:
        options.json.write_text(json.dumps(columns))


if __name__ == "__main__":
    main()
