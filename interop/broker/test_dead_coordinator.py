"""A transactional producer of librdkafka goes on after the coordinator of its group has died.

It keeps the dead broker as the cached coordinator once Metadata no longer lists it, and ignores its own timeout.
"""

import threading
from pathlib import Path

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import LocalCluster, ottla
from harness.waiting import TIMEOUT_SECONDS

BROKER = {"offsets.topic.replication.factor": 3, "transaction.state.log.replication.factor": 3}


def test_offsets_are_sent_to_the_next_coordinator(tmp_path: Path) -> None:
    with LocalCluster(nodes.Ottla, tmp_path, 3, BROKER) as cluster:
        settings = {"bootstrap.servers": cluster.bootstrap}
        admin = AdminClient(settings)
        eventually("the brokers", lambda: len(admin.list_topics(timeout=TIMEOUT_SECONDS).brokers), 3)
        cluster.ottla("topic", "create", "in", "-p", 1, "-r", 3)
        producer = Producer({**settings, "transactional.id": "copier"})
        producer.init_transactions(TIMEOUT_SECONDS)

        def coordinator(group: str) -> int:
            return int(admin.describe_consumer_groups([group])[group].result(TIMEOUT_SECONDS).coordinator.id)

        # With the transaction coordinator alive, no other connection of the producer closes by itself.
        describe = ("kafka-transactions", "--bootstrap-server", cluster.bootstrap, "describe")
        of_transactions = int(ottla(*describe, "--transactional-id", "copier").splitlines()[1].split()[0])
        cluster.ottla("group", "seek", "first", "--to-earliest", "--topics", "in", "--execute")
        group = next(it for it in (f"group-{n}" for n in range(100)) if coordinator(it) != of_transactions)
        consumer = Consumer({**settings, "group.id": group})
        metadata = consumer.consumer_group_metadata()

        def commit(offset: int) -> None:
            producer.begin_transaction()
            producer.send_offsets_to_transaction([TopicPartition("in", 0, offset)], metadata, TIMEOUT_SECONDS)
            producer.commit_transaction(TIMEOUT_SECONDS)

        commit(1)
        cluster.nodes[coordinator(group) - 1].stop(kill=True)
        eventually("the brokers", lambda: len(producer.list_topics(timeout=TIMEOUT_SECONDS).brokers), 2)
        # A thread, since the call that hangs cannot be interrupted.
        second = threading.Thread(target=commit, args=[2], daemon=True)
        second.start()
        second.join(30)
        assert not second.is_alive(), "the producer waits for the dead coordinator"
        assert consumer.committed([TopicPartition("in", 0)], TIMEOUT_SECONDS)[0].offset == 2
        consumer.close()
