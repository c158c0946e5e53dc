"""Changes of a database: Ottla beside Debezium on Apache Kafka's worker.

Both read the same table of PostgreSQL, one after the other, and write to the same broker: first the rows that are there,
then rows that are inserted in large transactions, then single ones. Processor time and memory are those of the worker.
"""

import contextlib
import json
import pathlib
import subprocess
import sys
import tempfile
import time

from harness import jars, servers
from harness.databases import PostgresSource
from harness.worker import Worker, count_records, start_broker


class DurablePostgres(PostgresSource):
    def command(self):
        return [*super().command(), "-c", "fsync=on"]


def resident_mib(worker):
    """What the worker's process has in memory."""
    lines = pathlib.Path(f"/proc/{worker.process.pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) / 1024 for line in lines if line.startswith("VmRSS:"))


def until(bootstrap, topic, count):
    """Waits until a topic has so many records."""
    while count_records(bootstrap, topic) < count:
        time.sleep(0.1)


def insert(database, rows):
    database.query(f"INSERT INTO orders (name, price) SELECT 'order ' || n, n / 100.0 FROM generate_series(1, {rows}) n")


def delays(database, bootstrap, topic, count):
    """How long after its commit a consumer has each record, in milliseconds, sorted."""
    consumer = subprocess.Popen(["kcat", "-b", bootstrap, "-C", "-t", topic, "-o", "end", "-u", "-q", "-X", "fetch.wait.max.ms=100"],
                                stdout=subprocess.PIPE, text=True)
    try:
        time.sleep(3)
        found = []
        for _ in range(count):
            database.query("INSERT INTO orders (name, price) VALUES ('single', 1)")
            change = json.loads(consumer.stdout.readline())
            found.append(time.time() * 1000 - change["source"]["ts_us"] / 1000)
        return sorted(found)
    finally:
        consumer.kill()
        consumer.wait()


def follow(worker, database, bootstrap, there, rows, singles):
    """The figures of one worker. The table has `there` rows at the start, `rows` are inserted, then single ones."""
    topic = f"{next(iter(worker.connectors))}.public.orders"
    worker.launch()
    try:
        # What a worker does before its first record is another figure.
        began = time.time()
        until(bootstrap, topic, 1)
        started, before, at, since = time.time() - began, worker.cpu_seconds(), count_records(bootstrap, topic), time.time()
        until(bootstrap, topic, there)
        read, seconds, cpu = there - at, time.time() - since, worker.cpu_seconds() - before
        figures = {"start to first record, s": started, "existing rows: worker CPU per record, µs": cpu * 1e6 / read,
                   "existing rows: records/s": read / seconds}
        # The replication begins after the last row, and Java compiles its code for it.
        insert(database, rows // 10)
        until(bootstrap, topic, there + rows // 10)
        before, since = worker.cpu_seconds(), time.time()
        for _ in range(10):
            insert(database, rows // 10)
        until(bootstrap, topic, there + rows // 10 + rows)
        seconds, cpu = time.time() - since, worker.cpu_seconds() - before
        late = delays(database, bootstrap, topic, singles)
        return figures | {
            "changes: worker CPU per record, µs": cpu * 1e6 / rows, "changes: records/s": rows / seconds,
            "commit to consumer: p50, ms": late[len(late) // 2], "commit to consumer: p90, ms": late[len(late) * 9 // 10],
            "resident, MiB": resident_mib(worker)}
    finally:
        worker.stop()


def measure(quick, only=None):
    """The columns of the table."""
    rows = 50_000 if quick else 500_000
    workers = {"Ottla": ("ours", "ottla", []), "Debezium": ("theirs", "apache", [jars.debezium("postgres")])}
    with tempfile.TemporaryDirectory() as temporary, contextlib.ExitStack() as stack:
        folder = pathlib.Path(temporary)
        # PostgreSQL runs as another user.
        folder.chmod(0o755)
        database, ottla = servers.started(stack, DurablePostgres(folder / "database")), start_broker(stack, folder)
        columns = {}
        for name, (prefix, kind, plugins) in workers.items():
            if only and only != kind:
                continue
            print(f"measuring {name} ...", file=sys.stderr)
            database.query("DROP TABLE IF EXISTS orders; "
                           "CREATE TABLE orders (id serial PRIMARY KEY, name text, price numeric(9,2), at timestamptz DEFAULT now())")
            insert(database, rows)
            settings = database.connector(prefix, ottla.bootstrap) | {"provide.transaction.metadata": "false"}
            worker = Worker(folder / prefix, ottla.bootstrap, {"value.converter.schemas.enable": "false"}, kind=kind,
                            connectors={prefix: settings}, plugins=plugins, jvm="-Xmx512m")
            columns[name] = follow(worker, database, ottla.bootstrap, rows, rows, 10 if quick else 30)
        return columns
