"""Runs the cases of binlog_cases.py: the MySQL and MariaDB sources against real servers.

binlog.py mariadb|mysql [CASE ...] [--previous BINARY]

With --previous, that build of Ottla also writes offsets and schema histories, which this one must resume from.
"""

import argparse
import json
import pathlib
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
import binlog_cases  # noqa: E402
import databases  # noqa: E402

from harness import nodes  # noqa: E402

HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
FAST = ["--innodb-flush-log-at-trx-commit=0", "--sync-binlog=0", "--performance-schema=0", "--max-allowed-packet=64M"]
Row = dict[str, Any]


def wait_for(what: str, probe: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + 90
    while not (found := probe()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.1)
    return found


class Rig:
    """A broker, a standalone worker and a database server."""

    def __init__(self, name: str, previous: str | None) -> None:
        self.name, self.previous = name, previous
        self.folder = nodes.fresh(nodes.CACHE / "cdc" / "run" / f"binlog-{name}")
        self.folder.mkdir(parents=True)
        services = {f"{it}.listeners": "" for it in ("metrics", "schema.registry", "rest.proxy", "console", "connect")}
        self.broker = nodes.Ottla(self.folder / "broker", {"num.partitions": 1, **services})
        self.url = f"http://127.0.0.1:{nodes.free_port()}"
        self.worker: subprocess.Popen[bytes] | None = None
        self.server: Any = None
        self.options: tuple[str, ...] | None = None

    def use_server(self, options: tuple[str, ...]) -> None:
        if options != self.options:
            if self.server:
                self.server.stop()
            self.options, port = options, nodes.free_port()
            self.server = databases.KINDS[self.name](self.folder / f"database-{port}", port)
            command = self.server.command
            self.server.options = options
            self.server.command = lambda: [*command(), *FAST, *options]
            self.server.start()

    def start_worker(self, binary: str) -> None:
        self.stop_worker()
        settings = {"bootstrap.servers": self.broker.bootstrap, "listeners": self.url,
                    "offset.flush.interval.ms": "100", "offset.storage.file.filename": str(self.folder / "offsets")}
        for part in ("key", "value"):
            settings |= {f"{part}.converter": "org.apache.kafka.connect.json.JsonConverter",
                         f"{part}.converter.schemas.enable": "false",
                         f"{part}.converter.replace.null.with.default": "false"}
        file = self.folder / "worker.properties"
        file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        with (self.folder / "worker.log").open("ab") as log:
            self.worker = subprocess.Popen([binary, "connect-standalone", file], stdout=log, stderr=log)
        wait_for("the worker", lambda: self.request("GET", "/connectors")[0] == 200)

    def stop_worker(self) -> None:
        if self.worker:
            self.worker.terminate()
            self.worker.wait(60)

    def request(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, {"Content-Type": "application/json"}, method=method)
        try:
            with HTTP.open(request, timeout=60) as response:
                return response.status, json.loads(response.read() or "null")
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()
        except OSError as error:
            return 0, str(error)

    def read(self, topic: str) -> list[Row]:
        command = ["kcat", "-b", self.broker.bootstrap, "-C", "-t", topic, "-e", "-q", "-X", "fetch.wait.max.ms=10",
                   "-X", "topic.metadata.propagation.max.ms=0"]
        lines = subprocess.run(command, capture_output=True, check=False).stdout.split(b"\n")
        return [json.loads(line) for line in lines if line]


class Run:
    """One case: a database, and a connector that captures it. Both have the case's name."""

    def __init__(self, rig: Rig, name: str) -> None:
        self.rig, self.name, self.marks = rig, name, 0
        self.settings: dict[str, str] = {}
        self.query(f"CREATE DATABASE {name} CHARSET latin1; CREATE TABLE {name}.marks (id int PRIMARY KEY)")

    def query(self, sql: str, charset: str = "utf8mb4", encoding: str = "utf-8") -> str:
        """Runs statements in one session, whose client uses this character set."""
        server = self.rig.server
        command = [*server.shell, "-h", "127.0.0.1", "-P", str(server.port), "-u", "root", "--comments", "-N",
                   "--local-infile", f"--default-character-set={charset}"]
        result = subprocess.run(command, input=sql.encode(encoding), capture_output=True, check=False)
        assert result.returncode == 0, result.stderr.decode(errors="replace")[-600:]
        return result.stdout.decode()

    def sql(self, sql: str, charset: str = "utf8mb4", encoding: str = "utf-8") -> str:
        return self.query(f"USE {self.name}; {sql}", charset, encoding)

    def config(self, name: str, settings: dict[str, str]) -> dict[str, str]:
        own = {"database.include.list": self.name, "decimal.handling.mode": "string", "tombstones.on.delete": "false",
               "database.server.id": str(nodes.free_port()), "provide.transaction.metadata": "false"}
        return {**self.rig.server.connector(name, self.rig.broker.bootstrap), **own, **settings}

    def put(self, settings: dict[str, str] | None = None) -> None:
        """Creates the connector, or restarts it with more settings."""
        self.settings |= settings or {}
        self.delete()
        status, body = self.rig.request("PUT", f"/connectors/{self.name}/config", self.config(self.name, self.settings))
        assert status == 201, body

    def start(self, settings: dict[str, str] | None = None) -> None:
        self.put(settings)
        self.sync()

    def stop(self) -> None:
        """Stops the connector once its offset covers all that was written."""
        self.sync()
        self.delete()

    def delete(self) -> None:
        self.rig.request("DELETE", f"/connectors/{self.name}")

    def trace(self) -> str:
        status, body = self.rig.request("GET", f"/connectors/{self.name}/status")
        return "".join(it.get("trace", "") for it in body["tasks"] if it["state"] == "FAILED") if status == 200 else ""

    def fails(self, text: str) -> None:
        trace = wait_for("a failure", self.trace)
        assert text in trace, trace

    def sync(self) -> None:
        """Waits until the connector has read all earlier changes."""
        self.marks += 1
        self.sql(f"INSERT INTO marks VALUES ({self.marks})")

        def has_mark() -> bool:
            assert not (trace := self.trace()), trace
            return any(it["after"]["id"] == self.marks for it in self.events("marks"))

        wait_for("the connector", has_mark)

    def wait_for_offset(self, text: str) -> None:
        wait_for("the offset", lambda: text in str(self.rig.request("GET", f"/connectors/{self.name}/offsets")))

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
        config = self.config(name, {"snapshot.mode": "initial_only", "table.include.list": listed})
        self.rig.request("PUT", f"/connectors/{name}/config", config)
        wait_for("the snapshot", lambda: self.rig.read(f"{name}.{self.name}.marks"))
        self.rig.request("DELETE", f"/connectors/{name}")
        for table in tables:
            last = {(it["after"] or it["before"])["id"]: it["after"] for it in self.events(table)}
            read = {it["after"]["id"]: it["after"] for it in self.rig.read(f"{name}.{self.name}.{table}")}
            assert read and sorted(read) == sorted(id_ for id_, row in last.items() if row), f"{table}: {list(last)}"
            for id_, row in read.items():
                assert list(row) == list(last[id_]), f"{table}: {list(last[id_])}, snapshot {list(row)}"
                wrong = [f"{it}: {last[id_][it]!r:.200}, snapshot {row[it]!r:.200}"
                         for it in row if row[it] != last[id_][it]]
                assert not wrong, f"{table}, id {id_}: {wrong}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("database", choices=["mariadb", "mysql"])
    parser.add_argument("cases", nargs="*")
    parser.add_argument("--previous")
    arguments = parser.parse_args()
    rig, failures = Rig(arguments.database, arguments.previous), 0
    cases = [it for it in binlog_cases.CASES if it.only in (None, rig.name) and (rig.previous or not it.is_upgrade)]
    cases = [it for it in cases if it.run.__name__ in arguments.cases or not arguments.cases]
    try:
        rig.broker.start().wait_ready()
        rig.start_worker(nodes.Ottla.binary())
        for case in sorted(cases, key=lambda it: it.options):
            rig.use_server(case.options)
            run = Run(rig, case.run.__name__)
            try:
                case.run(run)
                print(f"{rig.name}: {run.name}: ok", flush=True)
            except AssertionError as error:
                failures += 1
                print(f"{rig.name}: {run.name}: FAILED: {str(error)[:1500]}", flush=True)
            run.delete()
    finally:
        rig.stop_worker()
        for part in (rig.server, rig.broker):
            if part:
                part.stop()
    return int(failures > 0 or not cases)


if __name__ == "__main__":
    sys.exit(main())
