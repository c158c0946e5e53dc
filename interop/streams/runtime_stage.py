"""Brokers, instances and topics for test_runtime.py."""

import collections
import functools
import pathlib
import signal
import subprocess
import time
from collections.abc import Iterable
from typing import Self

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from harness import builds, nodes
from harness.local_cluster import LocalCluster
from harness.waiting import expect, until

Record = tuple[str, str, int]
ByKey = dict[str, list[str | None]]
PARTITIONS = 4
BROKER_SETTINGS = {
    "auto.create.topics.enable": "false",
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
    "broker.session.timeout.ms": 4000,
    "broker.heartbeat.interval.ms": 1000,
    "group.min.session.timeout.ms": 1000,
    "group.streams.min.session.timeout.ms": 1000,
    "group.streams.min.heartbeat.interval.ms": 100,
}


@functools.cache
def rust_program() -> str:
    options = ("--profile", "sim", "--package", "ottla-streams", "--example", "interop")
    return str(builds.built("STREAMS_PROGRAM", "sim/examples/interop", *options))


class Instance:
    """A process of an application. Its output goes to a file."""

    def __init__(self, command: list[str], log: pathlib.Path) -> None:
        self.log = log
        with log.open("wb") as file:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=file, stderr=subprocess.STDOUT)

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def check(self) -> None:
        expect(self.process.poll() is None, f"{self.log} ended:\n{self.output()[-2000:]}")

    def wait_running(self) -> Self:
        def runs() -> bool:
            self.check()
            return any(line.startswith("RUNNING") for line in self.output().splitlines())

        until(f"{self.log} runs", runs)
        return self

    def close(self) -> None:
        self.check()
        self.process.terminate()
        # A JVM reports the signal.
        expect(self.process.wait(90) in (0, 128 + signal.SIGTERM), f"{self.log} failed:\n{self.output()[-2000:]}")

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def metric(self, name: str) -> int:
        """Returns what it printed when it closed."""
        return int(self.output().split(f"\nkafka_streams_{name} ")[1].split()[0])

    def peak_mib(self) -> int:
        status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) // 1024


class Stage:
    """A cluster, and all processes that a scenario starts. They end with it."""

    def __init__(self, folder: pathlib.Path, count: int, apache: bool) -> None:
        self.folder = folder
        shared = dict(BROKER_SETTINGS)
        for name in ("default", "offsets.topic", "transaction.state.log"):
            shared[f"{name}.replication.factor"] = count
        shared["min.insync.replicas"] = shared["transaction.state.log.min.isr"] = min(count, 2)
        kind: type[nodes.Node] = nodes.Apache if apache else nodes.Ottla
        self.cluster = LocalCluster(kind, folder, count, shared)
        self.brokers = self.cluster.nodes
        self.client = {"bootstrap.servers": self.cluster.bootstrap, "log_level": 0}
        self.instances: list[Instance] = []

    def __enter__(self) -> Self:
        self.cluster.__enter__()
        self.admin = AdminClient(self.client)
        self.producer = Producer({**self.client, "enable.idempotence": True, "linger.ms": 20,
                                  "partitioner": "murmur2_random"})
        return self

    def __exit__(self, *_: object) -> None:
        for instance in self.instances:
            instance.kill()
        self.cluster.__exit__()

    def start(self, program: str, application: str, state: str, settings: dict[str, object],
              wrapper: Iterable[str] = ()) -> Instance:
        """`program` is `java`, or a topology of the Rust program. `state` names the state directory."""
        properties = {"application.id": application, "bootstrap.servers": self.client["bootstrap.servers"],
                      "state.dir": self.folder / state, **settings}
        command = nodes.java_program("StreamsPeer") if program == "java" else [rust_program(), program]
        arguments = [f"{name}={value}" for name, value in properties.items()]
        log = self.folder / f"{len(self.instances)}-{program}-{state}.log"
        self.instances.append(Instance([*wrapper, *command, *arguments], log))
        return self.instances[-1]

    def create(self, application: str, outputs: Iterable[str], output_config: dict[str, str] | None = None) -> None:
        topics = [NewTopic(f"{application}-{name}", PARTITIONS, config=output_config or {}) for name in outputs]
        topics.append(NewTopic(f"{application}-input", PARTITIONS))
        for created in self.admin.create_topics(topics).values():
            created.result()

    def produce(self, application: str, records: Iterable[Record]) -> None:
        failures: list[object] = []

        def delivered(error: object, _: object) -> None:
            if error:
                failures.append(error)

        for number, (key, value, timestamp) in enumerate(records, 1):
            self.producer.produce(f"{application}-input", value, key, timestamp=timestamp, on_delivery=delivered)
            if number % 50_000 == 0:
                self.producer.flush()
        expect(self.producer.flush(120) == 0 and not failures, f"records were not delivered: {failures[:1]}")

    def wait_processed(self, application: str, running: Iterable[Instance]) -> None:
        """Waits until the group has committed its input, and then its repartition topics."""
        consumer = Consumer({**self.client, "group.id": application, "isolation.level": "read_uncommitted"})

        def is_committed(topic: str) -> bool:
            for instance in running:
                instance.check()
            try:
                offsets = consumer.committed([TopicPartition(topic, at) for at in range(PARTITIONS)], 10)
                # Kafka Streams for Java does not always commit the offset after the last transaction marker.
                slack = 1 if topic.endswith("-repartition") else 0
                return all(max(at.offset, 0) + slack >= consumer.get_watermark_offsets(at, 10)[1] for at in offsets)
            except (KafkaException, TypeError):
                return False

        until(f"{application} has processed its input", lambda: is_committed(f"{application}-input"), 600)
        for topic in self.admin.list_topics(timeout=30).topics:
            if topic.startswith(f"{application}-") and topic.endswith("-repartition"):
                until(f"{topic} is processed", functools.partial(is_committed, topic))
        consumer.close()

    def read(self, topic: str) -> ByKey:
        """Returns the committed values of each key, in order."""
        consumer = Consumer({**self.client, "group.id": "reader", "enable.auto.commit": False,
                             "enable.partition.eof": True, "fetch.wait.max.ms": 20, "fetch.queue.backoff.ms": 10})
        consumer.assign([TopicPartition(topic, at, 0) for at in range(PARTITIONS)])
        found: ByKey = collections.defaultdict(list)
        ended: set[int | None] = set()
        deadline = time.monotonic() + 300
        while len(ended) < PARTITIONS:
            expect(time.monotonic() < deadline, f"{topic} is not read to its end")
            for message in consumer.consume(10_000, 0.05):
                if error := message.error():
                    if error.code() == KafkaError._PARTITION_EOF:
                        ended.add(message.partition())
                else:
                    key, value = message.key() or b"", message.value()
                    found[key.decode()].append(None if value is None else value.decode())
        consumer.close()
        return dict(found)
