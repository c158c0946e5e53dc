"""Settings, stores and commands for tiered storage, which the tests and the benchmark share."""

import contextlib
import json
import os
import pathlib
import re
import tempfile
from collections.abc import Sequence

from harness import install, nodes
from harness.local_cluster import Settings, ottla
from harness.servers import Minio
from harness.waiting import succeed

TOPIC = "history"
FAST: Settings = {
    "remote.log.manager.task.interval.ms": 500, "log.retention.check.interval.ms": 500,
    "log.initial.task.delay.ms": 500, "rlmm.config.remote.log.metadata.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 1, "trash.retention.ms": 0,
}
#: What Apache Kafka needs for tiered storage on fewer than three brokers.
WITH_APACHE: Settings = {
    **FAST, "remote.log.storage.system.enable": "true", "remote.log.metadata.manager.listener.name": "PLAINTEXT",
    "rlmm.config.remote.log.metadata.topic.replication.factor": 1, "rlmm.config.remote.log.metadata.topic.min.isr": 1,
}
TIERED = ("remote.storage.enable=true", "segment.bytes=1048576", "local.retention.bytes=1", "file.delete.delay.ms=0")


def start_minio(directory: pathlib.Path, stack: contextlib.ExitStack) -> Minio:
    """Starts MinIO with the bucket `lake`."""
    server = Minio(directory)
    stack.callback(server.stop)
    server.start()
    succeed(lambda: server.request("PUT", "lake"))
    return server


def s3_environment(url: str) -> dict[str, str]:
    """The variables that lead to MinIO at this URL, and past this host's AWS profile."""
    return {
        "AWS_ENDPOINT_URL": url, "AWS_ACCESS_KEY_ID": Minio.KEY, "AWS_SECRET_ACCESS_KEY": Minio.SECRET,
        "AWS_REGION": "us-east-1", "AWS_SHARED_CREDENTIALS_FILE": os.devnull, "AWS_CONFIG_FILE": os.devnull,
    }


def local_storage(directory: pathlib.Path) -> Settings:
    return {**WITH_APACHE, "rsm.config.dir": directory,
            "remote.log.storage.manager.class.name": "org.apache.kafka.server.log.remote.storage.LocalTieredStorage"}


def aiven_storage(directory: pathlib.Path) -> Settings:
    def fetch(libs: pathlib.Path) -> None:
        nodes.maven("-f", nodes.HERE / "apache" / "aiven.xml", "dependency:copy-dependencies",
                    f"-DoutputDirectory={libs}")

    libs, package = install.installed("aiven-tiered-storage", fetch), "io.aiven.kafka.tieredstorage"
    directory.mkdir()
    return {**WITH_APACHE, "remote.log.storage.manager.class.name": f"{package}.RemoteStorageManager",
            "remote.log.storage.manager.class.path": f"{libs}/*", "rsm.config.storage.root": directory,
            "rsm.config.storage.backend.class": f"{package}.storage.filesystem.FileSystemStorage",
            "rsm.config.key.prefix": "cluster/a-", "rsm.config.chunk.size": 300_000}


class Apache(nodes.Apache):
    """With the jar of Apache Kafka's storage tests, which has LocalTieredStorage."""

    options: Sequence[str] = ("-XX:TieredStopAtLevel=1",)

    def command(self) -> list[str]:
        has_fixtures = [int(part) for part in self.version.split(".")] >= [4, 4]
        classifier = "test-fixtures" if has_fixtures else "test"

        def fetch(libs: pathlib.Path) -> None:
            artifact = f"-Dartifact=org.apache.kafka:kafka-storage:{self.version}:jar:{classifier}"
            nodes.maven("dependency:copy", artifact, f"-DoutputDirectory={libs}")

        libs = install.installed(f"apache-kafka-storage-{self.version}-{classifier}", fetch)
        command: list[str] = super().command()
        command[command.index("-cp") + 1] += f":{libs}/*"
        return [command[0], *self.options, *command[1:]]


class ApacheForAiven(Apache):
    """Aiven's plugin 1.0.0 needs ByteBufferInputStream in the package that Kafka 4.4 has moved it from."""

    version = "4.3.1"


def create_topic(servers: str, replicas: str, *configs: str, topic: str = TOPIC) -> None:
    options = [word for config in configs or TIERED for word in ("--config", config)]
    ottla("kafka-topics", "--bootstrap-server", servers, "--create", "--topic", topic,
          "--replica-assignment", replicas, *options)


def offset(servers: str, timestamp: int, topic: str = TOPIC) -> int:
    """Of partition 0; -1 if there is none."""
    line = ottla("kafka-get-offsets", "--bootstrap-server", servers, "--topic-partitions", f"{topic}:0",
                 "--time", timestamp)
    return int(line.strip().rpartition(":")[2] or -1)


def placement(servers: str, topic: str = TOPIC) -> tuple[int, list[int]]:
    """The leader and the in-sync replicas of partition 0."""
    text = ottla("kafka-topics", "--bootstrap-server", servers, "--describe", "--topic", topic)
    found = re.search(r"Leader: (\d+).*Isr: ([\d,]+)", text)
    return (int(found[1]), sorted(int(node) for node in found[2].split(","))) if found else (-1, [])


def start_reassignment(servers: str, replicas: list[int], topic: str = TOPIC) -> None:
    with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
        json.dump({"version": 1, "partitions": [{"topic": topic, "partition": 0, "replicas": replicas}]}, file)
        file.flush()
        ottla("kafka-reassign-partitions", "--bootstrap-server", servers, "--execute",
              "--reassignment-json-file", file.name)
