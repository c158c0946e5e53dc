"""Mirror links and MirrorMaker 2 against real Apache Kafka, on loopback.

Links from Apache Kafka 2.1, 2.8, 3.9 and 4.4 are promoted with no gap or repeat. Its MirrorMaker 2 and ours continue
each other's work.
"""

import contextlib
import json
import pathlib
import re
import subprocess
import urllib.error
import urllib.request
from collections.abc import Sequence
from typing import Any

import mirror_peers
import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import ottla, start
from harness.nodes import HTTP, NO_HTTP
from harness.servers import output
from harness.waiting import TIMEOUT_SECONDS, Failure

pytestmark = pytest.mark.requires("Apache Kafka")

RECORDS = 20_000
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule"
SMALL_JVM = " ".join(mirror_peers.SMALL_JVM)
#: A record: offset, key, value, timestamp and headers.
Row = tuple[int, bytes | None, bytes | None, int, object]


class World:
    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.directory, self.stack = directory, stack

    def node(self, name: str, kind: Any = nodes.Ottla, settings: dict[str, object] | None = None) -> Any:
        quiet = NO_HTTP if kind is nodes.Ottla else {}
        small = {"offsets.topic.num.partitions": 2, "transaction.state.log.num.partitions": 2}
        return start(self.stack, kind(self.directory / name, {**quiet, **small, **(settings or {})}))

    def kafka(self, version: str) -> Any:
        if version == nodes.KAFKA:
            return self.node("source", nodes.Apache)
        node = mirror_peers.ZooKeeperBroker(self.directory / "source", version)
        self.stack.callback(node.close)
        return node.start().wait_ready(TIMEOUT_SECONDS * 2)

    def begin(self, name: str, command: Sequence[object]) -> subprocess.Popen[bytes]:
        with (self.directory / f"{name}.log").open("ab") as log:
            process = subprocess.Popen([str(word) for word in command], stdout=log, stderr=log)
        self.stack.callback(process.kill)
        return process


@pytest.fixture
def world(directory: pathlib.Path, stack: contextlib.ExitStack) -> World:
    return World(directory, stack)


def on(node: Any, *words: object) -> str:
    return ottla(*words, "--server", node.bootstrap)


def status(node: Any) -> dict[str, Any]:
    link: dict[str, Any] = json.loads(on(node, "mirror", "status", "dr", "--format", "json"))
    return link


def create(node: Any, topic: str, partitions: int, *configs: str) -> None:
    words = [word for config in configs for word in ("--config", config)]
    ottla(
        "kafka-topics",
        "--bootstrap-server",
        node.bootstrap,
        "--create",
        "--topic",
        topic,
        "--partitions",
        partitions,
        "--replication-factor",
        1,
        *words,
    )


def fill(node: Any, topic: str, numbers: range, partitions: int = 1, compression: str = "none") -> None:
    producer = Producer(
        {"bootstrap.servers": node.bootstrap, "batch.num.messages": 50, "compression.type": compression}
    )
    for number in numbers:
        producer.produce(topic, str(number).encode(), str(number % 100).encode(), partition=number % partitions)
    assert producer.flush(TIMEOUT_SECONDS) == 0


def consumer(node: Any, group: str = "reader") -> Consumer:
    return Consumer(
        {
            "bootstrap.servers": node.bootstrap,
            "group.id": group,
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "check.crcs": True,
            "fetch.wait.max.ms": 20,
        }
    )


def read(node: Any, topic: str, partitions: int = 1) -> list[list[Row]]:
    """Reads what is committed."""
    reader, ended = consumer(node), set[int]()
    rows: list[list[Row]] = [[] for _ in range(partitions)]
    reader.assign([TopicPartition(topic, index, -2) for index in range(partitions)])
    with contextlib.closing(reader):
        while len(ended) < partitions:
            message = reader.poll(10)
            if (
                message is None
                or (message.error() or KafkaError(KafkaError._PARTITION_EOF)).code() != KafkaError._PARTITION_EOF
            ):
                raise Failure(f"{topic} cannot be read")
            if message.error():
                ended.add(message.partition() or 0)
            else:
                row = (message.offset() or 0, message.key(), message.value(), message.timestamp()[1], message.headers())
                rows[message.partition() or 0].append(row)
    return rows


def numbers(node: Any, topic: str, partitions: int = 1) -> list[int]:
    return sorted(int(row[2] or b"") for rows in read(node, topic, partitions) for row in rows)


def committed(node: Any, group: str, topic: str) -> int:
    with contextlib.closing(consumer(node, group)) as reader:
        return int(reader.committed([TopicPartition(topic, 0)], TIMEOUT_SECONDS)[0].offset)


def commit(node: Any, group: str, topic: str, offset: int) -> None:
    with contextlib.closing(consumer(node, group)) as reader:
        reader.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)


def dump(node: Any, topic: str) -> list[str]:
    """Apache Kafka's dump of a topic, without what a mirror has of its own: leader epochs, a bit of the producer ID,
    and so the checksum."""
    files = ",".join(sorted(str(file) for file in (node.folder / "data").glob(f"{topic}-?/*.log")))
    text = output(
        *nodes.java("org.apache.kafka.tools.DumpLogSegments", "--files", files, "--print-data-log", heap=SMALL_JVM)
    )
    text = re.sub(r"producerId: (\d+)", lambda found: f"producerId: {int(found[1]) % 2**62}", text)
    return [re.sub(r"(partitionLeaderEpoch|crc): -?\d+", "", line) for line in text.splitlines() if "ffset: " in line]


def copier(node: Any, *more: object) -> list[object]:
    return nodes.java(
        "org.apache.kafka.tools.TransactionalMessageCopier",
        "--broker-list",
        node.bootstrap,
        "--input-topic",
        "in",
        "--input-partition",
        "0",
        "--output-topic",
        "out",
        "--transactional-id",
        "copier",
        "--consumer-group",
        "copier",
        "--transaction-size",
        "100",
        "--enable-random-aborts",
        *more,
        heap=SMALL_JVM,
    )


@pytest.mark.timeout(1500)
@pytest.mark.parametrize("version", ["2.1.1", "2.8.2", "3.9.1", nodes.KAFKA])
def test_promotion(world: World, version: str) -> None:
    """This Kafka is the source under transactional-message-copier, and the link is promoted in mid-run."""
    source, mirror = world.kafka(version), world.node("mirror")
    create(source, "in", 1, "retention.ms=987654321")
    create(source, "out", 2)
    fill(source, "in", range(RECORDS), compression="lz4")
    old_formats = ["0.9.0", "0.10.2"] if version.startswith("2.") else []
    for name in old_formats:
        create(source, f"v{name}", 1, f"message.format.version={name}")
        fill(source, f"v{name}", range(120))
        fill(source, f"v{name}", range(120), compression="gzip")
    on(mirror, "mirror", "create", "dr", "--from", source.bootstrap)
    first = world.begin("copier", copier(source, "--max-messages", RECORDS // 2))
    eventually("transactions reach the mirror", lambda: len(numbers(mirror, "out", 2)) > 0, True)
    mirror.stop(kill=True)
    mirror.start().wait_ready(TIMEOUT_SECONDS)
    promote = world.begin(
        "promote",
        [nodes.Ottla.binary(), "mirror", "promote", "dr", "--no-fence", "--execute", "--server", mirror.bootstrap],
    )
    assert first.wait(TIMEOUT_SECONDS * 2) == 0 and promote.wait(TIMEOUT_SECONDS) == 0
    link = status(mirror)
    assert (link["phase"], link["lag_records"], link["problems"]) == ("promoted", 0, []), link
    for topic in ("in", "out"):
        ours = dump(mirror, topic)
        assert ours == dump(source, topic) and len(ours) > RECORDS // 2, f"the dumps of {topic} differ"
    assert any("ABORT" in line for line in ours)
    for name in old_formats:
        # The oldest format has no timestamps, for which librdkafka returns different values.
        fields = 3 if name == "0.9.0" else 5
        copy, original = ([row[:fields] for row in read(node, f"v{name}")[0]] for node in (mirror, source))
        assert copy == original and len(copy) == 240, (name, copy[::60], original[::60])
    on(mirror, "mirror", "verify", "dr")
    assert 0 < committed(mirror, "copier", "in") == committed(source, "copier", "in") < RECORDS
    assert world.begin("copier", copier(mirror)).wait(TIMEOUT_SECONDS * 2) == 0
    assert numbers(mirror, "out", 2) == list(range(RECORDS)), "the copier has skipped or repeated records"
    if version == nodes.KAFKA:
        mirror.stop()
        apache = nodes.Apache(mirror.folder)
        apache.port, apache.controller_port = mirror.port, mirror.controller_port
        start(world.stack, apache)
        eventually("Apache Kafka serves the directory", lambda: numbers(apache, "out", 2), list(range(RECORDS)))


@pytest.mark.parametrize("fences", [False, True], ids=["unfenced", "fenced"])
def test_secure(world: World, fences: bool) -> None:
    """A source with SASL and ACLs, read permissions only, a password that changes; schemas."""

    def login(user: str, password: str) -> pathlib.Path:
        file = world.directory / f"{user}.properties"
        file.write_text(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n"
            f'sasl.jaas.config={SCRAM} required username="{user}" password="{password}";\n'
        )
        return file

    def set_password(password: str) -> None:
        ottla(
            "kafka-configs",
            "--bootstrap-server",
            source.bootstrap,
            "--alter",
            "--entity-type",
            "users",
            "--entity-name",
            "link",
            "--add-config",
            f"SCRAM-SHA-512=[password={password}]",
        )

    def allow(*rights: str) -> None:
        ottla("kafka-acls", "--bootstrap-server", source.bootstrap, "--add", "--allow-principal", "User:link", *rights)

    def register(port: int, subject: str, kind: str) -> object:
        body = json.dumps({"schema": json.dumps(kind)}).encode()
        request = urllib.request.Request(
            f"http://127.0.0.1:{port}/subjects/{subject}/versions", body, {"Content-Type": "application/json"}
        )
        try:
            return json.load(HTTP.open(request, timeout=TIMEOUT_SECONDS))["id"]
        except urllib.error.HTTPError as error:
            return json.load(error)["error_code"]

    sasl, controller, registries = nodes.free_port(), nodes.free_port(), [nodes.free_port(), nodes.free_port()]
    acls = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS",
    }
    source = world.node(
        "source",
        nodes.Apache,
        {
            **acls,
            "controller.quorum.voters": f"1@127.0.0.1:{controller}",
            "sasl.enabled.mechanisms": "SCRAM-SHA-512",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
            "listeners": f"PLAINTEXT://127.0.0.1:{{port}},CONTROLLER://127.0.0.1:{controller},"
            f"SASL_PLAINTEXT://127.0.0.1:{sasl}",
            "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config": f"{SCRAM} required;",
        },
    )
    mirror = world.node("mirror", settings={**acls, "schema.registry.listeners": f"http://127.0.0.1:{registries[1]}"})
    registry = world.directory / "registry.properties"
    registry.write_text(
        f"listeners=http://127.0.0.1:{registries[0]}\nkafkastore.bootstrap.servers={source.bootstrap}\n"
    )
    world.begin("registry", [nodes.Ottla.binary(), "registry", registry])
    eventually(
        "the source has schemas",
        lambda: [register(registries[0], "a", "int"), register(registries[0], "b", "long")],
        [1, 2],
    )
    HTTP.open(f"http://127.0.0.1:{registries[1]}/subjects", timeout=TIMEOUT_SECONDS)
    set_password("first-secret")
    allow("--topic", "*", "--operation", "Read", "--operation", "DescribeConfigs")
    create(source, "t", 1)
    fill(source, "t", range(10))
    on(mirror, "mirror", "create", "dr", "--from", f"127.0.0.1:{sasl}", "--from-config", login("link", "first-secret"))
    eventually("read permissions are enough", lambda: numbers(mirror, "t"), list(range(10)))
    eventually("rights on topics are enough for a status", lambda: status(mirror)["phase"], "mirroring")
    eventually("unknown users are a gap", lambda: "users, if any" in str(status(mirror)["not_copied"]), True)
    allow("--group", "*", "--operation", "Describe")
    allow("--cluster", "--operation", "Describe", "--operation", "DescribeConfigs")
    eventually("the user is listed", lambda: ["user link" in text for text in status(mirror)["not_copied"]], [True])
    assert "User:link" in ottla("kafka-acls", "--bootstrap-server", mirror.bootstrap, "--list")
    eventually("the registry is read-only", lambda: register(registries[1], "c", "string"), 42205)
    set_password("second-secret")
    source.stop()
    source.start().wait_ready(TIMEOUT_SECONDS)
    fill(source, "t", range(10, 20))
    eventually("the status names the old password", lambda: "uthentication" in str(status(mirror)["problems"]), True)
    on(mirror, "mirror", "update", "dr", "--from-config", login("link", "second-secret"))
    if fences:
        allow("--cluster", "--operation", "Alter")
    on(mirror, "mirror", "promote", "dr", "--execute", "--fence" if fences else "--no-fence")
    for node, is_fenced in (source, fences), (mirror, False):
        listed = ottla("kafka-acls", "--bootstrap-server", node.bootstrap, "--list", "--topic", "t")
        assert ("User:*, host=*, operation=WRITE, permissionType=DENY" in listed) == is_fenced
    assert numbers(mirror, "t") == list(range(20))
    eventually("schemas keep their IDs", lambda: register(registries[1], "b", "long"), 2)
    eventually("new IDs are in a new range", lambda: register(registries[1], "c", "string") > 1003, True)
    files = [file for file in mirror.folder.rglob("*") if file.is_file()]
    assert not any(b"-secret" in file.read_bytes() for file in files), "a password is stored in clear"


def test_mirror_maker(world: World) -> None:
    """Apache Kafka's MirrorMaker 2 and ours take turns on one flow; active-active."""
    a, b = world.node("a"), world.node("b")
    file = world.directory / "mm2.properties"
    factors = [
        "",
        "checkpoints.topic.",
        "heartbeats.topic.",
        "offset-syncs.topic.",
        "offset.storage.",
        "status.storage.",
        "config.storage.",
    ]
    intervals = ["refresh.topics", "refresh.groups", "emit.checkpoints", "sync.group.offsets", "sync.topic.configs"]
    file.write_text(
        "\n".join(
            [
                "clusters = A, B",
                f"A.bootstrap.servers = {a.bootstrap}",
                f"B.bootstrap.servers = {b.bootstrap}",
                "A->B.enabled = true",
                "B->A.enabled = true",
                "sync.group.offsets.enabled = true",
                "tasks.max = 2",
                "offset.storage.partitions = 1",
                "status.storage.partitions = 1",
                *(f"{side}.offset.flush.interval.ms = 500" for side in "AB"),
                *(f"{side}.scheduled.rebalance.max.delay.ms = 0" for side in "AB"),
                *(f"{name}replication.factor = 1" for name in factors),
                *(f"{name}.interval.seconds = 2" for name in intervals),
            ]
        )
    )
    commands = {
        "ours": [nodes.Ottla.binary(), "connect-mirror-maker", file],
        "Apache Kafka's": mirror_peers.mirror_maker(file, *mirror_peers.SMALL_JVM),
    }
    create(a, "t", 2, "retention.ms=987654321")
    create(b, "t", 1)
    producer = Producer({"bootstrap.servers": a.bootstrap})
    producer.produce("odd", None, None, headers=[("h", b"\xff\x00"), ("h", None)], timestamp=1234)
    producer.flush(TIMEOUT_SECONDS)
    fill(b, "t", range(7))
    for turn, name in enumerate(["ours", "Apache Kafka's", "ours"], 1):
        fill(a, "t", range(turn * 1000 - 1000, turn * 1000), 2)
        commit(a, "g", "t", turn * 500)
        process = world.begin("mirror-maker", commands[name])
        eventually(f"{name} continues the other's work", lambda: numbers(b, "A.t", 2), list(range(turn * 1000)))
        eventually(f"{name} translates the group's offset", lambda: committed(b, "g", "A.t"), turn * 500)
        if turn == 3:
            ottla("kafka-topics", "--bootstrap-server", a.bootstrap, "--alter", "--topic", "t", "--partitions", 3)
            fill(a, "t", range(3000, 3300), 3)
            eventually("a new partition follows", lambda: numbers(b, "A.t", 3), list(range(3300)))
        process.terminate()
        process.wait(TIMEOUT_SECONDS)
    assert read(b, "A.odd") == read(a, "odd") and numbers(a, "B.t") == list(range(7))
    assert "987654321" in ottla("kafka-configs", "--bootstrap-server", b.bootstrap, "--describe", "--topic", "A.t")
    topics = ottla("kafka-topics", "--bootstrap-server", b.bootstrap, "--list").split()
    assert "A.heartbeats" in topics and "A.B.t" not in topics, topics
