"""What becomes of replicas on three nodes.

deleted   records that are deleted are deleted on all replicas, whichever leads next
damaged   a follower whose log was damaged has all records again, and its log names the file: damage at the end that a
          crash leaves, and damage in old segments
full      a follower without room on its disk holds nobody up, and catches up when there is room
eligible  a replica that left in order is elected when no other is left, and has every acknowledged record
unclean   a replica that lacks records leads only where unclean.leader.election.enable allows it
"""

import subprocess

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import (
    AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic, ResourceType)
from linked_nodes import in_sync

from harness.crash import QUIET
from harness.waiting import until

MIB = 1 << 20


class Topic:
    """A topic with one partition."""

    def __init__(self, cluster, name, replicas=3, **config):
        self.cluster, self.name = cluster, name
        self.admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "logger": QUIET})
        config = {key.replace("_", "."): str(value) for key, value in config.items()}
        self.admin.create_topics([NewTopic(name, 1, replicas, config=config)])[name].result(60)
        until("the topic is there", self.is_whole)

    def partition(self):
        return self.admin.list_topics(self.name, timeout=20).topics[self.name].partitions[0]

    def is_whole(self):
        try:
            return in_sync(self.admin, self.name)
        except (KafkaException, KeyError):
            return False

    def leader(self):
        """The node that leads; none if nobody does."""
        found = self.partition().leader
        return next((node for node in self.cluster.nodes if node.id == found), None)

    def followers(self):
        partition = self.partition()
        return [node for node in self.cluster.nodes if node.id in partition.replicas and node.id != partition.leader]

    def write(self, count, size=100, timeout_ms=60_000):
        """Writes records with acks=all; how many were acknowledged."""
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "logger": QUIET, "linger.ms": 5,
                             "message.timeout.ms": timeout_ms, "queue.buffering.max.messages": count + 1})
        done = []
        for number in range(count):
            producer.produce(self.name, b"%d" % number + b"." * size, partition=0, on_delivery=lambda e, _: done.append(e is None))
            producer.poll(0)
        producer.flush(timeout_ms / 1000 + 10)
        return sum(done)

    def bounds(self):
        consumer = Consumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": "bounds", "logger": QUIET})
        try:
            return consumer.get_watermark_offsets(TopicPartition(self.name, 0), timeout=30)
        finally:
            consumer.close()

    def logs(self, nodes):
        """The contents of the partition's segments on each node."""
        folders = [node.folder / "data" / f"{self.name}-0" for node in nodes]
        return [b"".join(file.read_bytes() for file in sorted(folder.glob("*.log"))).rstrip(b"\0") for folder in folders]

    def same_everywhere(self):
        logs = self.logs([node for node in self.cluster.nodes if node.id in self.partition().replicas])
        return len(logs[0]) > 0 and all(log == logs[0] for log in logs)

    def alter(self, name, value):
        resource = ConfigResource(ResourceType.TOPIC, self.name, incremental_configs=[
            ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)])
        for done in self.admin.incremental_alter_configs([resource]).values():
            done.result(30)


def deleted(cluster):
    topic = Topic(cluster, "deleted")
    assert topic.write(1000) == 1000
    found = topic.admin.delete_records([TopicPartition("deleted", 0, 500)])
    assert [done.result(30).low_watermark for done in found.values()] == [500]
    seen = set()
    while len(seen) < 2:
        before = topic.leader()
        before.stop(kill=True)
        after = until("another leader", lambda: (now := topic.leader()) and now is not before and now)
        assert topic.bounds() == (500, 1000), (after.id, topic.bounds())
        seen.add(after.id)
        before.start().wait_ready()
        until("all in sync", topic.is_whole)
    return f"offsets 500 to 1000 are left with nodes {sorted(seen)} as leaders"


def flip(file, position):
    with file.open("r+b") as log:
        log.seek(position)
        byte = log.read(1)
        log.seek(position)
        log.write(bytes([byte[0] ^ 0xFF]))


def damaged(cluster):
    topic, said = Topic(cluster, "damaged", segment_bytes=MIB), []
    assert topic.write(5000, size=1000) == 5000
    follower = topic.followers()[0]
    folder = follower.folder / "data" / "damaged-0"
    for kill, which, of in ((True, -1, "the end, by a crash"), (False, 0, "an old segment")):
        until("all in sync", topic.is_whole)
        follower.stop(kill=kill)
        file = sorted(folder.glob("*.log"))[which]
        flip(file, len(file.read_bytes().rstrip(b"\0")) // 2)
        follower.start().wait_ready()
        until("all in sync", topic.is_whole)
        until(f"equal logs after damage at {of}", topic.same_everywhere)
        started = follower.log.read_text()[follower.log_start:]
        assert file.name in started, f"nobody names {file}"
        said.append(of)
    return f"mended: {' and '.join(said)}"


def full(cluster):
    topic = Topic(cluster, "full", segment_bytes=MIB)
    follower = topic.followers()[0]
    follower.stop()
    data = follower.folder / "data"
    size = sum(file.stat().st_blocks * 512 for file in data.rglob("*") if file.is_file()) // MIB
    kept = data.rename(data.with_name("kept"))
    data.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size + 60}m", "none", data], check=True)
    cluster.stack.callback(subprocess.run, ["umount", "--lazy", data], check=True)
    subprocess.run(["cp", "-a", f"{kept}/.", data], check=True)
    follower.start().wait_ready()
    until("all in sync", topic.is_whole)
    assert topic.write(80_000, size=1000) == 80_000, "a follower without room holds writers up"
    assert follower.process.poll() is None, "the node without room has ended"
    lacking = set(topic.partition().replicas) - set(topic.partition().isrs)
    assert lacking == {follower.id}, f"not in sync: {lacking}"
    subprocess.run(["mount", "-o", f"remount,size={size + 400}m", data], check=True)
    until("the follower catches up", topic.is_whole, 180)
    until("equal logs", topic.same_everywhere)
    return "80 MB were acknowledged while a follower had room for 60; it has them all since there is more"


def eligible(cluster):
    topic = Topic(cluster, "eligible")
    written = topic.write(1000)
    leader, (first, second) = topic.leader(), topic.followers()
    first.stop()
    written += topic.write(1000)
    second.stop()
    # The quorum is gone with the second node; it needs one of the two that left.
    leader.stop()
    second.start()
    first.start()
    second.wait_ready()
    now = until("another leader", lambda: (now := topic.leader()) and now is not leader and now)
    assert now is second, f"node {now.id} leads, node {second.id} has every record"
    assert topic.bounds() == (0, written), (topic.bounds(), written)
    leader.start().wait_ready()
    first.wait_ready()
    until("all in sync", topic.is_whole)
    return f"the last node that left in order leads, with all {written} records"


def unclean(cluster):
    topic = Topic(cluster, "unclean", replicas=2, min_insync_replicas=1)
    leader, (follower,) = topic.leader(), topic.followers()
    assert topic.write(1000) == 1000
    follower.stop(kill=True)
    until("the follower is out of sync", lambda: topic.partition().isrs == [leader.id])
    assert topic.write(1000) == 1000
    leader.stop(kill=True)
    follower.start().wait_ready()
    until("nobody leads", lambda: topic.leader() is None)
    topic.alter("unclean.leader.election.enable", "true")
    until("the follower leads", lambda: topic.leader() is follower)
    assert topic.bounds() == (0, 1000), topic.bounds()
    assert topic.write(10) == 10
    leader.start().wait_ready()
    until("all in sync", topic.is_whole)
    assert topic.bounds() == (0, 1010), topic.bounds()
    until("equal logs", topic.same_everywhere)
    return "without the setting nobody leads; with it the replica that lacks 1000 records does, and the other follows"


SCENARIOS = [deleted, damaged, full, eligible, unclean]
SETTINGS = {"log.scrub.bytes.per.second": 100 * MIB, "unclean.leader.election.interval.ms": 1000}
