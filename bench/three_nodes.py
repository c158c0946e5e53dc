"""A cluster of three nodes, and what it costs when idle."""

import time

from harness import nodes
from harness.local_cluster import LocalCluster
from harness.nodes import CACHE

from confluent_kafka.admin import AdminClient, NewTopic

SETTINGS = {"default.replication.factor": 3, "min.insync.replicas": 2, "offsets.topic.replication.factor": 3,
            "transaction.state.log.replication.factor": 3, "transaction.state.log.min.isr": 2}


class Cluster(LocalCluster):
    """Three nodes that are brokers and controllers."""

    def __init__(self, node_class):
        self.folder = nodes.fresh(CACHE / "bench" / f"{node_class.__name__}-cluster")
        super().__init__(node_class, self.folder, 3, dict.fromkeys(nodes.NO_HTTP, "") | SETTINGS)

    def start(self):
        return self.__enter__()

    def stop(self):
        self.stack.close()
        nodes.fresh(self.folder)

    def cpu_seconds(self):
        """User and system time of all three nodes so far."""
        return sum(node.cpu_seconds() for node in self.nodes)


def idle(cluster, partitions, seconds):
    """The largest node's memory in MiB, and the busiest one's CPU in ms per second, with partitions that nobody uses."""
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    for first in range(0, partitions, 500):
        topic = NewTopic(f"idle-{first}", min(500, partitions - first), 3)
        list(admin.create_topics([topic], operation_timeout=60).values())[0].result(120)
    time.sleep(seconds)
    before = [node.running_ms() for node in cluster.nodes]
    time.sleep(seconds)
    used = [(node.running_ms() - then) / seconds for node, then in zip(cluster.nodes, before)]
    return max(node.resident_mib() for node in cluster.nodes), max(used)


def measure(node_class, quick, partitions=10_000):
    """The figures of one kind of broker."""
    figures = {}
    cluster = Cluster(node_class).start()
    try:
        figures["idle: resident, MiB"], figures["idle: CPU, ms per s"] = idle(cluster, 0, 5 if quick else 20)
        if partitions:
            resident, used = idle(cluster, partitions, 5 if quick else 20)
            figures |= {f"idle with {partitions:,} partitions: resident, MiB": resident,
                        f"idle with {partitions:,} partitions: CPU, ms per s": used}
    finally:
        cluster.stop()
    return figures
