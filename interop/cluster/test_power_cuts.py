"""Nodes with default settings lose power under load, on ext4 and XFS. See `harness/power.py`.

Nothing acknowledged is lost, no transaction is torn, and nothing deleted returns. Without the flush, a log that has
lost its end says so, and no group skips the records that come later.
"""

import contextlib
import itertools
import json
import os
import random
import shutil
import signal
import subprocess
import threading
import time
import urllib.request

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from harness import power
from harness.crash import QUIET
from harness.load import Loop
from harness.local_cluster import LocalCluster, ottla, retry
from harness.nodes import HTTP, Ottla, free_port
from harness.waiting import TIMEOUT_SECONDS, until

pytestmark = [pytest.mark.requires(*power.REQUIREMENTS), pytest.mark.parametrize("file_system", power.FILE_SYSTEMS)]

PARTITIONS = 6
LOST = "has lost acknowledged records"
INTERNAL_TOPICS = ("offsets.topic", "transaction.state.log")


class Site:
    """A cluster whose power can be cut."""

    def __init__(self, directory, stack, file_system, size, settings=None):
        internal = {f"{topic}.replication.factor": min(size, 3) for topic in INTERNAL_TOPICS}
        internal |= {f"{topic}.num.partitions": 3 for topic in INTERNAL_TOPICS}
        self.cluster = LocalCluster(Ottla, directory, min(size, 3), internal | (settings or {}))
        if size > 3:
            self.cluster.add_broker(Ottla, {"listeners": "PLAINTEXT://127.0.0.1:{port}"})
        self.nodes = self.cluster.nodes
        self.disks = {
            node: power.PowerDisk(stack, file_system, directory / f"{node.id}.img", node.folder / "data")
            for node in self.nodes
        }
        stack.enter_context(self.cluster)
        self.client = {"bootstrap.servers": self.cluster.bootstrap, "logger": QUIET, "reconnect.backoff.max.ms": 200}
        self.admin = AdminClient(self.client)
        until("all brokers", lambda: len(self.admin.list_topics(timeout=TIMEOUT_SECONDS).brokers) == size)

    def create(self, topic, partitions=PARTITIONS):
        replicas = [node.id for node in self.nodes[:3]]
        assignment = [replicas[it % len(replicas) :] + replicas[: it % len(replicas)] for it in range(partitions)]
        self.admin.create_topics([NewTopic(topic, partitions, replica_assignment=assignment)])[topic].result()

    def cut(self, nodes=None):
        power.cut_power({node: self.disks[node] for node in nodes or self.nodes})

    def start(self, nodes=None):
        for node in nodes or self.nodes:
            node.start()
        for node in nodes or self.nodes:
            node.wait_ready()

    def write(self, topic, values, partition=0):
        producer, errors = Producer(self.client | {"enable.idempotence": True}), []
        for value in values:
            producer.produce(topic, value, partition=partition, on_delivery=lambda error, _: errors.append(error))
            assert producer.flush(TIMEOUT_SECONDS) == 0
        assert not any(errors), errors

    def read(self, topic, partitions=PARTITIONS):
        """Returns the committed values of each partition. They end with a new record, behind any open transaction."""
        last = b"end " + os.urandom(8)
        values = [[] for _ in range(partitions)]
        for partition in range(partitions):
            self.write(topic, [last], partition)
        settings = {"group.id": "reader", "enable.auto.commit": False, "check.crcs": True}
        with contextlib.closing(Consumer(self.client | settings)) as consumer:
            consumer.assign([TopicPartition(topic, it, OFFSET_BEGINNING) for it in range(partitions)])

            def has_all():
                for message in consumer.consume(10_000, 0.1):
                    if not message.error():
                        values[message.partition()].append(message.value())
                return all(last in it for it in values)

            until(f"{topic} is read to its end", has_all, pause=0)
        return [it[: it.index(last)] for it in values]

    def status(self):
        """What `ottla status` prints, whatever its exit code."""
        command = [Ottla.binary(), "status", "--server", self.cluster.bootstrap]
        return subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False).stdout

    def files_with(self, marker):
        files = (path for disk in self.disks.values() for path in disk.path.rglob("*") if path.is_file())
        return [path.name for path in files if marker in path.read_bytes()]


class Load:
    """Writes keyed records, and transactions over two topics. A cut ends both, so that no retry hides a loss."""

    def __init__(self, site):
        self.site, self.numbers = site, itertools.count()
        self.acknowledged, self.committed = [[] for _ in range(PARTITIONS)], []
        for topic in ("orders", "debit", "credit"):
            site.create(topic)

    def new_transactional(self):
        producer = Producer(self.site.client | {"transactional.id": "bank", "linger.ms": 0})
        producer.init_transactions(TIMEOUT_SECONDS)
        return producer

    @contextlib.contextmanager
    def running(self):
        stop = threading.Event()
        plain = Producer(self.site.client | {"enable.idempotence": True, "linger.ms": 0})
        transactional = self.new_transactional()

        def delivered(error, message):
            if not error:
                self.acknowledged[message.partition()].append(message.value())

        def write():
            for partition in range(PARTITIONS):
                # Every hundredth record is too large for the journal.
                number = next(self.numbers)
                value = (b"%d " % number).ljust(100_000 if number % 100 == 0 else 200, b".")
                plain.produce("orders", value, partition=partition, on_delivery=delivered)
            plain.flush(0.2)

        def transfer():
            value = b"%d" % next(self.numbers)
            transactional.begin_transaction()
            for topic in ("debit", "credit"):
                transactional.produce(topic, value, partition=int(value) % PARTITIONS)
            transactional.commit_transaction(3)
            self.committed.append(value)

        wanted = len(self.committed) + 10
        loops = [Loop(write, 0.002, stop), Loop(transfer, 0.002, stop)]
        try:
            until("ten transactions", lambda: len(self.committed) >= wanted)
            yield
        finally:
            stop.set()
            for loop in loops:
                loop.thread.join()
            for producer in (plain, transactional):
                producer.purge()
                producer.flush(0)

    def transfers(self, topic):
        return sorted(it for it in itertools.chain(*self.site.read(topic)) if not it.startswith(b"end"))

    def check(self):
        # This ends the open transaction.
        self.new_transactional()
        for found, written in zip(self.site.read("orders"), self.acknowledged, strict=True):
            known = set(written)
            assert [value[:12] for value in found if value in known] == [value[:12] for value in written]
        debits = self.transfers("debit")
        assert debits == self.transfers("credit") and len(set(debits)) == len(debits)
        assert not set(self.committed) - set(debits)
        assert LOST not in self.site.status()


def register(port, subject, kind):
    body = json.dumps({"schema": json.dumps(kind)}).encode()
    url, headers = f"http://127.0.0.1:{port}/subjects/{subject}/versions", {"Content-Type": "application/json"}

    def post():
        with HTTP.open(urllib.request.Request(url, body, headers), timeout=TIMEOUT_SECONDS) as response:
            return json.load(response)["id"]

    return until("the registry", post, tolerate=(OSError,))


def with_registry(port):
    return {"services.enabled": "schemas", "schema.registry.listeners": f"http://127.0.0.1:{port}"}


def group(site):
    settings = {"group.id": "billing", "enable.auto.commit": False, "auto.offset.reset": "error"}
    return contextlib.closing(Consumer(site.client | settings))


def test_one_node(directory, stack, file_system, seed):
    site, dice = Site(directory, stack, file_system, 1), random.Random(seed)
    load = Load(site)
    for offset in range(1, 5):
        with load.running():
            time.sleep(dice.random())
            with group(site) as consumer:
                consumer.commit(offsets=[TopicPartition("orders", 0, offset)], asynchronous=False)
            site.cut()
        site.start()
        load.check()
        with group(site) as consumer:
            assert consumer.committed([TopicPartition("orders", 0)], TIMEOUT_SECONDS)[0].offset == offset
    assert "restored the ends of" in site.nodes[0].log.read_text(), "no cut has lost anything from the page cache"


def test_a_cut_during_the_replay(directory, stack, file_system, seed):
    site, dice = Site(directory, stack, file_system, 1), random.Random(seed)
    load, data = Load(site), site.nodes[0].folder / "data"
    with load.running():
        time.sleep(2)
        site.cut()
    cuts = 0
    # The journal is removed last, so each of these cuts comes before the end of a replay.
    while list(data.glob(".ottla_journal.*")):
        site.nodes[0].start()
        time.sleep(cuts * 0.01 + dice.random() * 0.01)
        site.cut()
        cuts += 1
    assert cuts > 1
    site.start()
    load.check()


def test_one_of_three_and_then_all(directory, stack, file_system, seed):
    site, dice = Site(directory, stack, file_system, 3), random.Random(seed)
    load = Load(site)
    for nodes in ([dice.choice(site.nodes)], site.nodes, site.nodes):
        with load.running():
            # A log that comes back empty may be on a new disk, which would make its election unclean.
            os.sync()
            time.sleep(dice.random())
            site.cut(nodes)
        site.start(nodes)
        load.check()
    assert "unclean leader election" not in site.status()
    retry("the replicas are equal", lambda: site.cluster.ottla("cluster", "verify", "orders"))


def test_hosts_that_fail_during_a_leader_change(directory, stack, file_system, seed):
    site, dice = Site(directory, stack, file_system, 3), random.Random(seed)
    load = Load(site)
    # The others elect new leaders after about a second.
    for delay in (0.1, 1.2, 1.5):
        first, *others = dice.sample(site.nodes, 3)
        with load.running():
            site.cut([first])
            time.sleep(delay)
            site.cut(others)
        site.start()
        load.check()


def test_partitions_wait_for_the_leader_that_alone_has_their_records(directory, stack, file_system):
    site = Site(directory, stack, file_system, 3)
    site.create("orders", 1)
    values = [b"%d" % it for it in range(100)]
    site.write("orders", values)
    site.cut()
    site.start(site.nodes[1:])
    retry("a problem says why", lambda: "until a missing replica returns" in site.status())
    assert site.admin.list_topics("orders", TIMEOUT_SECONDS).topics["orders"].partitions[0].leader == -1
    site.start(site.nodes[:1])
    assert site.read("orders", 1) == [values]


def test_a_cut_right_after_a_reassignment(directory, stack, file_system):
    site = Site(directory, stack, file_system, 4)
    load, plan = Load(site), directory / "plan.json"
    moves = [{"topic": "orders", "partition": it, "replicas": [4, 2, 3]} for it in range(PARTITIONS)]
    plan.write_text(json.dumps({"version": 1, "partitions": moves}))
    with load.running():
        arguments = ("--bootstrap-server", site.cluster.bootstrap, "--reassignment-json-file", plan, "--execute")
        ottla("kafka-reassign-partitions", *arguments)
        until("node 1 has given up a replica", lambda: not (site.nodes[0].folder / "data/orders-0").exists(), pause=0)
        site.cut()
    site.start()
    load.check()


def test_truncated_records_do_not_return(directory, stack, file_system):
    site = Site(directory, stack, file_system, 3)
    site.create("orders", 1)
    leader, *followers = site.nodes
    site.write("orders", [b"first", b"second"])
    producer = Producer(site.client | {"acks": 1})
    producer.produce("orders", b"third")
    assert producer.flush(TIMEOUT_SECONDS) == 0
    for node in followers:
        node.process.send_signal(signal.SIGSTOP)
    # The first record answers the followers' long polls, so they never get the second.
    for value in (b"fourth", b"only on the old leader"):
        producer.produce("orders", value)
        assert producer.flush(TIMEOUT_SECONDS) == 0
    until("the record is journaled", lambda: any("journal" in it for it in site.files_with(b"only on the old")))
    leader.process.send_signal(signal.SIGSTOP)
    for node in followers:
        node.process.send_signal(signal.SIGCONT)
    others = AdminClient(site.client | {"bootstrap.servers": followers[0].bootstrap})
    until("a new leader", lambda: others.list_topics("orders", 5).topics["orders"].partitions[0].leader > 1)
    leader.process.send_signal(signal.SIGCONT)
    until("the old leader truncates", lambda: "resetting the log end offset of orders-0" in leader.log.read_text())
    site.cut()
    site.start()
    assert b"only on the old leader" not in site.read("orders", 1)[0]
    assert not site.files_with(b"only on the old")


def test_an_erased_topic_is_in_no_file_and_a_deleted_one_is_restored_whole(directory, stack, file_system):
    site = Site(directory, stack, file_system, 1)
    values = [b"%d" % it for it in range(50)]
    for topic, written in (("secrets", [b"a marked secret"] * 50), ("orders", values)):
        site.create(topic, 1)
        site.write(topic, written)
    assert any("journal" in it for it in site.files_with(b"a marked secret"))
    site.cluster.ottla("topic", "delete", "secrets", "--erase")
    until("the secret is gone", lambda: not site.files_with(b"a marked secret"), tolerate=(FileNotFoundError,))
    site.write("orders", values)
    site.cluster.ottla("topic", "delete", "orders")
    site.cut()
    site.start()
    assert not site.files_with(b"a marked secret")
    site.cluster.ottla("trash", "restore", "orders")
    assert site.read("orders", 1) == [values * 2]


def test_without_the_flush_a_loss_is_reported_and_no_group_skips_records(directory, stack, file_system):
    port = free_port()
    settings = with_registry(port) | {"log.flush.before.ack": "false"}
    site = Site(directory, stack, file_system, 1, settings)
    data = site.nodes[0].folder / "data"
    site.create("orders", 1)
    # A new log is flushed once in the background, which would save the records.
    site.nodes[0].stop()
    site.start()
    site.write("orders", [b"lost"] * 100)
    with group(site) as consumer:
        consumer.commit(offsets=[TopicPartition("orders", 0, 100)], asynchronous=False)
    checkpoint = data / "replication-offset-checkpoint"
    until("a checkpoint", lambda: "orders 0 100" in checkpoint.read_text(), tolerate=(FileNotFoundError,))
    # Linux writes each file back at a time of its own.
    for segment in data.glob("__consumer_offsets-*/*.log"):
        with segment.open("rb") as file:
            os.fsync(file.fileno())
    first_id = register(port, "price", "long")
    site.cut()
    site.start()
    assert register(port, "name", "string") > first_id
    later = [b"%d" % it for it in range(150)]
    site.write("orders", later)
    found = []
    with group(site) as consumer:
        consumer.assign([TopicPartition("orders", 0)])

        def has_all():
            found.extend(it.value() for it in consumer.consume(200, 0.1))
            return later[-1] in found

        until("the group reads on", has_all)
    assert found == later
    retry("the problem", lambda: "partition 0 lacks at least 100 records from offset 0" in site.status())
    site.cluster.ottla("risk", "dismiss", "lost/orders", "--reason", "they were test records")
    assert LOST not in site.status()


def test_a_schema_id_that_a_lying_disk_has_lost_is_not_assigned_again(directory, stack, file_system):
    port = free_port()
    site = Site(directory, stack, file_system, 1, with_registry(port))
    node = site.nodes[0]
    register(port, "name", "string")
    node.stop()
    shutil.copytree(node.folder / "data/_schemas-0", directory / "earlier")
    site.start()
    lost_id = register(port, "price", "long")
    node.stop()
    shutil.rmtree(node.folder / "data/_schemas-0")
    shutil.copytree(directory / "earlier", node.folder / "data/_schemas-0")
    site.start()
    assert register(port, "age", "int") > lost_id
