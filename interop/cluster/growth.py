"""One node with data becomes three under load, and one again.

Two nodes join the first one. `ottla cluster grow` is interrupted and started again, `balance` spreads the leaders, and
`drain` takes one node after the other away. An idempotent producer writes meanwhile and a group reads and commits: nothing
that was acknowledged may be lost or doubled, no call may fail, the producer may not stand still, and what the group read is what the log holds.
"""

import contextlib
import json
import re
import signal
import subprocess
import sys
import threading
import time

from confluent_kafka import KafkaError, Message
from confluent_kafka.admin import AdminClient, NewTopic

from harness import nodes
from harness.crash import PARTITIONS, QUIET, TOPIC, Member, Sender, judge, read_log
from harness.local_cluster import retry
from harness.waiting import Failure

OLD = "old"
#: Megabytes in the topic that is there before the others join, and megabytes per second to copy.
OLD_MB, RATE = 60, "8MB"
#: The producer may go without an acknowledgement for so many seconds.
GAP_MAX = 5
WITHOUT = ["services.enabled=", "group.initial.rebalance.delay.ms=0"]


class TimedSender(Sender):
    """A sender that knows the longest time between two of its acknowledgements, in seconds."""

    gap = 0.0
    last: float | None = None

    def delivered(self, error: KafkaError | None, message: Message) -> None:
        super().delivered(error, message)
        now = time.monotonic()
        self.gap, self.last = max(self.gap, now - (self.last or now)), now


def ottla(through: nodes.Node, *words: str) -> str:
    command = [nodes.Ottla.binary(), *words, "--server", through.bootstrap]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300)
    if done.returncode:
        raise Failure(f"{' '.join(words)}:\n{done.stdout}")
    return done.stdout


def replicas(admin: AdminClient) -> dict[str, set[tuple[int, int]]]:
    """How many replicas the partitions of each topic have, and how many are in sync."""
    topics = admin.list_topics(timeout=20).topics.values()
    return {topic.topic: {(len(p.replicas), len(p.isrs)) for p in topic.partitions.values()} for topic in topics}


def grow(first: nodes.Node, admin: AdminClient) -> None:
    began = time.time()
    words = ["cluster", "grow", "--all", "--throttle", RATE]
    print(ottla(first, *words), file=sys.stderr)
    command = [nodes.Ottla.binary(), *words, "--execute", "--server", first.bootstrap]
    interrupted = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    time.sleep(2)
    interrupted.send_signal(signal.SIGINT)
    said = interrupted.communicate(timeout=30)[1]
    assert "run the command again to resume" in said, said
    print(ottla(first, *words, "--execute"), file=sys.stderr)
    found = replicas(admin)
    assert all(counts == {(3, 3)} for counts in found.values()), found
    settings = ottla(first, "config", "get", "topic", OLD, "min.insync.replicas").strip()
    assert settings == "2", settings
    throttled = ottla(first, "config", "--format", "json")
    assert "throttled" not in throttled, throttled
    print(f"growth: three replicas of everything after {time.time() - began:.0f} s, with an interruption", flush=True)


def drain(node: nodes.Node, number: int, first: nodes.Node) -> None:
    """Takes a node away; it is stopped when the command says so."""
    command = [nodes.Ottla.binary(), "cluster", "drain", str(number), "--execute", "--server", first.bootstrap]
    refused = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert refused.returncode == 1 and "--reduce-replicas" in refused.stderr, refused
    command.append("--reduce-replicas")
    draining = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    said = ""
    for line in draining.stderr:
        said += line
        if "Stop it now" in line:
            node.stop()
    assert draining.wait(60) == 0, said
    brokers = [row["broker"] for row in json.loads(ottla(first, "cluster", "--format", "json"))]
    assert number not in brokers, brokers
    print(f"growth: node {number} has left, {len(brokers)} remain", flush=True)


def scenario(three: list[nodes.Node], stack: contextlib.ExitStack) -> bool:
    first = three[0].start().wait_ready()
    admin = AdminClient({"bootstrap.servers": first.bootstrap, "logger": QUIET})
    # The first grows by itself.
    for topic, partitions, factor in ((TOPIC, PARTITIONS, -1), (OLD, 6, 1)):
        admin.create_topics([NewTopic(topic, partitions, factor)])[topic].result(timeout=30)
    fill = [nodes.Ottla.binary(), "kafka-producer-perf-test", "--bootstrap-server", first.bootstrap, "--topic", OLD,
            "--num-records", str(OLD_MB * 1000), "--record-size", "1000", "--throughput", "-1"]
    subprocess.run(fill, check=True, stdout=subprocess.DEVNULL)
    stop_sending, stop_reading = threading.Event(), threading.Event()
    stack.callback(stop_sending.set)
    stack.callback(stop_reading.set)
    sender, member = TimedSender(first.bootstrap, "anna", stop_sending), Member(first.bootstrap, "carl", stop_reading)
    sender.pause = 0.05
    sender.start()
    member.start()
    retry("records and commits", lambda: sender.acknowledged and member.commits)
    for other in three[1:]:
        other.start().wait_ready()
    retry("three voters", lambda: len(re.findall(r"\b(?:leader|voter)\b", ottla(first, "cluster"))) >= 3)
    retry("the topic without a factor has grown", lambda: replicas(admin)[TOPIC] == {(3, 3)})
    grow(first, admin)
    print(ottla(first, "cluster", "balance", "--execute"), file=sys.stderr)
    retry("three leaders", lambda: len({p.leader for p in admin.list_topics(OLD, timeout=20).topics[OLD].partitions.values()}) == 3)
    numbers = {row["address"]: row["broker"] for row in json.loads(ottla(first, "cluster", "--format", "json"))}
    for node in reversed(three[1:]):
        drain(node, numbers[node.bootstrap], first)
    stop_sending.set()
    sender.join(200)
    log, ends = read_log(first.bootstrap)
    retry("all is read", lambda: len(member.read) >= sum(ends.values()))
    stop_reading.set()
    member.join(60)
    wrong, acknowledged = judge([sender], [member], log)
    print(f"growth: from one node to three and back, {acknowledged} records acknowledged, {sum(ends.values())} there")
    print(f"growth: at most {sender.gap:.2f} s without an acknowledgement")
    if sender.gap > GAP_MAX:
        wrong.append("the producer stood still")
    for line in wrong:
        print(f"growth: WRONG {line}")
    return not wrong
