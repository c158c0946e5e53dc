"""Exactly once under kill -9.

Apache Kafka's TransactionalMessageCopier copies a topic in transactions while the node and the copier are killed with
kill -9 and started again, each time at a random moment after something more was committed, so that every kill meets
work. The copier is now a member of its group and now reads on its own. At the end a reader of committed records sees
each record of the input once and in order, and the group stands behind the last one.
"""

import subprocess
import sys
import time

from confluent_kafka import Consumer, OFFSET_BEGINNING, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from harness import nodes, offsets

GROUP, INPUT, OUTPUT = "copier-group", "copier-in", "copier-out"
#: So many records at least are left to copy when the wait for the next kill begins.
AHEAD = 20_000


def committed(node):
    # Offsets of a transaction that a killed copier left open do not count, and are not waited for.
    consumer = Consumer({"bootstrap.servers": node.bootstrap, "group.id": GROUP, "enable.auto.commit": False,
                         "isolation.level": "read_uncommitted", "log_level": 0})
    try:
        return max(offsets.committed(consumer, [TopicPartition(INPUT, 0)], 20)[0].offset, 0)
    finally:
        consumer.close()


def create_topics(node):
    admin = AdminClient({"bootstrap.servers": node.bootstrap})
    for created in admin.create_topics([NewTopic(INPUT, 1, 1), NewTopic(OUTPUT, 1, 1)]).values():
        created.result(30)


def fill(node, begin, end):
    """Adds the numbers from `begin` up to `end` to the input."""
    producer = Producer({"bootstrap.servers": node.bootstrap, "enable.idempotence": True, "linger.ms": 5,
                         "log_level": 0, "queue.buffering.max.messages": end - begin + 1})
    for i in range(begin, end):
        producer.produce(INPUT, str(i), partition=0)
    assert producer.flush(60) == 0, "the input was not taken"


def read_all(node, isolation):
    consumer = Consumer({"bootstrap.servers": node.bootstrap, "group.id": f"read-{isolation}", "enable.auto.commit": False,
                         "isolation.level": isolation, "enable.partition.eof": True})
    consumer.assign([TopicPartition(OUTPUT, 0, OFFSET_BEGINNING)])
    values, until = [], time.time() + 60
    while time.time() < until:
        message = consumer.poll(1)
        if message and message.error():
            break
        if message:
            values.append(int(message.value()))
    consumer.close()
    return values


class Copier:
    """Copies from where the group stands to the end of the input."""

    def __init__(self, node, log, randomness):
        self.log, self.randomness, self.process = log, randomness, None
        self.command = nodes.java(
            "org.apache.kafka.tools.TransactionalMessageCopier", "--broker-list", node.bootstrap, "--input-topic", INPUT,
            "--input-partition", "0", "--output-topic", OUTPUT, "--consumer-group", GROUP, "--transactional-id", "copier",
            "--transaction-size", "50", "--enable-random-aborts", "--use-group-metadata")

    def keep_running(self):
        """Starts it when it does not run: it ends at the end of the input, and by errors it takes for final."""
        if self.process is None or self.process.poll() is not None:
            # A member that was killed holds its group up for a session of 10 seconds.
            member = ["--group-mode"] if self.randomness.random() < 0.3 else []
            self.process = subprocess.Popen([*self.command, *member], stdin=subprocess.DEVNULL,
                                            stdout=self.log.open("ab"), stderr=subprocess.STDOUT)

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait(20)


def wait_until_past(offset, node, copier):
    """Where the group stands, once the copier has brought it past the offset."""
    until, before = time.time() + 120, 0
    while True:
        copier.keep_running()
        if (stands := committed(node)) > offset:
            return stands
        if stands > before:
            until, before = time.time() + 120, stands
        if time.time() > until:
            raise TimeoutError(f"the group stands at {stands} for 120 s, see {copier.log} and {node.log}")
        time.sleep(0.1)


def scenario(node, folder, rounds, randomness):
    """Whether the copy is exact. The node runs already."""
    began = time.time()
    copier = Copier(node, folder / "copier.log", randomness)
    kills, records = {"node": 0, "copier": 0}, 0
    try:
        create_topics(node)
        while sum(kills.values()) < rounds:
            # What was committed before the last kill does not count.
            stands = committed(node)
            if records - stands < AHEAD:
                fill(node, records, records + AHEAD)
                records += AHEAD
            stands = wait_until_past(stands, node, copier)
            time.sleep(randomness.uniform(0.0, 1.0))
            if randomness.random() < 0.6:
                node.stop(kill=True)
                node.start().wait_ready()
                kills["node"] += 1
            else:
                copier.kill()
                kills["copier"] += 1
            print(f"{sum(kills.values())} kills, {stands} records copied", file=sys.stderr, flush=True)
        stands = wait_until_past(records - 1, node, copier)
        copier.kill()
        values, any_values = read_all(node, "read_committed"), read_all(node, "read_uncommitted")
    finally:
        copier.kill()
        node.stop()
    ok = values == list(range(records)) and stands == records
    print(f"{node.name}: {kills['node']} kills of the node, {kills['copier']} of the copier, "
          f"{len(values)} of {records} records committed, {len(any_values)} written, "
          f"the group stands at {stands}, in {time.time() - began:.0f} s: {'ok' if ok else 'NOT ok'}")
    if not ok:
        counts = {}
        for value in values:
            counts[value] = counts.get(value, 0) + 1
        missing = [i for i in range(records) if i not in counts]
        doubled = [i for i in counts if counts[i] > 1]
        print(f"missing {missing[:10]} ({len(missing)}), doubled {doubled[:10]} ({len(doubled)}), "
              f"in order: {values == sorted(values)}")
    return ok
