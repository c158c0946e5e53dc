"""100,000 partitions that nobody uses: memory, stop and start of a lone node, and the take-over in a cluster."""

import time

from harness import nodes
from harness.local_cluster import retry
from many import settle
from harness.nodes import CACHE, Node
from runs import repeated
from three_nodes import Cluster

from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec

IN_A_TOPIC = 1_000
#: Idle nodes are watched for so many seconds, in which retention and the console look at all partitions once.
IDLE = 300


def create(bootstrap: str, partitions: int, replicas: int) -> list[str]:
    """Creates topics, and waits until the last one is served."""
    admin = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0})
    names = [f"idle-{number}" for number in range(partitions // IN_A_TOPIC)]
    for name in names:
        admin.create_topics([NewTopic(name, IN_A_TOPIC, replicas)], operation_timeout=300, request_timeout=300)[name].result()
    retry("the last topic", lambda: are_served(bootstrap, [TopicPartition(names[-1], index) for index in range(10)]), 600)
    return names


def are_served(bootstrap: str, partitions: list[TopicPartition]) -> bool:
    """Tells whether the leaders of all these partitions answer a new client."""
    admin = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0})
    answers = admin.list_offsets({partition: OffsetSpec.latest() for partition in partitions}, request_timeout=1)
    return not any([answer.exception() for answer in answers.values()])


def restart(node: Node, topic: str, kill: bool) -> tuple[float, float]:
    """Seconds until the process has ended, and from then until the next one serves."""
    began = time.perf_counter()
    node.stop(kill=kill)
    stopped = time.perf_counter()
    node.start().wait_ready(300)
    retry("a leader", lambda: are_served(node.bootstrap, [TopicPartition(topic, IN_A_TOPIC - 1)]))
    return stopped - began, time.perf_counter() - stopped


def lone(partitions: int) -> dict[str, float]:
    node = nodes.Ottla(nodes.fresh(CACHE / "bench" / "size")).start().wait_ready()
    try:
        topic = create(node.bootstrap, partitions, 1)[-1]
        settle(node)
        ran = node.running_ms()
        time.sleep(IDLE)
        figures = {"lone node, idle: CPU, ms per s": (node.running_ms() - ran) / IDLE, "lone node, idle: resident, MiB": node.resident_mib()}
        # Not counted: meanwhile the system may have dropped the folders from its cache.
        restart(node, topic, kill=False)
        figures |= repeated(["stop, s", "start until served, s"], lambda _: restart(node, topic, kill=False))
        time.sleep(20)
        figures["resident 20 s after a start, MiB"] = node.resident_mib()
        return figures | repeated(["start after kill -9 until served, s"], lambda _: restart(node, topic, kill=True)[1:])
    finally:
        node.stop(kill=True)
        nodes.fresh(node.folder)


def take_over(partitions: int) -> dict[str, float]:
    """Kills one of three nodes, and asks for one of its partitions in every tenth topic until others answer for all."""
    cluster = Cluster(nodes.Ottla).start()
    try:
        topics = create(cluster.bootstrap, partitions, 3)[::10]
        for node in cluster.nodes:
            settle(node)
        resident = max(node.resident_mib() for node in cluster.nodes)
        alive, dead = cluster.nodes[0].bootstrap, 3
        admin = AdminClient({"bootstrap.servers": alive, "log_level": 0})

        def led_by_dead(topic: str) -> list[int]:
            return [index for index, found in admin.list_topics(topic, timeout=60).topics[topic].partitions.items() if found.leader == dead]

        asked = [TopicPartition(topic, max(led_by_dead(topic))) for topic in topics]
        began = time.perf_counter()
        cluster.nodes[dead - 1].stop(kill=True)
        retry("other leaders", lambda: not led_by_dead(topics[-1]) and are_served(alive, asked))
        return {"three nodes, three replicas: resident, MiB": resident, "kill -9 of one until others serve its third, s": time.perf_counter() - began}
    finally:
        cluster.stop()


def measure(quick: bool) -> dict[str, dict[str, float]]:
    partitions = 10_000 if quick else 100_000
    return {nodes.Ottla.name: lone(partitions) | take_over(partitions)}
