"""`ottla topic repartition` on five brokers, under producers of the Java client, librdkafka, Sarama and KafkaJS.

Each of them stops the switch. With the flag, its deliveries fail for less than a second after the pause. Each
acknowledged record is there once, in its key's partition and order, and a group skips none. A retry after the switch
is written once.
"""

import json
import re
import socket
import subprocess
import threading
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer
from confluent_kafka.admin import AdminClient, NewPartitions
from sarama import sarama_program

from harness import nodes, scenarios
from harness.eventually import eventually
from harness.local_cluster import LocalCluster, error_of, ottla, retry, start
from harness.waiting import TIMEOUT_SECONDS

KEYS = 50
#: How long a producer retries a batch whose partition has vanished.
DELIVERY_TIMEOUT_MS = 10_000
BROKER = {"offsets.topic.num.partitions": 5, "offsets.topic.replication.factor": 3, "min.insync.replicas": 2}

#: Runs a producer, whose values are `RUN.NUMBER`, and yields the growing list of the acknowledged ones.
Client = Callable[[str, str, int, Path], AbstractContextManager[list[str]]]


@contextmanager
def process(command: list[str], parse: Callable[[str], str | None], is_signalled: bool) -> Iterator[list[str]]:
    acknowledged: list[str] = []
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as child:
        assert child.stdin is not None

        def collect() -> None:
            acknowledged.extend(filter(None, map(parse, child.stdout or [])))

        reader = threading.Thread(target=collect)
        reader.start()
        try:
            yield acknowledged
            child.stdin.close()
            if is_signalled:
                child.terminate()
            child.wait(TIMEOUT_SECONDS)
        finally:
            child.kill()
            reader.join()


def java(servers: str, topic: str, run: int, directory: Path) -> AbstractContextManager[list[str]]:
    config = directory / "producer.properties"
    timeouts = f"request.timeout.ms={DELIVERY_TIMEOUT_MS // 2}\ndelivery.timeout.ms={DELIVERY_TIMEOUT_MS}\n"
    config.write_text(f"client.id=java\nenable.idempotence=true\nretries=2147483647\n{timeouts}")
    options = ["--bootstrap-server", servers, "--topic", topic, "--throughput", "200", "--command-config", str(config)]
    options += ["--repeating-keys", str(KEYS), "--value-prefix", str(run)]

    def parse(line: str) -> str | None:
        return json.loads(line)["value"] if '"producer_send_success"' in line else None

    return process(nodes.java("org.apache.kafka.tools.VerifiableProducer", *options), parse, is_signalled=True)


def sarama(servers: str, topic: str, run: int, _: Path) -> AbstractContextManager[list[str]]:
    program = sarama_program("sarama_stream.go")
    return process([str(program), servers, topic, str(KEYS), str(run)], str.strip, is_signalled=False)


def kafkajs(servers: str, topic: str, run: int, _: Path) -> AbstractContextManager[list[str]]:
    program = scenarios.with_kafkajs(Path(__file__).parent / "clients" / "kafkajs_stream.mjs")
    return process([*program, servers, topic, str(KEYS), str(run)], str.strip, is_signalled=False)


@contextmanager
def librdkafka(servers: str, topic: str, run: int, _: Path, is_idempotent: bool = True) -> Iterator[list[str]]:
    acknowledged: list[str] = []
    stop = threading.Event()
    settings = {"enable.idempotence": is_idempotent, "message.timeout.ms": DELIVERY_TIMEOUT_MS}
    producer = Producer({"bootstrap.servers": servers, **settings})

    def delivered(error: KafkaError | None, message: Message) -> None:
        if error is None:
            acknowledged.append((message.value() or b"").decode())
        else:
            print("librdkafka:", error)

    def produce() -> None:
        number = 0
        while not stop.wait(0.005):
            try:
                producer.produce(topic, f"{run}.{number}", str(number % KEYS), on_delivery=delivered)
                producer.poll(0)
            except KafkaException as error:
                print("librdkafka:", error)
            number += 1
        producer.flush(TIMEOUT_SECONDS)

    thread = threading.Thread(target=produce)
    thread.start()
    try:
        yield acknowledged
    finally:
        stop.set()
        thread.join()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster[nodes.Ottla]]:
    with LocalCluster(nodes.Ottla, tmp_path_factory.mktemp("repartition"), 5, BROKER) as started:
        admin = AdminClient({"bootstrap.servers": started.bootstrap})
        eventually("the brokers", lambda: len(admin.list_topics(timeout=TIMEOUT_SECONDS).brokers), 5)
        yield started


def consume(servers: str, topic: str, group: str, is_done: Callable[[list[Message]], bool]) -> list[Message]:
    """Reads as a member of the group, and commits."""
    consumer = Consumer({"bootstrap.servers": servers, "group.id": group, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    messages: list[Message] = []

    def poll() -> bool:
        messages.extend(it for it in consumer.consume(100, 0.2) if it.error() is None)
        return is_done(messages)

    try:
        eventually(f"the records of {group}", poll, True)
    finally:
        consumer.close()
    return messages


def values(messages: list[Message]) -> list[str]:
    return [(it.value() or b"").decode() for it in messages]


def failing_ms(stored: list[dict[str, object]]) -> int:
    """The time between the running producer's last record before its first failure, and its first after the last."""
    times = {int(str(it["value"])[2:]): int(str(it["time"])) for it in stored if str(it["value"]).startswith("1.")}
    failed = [it for it in range(max(times)) if it not in times]
    return times[failed[-1] + 1] - times[failed[0] - 1] if failed else 0


#: Without idempotence, which is its default, librdkafka reorders the batches that it retries.
PLAIN_LIBRDKAFKA = partial(librdkafka, is_idempotent=False)


@pytest.mark.parametrize(("before", "after"), [(12, 3), (3, 12), (5, 7)])
@pytest.mark.parametrize(
    ("client", "client_id", "partitioner"),
    [
        pytest.param(java, "java", "murmur2", marks=pytest.mark.requires("Apache Kafka"), id="java"),
        pytest.param(librdkafka, "rdkafka", "crc32", id="librdkafka"),
        pytest.param(PLAIN_LIBRDKAFKA, "rdkafka", "crc32", id="plain-librdkafka"),
        pytest.param(sarama, "sarama", "fnv1a", marks=pytest.mark.requires("go"), id="sarama"),
        pytest.param(kafkajs, "kafkajs", "murmur2", marks=pytest.mark.requires("node", "npm"), id="kafkajs"),
    ],
)
def test_a_producer_stops_the_switch_or_fails_briefly(
    cluster: LocalCluster[nodes.Ottla],
    client: Client,
    client_id: str,
    partitioner: str,
    before: int,
    after: int,
    tmp_path: Path,
) -> None:
    topic, servers = f"{client_id}-{before}-{after}-{client is PLAIN_LIBRDKAFKA}", cluster.bootstrap
    cluster.ottla("topic", "create", topic, "-p", before, "-r", 3)
    repartition = partial(cluster.ottla, "topic", "repartition", topic, "--partitions", after, "--execute")
    with client(servers, topic, 1, tmp_path) as left_running:
        retry("records are written", lambda: len(left_running) > 400 or None)
        read_before = values(consume(servers, topic, topic, lambda it: len(it) >= 200))
        assert f"would fail at the switch: {client_id} at 127.0.0.1" in error_of(repartition)
        output = repartition("--accept-failed-deliveries")
        assert f"keys by {partitioner}" in output
        at_switch = len(left_running)
        # That takes three seconds or more, so a producer that has kept the old count fails for too long.
        retry("the producer goes on", lambda: len(left_running) > at_switch + 600 or None)
    with client(servers, topic, 2, tmp_path) as restarted:
        retry("records are written", lambda: len(restarted) > 2 * KEYS or None)
    first, second = ([int(it.split(".")[1]) for it in run] for run in (left_running, restarted))
    print(output, f"{max(first) + 1 - len(first)} records of the running producer were rejected")
    assert sorted(second) == list(range(len(second)))

    stored = [json.loads(it) for it in cluster.ottla("record", "read", topic, "--format", "json").splitlines()]
    assert sorted(str(it["value"]) for it in stored) == sorted(left_running + restarted)
    pause_ms = int(re.findall(r"paused for (\d+) ms", output)[0])
    print(f"deliveries failed for {failing_ms(stored)} ms, with a pause of {pause_ms} ms")
    assert failing_ms(stored) < pause_ms + 1000
    by_key: dict[str, list[dict[str, object]]] = {}
    for record in sorted(stored, key=lambda it: it["offset"]):
        by_key.setdefault(record["key"], []).append(record)
    for records in by_key.values():
        # The restarted producer has put each key where the client's own partitioner wants it.
        assert len({it["partition"] for it in records}) == 1
        order = [tuple(map(int, str(it["value"]).split("."))) for it in records]
        assert order == sorted(order) or client is PLAIN_LIBRDKAFKA

    unread = set(left_running + restarted) - set(read_before)
    read_after = values(consume(servers, topic, topic, lambda it: unread <= set(values(it))))
    if after % before == 0:
        assert sorted(read_after) == sorted(unread)


class LossyProxy:
    """Withholds the responses of the first connection that sends `trigger`, until it is cut."""

    def __init__(self, stack: ExitStack, trigger: bytes) -> None:
        self.trigger, self.port, self.broker_port = trigger, nodes.free_port(), nodes.free_port()
        self.victim: socket.socket | None = None
        self.server = stack.enter_context(socket.create_server(("127.0.0.1", self.port)))
        stack.callback(self.server.shutdown, socket.SHUT_RDWR)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self.server.accept()
                with suppress(ConnectionRefusedError):
                    broker = socket.create_connection(("127.0.0.1", self.broker_port))
                    for pair in ((client, broker), (broker, client)):
                        threading.Thread(target=self.copy, args=pair, daemon=True).start()

    def copy(self, source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            while data := source.recv(1 << 16):
                if self.victim is None and self.trigger in data:
                    self.victim = source
                if target is not self.victim:
                    target.sendall(data)
        with suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def cut(self) -> None:
        assert self.victim
        self.victim.shutdown(socket.SHUT_RDWR)


@pytest.mark.parametrize("client", [pytest.param("java", marks=pytest.mark.requires("Apache Kafka")), "librdkafka"])
def test_a_batch_whose_acknowledgement_is_lost_is_written_once(client: str, directory: Path, stack: ExitStack) -> None:
    proxy, metrics = LossyProxy(stack, b"unacknowledged"), f"http://127.0.0.1:{nodes.free_port()}"
    listeners = f"PLAINTEXT://127.0.0.1:{{port}},LOSSY://127.0.0.1:{proxy.broker_port}"
    node = nodes.Ottla(directory / "node", nodes.NO_HTTP | {"metrics.listeners": metrics})
    node.settings |= {
        "listeners": f"{listeners},CONTROLLER://127.0.0.1:{node.controller_port}",
        "advertised.listeners": listeners.replace(str(proxy.broker_port), str(proxy.port)),
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,LOSSY:PLAINTEXT,CONTROLLER:PLAINTEXT",
    }
    server, lossy = start(stack, node).bootstrap, f"127.0.0.1:{proxy.port}"
    ottla("topic", "create", "t", "-p", 1, "--server", server)
    timeouts = {"request.timeout.ms": 600_000, "delivery.timeout.ms": 900_000}
    if client == "java":
        options = [f"--command-property={name}={value}" for name, value in timeouts.items()]
        options += ["--bootstrap-server", lossy, "--topic", "t", "--request-required-acks", "all", "--sync"]
        command = nodes.java("org.apache.kafka.tools.ConsoleProducer", *options)
    else:
        options = [f"-X{name}={value}" for name, value in timeouts.items()]
        command = ["kcat", "-P", "-E", "-b", lossy, "-t", "t", "-Xenable.idempotence=true", *options]
    (directory / "input").write_text("unacknowledged\n")
    producer = stack.enter_context(subprocess.Popen(command, stdin=stack.enter_context((directory / "input").open())))
    stack.callback(producer.kill)

    def stored() -> list[str]:
        return ottla("record", "read", "t", "--values", "--server", server).split()

    eventually("the record", stored, ["unacknowledged"])
    ottla("topic", "repartition", "t", "-p", 2, "--execute", "--server", server)
    proxy.cut()
    assert producer.wait(TIMEOUT_SECONDS) == 0
    assert stored() == ["unacknowledged"]
    with urllib.request.urlopen(f"{metrics}/metrics", timeout=TIMEOUT_SECONDS) as response:
        samples = dict(it.split() for it in response.read().decode().splitlines() if it.startswith("ottla_repart"))
    assert samples["ottla_repartition_duplicate_batches_total"] == "1"
    assert samples["ottla_repartition_unfinished_topics"] == "0"
    assert int(samples["ottla_repartition_copied_bytes_total"]) > len("unacknowledged")


def test_a_mirror_link_follows_a_rename_and_stops_at_a_repartition(directory: Path, stack: ExitStack) -> None:
    source, standby = (start(stack, nodes.Ottla(directory / it, nodes.NO_HTTP)).bootstrap for it in ("a", "b"))

    def records(server: str, topic: str) -> list[str]:
        if topic not in ottla("topic", "--server", server).split():
            return []
        lines = ottla("record", "read", topic, "--format", "json", "--server", server).splitlines()
        return sorted(json.loads(it)["value"] for it in lines)

    def status() -> str:
        command = [nodes.Ottla.binary(), "mirror", "status", "dr", "--server", standby]
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
        return done.stdout + done.stderr

    for topic in ("old", "split"):
        ottla("topic", "create", topic, "-p", 2, "--server", source)
        ottla("record", "write", topic, "first", "--server", source)
    ottla("mirror", "create", "dr", "--from", source, "--server", standby)
    for topic in ("old", "split"):
        eventually("the mirror", partial(records, standby, topic), ["first"])
    assert "belongs to a mirror link" in error_of(lambda: ottla("topic", "rename", "old", "x", "--server", standby))

    ottla("topic", "rename", "old", "new", "--execute", "--server", source)
    ottla("topic", "repartition", "split", "--partitions", 4, "--execute", "--server", source)
    for topic in ("new", "split"):
        ottla("record", "write", topic, "second", "--server", source)
    eventually("the new name", lambda: records(standby, "new"), ["first", "second"])
    eventually("the status", lambda: "was re-created on the source" in status(), True)
    assert [records(standby, it) for it in ("old", "split", "split.ottla-new")] == [["first"], ["first"], []]
    ottla("topic", "delete", "split", "--server", standby)
    eventually("the new partitions", lambda: records(standby, "split"), ["first", "second"])


def test_a_compacted_topic_grows_only_by_its_setting_and_its_mirror_follows(directory: Path, stack: ExitStack) -> None:
    source, standby = (start(stack, nodes.Ottla(directory / it, nodes.NO_HTTP)).bootstrap for it in ("a", "b"))

    def partitions(server: str) -> int:
        topics = AdminClient({"bootstrap.servers": server}).list_topics(timeout=TIMEOUT_SECONDS).topics
        return len(topics["t"].partitions) if "t" in topics else 0

    ottla("topic", "create", "t", "-p", 2, "--set", "cleanup.policy=compact", "--server", source)
    ottla("record", "write", "t", "value", "--key", "k", "--server", source)
    ottla("mirror", "create", "dr", "--from", source, "--server", standby)
    eventually("the mirror", lambda: ottla("record", "read", "t", "--values", "--server", standby).split(), ["value"])
    grow = partial(ottla, "topic", "add-partitions", "t", "-n", 1, "--server", source)
    assert "ottla topic repartition t --partitions 3" in error_of(grow)
    admin = AdminClient({"bootstrap.servers": source})
    with pytest.raises(KafkaException, match=r"key\.remapping\.enable=true"):
        admin.create_partitions([NewPartitions("t", 3)])["t"].result(TIMEOUT_SECONDS)
    ottla("config", "set", "topic", "t", "key.remapping.enable=true", "--server", source)
    grow()
    ottla("config", "unset", "topic", "t", "key.remapping.enable", "--server", source)
    eventually("the partitions of the mirror", partial(partitions, standby), 3)
