"""`ottla copy` and the JDBC connectors beside PostgreSQL's own tools. A wrong row in a target ends the run."""

# ruff: noqa: E402
import argparse
import contextlib
import functools
import json
import os
import resource
import shlex
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

INTEROP = Path(__file__).resolve().parent.parent / "interop"
sys.path[:0] = [str(INTEROP), str(INTEROP / "cdc")]

from harness import install, nodes
from harness.run import requirements

DUCKDB = [it for it in requirements(INTEROP / "connect") if it.startswith("duckdb")]
PYTHON = install.python(*requirements(INTEROP / "harness"), *requirements(INTEROP / "cdc"), *DUCKDB)
if Path(sys.executable) != PYTHON:
    os.execv(PYTHON, [str(PYTHON), *sys.argv])

import duckdb
import psycopg
import results
from harness.databases import Chdb
from harness.servers import LOOPBACK, Postgres, started
from harness.waiting import expect, succeed
from histories.clusters import OneNode
from pyiceberg.table import StaticTable
from results import Columns

TIMEOUT_SECONDS = 3600
PROBE_INTERVAL_SECONDS = 0.05
POLL_SECONDS = 0.0005
PGBENCH = ("pgbench_accounts", "pgbench_branches", "pgbench_tellers", "beat")
#: For each fifth column: its type in PostgreSQL and DuckDB, and its value in row `n`.
COLUMNS = [
    ("bigint", "n * {at} + n"),
    ("text", "'device-' || abs(hashint8(n + {at}) % 90000)"),
    ("int", "hashint8(n - {at}) % 5000"),
    ("decimal(12, 2)", "abs(hashint8(n * 3 + {at}) % 10000000) / 100.0"),
    ("timestamptz", "timestamptz '2026-01-01Z' + (n + {at}) * interval '137 ms'"),
]
OURS, THEIRS = "Ottla", "Peer"


def client_seconds() -> float:
    """Of this process, and of the commands that have ended."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + used.ru_utime + used.ru_stime


def run(*words: object) -> None:
    subprocess.run([str(it) for it in words], check=True, stdout=subprocess.DEVNULL, timeout=TIMEOUT_SECONDS)


def wait(is_done: Callable[[], object], seconds: float = 0.05) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not is_done():
        expect(time.monotonic() < deadline, "the rows have not arrived")
        time.sleep(seconds)


class Database:
    def __init__(self, stack: ExitStack, server: Postgres, name: str) -> None:
        server.sql("postgres", f"CREATE DATABASE {name}")
        self.server, self.name = server, name
        self.url = f"postgres://postgres@{LOOPBACK}:{server.port}/{name}"
        self.connection = stack.enter_context(psycopg.connect(self.url, autocommit=True))

    def __call__(self, statement: str) -> Any:
        cursor = self.connection.execute(statement.encode())
        return cursor.fetchone() if cursor.description else None

    def psql(self, command: str) -> str:
        return shlex.join([*self.server.client(self.name), "-c", command])

    def jdbc(self) -> dict[str, object]:
        url = f"jdbc:postgresql://{LOOPBACK}:{self.server.port}/{self.name}"
        return {"connection.url": url, "connection.user": "postgres", "value.converter": "AvroConverter"}


class Bench:
    def __init__(self, stack: ExitStack, folder: Path, options: argparse.Namespace) -> None:
        self.stack, self.folder, self.options = stack, folder, options
        self.servers = [Postgres(folder / name) for name in ("source", "target")]
        for server in self.servers:
            # Neither is part of a copy's work, and both would hit one run by chance.
            server.configure(autovacuum="off", max_wal_size="20GB", checkpoint_timeout="1h")
            started(stack, server)
        self.source = Database(stack, self.servers[0], "shop")
        self.metrics = f"http://{LOOPBACK}:{nodes.free_port()}"
        self.cluster = OneNode(stack, folder, {"metrics.listeners": self.metrics})
        self.columns: Columns = {OURS: {}, THEIRS: {}}
        # The first copy of a node creates internal topics.
        self.source("CREATE TABLE beat (id int PRIMARY KEY, n int); INSERT INTO beat VALUES (1, 0)")
        succeed(lambda: self.cluster.http("connect", "GET", "/connectors"))
        with self.copy("first", self.target("first").url, "beat") as create:
            create()

    def target(self, name: str) -> Database:
        return Database(self.stack, self.servers[1], name)

    def tables(self) -> Iterator[tuple[str, int, int]]:
        """Yields the name, the columns and the rows of a narrow and of a wide table."""
        for width in self.options.columns:
            table, count = f"readings{width}", self.options.rows * 5 // width
            if not self.source(f"SELECT to_regclass('{table}')")[0]:
                values = ", ".join(COLUMNS[at % 5][1].format(at=at) for at in range(width))
                self.source(f"""{definition(table, width)};
                    INSERT INTO {table} SELECT {values} FROM generate_series(1::bigint, {count}) n""")
                self.source(f"VACUUM ANALYZE {table}")
            yield table, width, count

    def cost(self, side: str, case: str, count: int, action: Callable[[], object]) -> None:
        """Notes the CPU of both databases, and of the node or the peer's programs. A peer may use the node too."""
        def meters() -> dict[str, float]:
            return {"source": self.servers[0].cpu_seconds(), "target": self.servers[1].cpu_seconds(),
                    "node": self.cluster.node.cpu_seconds() if side == OURS or "JDBC source" in case else 0,
                    "programs": client_seconds() if side == THEIRS else 0}

        began, before = time.monotonic(), meters()
        action()
        used = {name: (seconds - before[name]) / count * 1e6 for name, seconds in meters().items()}
        self.columns[side] |= {f"{case}: CPU per row, µs": sum(used.values()), f"{case}: s": time.monotonic() - began}
        print(f"{case}, {side}: µs per row:", *(f"{name} {it:.2f}" for name, it in used.items() if it), file=sys.stderr)

    def expect_same(self, target: Database, table: str) -> None:
        digest = f"SELECT count(*), sum(hashtextextended(it::text, 0)) FROM {table} it"
        expect(target(digest) == self.source(digest), f"{target.name} has other rows in {table}")

    def ottla_copy(self, *words: str) -> None:
        run(self.cluster.node.binary(), "copy", *words, "--connect", self.cluster.listeners["connect.listeners"])

    @contextlib.contextmanager
    def copy(self, name: str, target: str, *tables: str) -> Iterator[Callable[[], None]]:
        """Yields what creates the copy and waits for its rows."""
        yield lambda: self.ottla_copy("create", name, self.source.url, target, "--table", ",".join(tables))
        self.ottla_copy("delete", name, "--yes")

    @contextlib.contextmanager
    def subscription(self, target: Database, *tables: str) -> Iterator[Callable[[], None]]:
        chosen = " ".join(f"-t {it}" for it in tables)
        dump = f"{self.servers[0].programs / 'pg_dump'} --schema-only {chosen} {self.source.url}"
        run("sh", "-c", f"{dump} | {shlex.join(target.server.client(target.name))}")
        self.source(f"CREATE PUBLICATION native FOR TABLE {', '.join(tables)}")

        def subscribe() -> None:
            target(f"CREATE SUBSCRIPTION native CONNECTION '{self.source.url}' PUBLICATION native")
            # An idle subscription reports a finished table late; the rows are there in the state before.
            wait(lambda: target("SELECT bool_and(srsubstate IN ('f', 's', 'r')) FROM pg_subscription_rel")[0])

        yield subscribe
        target("DROP SUBSCRIPTION native")
        self.source("DROP PUBLICATION native")

    def connector(self, name: str, config: dict[str, object], count: int) -> None:
        """Runs a connector until it has written so many records."""
        def written() -> float:
            with nodes.HTTP.open(f"{self.metrics}/metrics") as page:
                lines = page.read().decode().splitlines()
            names = ("kafka_connect_sink_task_sink_record_send_total",
                     "kafka_connect_source_task_source_record_write_total")
            return sum(float(it.split()[-1]) for it in lines if it.startswith(names) and f'connector="{name}"' in it)

        self.cluster.connectors("PUT", f"{name}/config", {setting: str(it) for setting, it in config.items()})
        wait(lambda: written() >= count, 0.5)
        # It commits what it has before it is gone.
        self.cluster.connectors("DELETE", name)


def definition(table: str, width: int) -> str:
    columns = ", ".join(f"c{at} {COLUMNS[at % 5][0]}" for at in range(width))
    return f"CREATE TABLE {table} ({columns}, PRIMARY KEY (c0))"


def first_copy(bench: Bench) -> None:
    for table, width, count in bench.tables():
        case, size = f"first copy, {width} columns", f"stored, {width} columns: bytes per row"
        with bench.subscription(target := bench.target(f"native{width}"), table) as subscribe:
            bench.cost(THEIRS, case, count, subscribe)
            bench.expect_same(target, table)
        bench.columns[THEIRS][size] = bench.source(f"SELECT pg_relation_size('{table}')")[0] / count
        with bench.copy(name := f"copy{width}", (target := bench.target(name)).url, table) as create:
            bench.cost(OURS, case, count, create)
            bench.expect_same(target, table)
            segments = bench.cluster.node.folder.glob(f"data/{name}.public.{table}-0/*.log")
            bench.columns[OURS][size] = sum(it.stat().st_size for it in segments) / count


def follow_pgbench(bench: Bench, side: str, target: Database) -> None:
    """Notes the CPU of the replication alone, and times changes of one row on their way to the target."""
    source, options = bench.source, bench.options
    [readers] = source("""SELECT array_agg(pid) FROM pg_stat_activity
        WHERE backend_type IN ('walsender', 'client backend') AND pid <> pg_backend_pid()""")

    def used() -> float:
        seconds = target.server.cpu_seconds() - nodes.cpu_seconds_of(target.connection.info.backend_pid)
        return seconds + sum(map(nodes.cpu_seconds_of, readers)) + (side == OURS) * bench.cluster.node.cpu_seconds()

    def lag() -> float:
        beat = source("UPDATE beat SET n = n + 1 RETURNING n")
        began = time.monotonic()
        wait(lambda: target("SELECT n FROM beat") == beat, POLL_SECONDS)
        return (time.monotonic() - began) * 1000

    lag()
    source("TRUNCATE pgbench_history")
    # A load's connections close.
    time.sleep(2)
    readers = [it for it in readers if Path(f"/proc/{it}").exists()]
    flags = ("-n", "-c", "4", "-R", str(options.rate), "-T", str(options.seconds))
    before, lags = used(), []
    with subprocess.Popen([source.server.programs / "pgbench", *flags, source.url], stdout=subprocess.DEVNULL) as load:
        while load.poll() is None:
            lags.append(lag())
            time.sleep(PROBE_INTERVAL_SECONDS)
    lag()
    seconds, count = used() - before, source("SELECT count(*) FROM pgbench_history")[0] + len(lags)
    bench.columns[side] |= {"pgbench: CPU per transaction, µs": seconds / count * 1e6,
                            "pgbench: median lag, ms": statistics.median(lags), "pgbench: highest lag, ms": max(lags)}
    for table in PGBENCH:
        bench.expect_same(target, table)


def changes(bench: Bench) -> None:
    scale = max(1, bench.options.rows // 500_000)
    run(bench.servers[0].programs / "pgbench", "-i", "-q", "-s", scale, bench.source.url)
    with bench.subscription(target := bench.target("native"), *PGBENCH) as subscribe:
        subscribe()
        follow_pgbench(bench, THEIRS, target)
    with bench.copy("bank", (target := bench.target("bank")).url, *PGBENCH) as create:
        create()
        follow_pgbench(bench, OURS, target)


def analytic_targets(bench: Bench, table: str, width: int, count: int, clickhouse: Chdb) -> None:
    """ClickHouse's own CPU is left out: its stand-in passes the rows through Python."""
    csv, peer, dump = (bench.folder / f"{table}.{it}" for it in ("csv", "parquet", "dump"))
    types = {f"c{at}": COLUMNS[at % 5][0] for at in range(width)}
    names = ", ".join(types)

    def export() -> None:
        run("sh", "-c", bench.source.psql(f"COPY {table} TO STDOUT (FORMAT csv)") + f" > {csv}")
        duckdb.sql(f"COPY (FROM read_csv('{csv}', columns = {types}, header = false)) TO '{peer}'")

    def expect_same(found: Any) -> None:
        unmatched = duckdb.sql(f"FROM '{peer}'").except_(found := found.select(names)).count("*").fetchall()
        expect((unmatched, found.count("*").fetchall()) == ([(0,)], [(count,)]), f"{table} has other rows")

    bench.cost(THEIRS, case := f"into ClickHouse, {width} columns", count, export)
    with bench.copy(f"house{width}", f"clickhouse://default@{LOOPBACK}:{clickhouse.port}/default", table) as create:
        bench.cost(OURS, case, count, create)
    statement = f"INSERT INTO FUNCTION file('{dump}', Parquet) SELECT {names} FROM {table} FINAL"
    nodes.HTTP.open(f"http://{LOOPBACK}:{clickhouse.port}/", statement.encode()).close()
    expect_same(duckdb.read_parquet(str(dump)))

    bench.cost(THEIRS, case := f"into Iceberg, {width} columns", count, export)
    with bench.copy(f"lake{width}", "iceberg", table) as create:
        bench.cost(OURS, case, count, create)
        loaded = bench.cluster.http("iceberg", "GET", f"/v1/namespaces/lake{width}/tables/{table}")
        # Without an endpoint, PyIceberg would ask Amazon for the files.
        expect(loaded["config"]["s3.endpoint"].startswith(f"http://{LOOPBACK}:"), "the catalog names no local store")
        rows = StaticTable.from_metadata(loaded["metadata-location"], loaded["config"]).scan().to_arrow()
        expect_same(duckdb.from_arrow(rows))


def analytics(bench: Bench) -> None:
    clickhouse = started(bench.stack, Chdb(bench.folder / "clickhouse"))
    for table, width, count in bench.tables():
        analytic_targets(bench, table, width, count, clickhouse)


def jdbc_connectors(bench: Bench, table: str, width: int, count: int) -> None:
    """The sink reads what the source has written, so its table proves both."""
    read, file = bench.source.psql(f"COPY {table} TO STDOUT"), bench.folder / f"{table}.tsv"
    bench.cluster.ottla(f"topic create lines{width}")
    produce = f"kcat -P -b {bench.cluster.node.bootstrap} -t lines{width}"
    bench.cost(THEIRS, case := f"JDBC source, {width} columns", count, lambda: run("sh", "-c", f"{read} | {produce}"))
    source = {"connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector", "table.whitelist": table,
              "mode": "incrementing", "incrementing.column.name": "c0", "topic.prefix": "", **bench.source.jdbc()}
    bench.cost(OURS, case, count, lambda: bench.connector(f"read{width}", source, count))

    run("sh", "-c", f"{read} > {file}")
    (loaded := bench.target(f"loaded{width}"))(definition(table, width))
    load = loaded.psql(f"COPY {table} FROM STDIN")
    bench.cost(THEIRS, case := f"JDBC sink, {width} columns", count, lambda: run("sh", "-c", f"{load} < {file}"))
    (target := bench.target(f"sunk{width}"))(definition(table, width))
    sink = {"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "topics": table, **target.jdbc()}
    bench.cost(OURS, case, count, lambda: bench.connector(f"write{width}", sink, count))
    bench.expect_same(target, table)


def jdbc(bench: Bench) -> None:
    for table, width, count in bench.tables():
        jdbc_connectors(bench, table, width, count)


def verify(bench: Bench) -> None:
    for table, width, count in bench.tables():
        with bench.copy(name := f"checked{width}", bench.target(name).url, table) as create:
            create()
            bench.cost(OURS, f"verify, {width} columns", count, functools.partial(bench.ottla_copy, "verify", name))


CASES = {"first": first_copy, "changes": changes, "analytics": analytics, "jdbc": jdbc, "verify": verify}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", nargs="*", choices=CASES, help="by default, all")
    parser.add_argument("--rows", type=int, default=2_000_000, help="of 5 columns; a wider table has as many values")
    parser.add_argument("--columns", type=int, nargs="+", default=[5, 100])
    parser.add_argument("--rate", type=int, default=500, help="pgbench's transactions per second")
    parser.add_argument("--seconds", type=int, default=15, help="of pgbench")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also writes the figures to this file")
    options = parser.parse_args()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ottla-copy-")))
        # PostgreSQL runs as another user.
        folder.chmod(0o755)
        bench = Bench(stack, folder, options)
        for case in options.cases or CASES:
            CASES[case](bench)
    print(results.as_text(bench.columns))
    if options.json:
        options.json.write_text(json.dumps(bench.columns))


if __name__ == "__main__":
    main()
