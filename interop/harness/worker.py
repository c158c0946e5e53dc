"""Kafka Connect workers, Ottla's and Apache Kafka's, and a client of their REST API."""

import json
import subprocess
import urllib.error
import urllib.request
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from harness import jars, nodes
from harness.local_cluster import start
from harness.nodes import HTTP, NO_HTTP
from harness.servers import LOOPBACK, Server
from harness.waiting import TIMEOUT_SECONDS, Failure, expect, until

Settings = Mapping[str, object]

JSON = "org.apache.kafka.connect.json.JsonConverter"
STRING = "org.apache.kafka.connect.storage.StringConverter"
#: A JVM that starts quickly, but is too slow for a benchmark.
QUICK_JVM = "-Xmx700m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Duser.timezone=UTC -Dfile.encoding=UTF-8"
STOP_SECONDS = 60


class RequestFailed(Failure):
    """The message starts with the HTTP status, if there was a response."""


def strings(config: Settings) -> dict[str, str]:
    return {name: str(value) for name, value in config.items()}


class ConnectApi:
    """The REST API of a worker, and the brokers that it uses."""

    def __init__(self, url: str, bootstrap: str) -> None:
        self.url, self.bootstrap = url, bootstrap

    def ask(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        """Returns the status and the body, parsed if it is JSON. Without a response, these are 0 and the reason."""
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, {"Content-Type": "application/json"}, method=method)
        try:
            with HTTP.open(request, timeout=TIMEOUT_SECONDS) as response:
                status, text = response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            status, text = error.code, error.read().decode()
        except OSError as error:
            return 0, str(error)
        try:
            return status, json.loads(text or "null")
        except ValueError:
            return status, text

    def request(self, method: str, path: str, body: object = None) -> Any:
        """Returns the body of a successful response."""
        status, found = self.ask(method, path, body)
        if not 200 <= status < 300:
            raise RequestFailed(f"{status or 'the worker does not respond:'} {found} ({method} {path})")
        return found

    def is_ready(self) -> bool:
        return self.ask("GET", "/connectors")[0] == 200

    def create(self, name: str, config: Settings) -> None:
        """Creates a connector, or replaces its config."""
        self.request("PUT", f"/connectors/{name}/config", strings(config))

    def status(self, name: str) -> list[dict[str, Any]]:
        """Returns the connector's status, then those of its tasks; nothing while it has no status."""
        try:
            status = self.request("GET", f"/connectors/{name}/status")
        except RequestFailed as error:
            if str(error).startswith("404"):
                return []
            raise
        return [status["connector"], *status["tasks"]]

    def states(self, name: str) -> list[str]:
        return [part["state"] for part in self.status(name)]

    def failure(self, name: str) -> str:
        """Returns the error of a failed connector or task, without stack frames."""
        traces = [part.get("trace", "FAILED") for part in self.status(name) if part["state"] == "FAILED"]
        return "\n".join(line for trace in traces for line in trace.splitlines() if not line.startswith("\t"))

    def wait_running(self, name: str) -> None:
        """Waits until a connector and its only task are running."""

        def is_running() -> bool:
            expect(not (failure := self.failure(name)), f"{name} has failed: {failure}")
            return self.states(name) == ["RUNNING", "RUNNING"]

        until(f"{name} is running", is_running)


class Worker(ConnectApi, Server):
    """A worker process: distributed if it has a `group`, and otherwise standalone, starting with `connectors`.

    `kind` is `ottla` or `apache`. Apache Kafka's worker has its own file connectors, and the `plugins`.
    Standalone workers in the same directory share their offsets.
    """

    def __init__(
        self,
        directory: Path,
        bootstrap: str,
        settings: Settings | None = None,
        *,
        kind: str = "ottla",
        group: str | None = None,
        connectors: Mapping[str, Settings] | None = None,
        plugins: Sequence[Path] = (),
        jvm: str = QUICK_JVM,
    ) -> None:
        assert kind in ("ottla", "apache"), kind
        Server.__init__(self, directory)
        ConnectApi.__init__(self, f"http://{self.address}:{self.port}", bootstrap)
        self.kind, self.group, self.plugins, self.jvm = kind, group, plugins, jvm
        self.settings, self.connectors = settings or {}, connectors or {}
        self.binary = nodes.Ottla.binary()

    def properties(self) -> Settings:
        lines: dict[str, object] = {
            "bootstrap.servers": self.bootstrap, "listeners": self.url, "key.converter": JSON, "value.converter": JSON,
            "offset.flush.interval.ms": 500,
        }
        if self.group:
            lines |= {"group.id": self.group, "offset.storage.partitions": 2, "status.storage.partitions": 2,
                      "scheduled.rebalance.max.delay.ms": 0, "session.timeout.ms": 6000, "heartbeat.interval.ms": 1000,
                      "consumer.session.timeout.ms": 6000}
            for store, suffix in {"config": "configs", "offset": "offsets", "status": "status"}.items():
                lines |= {f"{store}.storage.topic": f"{self.group}-{suffix}", f"{store}.storage.replication.factor": 1}
        else:
            lines["offset.storage.file.filename"] = self.directory / "offsets"
        if self.kind == "apache":
            lines["plugin.discovery"] = "service_load"
        if self.plugins:
            lines["plugin.path"] = self.link_plugins()
        return {**lines, **self.settings}

    def link_plugins(self) -> Path:
        directory = self.directory / "plugins"
        directory.mkdir(exist_ok=True)
        for plugin in self.plugins:
            (directory / plugin.name).unlink(missing_ok=True)
            (directory / plugin.name).symlink_to(plugin.resolve())
        return directory

    def program(self) -> list[object]:
        mode = "distributed" if self.group else "standalone"
        if self.kind == "ottla":
            return [self.binary, f"connect-{mode}"]
        logging = f"-Dlog4j2.configurationFile={nodes.HERE / 'apache' / 'log4j2.properties'}"
        return ["java", *self.jvm.split(), logging, "-cp", f"{apache_worker_libraries()}/*",
                f"org.apache.kafka.connect.cli.Connect{mode.title()}"]

    def command(self) -> list[object]:
        files = [self.directory / "worker.properties"]
        files[0].write_text("".join(f"{name}={value}\n" for name, value in self.properties().items()))
        for name, config in self.connectors.items():
            files.append(self.directory / f"{name}.json")
            files[-1].write_text(json.dumps({"name": name, "config": strings(config)}))
        return [*self.program(), *files]

    def stop(self) -> None:
        """Unlike a third-party server, a worker has to exit on SIGTERM."""
        if self.process and self.process.poll() is None:
            self.process.terminate()
            try:
                # When its two shutdown hooks race, Apache Kafka's worker first waits for Jetty's timeout of 60 s.
                self.process.wait(STOP_SECONDS + (60 if self.kind == "apache" else 0))
            finally:
                self.kill()

    def check(self) -> None:
        """Fails if the process has exited or a task has failed."""
        expect(self.process and self.process.poll() is None, f"the worker has exited, see {self.log}")
        status, connectors = self.ask("GET", "/connectors?expand=status")
        for name, connector in connectors.items() if status == 200 else ():
            for task in connector["status"]["tasks"]:
                expect(task["state"] != "FAILED", f"{self.kind}: {name} failed: {task.get('trace', '')[:1500]}")

    def wait(self, is_done: Callable[[], object], seconds: float = TIMEOUT_SECONDS) -> None:
        """Waits until `is_done()` is true. Fails at once if the worker cannot get there any more."""

        def holds() -> bool:
            if is_done():
                return True
            self.check()
            return False

        until(f"the connectors are done, see {self.log}", holds, seconds)

    def cpu_seconds(self) -> float:
        assert self.process
        return nodes.cpu_seconds_of(self.process.pid)


def apache_worker_libraries() -> Path:
    """Returns the directory with the jars of Apache Kafka's worker and connect-file.

    This release suits the plugins too: Debezium 3.6 needs `common.utils.Sanitizer`, which Kafka 4.4 does not have.
    """
    artifacts = [f"org.apache.kafka:connect-{name}:{nodes.KAFKA_CONNECTORS}" for name in ("runtime", "file")]
    artifacts += [f"org.apache.logging.log4j:log4j-{name}:2.26.1" for name in ("slf4j-impl", "core")]
    return jars.of_project("connect", jars.project_of(*artifacts))


def count_records(bootstrap: str, prefix: str) -> int:
    """Returns the sum of the end offsets of the topic `PREFIX` and the topics `PREFIX.*`. Commits count too."""
    command = [nodes.Ottla.binary(), "kafka-get-offsets", "--bootstrap-server", bootstrap]
    # The command fails while there are no topics.
    listed = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    ends = [line.split(":") for line in listed.splitlines()]
    return sum(int(end) for topic, _, end in ends if topic == prefix or topic.startswith(f"{prefix}."))


def count_committed(bootstrap: str, topic: str) -> int:
    """Returns the number of records that a `read_committed` consumer gets, and 0 while there is no topic."""
    command = [nodes.Ottla.binary(), "record", "read", topic, "--format", "json", "--server", bootstrap]
    return subprocess.run(command, capture_output=True, check=False).stdout.count(b"\n")


def start_broker(stack: ExitStack, directory: Path, settings: Settings | None = None) -> nodes.Ottla:
    """Starts a node for workers to use. It has only the HTTP services that the settings name."""
    node = nodes.Ottla(directory / "node", {**NO_HTTP, "num.partitions": 1, **(settings or {})})
    return start(stack, node, kill=False)


def start_built_in(stack: ExitStack, directory: Path, settings: Settings | None = None) -> ConnectApi:
    """Starts a node with its built-in worker."""
    url = f"http://{LOOPBACK}:{nodes.free_port()}"
    api = ConnectApi(url, start_broker(stack, directory, {"connect.listeners": url, **(settings or {})}).bootstrap)
    until("Kafka Connect is ready, and has no connectors", lambda: api.ask("GET", "/connectors") == (200, []))
    return api
