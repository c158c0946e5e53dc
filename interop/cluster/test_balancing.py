"""A `--secure` cluster fills a fourth node and replaces a killed one by itself, and a producer sees no error."""

import fnmatch
import json
import os
import re
import threading
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from harness.crash import PARTITIONS, QUIET, TOPIC, Sender
from harness.local_cluster import WithFlags, ottla, retry, start
from harness.nodes import NO_HTTP
from harness.waiting import expect

SETTINGS = ["balancer.interval.ms=300", "balancer.heal.broker.failure.threshold.ms=5000"]
OVERRIDES = [f"--override={name}=" for name in NO_HTTP]


def librdkafka_settings(properties: str) -> dict[str, object]:
    def find(pattern: str) -> str:
        return re.findall(pattern, properties, re.DOTALL)[0]

    body = re.sub(r"\\n|[\\\s]", "", find("BEGIN CERTIFICATE-----(.*?)-----END"))
    return {
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": find(r"sasl.mechanism=(\S+)"),
        "sasl.username": find('username="(.*?)"'),
        "sasl.password": find('password="(.*?)"'),
        "ssl.ca.pem": f"-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n",
        "logger": QUIET,
    }


def read(settings: dict[str, object], topic: str, partitions: int, count: int) -> dict[bytes, tuple[int, int]]:
    consumer, found = Consumer({**settings, "group.id": "check", "enable.auto.commit": False}), {}
    consumer.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for index in range(partitions)])

    def has_all() -> bool:
        records = (it for it in consumer.consume(10_000, 0.2) if not it.error())
        found.update({it.value(): (it.partition(), it.offset()) for it in records})
        return len(found) >= count

    retry(f"all records of {topic}", has_all)
    consumer.close()
    return found


@pytest.mark.timeout(900)
def test_a_node_joins_and_one_dies(directory: Path, stack: ExitStack) -> None:
    first = start(stack, WithFlags(directory / "node1", *OVERRIDES, "--secure"))
    invitation, login = first.data / "node.properties", first.data / "client.properties"
    retry("the file for joining", lambda: f"bootstrap.servers={first.bootstrap}" in invitation.read_text())

    def join(number: int, *words: str) -> WithFlags:
        return start(stack, WithFlags(directory / f"node{number}", *OVERRIDES, "--join", invitation, *words))

    servers = ",".join(join(number).bootstrap for number in (2, 3))

    def run(*words: str) -> str:
        return ottla(*words, "--server", servers, "--config", login)

    def balanced(brokers: int) -> dict[str, Any]:
        status = json.loads(run("cluster", "balancer", "--format", "json"))
        is_done = status["state"] in ("balanced", "limited") and len(status["brokers"]) == brokers
        expect(is_done and max(status["imbalance"].values()) <= 0.1, str(status))
        return status

    retry("three voters", lambda: len(re.findall(r"\b(?:leader|voter)\b", run("cluster"))) >= 3)
    settings = {**librdkafka_settings(login.read_text()), "bootstrap.servers": servers}
    admin, stop = AdminClient(settings), threading.Event()
    for topic, partitions in ((TOPIC, PARTITIONS), ("old", 24)):
        admin.create_topics([NewTopic(topic, partitions, 3, config={"min.insync.replicas": "2"})])[topic].result(60)
    sender = Sender(servers, "anna", stop)
    # Its three partitions cannot be spread evenly over four brokers, so their traffic must not count.
    sender.producer, sender.pause_min = Producer({**settings, "enable.idempotence": True}), 0.25
    for number in range(240):
        sender.producer.produce("old", b"%50000d" % number, partition=number % 24)
    assert sender.producer.flush(120) == 0
    stack.callback(stop.set)
    sender.start()

    assert "Self-balancing: off" in run("cluster", "balancer")
    run("config", "set", "broker", "all", "balancer.enable=true", *SETTINGS)
    join(4, "--override", "node.id=14")
    sizes = [it["size"] for it in retry("the fourth node is filled", lambda: balanced(4), 240)["brokers"]]
    assert min(sizes) > max(sizes) / 2, run("cluster", "balancer")

    # It runs the balancer.
    first.stop(kill=True)
    retry("the replicas are replaced", lambda: balanced(3), 240)
    print(shown := run("cluster", "balancer"))
    assert "broker 1 is lost" in shown and "Self-balancing: " in run("cluster")
    topics = admin.list_topics(timeout=60).topics.values()
    assert all(len(it.isrs) == 3 and 1 not in it.replicas for topic in topics for it in topic.partitions.values())
    retry("no throttle is left", lambda: not re.search("throttled|journal", run("config", "--format", "json")))
    assert 14 in admin.list_topics(timeout=60).brokers

    first.start().wait_ready()
    # Unlike a recursive glob, this walk tolerates a directory that is deleted meanwhile.
    retry("the replaced replicas are deleted",
          lambda: not any(fnmatch.filter(names, "old-*-stray") for _, names, _ in os.walk(first.data)))
    assert not [log for log in directory.glob("node*/*.*") if "stopped replicating" in log.read_text()]

    stop.set()
    sender.join(200)
    assert sender.acknowledged and (sender.failed, sender.left) == ([], 0)
    assert read(settings, TOPIC, PARTITIONS, len(sender.acknowledged)) == sender.acknowledged
    assert len(read(settings, "old", 24, 240)) == 240
