"""The broker, servers and workers of one test."""

import subprocess
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from harness import jars
from harness.servers import Server, started
from harness.worker import QUICK_JVM, Settings, Worker, start_broker

MONGODB_CONNECTOR = "org.mongodb.kafka:mongo-kafka-connect:2.0.1"


def vendor_plugins() -> list[Path]:
    """Debezium's JDBC sink and MongoDB source, and MongoDB's own connectors."""
    jdbc = jars.of_project("debezium-connector-jdbc", Path(__file__).with_name("plugins.xml").read_text())
    return [jdbc, jars.debezium("mongodb"), jars.plugin(MONGODB_CONNECTOR)]


def send(bootstrap: str, topic: str, pairs: Iterable[tuple[str, str | None]]) -> None:
    """Produces keys and values. An empty value becomes null."""
    text = "".join(f"{key}\x01{value or ''}\x02" for key, value in pairs)
    command = ["kcat", "-P", "-b", bootstrap, "-t", topic, "-K", "\x01", "-D", "\x02", "-Z", "-X", "acks=all"]
    subprocess.run(command, input=text.encode(), check=True)


class Run:
    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self.folder, self.stack = folder, stack
        settings = {"auto.create.topics.enable": "true", "group.min.session.timeout.ms": 1000}
        self.broker = start_broker(stack, folder, settings)
        self.jvm = QUICK_JVM

    def start[S: Server](self, kind: Callable[..., S], *arguments: Any) -> S:
        """Starts a server in a directory that is named after its class."""
        return started(self.stack, kind(self.folder / kind.__name__.lower(), *arguments))

    def worker(
        self, kind: str, name: str, connectors: Mapping[str, Settings], settings: Settings | None = None
    ) -> Worker:
        """Starts a standalone worker. Apache Kafka's has the vendors' connectors."""
        own: dict[str, object] = {"offset.flush.interval.ms": 1000, "consumer.auto.offset.reset": "earliest"}
        if kind == "apache":
            # Not all of these plugins have a manifest for the service loader.
            own["plugin.discovery"] = "only_scan"
        plugins = vendor_plugins() if kind == "apache" else []
        worker = Worker(self.folder / name, self.broker.bootstrap, {**own, **(settings or {})}, kind=kind,
                        connectors=connectors, plugins=plugins, jvm=self.jvm)
        return started(self.stack, worker)
