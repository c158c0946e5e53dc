"""A PostgreSQL server, a broker and Connect workers for postgres_cases.py."""

import json
import pathlib
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from typing import Any

import databases

import cdc
from harness import certificates
from harness import nodes

CLASS = "io.debezium.connector.postgresql.PostgresConnector"
TIMEOUT_SECONDS = 90
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
Settings = dict[str, str]


def wait_for(read: Callable[[], Any], expected: object = True) -> None:
    deadline, pause = time.monotonic() + TIMEOUT_SECONDS, 0.1
    while (found := read()) != expected:
        if time.monotonic() > deadline:
            raise AssertionError(f"got {found!r}, expected {expected!r}")
        time.sleep(pause)
        pause = min(pause * 1.5, 2)


class Server(databases.Postgres):
    """Every user is trusted, except `certified`, which needs a client certificate."""

    def __init__(self, folder: pathlib.Path, programs: str) -> None:
        super().__init__(folder / "database", nodes.free_port())
        self.programs = programs
        self.authority = certificates.Authority(folder / "certificates")
        self.locales = folder / "locales"

    def start(self) -> None:
        self.folder.mkdir(parents=True)
        self.locales.mkdir()
        # A currency without a fraction.
        subprocess.run(["localedef", "-i", "ja_JP", "-f", "UTF-8", self.locales / "yen"], check=True)
        subprocess.run(["chown", "postgres", self.folder], check=True)
        self.run(f"initdb -D {self.folder} -N -A trust -U postgres -E UTF8 --locale=C")
        key = self.authority.sign("server")
        key.chmod(0o600)
        subprocess.run(["chown", "postgres", key], check=True)
        with (self.folder / "postgresql.conf").open("a") as file:
            file.write(f"max_replication_slots=100\nmax_wal_senders=100\nmax_connections=200\nfsync=off\n"
                       f"ssl=on\nssl_cert_file='{key}'\nssl_key_file='{key}'\n"
                       f"ssl_ca_file='{self.authority.certificate}'\n")
        rules = self.folder / "pg_hba.conf"
        rules.write_text("hostssl all certified 127.0.0.1/32 trust clientcert=verify-ca\n"
                         "host all certified 127.0.0.1/32 reject\n" + rules.read_text())
        self.launch()
        self.version = int(self.sql("postgres", "SHOW server_version_num")) // 10000

    def run(self, command: str) -> None:
        script = f"cd / && LOCPATH={self.locales} {self.programs}/{command}"
        subprocess.run(["su", "postgres", "-c", script], check=True, stdout=subprocess.DEVNULL)

    def psql(self, database: str) -> list[str]:
        address = f"host=127.0.0.1 port={self.port} user=postgres dbname={database} sslmode=disable"
        return [f"{self.programs}/psql", "-XqAt", "-v", "ON_ERROR_STOP=1", address]

    def sql(self, database: str, script: str) -> str:
        done = subprocess.run(self.psql(database), input=script, capture_output=True, text=True, cwd=databases.HERE)
        if done.returncode:
            raise RuntimeError(done.stderr)
        return done.stdout.strip()


class Worker:
    def __init__(self, name: str, folder: pathlib.Path, bootstrap: str, command: list[str], more: Settings) -> None:
        self.url, self.bootstrap = f"http://127.0.0.1:{nodes.free_port()}", bootstrap
        converter = "org.apache.kafka.connect.json.JsonConverter"
        settings = {"bootstrap.servers": bootstrap, "listeners": self.url, "offset.flush.interval.ms": "300",
                    "offset.storage.file.filename": str(folder / f"{name}.offsets"),
                    "key.converter": converter, "value.converter": converter, **more}
        file = folder / f"{name}.properties"
        file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        with (folder / f"{name}.log").open("ab") as log:
            self.process = subprocess.Popen([*command, file], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def is_ready(self) -> bool:
        try:
            return self.request("GET", "/connectors") is not None
        except (OSError, RuntimeError):
            return False

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def request(self, method: str, path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, {"Content-Type": "application/json"}, method=method)
        try:
            with HTTP.open(request, timeout=TIMEOUT_SECONDS) as response:
                return json.loads(response.read() or "null")
        except urllib.error.HTTPError as error:
            raise RuntimeError(f"{error.code} {error.read().decode()}") from error


class Connector:
    """Its name is also its slot and its topic prefix."""

    def __init__(self, case: "Case", name: str, settings: Settings, worker: Worker) -> None:
        self.case, self.name, self.worker = case, name, worker
        self.settings = {
            "connector.class": CLASS, "name": name, "database.hostname": "127.0.0.1", "database.user": "postgres",
            "database.port": str(case.server.port), "database.dbname": case.name, "plugin.name": "pgoutput",
            "topic.prefix": name, "slot.name": name, "status.update.interval.ms": "300", **settings}

    def request(self, method: str, path: str, body: object = None) -> Any:
        return self.worker.request(method, f"/connectors/{self.name}{path}", body)

    def create(self) -> "Connector":
        self.case.connectors.append(self)
        self.request("PUT", "/config", self.settings)
        return self

    def start(self) -> "Connector":
        """Creates it, and waits until it streams."""
        self.create().wait_streaming()
        return self

    def slot(self, expression: str) -> str:
        return self.case.sql(f"SELECT {expression} FROM pg_replication_slots WHERE slot_name = '{self.name}'")

    def wait_streaming(self) -> None:
        streaming = "active_pid IN (SELECT pid FROM pg_stat_replication WHERE state IN ('catchup', 'streaming'))"
        wait_for(lambda: self.slot(streaming) == "t" or bool(self.failure()))
        self.assert_running()

    def tasks(self) -> list[Settings]:
        try:
            return list(self.request("GET", "/status")["tasks"])
        except RuntimeError:
            return []  # It has no status yet.

    def failure(self) -> str:
        return "".join(task["trace"] for task in self.tasks() if task["state"] == "FAILED")

    def assert_running(self) -> None:
        failure = self.failure()
        assert not failure, failure

    def fails_with(self, text: str) -> None:
        wait_for(lambda: bool(self.failure()))
        assert text in self.failure(), self.failure()

    def stop(self) -> None:
        self.request("PUT", "/stop")
        wait_for(self.tasks, [])
        wait_for(lambda: self.slot("active") != "t")

    def resume(self, changed: Settings | None = None) -> "Connector":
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
        wait_for(lambda: self.name in worker.request("GET", "/connectors?expand=status"))
        self.request("PATCH", "/offsets", offsets)
        self.resume().wait_streaming()

    def wait_confirmed(self) -> None:
        """Writes WAL that is not captured, and waits until the slot has passed it."""
        lsn = self.case.sql("BEGIN; CREATE TABLE idle (); DROP TABLE idle; COMMIT; SELECT pg_current_wal_flush_lsn()")
        wait_for(lambda: self.slot(f"confirmed_flush_lsn >= '{lsn}'"), "t")

    def records(self, topic: str) -> list[Any]:
        command = ["kcat", "-b", self.worker.bootstrap, "-C", "-t", f"{self.name}.{topic}", "-e", "-q", "-J",
                   "-X", "fetch.wait.max.ms=10"]
        lines = subprocess.run(command, capture_output=True, text=True).stdout.split("\n")
        return [cdc.record(json.loads(line)) for line in lines if line]

    def wait_records(self, topic: str, count: int) -> None:
        wait_for(lambda: len(self.records(topic)), count)

    def changes(self, table: str = "t") -> list[Any]:
        return [record["value"]["payload"] for record in self.records(f"public.{table}") if record["value"]]

    def has(self, expected: str, table: str = "t") -> None:
        """Waits for exactly these events, as `r1 c2`: each is an operation and an id."""
        def events() -> str:
            self.assert_running()
            return " ".join(f"{it['op']}{(it['after'] or it['before'])['id']}" for it in self.changes(table))
        wait_for(events, expected)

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

    def __init__(self, name: str, server: Server, workers: dict[str, Worker]) -> None:
        self.name, self.server, self.workers = name, server, workers
        self.connectors: list[Connector] = []
        server.sql("postgres", f"CREATE DATABASE {name}")
        self.sql("CREATE TABLE t (id int PRIMARY KEY, a varchar(20), b text); INSERT INTO t VALUES (1, 'a', 'b')")

    def sql(self, script: str) -> str:
        return self.server.sql(self.name, script)

    def insert(self, key: int, table: str = "t") -> None:
        self.sql(f"INSERT INTO {table} (id) VALUES ({key})")

    def connector(self, settings: Settings | None = None, suffix: str = "", worker: str = "ottla") -> Connector:
        return Connector(self, self.name + suffix, settings or {}, self.workers[worker])

    def close(self) -> None:
        for connector in self.connectors:
            connector.request("DELETE", "")
