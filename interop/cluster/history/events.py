"""The events of a history: faults, reassignments, an operator's mistakes, and their undos.

Events follow each other, but a fault or a mistake lasts until a later event ends it. They stay within the limits that
the guide gives for the trash, so every undo has to succeed.
"""

import collections
import dataclasses
import random
import time
from collections.abc import Callable

from confluent_kafka import KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic, OffsetSpec

from harness.waiting import Failure, expect
from history import replica
from history.nodes import REPLICAS, FiveNodes, persist
from history.oracle import COMPACTED, PLAIN, TIERED, TOPICS, Oracle, Partition, partitions_of
from history.replica import Served

CONFIGS = {
    PLAIN: {},
    COMPACTED: {"cleanup.policy": "compact,delete", "min.cleanable.dirty.ratio": "0.1", "delete.retention.ms": "2000"},
    TIERED: {"remote.storage.enable": "true", "local.retention.bytes": "3000"},
}
SEGMENT_BYTES = "2048"
#: An undo may need the node that is out, which returns after this time.
UNDO_ALONE_SECONDS = 10
#: The time for a replica or a new leader to get the right log start.
SETTLE_SECONDS = 60
#: Less than the controller waits for a broker's report. A broker that is out is fenced long before.
RESTORE_SECONDS = 50


@dataclasses.dataclass
class Topic:
    name: str
    #: The log start offsets once all mistakes are undone.
    erased_to: dict[Partition, int]
    #: The offsets of the acknowledged DeleteRecords requests that are not undone.
    deleted_to: dict[Partition, int] = dataclasses.field(default_factory=dict)
    removals: int = 0
    has_typo: bool = False
    is_deleted: bool = False
    #: Two replicas have each removed record, and a replica that moves takes nothing from its trash along.
    may_move: bool = True

    @property
    def has_mistake(self) -> bool:
        return self.removals > 0 or self.is_deleted


class Events:
    def __init__(self, cluster: FiveNodes, oracle: Oracle, seed: int) -> None:
        self.cluster, self.oracle = cluster, oracle
        self.chance = random.Random(seed)
        self.topics = [Topic(name, dict.fromkeys(partitions_of(name), 0)) for name in TOPICS]
        self.counts: collections.Counter[str] = collections.Counter()
        new = [
            NewTopic(name, count, REPLICAS, config={"internal.segment.bytes": SEGMENT_BYTES, **CONFIGS[name]})
            for name, count in TOPICS.items()
        ]
        persist("five brokers are up", lambda: len(cluster.admin().list_topics(timeout=5).brokers) == 5)
        cluster.request(lambda admin: admin.create_topics(new))

    def step(self) -> None:
        # Transactions wait for a deleted topic, so it soon returns.
        deleted = [topic for topic in self.topics if topic.is_deleted]
        topic = deleted[0] if deleted else self.chance.choice(self.topics)
        is_out, exists = self.cluster.out is not None, not topic.is_deleted
        weights: dict[Callable[[Topic], None], int] = {
            self.kill: 2 * (not is_out),
            self.pause: 2 * (not is_out),
            self.crash: 2 * (not is_out),
            self.bring_back: 4 * is_out,
            self.reassign: 2 * (exists and (topic.may_move or not topic.has_mistake)),
            self.delete_records: 5 * exists,
            self.erase_records: 1 * (not topic.has_mistake),
            self.mistype_retention: 2 * (exists and not topic.has_typo),
            self.delete_topic: 1 * exists,
            self.undo_last: 4 * (exists and topic.removals > 1 and not topic.has_typo),
            self.undo: 6 * topic.has_mistake,
        }
        event = self.chance.choices(list(weights), list(weights.values()))[0]
        self.counts[event.__name__] += 1
        event(topic)
        self.cluster.expect_running()
        time.sleep(self.chance.choice([0, 0.3, 1.5]))

    def kill(self, _: Topic) -> None:
        node = self.chance.choice(self.cluster.nodes)
        self.cluster.note(f"node {node.id} is killed")
        self.cluster.kill(node)

    def pause(self, _: Topic) -> None:
        node = self.chance.choice(self.cluster.nodes)
        self.cluster.note(f"node {node.id} is paused")
        self.cluster.pause(node)
        if self.chance.random() < 0.5:
            self.cluster.wait_until_fenced(node)
        else:
            time.sleep(self.chance.uniform(0.2, 3))
            self.cluster.bring_back()

    def crash(self, _: Topic) -> None:
        self.cluster.crash(self.chance.sample(self.cluster.nodes, self.chance.choice([1, 1, 2, 3, 5])))

    def bring_back(self, _: Topic) -> None:
        self.cluster.bring_back()

    def reassign(self, topic: Topic) -> None:
        """Replaces one replica: the one that is out, if any."""
        partition = self.chance.choice(partitions_of(topic.name))
        old = self.cluster.placement(partition).replicas
        available = [node.id for node in self.cluster.available]
        target = self.chance.sample([it for it in old if it in available], REPLICAS - 1)
        target.append(self.chance.choice([it for it in available if it not in old]))
        self.chance.shuffle(target)
        self.cluster.note(f"{partition} moves from {old} to {target}")
        topic.may_move = not topic.has_mistake
        self.cluster.reassign(partition, target)
        if self.cluster.out is None and self.chance.random() < 0.3:
            self.crash(topic)
        persist(f"{partition} is on {target}", lambda: self.cluster.wait_until_in_sync(partition) == target)

    def delete_records(self, topic: Topic, share_max: float = 1.2) -> None:
        """Deletes up to a random share of what is left, and with some chance everything."""
        starts = self.cluster.offsets(topic.name, OffsetSpec.earliest())
        ends = self.cluster.offsets(topic.name, OffsetSpec.latest())
        share = min(1, self.chance.uniform(0, share_max))
        before = {it: start + int(share * max(0, ends[it] - start)) for it, start in starts.items()}
        self.cluster.note(f"DeleteRecords {before}")
        request = [TopicPartition(*partition, offset) for partition, offset in before.items()]
        persist("records are deleted", lambda: self.cluster.request(lambda admin: admin.delete_records(request)))
        topic.deleted_to = before
        topic.removals += 1

    def erase_records(self, topic: Topic) -> None:
        """A deletion that is meant, and so stays."""
        self.delete_records(topic, share_max=0.2)

        def erase() -> bool:
            done = self.cluster.command("trash", "records", topic.name, "--erase")
            is_noop = topic.deleted_to == topic.erased_to
            return done.returncode == 0 or is_noop

        persist("the trash is erased", erase)
        topic.erased_to, topic.deleted_to, topic.removals = topic.deleted_to, {}, 0

    def mistype_retention(self, topic: Topic) -> None:
        self.set_retention(topic, self.chance.choice(["1", "5000"]))
        topic.removals += 1
        time.sleep(1)

    def set_retention(self, topic: Topic, value: str | None) -> None:
        self.cluster.note(f"{topic.name} gets retention.ms={value}")
        operation = AlterConfigOpType.SET if value else AlterConfigOpType.DELETE
        entry = ConfigEntry("retention.ms", value, incremental_operation=operation)
        change = [ConfigResource("topic", topic.name, incremental_configs=[entry])]
        persist("the retention is set", lambda: self.cluster.request(lambda it: it.incremental_alter_configs(change)))
        topic.has_typo = value is not None

    def delete_topic(self, topic: Topic) -> None:
        def delete() -> bool:
            try:
                self.cluster.request(lambda admin: admin.delete_topics([topic.name]))
            except KafkaException as error:
                # An earlier attempt may have lost only its response.
                if error.args[0].code() != KafkaError.UNKNOWN_TOPIC_OR_PART:
                    raise
            return not self.cluster.has_topic(topic.name)

        self.cluster.note(f"{topic.name} is deleted")
        persist(f"{topic.name} is deleted", delete)
        topic.is_deleted = True

    def undo_last(self, topic: Topic) -> None:
        """Leaves the earlier removals to a later undo, which also makes up for a failure of this one."""
        self.expect_still_deleted(topic)
        self.cluster.note(f"the last removal from {topic.name} is undone")
        self.cluster.command("trash", "records", topic.name, "--restore")
        topic.deleted_to = {}
        topic.removals -= 1

    def undo(self, topic: Topic) -> None:
        self.cluster.note(f"all mistakes in {topic.name} are undone")

        def restore_topic() -> bool:
            return self.cluster.command("trash", "restore", topic.name, "--topics").returncode == 0 or has_topic()

        def has_topic() -> bool:
            return self.cluster.has_topic(topic.name)

        def restore_records() -> bool:
            self.cluster.command("trash", "records", topic.name, "--restore", "--all")
            starts = self.cluster.offsets(topic.name, OffsetSpec.earliest())
            expect(starts == topic.erased_to, f"the logs start at {starts}, not at {topic.erased_to}")
            return True

        if topic.is_deleted:
            deadline = time.monotonic() + RESTORE_SECONDS
            self.persist_with_all_nodes(f"{topic.name} is restored", restore_topic)
            expect(time.monotonic() < deadline, f"the restore of {topic.name} has taken over {RESTORE_SECONDS} s")
            topic.is_deleted = False
        if topic.has_typo:
            self.set_retention(topic, None)
        if topic.removals:
            self.expect_still_deleted(topic)
            self.persist_with_all_nodes(f"the records of {topic.name} are restored", restore_records)
            topic.deleted_to, topic.removals = {}, 0

    def persist_with_all_nodes(self, what: str, action: Callable[[], bool]) -> None:
        try:
            persist(what, action, UNDO_ALONE_SECONDS)
        except Failure:
            self.cluster.bring_back()
            persist(what, action, SETTLE_SECONDS)

    def expect_still_deleted(self, topic: Topic) -> None:
        def is_deleted() -> bool:
            starts = self.cluster.offsets(topic.name, OffsetSpec.earliest())
            is_back = any(starts[partition] < offset for partition, offset in topic.deleted_to.items())
            expect(not is_back, f"deleted records are back: the logs start at {starts}, not at {topic.deleted_to}")
            return True

        persist("deleted records stay deleted", is_deleted, SETTLE_SECONDS)

    def check_replicas(self) -> dict[Partition, list[Served]]:
        """Ends all faults and mistakes, and compares what each replica serves with the oracle."""
        self.cluster.bring_back()
        logs = {}
        for topic in self.topics:
            if topic.has_mistake:
                self.undo(topic)
        for topic in self.topics:
            for partition, start in topic.erased_to.items():
                replicas = self.cluster.wait_until_in_sync(partition)
                logs[partition] = [self.check_replica(node_id, partition, start) for node_id in replicas]
            topic.may_move = True
        self.counts["check_replicas"] += 1
        return logs

    def check_replica(self, node_id: int, partition: Partition, start: int) -> Served:
        port, name = self.cluster.nodes[node_id - 1].port, f"{partition} on node {node_id}"
        served = persist(f"{name} is read", lambda: replica.read(port, *partition, start), SETTLE_SECONDS)
        self.cluster.note(f"{name} serves {len(served.records)} records from {served.start} to {served.end}")
        violations = list(self.oracle.violations(partition, served))
        expect(not violations, f"{name} has {len(violations)} violations: {violations[:10]}")
        return served
