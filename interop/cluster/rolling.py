"""Restarts of all nodes, one after the other, that nobody notices.

Three nodes are restarted in turn, for some rounds. Before each stop `ottla cluster restart-safe` has to agree. Idempotent
producers of librdkafka and of Java write meanwhile, one in transactions, and a group of two members of each client reads
and commits. None of their calls may fail, no acknowledged record may be lost or doubled, and each group reads every record
exactly once.

Prints what it counted, and for how long no record was acknowledged around a stop.
"""

import collections
import contextlib
import pathlib
import subprocess
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from quorum import Cluster

from harness import nodes
from harness.crash import PARTITIONS, QUIET, TOPIC, Sender, judge, read_log
from harness.waiting import Failure, until

Place = tuple[int, int]


class Librdkafka(Sender):
    """Remembers when its records were acknowledged."""

    pause = 0.05

    def __init__(self, *how):
        super().__init__(*how)
        self.times: list[float] = []

    def delivered(self, error, message) -> None:
        super().delivered(error, message)
        self.times.append(time.time())


class Java(threading.Thread):
    """As [`Sender`], with Apache Kafka's own client."""

    def __init__(self, bootstrap: str, name: str, stop: threading.Event, errors: pathlib.Path) -> None:
        super().__init__(name=name, daemon=True)
        self.stop, self.left = stop, 0
        self.acknowledged: dict[bytes, Place] = {}
        self.failed: list[tuple[str, str]] = []
        self.next, self.times = [0] * PARTITIONS, list[float]()
        command = nodes.java_program("Writer", bootstrap, TOPIC, name, str(PARTITIONS))
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors.open("wb"), text=True)
        threading.Thread(target=self.end, daemon=True).start()

    def end(self) -> None:
        self.stop.wait()
        self.process.stdin.write("stop\n")
        self.process.stdin.flush()

    def run(self) -> None:
        for line in self.process.stdout:
            kind, what, result = line.rstrip().split(" ", 2)
            if kind == "ok":
                dots, offset = map(int, result.split())
                self.acknowledged[what.encode() + b"." * dots] = (int(what.split(":")[1]), offset)
                self.times.append(time.time())
            elif kind == "failed":
                self.failed.append((what, result))
            else:
                self.next[int(what)] = int(result)
        if self.process.wait():
            self.failed.append(("the process", f"ended with {self.process.returncode}"))


class Buyer(threading.Thread):
    """Writes numbers, a few in each transaction."""

    TOPIC, EACH = "bought", 5

    def __init__(self, bootstrap: str, stop: threading.Event) -> None:
        super().__init__(name="bert", daemon=True)
        self.bootstrap, self.stop = bootstrap, stop
        self.committed, self.failed = 0, list[str]()

    def run(self) -> None:
        producer = Producer({"bootstrap.servers": self.bootstrap, "transactional.id": "bert", "logger": QUIET})
        producer.init_transactions()
        while not self.stop.is_set() and not self.failed:
            try:
                producer.begin_transaction()
                for number in range(self.committed, self.committed + self.EACH):
                    producer.produce(self.TOPIC, str(number).encode(), partition=number % PARTITIONS)
                producer.commit_transaction()
                self.committed += self.EACH
            except KafkaException as error:
                self.failed.append(str(error))

    def judge(self) -> list[str]:
        """What readers of committed records do not see once."""
        settings = {"bootstrap.servers": self.bootstrap, "group.id": "none", "enable.partition.eof": True, "logger": QUIET}
        consumer = Consumer(settings)
        consumer.assign([TopicPartition(self.TOPIC, index, 0) for index in range(PARTITIONS)])
        numbers, ended = collections.Counter[int](), 0
        while ended < PARTITIONS:
            for message in consumer.consume(500, 1):
                if message.error():
                    ended += 1
                else:
                    numbers[int(message.value())] += 1
        consumer.close()
        wrong = [f"bert: a transaction failed: {text}" for text in self.failed]
        if numbers != collections.Counter(range(self.committed)):
            wrong.append(f"bert: {self.committed} records were committed, {numbers.total()} are read, {len(numbers)} of them different")
        return wrong


class Readers:
    """A consumer group: what its members have read, and what failed."""

    def __init__(self, name: str) -> None:
        self.name, self.failed = name, list[str]()
        self.read: collections.Counter[Place] = collections.Counter()
        #: What was read again while the group came together, which is no fault of restarts.
        self.excused: set[Place] = set()

    def twice(self) -> set[Place]:
        return {place for place, count in list(self.read.items()) if count > 1} - self.excused


class LibrdkafkaGroup(Readers):
    """Two members with the default settings."""

    def __init__(self, bootstrap: str, stop: threading.Event) -> None:
        super().__init__("librdkafka's group")
        self.stop = stop
        settings = {"bootstrap.servers": bootstrap, "group.id": "of-librdkafka", "auto.offset.reset": "earliest",
                    "enable.auto.commit": False, "logger": QUIET}
        self.members = [threading.Thread(target=self.member, args=(Consumer(settings),), daemon=True) for _ in range(2)]
        for member in self.members:
            member.start()

    def member(self, consumer: Consumer) -> None:
        consumer.subscribe([TOPIC])
        while not self.stop.is_set():
            try:
                found = consumer.consume(500, 0.1)
                self.failed += [str(message.error()) for message in found if message.error()]
                places = [(message.partition(), message.offset()) for message in found if not message.error()]
                self.read.update(places)
                if places:
                    consumer.commit(asynchronous=False)
            except KafkaException as error:
                self.failed.append(str(error))
        consumer.close()

    def join(self) -> None:
        for member in self.members:
            member.join(60)


class JavaGroup(Readers):
    """The same with Apache Kafka's client."""

    def __init__(self, bootstrap: str, stop: threading.Event, errors: pathlib.Path) -> None:
        super().__init__("Java's group")
        command = nodes.java_program("Reader", bootstrap, TOPIC, "of-java")
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors.open("wb"), text=True)
        self.stop, self.reading = stop, threading.Thread(target=self.listen, daemon=True)
        self.reading.start()

    def listen(self) -> None:
        for line in self.process.stdout:
            kind, rest = line.rstrip().split(" ", 1)
            if kind == "read":
                partition, offset = map(int, rest.split())
                self.read[partition, offset] += 1
            else:
                self.failed.append(rest)

    def join(self) -> None:
        self.process.stdin.write("stop\n")
        self.process.stdin.flush()
        self.reading.join(60)


def may_stop(three: Cluster, node: nodes.Node, through: nodes.Node) -> bool:
    command = [nodes.Ottla.binary(), "cluster", "restart-safe", str(node.id), "--server", through.bootstrap]
    return subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL).returncode == 0


def longest_gap(times: list[float], began: float, ended: float) -> float:
    """The longest time without an acknowledgement that touches the span, in ms."""
    times = [began, *sorted(t for t in times if began < t < ended), ended]
    return max(after - before for before, after in zip(times, times[1:])) * 1000


def judge_readers(groups: list[Readers], ends: dict[int, int]) -> list[str]:
    wrong = []
    for group in groups:
        if group.failed:
            wrong.append(f"{group.name}: {len(group.failed)} calls failed: {group.failed[:3]}")
        missing = sum(ends.values()) - len(group.read)
        twice = len(group.twice())
        if missing or twice:
            wrong.append(f"{group.name}: {missing} records were not read, {twice} were read more than once")
    return wrong


def scenario(three: Cluster, rounds: int, stack: contextlib.ExitStack) -> bool:
    bootstrap, folder = three.bootstrap, three.nodes[0].folder.parent
    admin = AdminClient({"bootstrap.servers": bootstrap, "logger": QUIET})
    for made in admin.create_topics([NewTopic(name, PARTITIONS, 3) for name in (TOPIC, Buyer.TOPIC)]).values():
        made.result(timeout=60)
    stop_sending, stop_reading = threading.Event(), threading.Event()
    java = Java(bootstrap, "jana", stop_sending, folder / "java.err")
    senders = [Librdkafka(bootstrap, "anna", stop_sending), java]
    buyer = Buyer(bootstrap, stop_sending)
    for sender in [*senders, buyer]:
        sender.start()
    groups = [LibrdkafkaGroup(bootstrap, stop_reading), JavaGroup(bootstrap, stop_reading, folder / "reader.err")]
    for end in (java.process.kill, groups[1].process.kill, stop_sending.set, stop_reading.set):
        stack.callback(end)
    until("records of all", lambda: all(sender.acknowledged for sender in senders) and all(group.read for group in groups), 240)
    # Groups share out their partitions anew while members come.
    time.sleep(5)
    for group in groups:
        group.excused = group.twice()
    gaps = collections.defaultdict(list)
    for number in range(rounds):
        for node in three.nodes:
            other = next(each for each in three.nodes if each is not node)
            until(f"node {node.id} may stop", lambda: may_stop(three, node, other), 120)
            began = time.time()
            node.stop()
            stopped = time.time()
            time.sleep(0.5)
            for sender in senders:
                gaps[sender.name].append(longest_gap(sender.times, began - 0.05, time.time()))
            node.start().wait_ready()
            print(f"round {number + 1}, node {node.id}: stopped in {stopped - began:.1f} s, without an acknowledgement "
                  + ", ".join(f"{name} {all_gaps[-1]:.0f} ms" for name, all_gaps in gaps.items()), file=sys.stderr, flush=True)
    until("restarts are over", lambda: all(may_stop(three, node, node) for node in three.nodes), 120)
    stop_sending.set()
    for sender in [*senders, buyer]:
        sender.join(200)
    log, ends = read_log(bootstrap)
    try:
        until("all is read", lambda: all(len(group.read) >= sum(ends.values()) for group in groups), 60)
    except Failure as error:
        print(error, file=sys.stderr)
    stop_reading.set()
    for group in groups:
        group.join()
    wrong, acknowledged = judge(senders, [], log)
    wrong += judge_readers(groups, ends) + buyer.judge()
    print(f"rolling: {rounds} rounds, {3 * rounds} restarts, {acknowledged} records acknowledged, {sum(ends.values())} there")
    print(f"rolling: {buyer.committed // buyer.EACH} transactions committed")
    for name, all_gaps in gaps.items():
        all_gaps.sort()
        print(f"rolling: {name}: without an acknowledgement {all_gaps[len(all_gaps) // 2]:.0f} ms (median), {all_gaps[-1]:.0f} ms (longest)")
    for line in wrong:
        print(f"rolling: WRONG {line}")
    return not wrong and acknowledged > 0
