"""The servers and the taxi rides of `sql_speed.py`. Each piece of data is made when a case first needs it."""

import functools
import io
import json
import subprocess
import sys
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import duckdb
import fastavro
import psycopg
from confluent_kafka import Producer
from harness import nodes
from harness.servers import LOOPBACK, Postgres, started
from harness.waiting import expect, succeed
from histories.clusters import OneNode

#: Ride `n` is produced at START_MS + n * STEP_MS, give or take JITTER_MS.
START_MS, STEP_MS, JITTER_MS = 1_767_225_600_000, 20, 300
PARTITIONS = 4
ZONES = 260
#: For each field: its type in DuckDB and PostgreSQL, its type in Avro, and its value in row `n`.
FIELDS = {
    "id": ("bigint", "long", "n"),
    "rider": ("text", "string", "'rider-' || hash(n, 1) % (1 + {rows} // 8)"),
    "driver": ("bigint", "long", "hash(n, 2) % 9000"),
    "zone": ("bigint", "long", f"hash(n, 3) % {ZONES}"),
    "payment": ("text", "string", "['card', 'cash', 'wallet', 'voucher', 'invoice'][(1 + hash(n, 4) % 5)::int]"),
    "cents": ("bigint", "long", "300 + hash(n, 5) % 20000"),
    "km": ("double precision", "double", "(hash(n, 6) % 4000) / 100 + 0.005"),
    "shared": ("boolean", "boolean", "hash(n, 7) % 9 = 0"),
    "address": ("text", "string", "hash(n, 8) % 900 || ' ' || md5((n % 5000)::text)[:11] || ' Road, flat ' || n % 70"),
}
AVRO = {"type": "record", "name": "Ride", "fields": [{"name": name, "type": it[1]} for name, it in FIELDS.items()]}
COLUMNS = ", ".join(f"{name} {it[0]}" for name, it in FIELDS.items())
INSERTED_ROWS = 100_000


class FlushingPostgres(Postgres):
    """It flushes each commit, as a node does, and keeps the data and the port of an earlier run."""

    def initialize(self) -> None:
        port = self.directory.with_name("postgres.port")
        if not port.exists():
            super().initialize()
            self.configure(autovacuum="off", shared_buffers="256MB", max_wal_size="8GB", checkpoint_timeout="1h")
            # Workers add CPU, and that of an ended process is only counted in ticks.
            self.configure(max_parallel_workers_per_gather=0)
            port.write_text(str(self.port))
        self.port = int(port.read_text())

    def command(self) -> list[object]:
        return [*super().command(), "-c", "fsync=on"]


class Data:
    def __init__(self, stack: ExitStack, folder: Path) -> None:
        self.stack, self.folder = stack, folder
        self.cluster = OneNode(stack, folder, {})
        stack.callback(self.cluster.node.stop)
        self.ottla = stack.enter_context(succeed(self.cluster.sql))
        self.duckdb = stack.enter_context(duckdb.connect())

    @functools.cached_property
    def server(self) -> Postgres:
        return started(self.stack, FlushingPostgres(self.folder / "postgres"))

    @property
    def url(self) -> str:
        return f"postgres://postgres@{LOOPBACK}:{self.server.port}/postgres"

    @functools.cached_property
    def postgres(self) -> Any:
        return self.stack.enter_context(psycopg.connect(self.url, autocommit=True))

    def once(self, name: str, make: Callable[[], object]) -> str:
        """Returns the name."""
        if not (done := self.folder / f"{name}.done").exists():
            print(f"making {name}", file=sys.stderr)
            make()
            done.touch()
        return name

    def file(self, rows: int) -> Path:
        """Returns a JSON Lines file of rides."""
        path = self.folder / f"rides_{rows}.jsonl"
        values = ", ".join(f"({it[2].format(rows=rows)})::{it[0]} AS {name}" for name, it in FIELDS.items())
        self.once(path.name, lambda: self.duckdb.sql(f"COPY (SELECT {values} FROM range({rows}) t(n)) TO '{path}'"))
        return path

    def in_duckdb(self, rows: int) -> str:
        """Returns a table function that reads the file. It is told the columns, so it samples nothing."""
        columns = {name: it[0] for name, it in FIELDS.items()}
        return f"read_json('{self.file(rows)}', format = 'newline_delimited', columns = {columns})"

    def topic(self, rows: int, form: str = "json") -> str:
        """Returns a topic with the rides in LZ4 batches, as `json` or `avro`."""
        name = f"rides_{form}_{rows}"

        def produce() -> None:
            self.cluster.ottla(f"topic create {name} --partitions {PARTITIONS} --set retention.ms=-1")
            encode = self.avro_encoder(name) if form == "avro" else bytes.rstrip
            producer = Producer({"bootstrap.servers": self.cluster.node.bootstrap, "linger.ms": 100,
                                 "compression.type": "lz4", "batch.size": 128 << 10})
            with self.file(rows).open("rb") as lines:
                for n, line in enumerate(lines):
                    producer.produce(name, encode(line), partition=n % PARTITIONS, timestamp=timestamp_ms(n))
                    if n % 50_000 == 0:
                        producer.flush()
            expect(producer.flush() == 0, f"{name} lacks records")

        return self.once(name, produce)

    def avro_encoder(self, topic: str) -> Callable[[bytes], bytes]:
        path, schema = f"/subjects/{topic}-value/versions", fastavro.parse_schema(AVRO)
        found = succeed(lambda: self.cluster.http("schema.registry", "POST", path, {"schema": json.dumps(AVRO)}))
        prefix = b"\0" + found["id"].to_bytes(4)

        def encode(line: bytes) -> bytes:
            fastavro.schemaless_writer(out := io.BytesIO(), schema, json.loads(line))
            return prefix + out.getvalue()

        return encode

    def in_postgres(self, rows: int) -> str:
        """Returns a table of PostgreSQL with the rides."""
        name = f"rides_{rows}"

        def load() -> None:
            csv = self.folder / f"{name}.csv"
            self.duckdb.sql(f"COPY (FROM {self.in_duckdb(rows)}) TO '{csv}' (HEADER false)")
            self.postgres.execute(f"CREATE TABLE {name} ({COLUMNS}, PRIMARY KEY (id))")
            with self.postgres.cursor().copy(f"COPY {name} FROM STDIN (FORMAT csv)") as copy:
                copy.write(csv.read_bytes())
            csv.unlink()
            self.postgres.execute(f"VACUUM ANALYZE {name}")

        return self.once(name, load)

    def copied(self, rows: int) -> str:
        """Returns Ottla's copy of that table."""
        table, name = self.in_postgres(rows), f"taxi{rows}"
        listener = self.cluster.listeners["connect.listeners"]
        command = [nodes.Ottla.binary(), "copy", "create", name, self.url, "--table", table, "--connect", listener]
        succeed(lambda: self.cluster.http("connect", "GET", "/connectors"))
        self.once(name, lambda: subprocess.run(command, check=True, stdout=subprocess.DEVNULL))
        return f"{name}.public.{table}"

    def in_both(self, name: str, *statements: str) -> str:
        """Returns a table that the statements make in Ottla and in PostgreSQL."""
        def make() -> None:
            for connection in (self.ottla, self.postgres):
                for statement in statements:
                    connection.execute(statement)
            self.postgres.execute(f"VACUUM ANALYZE {name}")

        return self.once(name, make)

    def zones(self) -> str:
        """Returns a small table that DuckDB and Ottla have."""
        select = f"SELECT n AS zone, 'borough ' || n % 7 AS borough FROM generate_series(0, {ZONES - 1}) AS t(n)"
        self.duckdb.sql(f"CREATE TABLE IF NOT EXISTS zones AS {select}")
        create = "CREATE TABLE zones (zone bigint PRIMARY KEY, borough text)"
        return self.once("zones", lambda: [self.ottla.execute(it) for it in (create, f"INSERT INTO zones {select}")])

    def wallets(self, rows: int) -> str:
        """Returns a table with a primary key that Ottla and PostgreSQL have."""
        name = f"wallets_{rows}"
        select = "SELECT n, 'rider-' || n, n * 7919 % 100003 FROM generate_series({}::bigint, {}) AS t(n)"
        loads = [f"INSERT INTO {name} {select.format(first, min(first + INSERTED_ROWS, rows) - 1)}"
                 for first in range(0, rows, INSERTED_ROWS)]
        return self.in_both(name, f"CREATE TABLE {name} (id bigint PRIMARY KEY, rider text, cents bigint)", *loads)

    def view(self, rows: int) -> str:
        """Returns a materialized view with a row for each rider, which has an index in PostgreSQL."""
        name = f"spending_{rows}"
        create = f"CREATE MATERIALIZED VIEW {name} AS SELECT rider, count(*), sum(cents) FROM {{}} GROUP BY rider"

        def make() -> None:
            self.ottla.execute(create.format(self.topic(rows)))
            self.postgres.execute(create.format(self.in_postgres(rows)))
            self.postgres.execute(f"CREATE UNIQUE INDEX ON {name} (rider); ANALYZE {name}")

        self.once(name, make)
        self.ottla.execute(f"REFRESH MATERIALIZED VIEW {name}")
        return name


def timestamp_ms(n: int) -> int:
    """No two are equal, and they do not ascend within a partition."""
    return START_MS + n * STEP_MS + (JITTER_MS + 1) * (n % 7 == 0)
