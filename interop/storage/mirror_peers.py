"""The peers of mirroring, on loopback: a broker of Apache Kafka 2 or 3 with its ZooKeeper, and MirrorMaker 2."""

import pathlib
import subprocess

from harness import install, nodes
from harness.waiting import expect, until

SMALL_JVM = ["-Xmx400m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]


def jars(artifact: str, version: str) -> list[pathlib.Path]:
    """One of Apache Kafka's artifacts, with its dependencies."""

    def fetch(folder: pathlib.Path) -> None:
        pom = nodes.HERE / "apache" / "artifact-pom.xml"
        coordinates = [f"-Dkafka.artifact={artifact}", f"-Dkafka.version={version}"]
        goal = ["dependency:copy-dependencies", f"-DoutputDirectory={folder}"]
        nodes.maven("-f", str(pom), *coordinates, *goal)

    return sorted(install.installed(f"apache-{artifact}-{version}", fetch).glob("*.jar"))


def broker_jars(version: str) -> list[pathlib.Path]:
    if not version.startswith("2.1."):
        return jars("kafka_2.13", version)
    # Its own ZooKeeper client cannot resolve addresses on Java 17.
    zookeeper = [jar for jar in broker_jars("2.8.2") if jar.name.startswith("zookeeper")]
    return [*zookeeper, *jars("kafka_2.12", version)]


def java(classpath: list[pathlib.Path]) -> list[str]:
    return ["java", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", ":".join(map(str, classpath))]


def mirror_maker(file: pathlib.Path, *options: str) -> list[str]:
    main = "org.apache.kafka.connect.mirror.MirrorMaker"
    return [*java(jars("connect-mirror", nodes.KAFKA_CONNECTORS)), *options, main, str(file)]


class ZooKeeperBroker(nodes.Node):
    """ZooKeeper listens on the port that a KRaft node has for its controller."""

    name = "Apache Kafka with ZooKeeper"

    def __init__(self, folder: pathlib.Path, version: str, settings: dict[str, str] | None = None) -> None:
        super().__init__(folder)
        self.java = [
            *java(broker_jars(version)),
            *SMALL_JVM,
            "-Dorg.slf4j.simpleLogger.log.kafka.server.KafkaServer=info",
        ]
        self.zookeeper: subprocess.Popen[bytes] | None = None
        self.settings = {
            **dict.fromkeys(["process.roles", "node.id", "controller.quorum.voters", "controller.listener.names"], ""),
            "broker.id": 1,
            "listeners": "PLAINTEXT://127.0.0.1:{port}",
            "offsets.topic.num.partitions": 2,
            "transaction.state.log.num.partitions": 2,
            "zookeeper.connect": f"127.0.0.1:{self.controller_port}",
            "zookeeper.connection.timeout.ms": 120_000,
            "log.cleaner.dedupe.buffer.size": 4_000_000,
            **(settings or {}),
        }

    def command(self) -> list[str]:
        if self.zookeeper is None:
            config = self.folder / "zoo.cfg"
            config.write_text(
                f"tickTime=2000\ndataDir={self.folder / 'zookeeper'}\nclientPort={self.controller_port}\n"
                "clientPortAddress=127.0.0.1\nadmin.enableServer=false\nforceSync=no\n"
            )
            with (self.folder / "zookeeper.log").open("ab") as log:
                main = "org.apache.zookeeper.server.ZooKeeperServerMain"
                self.zookeeper = subprocess.Popen([*self.java, main, str(config)], stdout=log, stderr=log)
        return [*self.java, "kafka.Kafka", str(self.file)]

    def wait_ready(self, seconds: float = 60) -> ZooKeeperBroker:
        def has_started() -> bool:
            expect(self.process.poll() is None, f"{self.name} has exited; see {self.log}")
            return b"[KafkaServer id=1] started" in self.log.read_bytes()[self.log_start :]

        until(f"{self.name} has started; see {self.log}", has_started, seconds)
        return self

    def close(self) -> None:
        self.stop(kill=True)
        if self.zookeeper:
            self.zookeeper.kill()
            self.zookeeper.wait()
