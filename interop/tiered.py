"""Tiered storage against a real object store and beside Apache Kafka, on loopback.

tiered.py [SCENARIO ...]

minio  three nodes on MinIO, under a transactional producer, while nodes and MinIO get kill -9
mixed  one Ottla and one Apache Kafka broker on LocalTieredStorage: each rebuilds from the other's segments
aiven  the same on Aiven's plugin, which compresses its segments
swap   the two take turns on one log directory and one LocalTieredStorage
owner  a copied data directory, a moved store and a missing object, with the commands that the guide names

The variable OTTLA names the binary. After a failure, the directory with the logs is kept.
"""

import contextlib
import json
import os
import pathlib
import random
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

from harness import nodes
from round_trip import NO_HTTP, CommandFailed, Minio, expect, ottla

TOPIC = "history"
Settings = dict[str, object]
FAST: Settings = {
    "remote.log.manager.task.interval.ms": 500, "log.retention.check.interval.ms": 500,
    "log.initial.task.delay.ms": 500, "rlmm.config.remote.log.metadata.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 1,
}
#: What Apache Kafka needs for tiered storage on fewer than three brokers.
WITH_APACHE: Settings = {
    **FAST, "remote.log.storage.system.enable": "true", "remote.log.metadata.manager.listener.name": "PLAINTEXT",
    "rlmm.config.remote.log.metadata.topic.replication.factor": 1, "rlmm.config.remote.log.metadata.topic.min.isr": 1,
}
TIERED = ("remote.storage.enable=true", "segment.bytes=1048576", "local.retention.bytes=1", "file.delete.delay.ms=0")


def enter_virtual_environment() -> None:
    python = nodes.CACHE / "venv" / "bin" / "python"
    if not python.exists():
        subprocess.run([sys.executable, nodes.HERE / "run.py", "--prepare"], check=True)
    if pathlib.Path(sys.prefix).resolve() != python.parent.parent.resolve():
        os.execv(python, [str(python), *sys.argv])


def use_minio_keys() -> None:
    """Nothing may find this host's cloud credentials."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        del os.environ[name]
    os.environ.update(AWS_ACCESS_KEY_ID=Minio.KEY, AWS_SECRET_ACCESS_KEY=Minio.SECRET, AWS_REGION="us-east-1",
                      AWS_SHARED_CREDENTIALS_FILE=os.devnull, AWS_CONFIG_FILE=os.devnull)


def local_storage(directory: pathlib.Path) -> Settings:
    return {**WITH_APACHE, "rsm.config.dir": directory,
            "remote.log.storage.manager.class.name": "org.apache.kafka.server.log.remote.storage.LocalTieredStorage"}


def aiven_storage(directory: pathlib.Path) -> Settings:
    libs, package = nodes.CACHE / "aiven-tiered-storage", "io.aiven.kafka.tieredstorage"
    if not libs.exists():
        subprocess.run(["mvn", "-q", "-B", "-f", nodes.HERE / "apache" / "aiven.xml", "dependency:copy-dependencies",
                        f"-DoutputDirectory={libs}"], check=True)
    directory.mkdir()
    return {**WITH_APACHE, "remote.log.storage.manager.class.name": f"{package}.RemoteStorageManager",
            "remote.log.storage.manager.class.path": f"{libs}/*", "rsm.config.storage.root": directory,
            "rsm.config.storage.backend.class": f"{package}.storage.filesystem.FileSystemStorage",
            "rsm.config.key.prefix": "cluster/a-", "rsm.config.chunk.size": 300_000}


class Apache(nodes.Apache):
    """With the jar of Apache Kafka's storage tests, which has LocalTieredStorage."""

    options: Sequence[str] = ("-XX:TieredStopAtLevel=1",)

    def command(self) -> list[str]:
        jar = nodes.CACHE / "apache-tiered" / f"kafka-storage-{nodes.KAFKA}-test.jar"
        if not jar.exists():
            artifact = f"-Dartifact=org.apache.kafka:kafka-storage:{nodes.KAFKA}:jar:test"
            target = f"-DoutputDirectory={jar.parent}"
            subprocess.run(["mvn", "-q", "-B", "dependency:copy", artifact, target], check=True)
        command: list[str] = super().command()
        command[command.index("-cp") + 1] += f":{jar}"
        return [command[0], *self.options, *command[1:]]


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


class History:
    """Writes numbered records of 1 KB in transactions, aborts every third, and remembers what it committed."""

    def __init__(self) -> None:
        self.committed: list[int] = []
        #: Of transactions whose commit has no known result.
        self.doubtful: list[range] = []
        self.next = 0

    def write(self, servers: str, goes_on: Callable[[], bool], pause: float = 0) -> None:
        from confluent_kafka import KafkaException, Producer

        producer = None
        while goes_on():
            numbers, self.next = range(self.next, self.next + 300), self.next + 300
            commits = numbers.start // 300 % 3 != 1
            try:
                if producer is None:
                    producer = Producer({"bootstrap.servers": servers, "transactional.id": "writer",
                                         "batch.size": 50_000, "log_level": 0})
                    producer.init_transactions(60)
                producer.begin_transaction()
                for number in numbers:
                    producer.produce(TOPIC, f"{number:01000}", partition=0)
                producer.flush(60)
                (producer.commit_transaction if commits else producer.abort_transaction)(60)
                self.committed += numbers if commits else ()
            except KafkaException:
                producer = None
                self.doubtful += [numbers] if commits else []
            time.sleep(pause)

    def write_megabytes(self, servers: str, count: int) -> None:
        end = self.next + count * 1000
        self.write(servers, lambda: self.next < end)
        latest = offset(servers, -1)
        expect("the closed segments leave the disk", lambda: offset(servers, -4) > latest - 2200, True)

    def check(self, servers: str, what: str) -> None:
        from confluent_kafka import Consumer, KafkaError, TopicPartition

        consumer = Consumer({"bootstrap.servers": servers, "group.id": "none", "enable.auto.commit": False,
                             "enable.partition.eof": True, "check.crcs": True, "isolation.level": "read_committed"})
        consumer.assign([TopicPartition(TOPIC, 0, 0)])
        records: list[Any] = []
        while not ((message := consumer.poll(60)) and message.error()):
            assert message, f"no record after {len(records)}"
            records.append(message)
        consumer.close()
        assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
        found = [int(record.value()) for record in records]
        seen = set(found)
        expected = sorted([*self.committed, *(it for numbers in self.doubtful if numbers[0] in seen for it in numbers)])
        assert found == expected, f"{what}: read {len(found)} records, expected {len(expected)}"
        for record in records[:: len(records) // 3]:
            timestamp = record.timestamp()[1]
            first = next(it.offset() for it in records if it.timestamp()[1] >= timestamp)
            # An aborted record may come before it.
            assert first - 302 <= offset(servers, timestamp) <= first, f"{what}: the offset at {timestamp}"
        print(f"  {what}: {len(found)} records, {offset(servers, -4)} offsets only in the store", flush=True)


def minio(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    use_minio_keys()
    store = Minio(directory / "minio")
    stack.callback(store.stop)
    store.start()
    expect("the bucket is created", lambda: store.request("PUT", "lake"), "")
    os.environ["AWS_ENDPOINT_URL"] = f"http://127.0.0.1:{store.port}"
    cluster = [nodes.Ottla(directory / f"node{number}") for number in (1, 2, 3)]
    for number, node in enumerate(cluster, 1):
        voters = ",".join(f"{it}@127.0.0.1:{voter.controller_port}" for it, voter in enumerate(cluster, 1))
        node.settings = {**NO_HTTP, **FAST, "node.id": number, "controller.quorum.voters": voters,
                         "remote.log.storage.url": "s3://lake/cluster", "remote.log.sweep.interval.ms": 2000,
                         "remote.log.sweep.grace.ms": 0, "rsm.config.chunk.size": 300_000,
                         "rlmm.config.remote.log.metadata.topic.replication.factor": 3,
                         "rlmm.config.remote.log.metadata.topic.min.isr": 2, "min.insync.replicas": 2,
                         "transaction.state.log.replication.factor": 3, "transaction.state.log.min.isr": 2}
        stack.callback(node.start().stop)
    servers = ",".join(node.wait_ready().bootstrap for node in cluster)
    create_topic(servers, "1:2:3")
    history, done, chance = History(), threading.Event(), random.Random(40)
    writer = threading.Thread(target=history.write, args=(servers, lambda: not done.is_set(), 0.1))
    writer.start()
    stack.callback(done.set)
    for turn in range(12):
        expect(f"turn {turn}: three replicas are in sync", lambda: placement(servers)[1], [1, 2, 3])
        time.sleep(chance.uniform(1, 2))
        victim = cluster[placement(servers)[0] - 1] if turn % 3 == 0 else chance.choice(cluster)
        if turn % 4 == 3:
            store.kill()
        victim.stop(kill=True)
        time.sleep(chance.uniform(0, 3))
        if turn % 4 == 3:
            store.start()
        victim.start().wait_ready()
    done.set()
    writer.join()
    history.write_megabytes(servers, 2)
    for number in (1, 2, 3):
        # Each new replica is empty, and so is rebuilt from the store.
        start_reassignment(servers, [number])
        expect(f"node {number} has the only replica", lambda: placement(servers), (number, [number]))
        history.check(servers, f"node {number} serves the history")
    create_topic(servers, "1", *TIERED[:1], "segment.bytes=40000000", *TIERED[2:], topic="large")
    ottla("kafka-producer-perf-test", "--bootstrap-server", servers, "--topic", "large", "--num-records", 45_000,
          "--record-size", 1000, "--throughput", -1)
    expect("a segment is uploaded in parts", lambda: offset(servers, -4, "large") > 30_000, True)
    lines = ottla("kafka-console-consumer", "--bootstrap-server", servers, "--topic", "large", "--partition", 0,
                  "--offset", "earliest", "--max-messages", 45_000)
    assert lines.count("\n") == 45_000
    ottla("kafka-topics", "--bootstrap-server", servers, "--delete", "--topic", f"{TOPIC}|large")
    expect("deleted topics leave no object",
           lambda: re.findall("<Key>(?!cluster/ottla-owners/)", store.request("GET", "lake?list-type=2")), [])


def mixed(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    take_turns(directory, stack, local_storage(directory / "store"))


def aiven(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    settings = aiven_storage(directory / "store")
    take_turns(directory / "plain", stack, {**settings, "rsm.config.key.prefix": "plain/"})
    stack.close()
    settings["rsm.config.custom.metadata.fields.include"] = "REMOTE_SIZE,OBJECT_PREFIX,OBJECT_KEY"
    take_turns(directory / "zstd", stack, {**settings, "rsm.config.compression.enabled": "true"})


def take_turns(directory: pathlib.Path, stack: contextlib.ExitStack, settings: Settings) -> None:
    store = pathlib.Path(str(settings.get("rsm.config.dir") or settings["rsm.config.storage.root"]))
    # A deleted topic's segments that Apache Kafka has uploaded stay for the grace period.
    ours = nodes.Ottla(directory / "ottla", {**NO_HTTP, **settings, "remote.log.sweep.grace.ms": 0})
    theirs = Apache(directory / "apache", {
        **settings, "node.id": 2, "process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:{port}",
        "controller.quorum.voters": f"1@127.0.0.1:{ours.controller_port}"})
    for node in (ours, theirs):
        stack.callback(node.start().stop)
        node.wait_ready(180)
    servers, history = ours.bootstrap, History()
    create_topic(servers, "2")
    for number, name in [(1, ours.name), (2, theirs.name), (1, ours.name)]:
        history.write_megabytes(servers, 6)
        start_reassignment(servers, [number])
        expect(f"{name} is rebuilt and leads", lambda: placement(servers), (number, [number]))
        history.check(servers, f"{name} serves the history")
    ottla("kafka-topics", "--bootstrap-server", servers, "--delete", "--topic", TOPIC)
    expect("the deleted topic leaves no file", lambda: list(store.rglob("*.log")), [])


def swap(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    settings, history, port = local_storage(directory / "store"), History(), nodes.free_port()
    for turn, kind in enumerate([Apache, nodes.Ottla, Apache, nodes.Ottla]):
        node = kind(directory / "node", {**NO_HTTP, **settings})
        node.port = port
        stack.callback(node.start().stop)
        node.wait_ready(180)
        if turn == 0:
            create_topic(node.bootstrap, "1")
        history.write_megabytes(node.bootstrap, 5)
        history.check(node.bootstrap, f"{node.name} serves the history")
        node.stop(kill=turn % 2 == 1)


def owner(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    def start(name: str, store: str, code: str = "") -> Any:
        node = nodes.Ottla(directory / name, {**NO_HTTP, **FAST, "rsm.config.adopt": code,
                                              "remote.log.storage.url": (directory / store).as_uri()})
        stack.callback(node.start().stop)
        return node.wait_ready()

    def refusal(node: Any, reason: str) -> str:
        """Returns the code that adopts the store."""
        def codes() -> list[str]:
            return re.findall(rf"{reason}.*rsm\.config\.adopt=(\w+)", node.log.read_text())

        expect(f"a node refuses its store: {reason}", lambda: bool(codes()), True)
        return codes()[-1]

    original, history = start("original", "store"), History()
    create_topic(original.bootstrap, "1")
    history.write_megabytes(original.bootstrap, 4)
    original.stop()
    shutil.copytree(directory / "original" / "data", directory / "copy" / "data")
    copy = start("copy", "store")
    ottla("kafka-topics", "--bootstrap-server", copy.bootstrap, "--delete", "--topic", TOPIC)
    refusal(copy, "were copied or moved")
    original = start("original", "store")
    refusal(copy, "runs on a copy")
    history.write_megabytes(original.bootstrap, 2)
    history.check(original.bootstrap, "the original serves the history")
    original.stop()
    shutil.copytree(directory / "store", directory / "moved")
    moved = start("original", "moved")
    code = refusal(moved, "remote segments are in")
    moved.stop()
    shutil.rmtree(directory / "store")
    moved = start("original", "moved", code)
    history.write_megabytes(moved.bootstrap, 3)
    history.check(moved.bootstrap, "the moved store serves the history")
    moved.stop()
    lost = sorted((directory / "moved").rglob("*.log"))[1]
    lost.unlink()
    moved = start("original", "moved")
    for command in [("record", "read", TOPIC), ("backup", "create", (directory / "backups").as_uri())]:
        try:
            ottla(*command, "--bootstrap-server", moved.bootstrap)
            raise AssertionError(f"{command} has succeeded")
        except CommandFailed as error:
            assert lost.name in str(error), error
        print(f"  {command[0]} {command[1]} names the missing object", flush=True)


def main() -> None:
    enter_virtual_environment()
    scenarios = {"minio": minio, "mixed": mixed, "aiven": aiven, "swap": swap, "owner": owner}
    names = sys.argv[1:] or list(scenarios)
    if unknown := [name for name in names if name not in scenarios]:
        sys.exit(f"unknown scenario {', '.join(unknown)}; choose from {', '.join(scenarios)}")
    for name in names:
        directory = pathlib.Path(tempfile.mkdtemp(prefix="ottla-"))
        print(f"{name}: logs in {directory}", flush=True)
        with contextlib.ExitStack() as stack:
            scenarios[name](directory, stack)
        shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    main()
