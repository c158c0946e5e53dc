"""The broker, and a standalone Kafka Connect worker for each product."""

import json
import pathlib
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from confluent_kafka.admin import AdminClient

import cdc
from harness import nodes

#: Only a failure takes this long, so it can be generous for a loaded host.
TIMEOUT_SECONDS = 120
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
LOGGING = """appender.out.type=Console
appender.out.name=OUT
appender.out.layout.type=PatternLayout
appender.out.layout.pattern=[%d] %p %m (%c)%n
rootLogger.level=WARN
rootLogger.appenderRef.out.ref=OUT
"""


class RequestFailed(Exception):
    pass


def wait_for(is_done: Callable[[], object], seconds: float = TIMEOUT_SECONDS) -> bool:
    deadline, pause = time.monotonic() + seconds, 0.02
    while not is_done():
        if time.monotonic() > deadline:
            return False
        time.sleep(pause)
        pause = min(pause * 1.3, 0.3)
    return True


class Broker:
    def __init__(self, directory: pathlib.Path) -> None:
        services = ("metrics", "schema.registry", "rest.proxy", "console", "connect")
        settings = {f"{name}.listeners": "" for name in services}
        settings |= {"num.partitions": "1", "offsets.topic.num.partitions": "1"}
        self.node = nodes.Ottla(directory / "broker", settings)
        self.bootstrap = self.node.bootstrap

    def start(self) -> None:
        self.node.start().wait_ready(TIMEOUT_SECONDS)
        client = {"bootstrap.servers": self.bootstrap, "log_level": 0}
        self.admin = AdminClient(client)
        self.consumer = Consumer({**client, "group.id": "reader", "enable.auto.commit": False,
                                  "enable.partition.eof": True, "fetch.wait.max.ms": 10})

    def stop(self) -> None:
        if hasattr(self, "consumer"):
            self.consumer.close()
        self.node.stop(kill=True)

    def topics(self, text: str) -> list[str]:
        return sorted(name for name in self.consumer.list_topics(timeout=TIMEOUT_SECONDS).topics if text in name)

    def read(self, topics: list[str]) -> dict[str, list[Any]]:
        """All messages that the topics have now."""
        found: dict[str, list[Any]] = {topic: [] for topic in topics}
        unfinished = set(topics)
        self.consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING) for topic in topics])
        while unfinished:
            message = self.consumer.poll(TIMEOUT_SECONDS)
            if message is None:
                raise TimeoutError(f"cannot read {unfinished}")
            error, topic = message.error(), str(message.topic())
            if error is None:
                found[topic].append(message)
            elif error.code() == KafkaError._PARTITION_EOF:
                unfinished.discard(topic)
        self.consumer.unassign()
        return found

    def delete(self, text: str) -> None:
        if topics := self.topics(text):
            for deleted in self.admin.delete_topics(topics).values():
                deleted.result()


class Worker:
    """Starts with the first request, so that a run with cached results needs no JVM."""

    def __init__(self, product: str, database: str, directory: pathlib.Path, bootstrap: str) -> None:
        self.product, self.database, self.directory, self.bootstrap = product, database, directory, bootstrap
        self.url = f"http://127.0.0.1:{nodes.free_port()}"
        self.log = directory / f"{product}.log"
        self.process: subprocess.Popen[bytes] | None = None

    def command(self, settings: dict[str, str]) -> list[str]:
        if self.product == "ottla":
            return [nodes.Ottla.binary(), "connect-standalone"]
        settings |= {"plugin.path": str(self.directory / "plugins"), "plugin.discovery": "service_load",
                     "producer.retry.backoff.ms": "10"}
        (self.directory / "plugins").mkdir(exist_ok=True)
        (self.directory / "plugins" / "debezium").unlink(missing_ok=True)
        (self.directory / "plugins" / "debezium").symlink_to(cdc.plugin(self.database).resolve())
        (self.directory / "log4j2.properties").write_text(LOGGING)
        return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xms256m", "-Xmx512m", "-Duser.timezone=UTC",
                "-Dfile.encoding=UTF-8", f"-Dlog4j2.configurationFile={self.directory / 'log4j2.properties'}",
                "-cp", f"{nodes.apache_libs()}/*", "org.apache.kafka.connect.cli.ConnectStandalone"]

    def start(self) -> None:
        if self.process and self.process.poll() is None:
            return
        settings = {"bootstrap.servers": self.bootstrap, "listeners": self.url, "offset.flush.interval.ms": "300",
                    "offset.storage.file.filename": str(self.directory / f"{self.product}.offsets")}
        for part in ("key", "value"):
            settings[f"{part}.converter"] = "org.apache.kafka.connect.json.JsonConverter"
            settings[f"{part}.converter.replace.null.with.default"] = "false"
        command, file = self.command(settings), self.directory / f"{self.product}.properties"
        file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        with self.log.open("ab") as log:
            process = subprocess.Popen([*command, file], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.process = process
        if not wait_for(lambda: process.poll() is not None or self.is_ready()) or process.poll() is not None:
            raise RuntimeError(f"the worker does not start:\n{self.log.read_text(errors='replace')[-2000:]}")

    def is_ready(self) -> bool:
        try:
            return self.request("GET", "/connectors") is not None
        except RequestFailed:
            return False

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def request(self, method: str, path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, {"Content-Type": "application/json"}, method=method)
        try:
            with HTTP.open(request, timeout=TIMEOUT_SECONDS) as response:
                return json.loads(response.read() or "null")
        except urllib.error.HTTPError as error:
            raise RequestFailed(f"{error.code} {error.read().decode()}") from error
        except OSError as error:
            raise RequestFailed(f"the worker does not respond: {error}") from error

    def create(self, name: str, config: dict[str, str]) -> None:
        self.start()
        self.request("PUT", f"/connectors/{name}/config", config)

    def delete(self, name: str) -> None:
        if self.is_ready() and name in self.request("GET", "/connectors"):
            self.request("DELETE", f"/connectors/{name}")

    def status(self, name: str) -> list[dict[str, str]]:
        """The connector's status, then those of its tasks."""
        try:
            status = self.request("GET", f"/connectors/{name}/status")
        except RequestFailed as error:
            if str(error).startswith("404"):
                return []
            raise
        return [status["connector"], *status["tasks"]]

    def failure(self, name: str) -> str:
        """The error of a failed connector or task, without stack frames."""
        traces = [part.get("trace", "FAILED") for part in self.status(name) if part["state"] == "FAILED"]
        return "\n".join(line for trace in traces for line in trace.splitlines() if not line.startswith("\t"))
