"""A PostgreSQL server, and connectors on it, for test_postgres.py."""

import json
import os
import pathlib
import subprocess
from collections.abc import Callable
from typing import Any

import beside_debezium

from harness import certificates
from harness.eventually import eventually
from harness.servers import Postgres, output
from harness.waiting import until
from harness.worker import RequestFailed, Worker

CLASS = "io.debezium.connector.postgresql.PostgresConnector"
Settings = dict[str, str]


class Server(Postgres):
    """Every user is trusted, except `certified`, which needs a client certificate."""

    def __init__(self, directory: pathlib.Path, programs: pathlib.Path | None) -> None:
        self.authority = certificates.Authority(directory / "certificates")
        self.locales = directory / "locales"
        self.locales.mkdir()
        # A currency without a fraction.
        output("localedef", "-i", "ja_JP", "-f", "UTF-8", self.locales / "yen")
        super().__init__(directory / "database", programs=programs)
        key = self.authority.sign("server")
        key.chmod(0o600)
        self.hand_over(key)
        self.configure(max_replication_slots=100, max_wal_senders=100, max_connections=200, ssl="on",
                       ssl_cert_file=key, ssl_key_file=key, ssl_ca_file=self.authority.certificate)
        rules = self.directory / "data" / "pg_hba.conf"
        rules.write_text("hostssl all certified 127.0.0.1/32 trust clientcert=verify-ca\n"
                         "host all certified 127.0.0.1/32 reject\n" + rules.read_text())
        self.version = int((self.directory / "data" / "PG_VERSION").read_text())

    def options(self) -> dict[str, Any]:
        return {**super().options(), "env": {**os.environ, "LOCPATH": str(self.locales)}}

    def client(self, database: str) -> list[str]:
        *command, target = super().client(database)
        return [*command, f"{target} sslmode=disable"]


class Connector:
    """Its name is also its slot and its topic prefix."""

    def __init__(self, case: Case, name: str, settings: Settings, worker: Worker) -> None:
        self.case, self.name, self.worker = case, name, worker
        self.settings = {
            "connector.class": CLASS, "name": name, "database.hostname": "127.0.0.1", "database.user": "postgres",
            "database.port": str(case.server.port), "database.dbname": case.name, "plugin.name": "pgoutput",
            "topic.prefix": name, "slot.name": name, "status.update.interval.ms": "300", **settings}

    def request(self, method: str, path: str, body: object = None) -> Any:
        return self.worker.request(method, f"/connectors/{self.name}{path}", body)

    def create(self) -> Connector:
        self.case.connectors.append(self)
        self.request("PUT", "/config", self.settings)
        return self

    def start(self) -> Connector:
        """Creates it, and waits until it streams."""
        self.create().wait_streaming()
        return self

    def slot(self, expression: str) -> str:
        return self.case.sql(f"SELECT {expression} FROM pg_replication_slots WHERE slot_name = '{self.name}'")

    def wait_streaming(self) -> None:
        streaming = "active_pid IN (SELECT pid FROM pg_stat_replication WHERE state IN ('catchup', 'streaming'))"
        until("the connector streams", lambda: self.slot(streaming) == "t" or self.failure())
        self.assert_running()

    def tasks(self) -> list[Settings]:
        try:
            return list(self.request("GET", "/status")["tasks"])
        except RequestFailed:
            return []  # It has no status yet.

    def failure(self) -> str:
        return "".join(task["trace"] for task in self.tasks() if task["state"] == "FAILED")

    def assert_running(self) -> None:
        failure = self.failure()
        assert not failure, failure

    def fails_with(self, text: str) -> None:
        until("the task fails", self.failure)
        assert text in self.failure(), self.failure()

    def stop(self) -> None:
        self.request("PUT", "/stop")
        eventually("tasks", self.tasks, [])
        until("the slot is released", lambda: self.slot("active") != "t")

    def resume(self, changed: Settings | None = None) -> Connector:
        if changed:
            self.settings |= changed
            self.request("PUT", "/config", self.settings)
        self.request("PUT", "/resume")
        return self

    def move_to(self, worker: Worker) -> None:
        """Moves the stopped connector with its offsets, and resumes it."""
        offsets = self.request("GET", "/offsets")
        assert offsets["offsets"]
        self.request("DELETE", "")
        self.worker = worker
        worker.request("POST", "/connectors", {"name": self.name, "config": self.settings, "initial_state": "STOPPED"})
        until("the connector has a status", lambda: self.name in worker.request("GET", "/connectors?expand=status"))
        self.request("PATCH", "/offsets", offsets)
        self.resume().wait_streaming()

    def write_uncaptured(self) -> str:
        """Returns the new end of the WAL."""
        return self.case.sql("BEGIN; CREATE TABLE idle (); DROP TABLE idle; COMMIT; SELECT pg_current_wal_flush_lsn()")

    def store_offset(self) -> Any:
        """Writes WAL that is not captured, and returns the stored offsets once they have passed it."""
        lsn = int(self.case.sql(f"SELECT '{self.write_uncaptured()}'::pg_lsn - '0/0'"))
        until("the offset is stored", lambda: any(it["offset"].get("lsn_slot_limit", 0) >= lsn
                                                  for it in self.request("GET", "/offsets")["offsets"]))
        return self.request("GET", "/offsets")

    def wait_confirmed(self) -> None:
        """Writes WAL that is not captured, and waits until the slot has passed it."""
        lsn = self.write_uncaptured()
        eventually("the WAL is confirmed", lambda: self.slot(f"confirmed_flush_lsn >= '{lsn}'"), "t")

    def records(self, topic: str) -> list[Any]:
        command = ["kcat", "-b", self.worker.bootstrap, "-C", "-t", f"{self.name}.{topic}", "-e", "-q", "-J",
                   "-X", "fetch.wait.max.ms=10"]
        lines = subprocess.run(command, capture_output=True, text=True).stdout.split("\n")
        return [beside_debezium.record(json.loads(line)) for line in lines if line]

    def wait_records(self, topic: str, count: int) -> None:
        eventually(f"records in {topic}", lambda: len(self.records(topic)), count)

    def changes(self, table: str = "t") -> list[Any]:
        return [record["value"]["payload"] for record in self.records(f"public.{table}") if record["value"]]

    def has(self, expected: str, table: str = "t") -> None:
        """Waits for exactly these events, as `r1 c2`: each is an operation and an id."""
        def events() -> str:
            self.assert_running()
            return " ".join(f"{it['op']}{(it['after'] or it['before'])['id']}" for it in self.changes(table))
        eventually(f"events of {table}", events, expected)

    def test(self) -> Settings:
        """The steps of the connection test, each as `outcome: detail`."""
        steps = self.worker.request("PUT", f"/connector-plugins/{CLASS}/config/test", self.settings)["steps"]
        return {step["name"]: f"{step['outcome']}: {step['detail']}" for step in steps}

    def errors(self) -> str:
        """What validation finds, as `setting: error`."""
        configs = self.worker.request("PUT", f"/connector-plugins/{CLASS}/config/validate", self.settings)["configs"]
        return "\n".join(f"{it['value']['name']}: {error}" for it in configs for error in it["value"]["errors"])


class Case:
    """A database of its own, with the table `t` and the row 1."""

    def __init__(self, name: str, server: Server, worker: Callable[[str], Worker]) -> None:
        self.name, self.server, self.worker = name, server, worker
        self.connectors: list[Connector] = []
        server.sql("postgres", f"CREATE DATABASE {name}")
        self.sql("CREATE TABLE t (id int PRIMARY KEY, a varchar(20), b text); INSERT INTO t VALUES (1, 'a', 'b')")

    def sql(self, script: str) -> str:
        return self.server.sql(self.name, script).strip()

    def insert(self, key: int, table: str = "t") -> None:
        self.sql(f"INSERT INTO {table} (id) VALUES ({key})")

    def connector(self, settings: Settings | None = None, suffix: str = "", worker: str = "ottla") -> Connector:
        return Connector(self, self.name + suffix, settings or {}, self.worker(worker))

    def close(self) -> None:
        for connector in self.connectors:
            connector.request("DELETE", "")
