"""A broker, a worker and a MySQL or MariaDB server for test_binlog.py."""

import json
import pathlib
import subprocess
from contextlib import ExitStack
from typing import Any

from harness import nodes
from harness.databases import MariaDb, start_binlog_source
from harness.servers import started
from harness.waiting import until
from harness.worker import Worker, start_broker

FAST = ["--innodb-flush-log-at-trx-commit=0", "--sync-binlog=0", "--performance-schema=0", "--max-allowed-packet=64M"]
Row = dict[str, Any]


class Rig:
    """A broker, a standalone worker, and a database server for each set of options."""

    def __init__(self, name: str, directory: pathlib.Path, stack: ExitStack) -> None:
        self.name, self.directory, self.stack = name, directory, stack
        self.servers: dict[tuple[str, ...], MariaDb] = {}
        self.broker = start_broker(stack, directory)
        settings = {"offset.flush.interval.ms": "100"}
        for part in ("key", "value"):
            settings |= {f"{part}.converter.schemas.enable": "false",
                         f"{part}.converter.replace.null.with.default": "false"}
        self.worker = started(stack, Worker(directory / "worker", self.broker.bootstrap, settings))

    def server(self, options: tuple[str, ...]) -> MariaDb:
        if options not in self.servers:
            directory = self.directory / f"server{len(self.servers)}"
            self.servers[options] = start_binlog_source(self.stack, directory, self.name, [*FAST, *options])
        return self.servers[options]

    def restart_worker(self, binary: str) -> None:
        self.worker.stop()
        self.worker.binary = binary
        self.worker.start()

    def read(self, topic: str) -> list[Row]:
        command = ["kcat", "-b", self.broker.bootstrap, "-C", "-t", topic, "-e", "-q", "-X", "fetch.wait.max.ms=10",
                   "-X", "topic.metadata.propagation.max.ms=0"]
        lines = subprocess.run(command, capture_output=True, check=False).stdout.split(b"\n")
        return [json.loads(line) for line in lines if line]


class Run:
    """One case: a database, and a connector that captures it. Both have the case's name."""

    def __init__(self, rig: Rig, name: str, options: tuple[str, ...]) -> None:
        self.rig, self.name, self.server, self.marks = rig, name, rig.server(options), 0
        self.settings: dict[str, str] = {}
        self.query(f"CREATE DATABASE {name} CHARSET latin1; CREATE TABLE {name}.marks (id int PRIMARY KEY)")

    def query(self, sql: str, charset: str = "utf8mb4", encoding: str = "utf-8") -> str:
        """Runs statements in one session, whose client uses this character set."""
        command = [*self.server.client(charset), "--comments", "--local-infile"]
        result = subprocess.run(command, input=sql.encode(encoding), capture_output=True, check=False)
        assert result.returncode == 0, result.stderr.decode(errors="replace")[-600:]
        return result.stdout.decode()

    def sql(self, sql: str, charset: str = "utf8mb4", encoding: str = "utf-8") -> str:
        return self.query(f"USE {self.name}; {sql}", charset, encoding)

    def config(self, name: str, settings: dict[str, str]) -> dict[str, str]:
        own = {"database.include.list": self.name, "decimal.handling.mode": "string", "tombstones.on.delete": "false",
               "database.server.id": str(nodes.free_port()), "provide.transaction.metadata": "false"}
        return {**self.server.connector(name, self.rig.broker.bootstrap), **own, **settings}

    def put(self, settings: dict[str, str] | None = None) -> None:
        """Creates the connector, or restarts it with more settings."""
        self.settings |= settings or {}
        self.delete()
        config = self.config(self.name, self.settings)
        status, body = self.rig.worker.ask("PUT", f"/connectors/{self.name}/config", config)
        assert status == 201, body

    def start(self, settings: dict[str, str] | None = None) -> None:
        self.put(settings)
        self.sync()

    def stop(self) -> None:
        """Stops the connector once its offset covers all that was written."""
        self.sync()
        self.delete()

    def delete(self) -> None:
        self.rig.worker.ask("DELETE", f"/connectors/{self.name}")

    def trace(self) -> str:
        status, body = self.rig.worker.ask("GET", f"/connectors/{self.name}/status")
        return "".join(it.get("trace", "") for it in body["tasks"] if it["state"] == "FAILED") if status == 200 else ""

    def fails(self, text: str) -> None:
        trace = until("a failure", self.trace)
        assert text in trace, trace

    def sync(self) -> None:
        """Waits until the connector has read all earlier changes."""
        self.marks += 1
        self.sql(f"INSERT INTO marks VALUES ({self.marks})")

        def has_mark() -> bool:
            assert not (trace := self.trace()), trace
            return any(it["after"]["id"] == self.marks for it in self.events("marks"))

        until("the connector", has_mark)

    def wait_for_offset(self, text: str) -> None:
        until("the offset", lambda: text in str(self.rig.worker.ask("GET", f"/connectors/{self.name}/offsets")))

    def events(self, table: str) -> list[Row]:
        return self.rig.read(f"{self.name}.{self.name}.{table}")

    def has(self, table: str, *expected: str) -> None:
        """Checks every event of a table, each given as `op name=value …`."""
        self.sync()
        rows = [(it["op"], it["after"] or it["before"] or {}) for it in self.events(table)]
        found = [" ".join([op, *(f"{name}={value}" for name, value in row.items())]) for op, row in rows]
        assert found == list(expected), f"{table}: {found}"

    def equals_snapshot(self, *tables: str) -> None:
        """Checks that the last event of each row is what a new snapshot reads, in the same column order."""
        self.sync()
        self.marks += 1
        self.sql(f"INSERT INTO marks VALUES ({self.marks})")
        name, listed = f"{self.name}_{self.marks}", ",".join(f"{self.name}.{it}" for it in (*tables, "marks"))
        values = {setting: value for setting, value in self.settings.items() if setting.startswith("event.converting.")}
        config = self.config(name, {"snapshot.mode": "initial_only", "table.include.list": listed, **values})
        self.rig.worker.ask("PUT", f"/connectors/{name}/config", config)
        until("the snapshot", lambda: self.rig.read(f"{name}.{self.name}.marks"))
        self.rig.worker.ask("DELETE", f"/connectors/{name}")
        for table in tables:
            last = {(it["after"] or it["before"])["id"]: it["after"] for it in self.events(table)}
            read = {it["after"]["id"]: it["after"] for it in self.rig.read(f"{name}.{self.name}.{table}")}
            assert read and sorted(read) == sorted(id_ for id_, row in last.items() if row), f"{table}: {list(last)}"
            for id_, row in read.items():
                assert list(row) == list(last[id_]), f"{table}: {list(last[id_])}, snapshot {list(row)}"
                wrong = [f"{it}: {last[id_][it]!r:.200}, snapshot {row[it]!r:.200}"
                         for it in row if row[it] != last[id_][it]]
                assert not wrong, f"{table}, id {id_}: {wrong}"
