"""Ten times the usual size: what a request costs when there are many connections or partitions."""

import resource
import socket
import time

from harness import nodes
from harness.nodes import CACHE

from confluent_kafka import Consumer, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions
from paced import create
from requests_by_hand import commit_requests, produce_requests, read_answers
from runs import repeated

USUAL, MANY = 50, 5_000
PARTITIONS = 10_000
GROUPS = 1_000


def spread(node, links, requests, topic, count):
    """Broker CPU in µs for each request, when all connections send one, then all wait for their answers."""
    ran, sent = node.cpu_seconds(), 0
    while sent < count:
        for number, link in enumerate(links):
            link.sendall(requests[(sent + number) % len(requests)])
        for link in links:
            read_answers(link, topic, 1)
        sent += len(links)
    return (node.cpu_seconds() - ran) * 1e6 / sent


def by_turns(node, count, loads):
    """What spread() measures for each of these loads. The first turn is not counted."""
    def turn(_):
        return [spread(node, *load, count) for load in loads.values()]

    turn(0)
    return repeated([f"{name}: broker CPU, µs" for name in loads], turn)


def grow(node, topic, partitions):
    """Gives a topic more partitions."""
    admin = AdminClient({"bootstrap.servers": node.bootstrap, "log_level": 0})
    admin.create_partitions([NewPartitions(topic, partitions)], request_timeout=60)[topic].result(90)


def take_up_groups(node):
    """Has the broker make its topic of committed offsets, and load it."""
    consumer = Consumer({"bootstrap.servers": node.bootstrap, "group.id": "first", "log_level": 0})
    until = time.monotonic() + 60
    while True:
        try:
            consumer.committed([TopicPartition("few", 0)], 60)
            break
        except KafkaException:
            # Apache Kafka answers before it has loaded the topic.
            if time.monotonic() > until:
                raise
            time.sleep(0.5)
    consumer.close()
    settle(node)


def settle(node):
    """Waits until nothing is left of the work before."""
    busy = True
    while busy:
        ran = node.cpu_seconds()
        time.sleep(2)
        busy = node.cpu_seconds() - ran > (0.2 if node.name == "Apache Kafka" else 0.02)


def measure(node_class, quick):
    """Requests of one record, over few and many connections, to few and many partitions; commits of few and many groups."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    node = node_class(nodes.fresh(CACHE / "bench" / f"{node_class.__name__}-many-of-all")).start().wait_ready()
    count, links = 5_000 if quick else 40_000, []
    try:
        create(node, "few", 10)
        few = produce_requests("few", 10)
        links = [socket.create_connection(("127.0.0.1", node.port)) for _ in range(MANY)]
        usual = links[:USUAL]
        figures = by_turns(node, count, {f"one record, {USUAL} connections": (usual, few, "few"),
                                         f"one record, {MANY:,} connections": (links, few, "few")})
        take_up_groups(node)
        figures |= by_turns(node, count // 2, {f"an offset committed, {groups:,} groups": (usual, commit_requests("few", groups), "few")
                                               for groups in (10, GROUPS)})
        # Last, since the files of so many partitions keep the disk busy for a while.
        create(node, "many", PARTITIONS // 2)
        # Neither broker makes so many in one request.
        grow(node, "many", PARTITIONS)
        settle(node)
        many = produce_requests("many", PARTITIONS)
        # Each partition gets its files with its first record.
        spread(node, usual, many, "many", PARTITIONS)
        settle(node)
        return figures | by_turns(node, count, {"one record, 10 partitions": (usual, few, "few"),
                                                f"one record, {PARTITIONS:,} partitions": (usual, many, "many")})
    finally:
        [link.close() for link in links]
        node.stop()
        nodes.fresh(node.folder)
