"""Small Ottla clusters on loopback for the two ends of a mirror link, and the commands and clients that use them."""

import base64
import contextlib
import http.server
import json
import shlex
import threading
import time
import urllib.request
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition

from harness import nodes
from harness.local_cluster import LocalCluster, OttlaBuild, WithFlags, ottla, start
from harness.servers import output
from harness.waiting import TIMEOUT_SECONDS, expect, succeed

SMALL = {
    "offsets.topic.num.partitions": 2,
    "transaction.state.log.num.partitions": 2,
    "share.coordinator.state.topic.num.partitions": 2,
    "share.coordinator.state.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1,
}
AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}


class Side:
    """A cluster as one user sees it. Calling it runs an `ottla` command there. The link is always named `dr`."""

    def __init__(self, members: Sequence[OttlaBuild], login: Path | None = None) -> None:
        self.nodes, self.login = members, login
        self.bootstrap = ",".join(node.bootstrap for node in members)

    def __call__(self, line: str) -> str:
        server, config = ("--server", "--config")
        if line.startswith("kafka-"):
            server, config = ("--bootstrap-server", "--command-config")
        options = [server, self.bootstrap, *([config, self.login] if self.login else [])]
        command = shlex.join(map(str, [self.nodes[0].program or OttlaBuild.binary(), *shlex.split(line), *options]))
        # Warnings are part of a plan.
        redirect = "" if "--format json" in line else "2>&1"
        return output("sh", "-c", f"exec {command} {redirect}", cwd=self.nodes[0].folder.parent.parent)

    def as_user(self, login: Path) -> Side:
        """Combines a user's credentials with this cluster's CA."""
        assert self.login
        credentials = [line for line in login.read_text().splitlines() if line.startswith("sasl.")]
        file = self.nodes[0].folder / login.name
        file.write_text("\n".join([self.login.read_text(), *credentials]))
        return Side(self.nodes, file)

    @property
    def as_source(self) -> str:
        return f"--from {self.bootstrap}" + (f" --from-config {self.login}" if self.login else "")

    def json(self, line: str) -> Any:
        return json.loads(self(f"{line} --format json"))

    def status(self) -> Any:
        return self.json("mirror status dr")

    def follow(self, source: Side, options: str = "") -> None:
        self(f"mirror create dr {source.as_source} {options}")
        self.catch_up()

    def catch_up(self) -> None:
        """Waits for a report without lag that is newer than this call."""
        now_ms = time.time() * 1000

        def check() -> None:
            status = self.status()
            is_new = (status["contact_ms"] or 0) > now_ms
            expect(is_new and not status["lag_records"] and not status["problems"], f"not caught up: {status}")

        succeed(check)

    def pause(self) -> None:
        self("mirror pause dr")
        succeed(lambda: expect(self.status()["phase"] == "paused", "the link is not paused"))

    def restart(self) -> None:
        for node in self.nodes:
            node.stop()
            node.start().wait_ready()

    def values(self, topic: str) -> list[str]:
        lines = self(f"record read {topic} --from beginning --format json").splitlines()
        return [json.loads(line)["value"] for line in lines]

    def replicas(self, topic: str) -> int | None:
        return next((row["replicas"] for row in self.json("topic") if row["topic"] == topic), None)

    def setting(self, resource: str, name: str) -> str:
        return self(f"config get {resource} {name}").strip()

    def acls(self) -> str:
        return self("kafka-acls --list")

    def transactional_producer(self) -> Producer:
        producer = Producer({"bootstrap.servers": self.bootstrap, "transactional.id": "pipeline"})
        producer.init_transactions(TIMEOUT_SECONDS)
        return producer

    def consumer(self, group: str) -> contextlib.closing[Consumer]:
        return contextlib.closing(Consumer({"bootstrap.servers": self.bootstrap, "group.id": group}))

    def commit(self, group: str, topic: str, offset: int) -> None:
        self(f"kafka-consumer-groups --group {group} --topic {topic} --reset-offsets --to-offset {offset} --execute")

    def committed(self, group: str, topic: str) -> int:
        """Returns 0 for a group without an offset."""
        with self.consumer(group) as consumer:
            return max(int(consumer.committed([TopicPartition(topic, 0)], TIMEOUT_SECONDS)[0].offset), 0)

    def url(self, service: str) -> str:
        return str(self.nodes[0].settings[f"{service}.listeners"])

    def http(self, service: str, method: str, path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        headers = {"Content-Type": "application/json"}
        request = urllib.request.Request(self.url(service) + path, data, headers, method=method)
        with nodes.HTTP.open(request, timeout=TIMEOUT_SECONDS) as response:
            return json.load(response)

    def sql(self, script: str) -> list[Any]:
        lines = ottla("sql", self.url("ksql"), "--dialect", "ksql", "--output", "json", "-e", script).splitlines()
        return [json.loads(line) for line in lines]


class Clusters:
    def __init__(self, directory: Path, stack: contextlib.ExitStack) -> None:
        self.directory, self.stack = directory, stack

    def start(
        self, name: str, size: int = 1, settings: Mapping[str, object] | None = None, program: str | None = None
    ) -> Side:
        """Starts a cluster with an authorizer, in which the anonymous user is a super user."""
        own = {**SMALL, **AUTHORIZER, "offsets.topic.replication.factor": size, **(settings or {})}
        cluster = LocalCluster(OttlaBuild, self.directory / name, size, own)
        for node in cluster.nodes:
            node.cluster_id, node.program = cluster_id(name), program
        return Side(self.stack.enter_context(cluster).nodes)

    def pair(self, *services: str, settings: Mapping[str, object] | None = None) -> tuple[Side, Side]:
        """Starts two single nodes with these HTTP services."""

        def side(name: str) -> Side:
            listeners = {f"{service}.listeners": f"http://127.0.0.1:{nodes.free_port()}" for service in services}
            return self.start(name, settings={**listeners, **(settings or {})})

        return side("a"), side("b")

    def secure(self, name: str) -> Side:
        folder = self.directory / name / "node1"
        settings = {**nodes.NO_HTTP, **SMALL, "log.dirs": folder / "data"}
        node = WithFlags(folder, "--secure", *(f"--override={key}={value}" for key, value in settings.items()))
        node.cluster_id = cluster_id(name)
        side = Side([start(self.stack, node)], node.folder / "data" / "client.properties")
        succeed(lambda: side("topic"))
        return side


def cluster_id(name: str) -> str:
    return base64.urlsafe_b64encode(name.ljust(16).encode()).decode().rstrip("=")


@contextlib.contextmanager
def receiver() -> Iterator[tuple[str, list[str]]]:
    """Yields a URL, and the bodies that are posted to it."""
    bodies: list[str] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            bodies.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/", bodies
        finally:
            server.shutdown()
