"""Five nodes, of which one at a time may be out, and the requests that an operator sends to the others."""

import json
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from confluent_kafka import KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec

from harness.crash import QUIET
from harness.local_cluster import LocalCluster
from harness.nodes import Ottla
from harness.waiting import TIMEOUT_SECONDS, Failure, expect, until
from history.oracle import Partition, partitions_of

REPLICAS = 3
REQUEST_SECONDS = 10
COMMAND_SECONDS = 90
SETTINGS = {
    "auto.create.topics.enable": "false",
    "min.insync.replicas": 2,
    "offsets.topic.replication.factor": REPLICAS,
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.replication.factor": REPLICAS,
    "transaction.state.log.min.isr": 2,
    "transaction.state.log.num.partitions": 2,
    "broker.heartbeat.interval.ms": 500,
    "broker.session.timeout.ms": 4000,
    "replica.lag.time.max.ms": 6000,
    "leader.imbalance.check.interval.seconds": 3,
    "log.initial.task.delay.ms": 500,
    "log.retention.check.interval.ms": 500,
    "log.cleaner.backoff.ms": 1000,
    "remote.log.manager.task.interval.ms": 500,
    "rlmm.config.remote.log.metadata.topic.num.partitions": 1,
}


def persist[T](what: str, action: Callable[[], T | None], seconds: float = TIMEOUT_SECONDS) -> T:
    """Repeats an action until its result is true. Any request may fail while leaders change."""
    return until(what, action, seconds, tolerate=(Failure, KafkaException, OSError, subprocess.TimeoutExpired))


class FiveNodes(LocalCluster[Ottla]):
    """Three voters and two further brokers, with a directory as their object store."""

    def __init__(self, directory: Path) -> None:
        (directory / "store").mkdir()
        super().__init__(Ottla, directory, 3, {**SETTINGS, "remote.log.storage.url": f"file://{directory}/store"})
        for _ in range(2):
            broker = self.add_broker(Ottla, {})
            broker.settings["listeners"] = f"PLAINTEXT://{broker.bootstrap}"
        #: The node that is killed or paused.
        self.out: Ottla | None = None
        self.began = time.monotonic()
        self.history: list[str] = []

    def note(self, event: str) -> None:
        """The time of day is that of the nodes' logs."""
        time_of_day = time.strftime("%H:%M:%S", time.gmtime())
        self.history.append(f"{time_of_day} {time.monotonic() - self.began:6.1f} s  {event}")

    @property
    def available(self) -> list[Ottla]:
        return [node for node in self.nodes if node is not self.out]

    @property
    def servers(self) -> str:
        return ",".join(node.bootstrap for node in self.available)

    def admin(self) -> AdminClient:
        """A new client, so that no request waits in the socket of a paused node and takes effect later."""
        return AdminClient({"bootstrap.servers": self.servers, "logger": QUIET})

    def request(self, send: Callable[[AdminClient], dict[Any, Any]]) -> dict[Any, Any]:
        """Returns the result of each future. The client has to live until then."""
        admin = self.admin()
        return {key: future.result(REQUEST_SECONDS) for key, future in send(admin).items()}

    def command(self, *words: object, server_option: str = "--server") -> subprocess.CompletedProcess[str]:
        arguments = [str(word) for word in words]
        line = [Ottla.binary(), *arguments, server_option, self.servers]
        done = subprocess.run(line, capture_output=True, text=True, timeout=COMMAND_SECONDS, check=False)
        printed = " | ".join((done.stdout + done.stderr).splitlines())
        self.note(f"  ottla {' '.join(arguments)}: exit code {done.returncode}: {printed:.400}")
        return done

    def kill(self, node: Ottla) -> None:
        node.stop(kill=True)
        self.out = node

    def pause(self, node: Ottla) -> None:
        node.process.send_signal(signal.SIGSTOP)
        self.out = node

    def wait_until_fenced(self, node: Ottla) -> None:
        def is_fenced() -> bool:
            # A client would connect to any broker that some node still lists.
            clients = (AdminClient({"bootstrap.servers": it.bootstrap, "logger": QUIET}) for it in self.available)
            return all(node.id not in client.list_topics(timeout=2).brokers for client in clients)

        persist(f"node {node.id} is fenced", is_fenced)

    def bring_back(self) -> None:
        node, self.out = self.out, None
        if node is None:
            return
        self.note(f"node {node.id} returns")
        if node.process.poll() is None:
            node.process.send_signal(signal.SIGCONT)
        else:
            node.start().wait_ready()

    def crash(self, victims: list[Ottla]) -> None:
        """Kills nodes together, and starts them at once."""
        self.note(f"crash of the nodes {[node.id for node in victims]}")
        for node in victims:
            node.stop(kill=True)
        for node in victims:
            node.start()
        for node in victims:
            node.wait_ready()

    def expect_running(self) -> None:
        for node in self.available:
            expect(node.process.poll() is None, f"node {node.id} has ended: {node.log.read_text()[-2000:]}")

    def has_topic(self, topic: str) -> bool:
        return topic in self.admin().list_topics(timeout=REQUEST_SECONDS).topics

    def offsets(self, topic: str, spec: OffsetSpec) -> dict[Partition, int]:
        specs = {TopicPartition(*partition): spec for partition in partitions_of(topic)}
        found = persist(f"{topic} has leaders", lambda: self.request(lambda admin: admin.list_offsets(specs)))
        return {(key.topic, key.partition): result.offset for key, result in found.items()}

    def placement(self, partition: Partition) -> Any:
        """Returns librdkafka's metadata, with `leader`, `replicas` and `isrs`."""
        topic, index = partition

        def find() -> Any:
            return self.admin().list_topics(topic, REQUEST_SECONDS).topics[topic].partitions.get(index)

        return persist(f"{topic} has metadata", find)

    def wait_until_in_sync(self, partition: Partition) -> list[int]:
        """Returns the replicas."""

        def in_sync() -> list[int] | None:
            found = self.placement(partition)
            expect(len(found.isrs) == len(found.replicas) == REPLICAS, f"the ISR is {found.isrs} of {found.replicas}")
            return list(found.replicas)

        return persist(f"{partition} is in sync", in_sync)

    def reassign(self, partition: Partition, replicas: list[int]) -> None:
        plan = {"version": 1, "partitions": [{"topic": partition[0], "partition": partition[1], "replicas": replicas}]}
        file = self.folder / "reassignment.json"
        file.write_text(json.dumps(plan))
        words = ("kafka-reassign-partitions", "--execute", "--additional", "--reassignment-json-file", file)
        option = "--bootstrap-server"
        persist("the reassignment starts", lambda: self.command(*words, server_option=option).returncode == 0)
