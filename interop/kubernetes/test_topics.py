"""KafkaTopic and KafkaRebalance, checked with librdkafka's admin client."""

import workload
from applications import annotate, read, warnings, write
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic
from namespace import CLUSTER, Bed, Namespace, resource

from harness.waiting import expect, until

TOPICS = "kafkatopics"
REBALANCES = "kafkarebalances"


def overrides(space: Namespace, topic: str) -> dict[str, str]:
    admin = AdminClient(workload.client(space))
    (described,) = admin.describe_configs([ConfigResource("topic", topic)], request_timeout=30).values()
    return {name: entry.value for name, entry in described.result().items() if entry.source == 1}


def assignment(space: Namespace, topic: str) -> list[list[int]]:
    return [replicas for (name, _), (replicas, _) in sorted(workload.replicas(space).items()) if name == topic]


def change_topic(space: Namespace) -> None:
    config = {"retention.ms": 7_200_000, "cleanup.policy": ["compact", "delete"], "min.cleanable.dirty.ratio": 0.25}
    space.apply(resource("KafkaTopic", "a", {"topicName": "A_b", "partitions": 2, "config": config}))
    topic = space.wait(TOPICS, "a")
    expect(len(topic["status"]["topicId"]) == 22, str(topic["status"]))
    expected = {"retention.ms": "7200000", "cleanup.policy": "compact,delete", "min.cleanable.dirty.ratio": "0.25"}
    until("the topic has its config", lambda: overrides(space, "A_b") == expected)
    space.patch(TOPICS, "a", {"spec": {"partitions": 3, "config": {"retention.ms": None, "segment.ms": 600_000}}})
    space.wait(TOPICS, "a")
    expected = {name: value for name, value in expected.items() if name != "retention.ms"} | {"segment.ms": "600000"}
    until("the change arrives", lambda: overrides(space, "A_b") == expected and len(assignment(space, "A_b")) == 3)
    for wrong, right, text in [
        ({"partitions": 1}, {"partitions": 3}, "cannot decrease"),
        ({"topicName": "other"}, {"topicName": "A_b"}, "cannot change"),
        ({"config": {"no.such": 1}}, {"config": {"no.such": None}}, "no.such"),
        ({"configs": {}}, {"configs": None}, "spec.configs is not supported"),
        ({"replicas": 4}, {"replicas": None}, "brokers"),
    ]:
        space.patch(TOPICS, "a", {"spec": wrong})
        space.wait(TOPICS, "a", "NotReady", text)
        space.patch(TOPICS, "a", {"spec": right})
        space.wait(TOPICS, "a")
    annotate(space, TOPICS, "a", "strimzi.io/pause-reconciliation", "true")
    space.patch(TOPICS, "a", {"spec": {"partitions": 4}})
    space.wait(TOPICS, "a", "ReconciliationPaused")
    expect(len(assignment(space, "A_b")) == 3, "a paused topic was changed")
    annotate(space, TOPICS, "a", "strimzi.io/pause-reconciliation", None)
    until("the topic grows after the pause", lambda: len(assignment(space, "A_b")) == 4)


def share_topic(space: Namespace) -> None:
    client = workload.client(space)
    admin = AdminClient(client)
    admin.create_topics([NewTopic("shared", 1)])["shared"].result()
    expect(write(client, "shared", "kept") == "ok", "cannot write")
    space.apply(resource("KafkaTopic", "shared", {}))
    space.wait(TOPICS, "shared")
    space.apply(resource("KafkaTopic", "again", {"topicName": "shared", "partitions": 2}))
    space.wait(TOPICS, "again", "NotReady", "managed by KafkaTopic shared")
    space.kubectl("delete", "kafkatopic", "shared")
    space.wait(TOPICS, "again")
    annotate(space, TOPICS, "again", "strimzi.io/managed", "false")
    space.kubectl("delete", "kafkatopic", "again")
    expect(read(client, "shared", 1) == ["kept"], "the topic did not outlive its resources")
    space.kubectl("delete", "kafkatopic", "a")
    until("the topic is deleted with its resource", lambda: not assignment(space, "A_b"))


def test_topics(bed: Bed) -> None:
    with bed.namespace("topics") as space:
        space.apply(resource("KafkaTopic", "early", {}), resource("KafkaTopic", "bad", {"topicName": "a/b"}))
        space.wait(TOPICS, "early", "NotReady", "ClusterNotFound")
        space.start_cluster(1)
        space.wait(TOPICS, "early")
        space.wait(TOPICS, "bad", "NotReady", "spec.topicName")
        change_topic(space)
        share_topic(space)
        workload.expect_quiet(space)
        space.kubectl("delete", "kafka", CLUSTER)
        until("no finalizer outlives the cluster", lambda: not space.get(TOPICS, "early")["metadata"].get("finalizers"))


def change_replicas(space: Namespace, count: int) -> None:
    space.apply(resource("KafkaTopic", workload.TOPIC, {"replicas": count}))
    until(f"{count} replicas", lambda: {len(it) for it in assignment(space, workload.TOPIC)} == {count})
    until("the change ends", lambda: "replicasChange" not in space.wait(TOPICS, workload.TOPIC)["status"])


def on_broker(space: Namespace, broker: int) -> int:
    return sum(broker in replicas for replicas, _ in workload.replicas(space).values())


def drain_and_refill(space: Namespace) -> None:
    space.apply(resource("KafkaRebalance", "out", {"mode": "remove-brokers", "brokers": [2], "goals": ["DiskGoal"]}))
    space.wait(REBALANCES, "out", "NotReady", f"topic {workload.TOPIC} has more replicas")
    change_replicas(space, 2)
    # Large enough for the throttle to matter.
    space.apply(resource("KafkaTopic", "large", {"partitions": 1, "replicas": 2}))
    space.wait(TOPICS, "large")
    expect(write(workload.client(space), "large", *["x" * 500_000] * 8) == "ok", "cannot write")
    broker = assignment(space, "large")[0][0]
    space.patch(REBALANCES, "out", {"spec": {"brokers": [broker], "replicationThrottle": 500_000}})
    proposal, before = space.wait(REBALANCES, "out", "ProposalReady"), on_broker(space, broker)
    expect(proposal["status"]["optimizationResult"]["numReplicaMovements"] == before > 0, str(proposal["status"]))
    expect("spec.goals is ignored" in warnings(proposal), "the goals are not named")
    annotate(space, REBALANCES, "out", "strimzi.io/rebalance", "approve")
    space.wait(REBALANCES, "out", "Rebalancing")
    space.ask_node("kill", space.operator_pods()[0])
    done = space.wait(REBALANCES, "out")
    expect("strimzi.io/rebalance" not in done["metadata"].get("annotations", {}), "the annotation is still there")
    expect(on_broker(space, broker) == 0, "the broker still has replicas")
    expect(not overrides(space, "large"), "the throttle is still there")
    refill = resource("KafkaRebalance", "in", {"mode": "add-brokers", "brokers": [broker]})
    refill["metadata"]["annotations"] = {"strimzi.io/rebalance-auto-approval": "true"}
    space.apply(refill)
    space.wait(REBALANCES, "in")
    expect(on_broker(space, broker) > 0, "the broker has got no replicas")
    annotate(space, REBALANCES, "out", "strimzi.io/rebalance", "refresh")
    space.wait(REBALANCES, "out", "ProposalReady")


def test_rebalance(bed: Bed) -> None:
    """Replication factors change and replicas move under a producer, although the operator is killed."""
    with bed.namespace("rebalance") as space:
        space.start_cluster(3, config={"default.replication.factor": 2, "offsets.topic.replication.factor": 2})
        with workload.under_load(workload.client(space)):
            change_replicas(space, 3)
            drain_and_refill(space)
        space.apply(resource("KafkaRebalance", "disks", {"mode": "remove-disks"}))
        space.wait(REBALANCES, "disks", "NotReady", "remove-disks is not supported")
        workload.expect_quiet(space)
