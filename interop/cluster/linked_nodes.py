"""Three nodes of Ottla, each with a network of its own, whose links can be cut.

They are hosts of the `network` fixture. A link is cut by a wrong hardware address for the other side: packets
vanish without an error, as with a pulled cable, and each direction can be cut alone.
"""

import os
import signal
import subprocess

from harness import hosts, nodes

NOWHERE = "02:00:00:00:00:99"


def ip(*words):
    subprocess.run(["ip", *map(str, words)], check=True)


class Host(nodes.Ottla):
    """A node with an address of its own."""

    def __init__(self, number, folder, settings):
        super().__init__(folder)
        self.id, self.port, self.controller_port = number, 9092, 9093
        self.host = hosts.Host(folder.parent, number)
        self.address, self.space = self.host.address, self.host.name
        self.settings = {
            "node.id": number, "controller.quorum.voters": ",".join(f"{n}@10.9.0.{n}:9093" for n in (1, 2, 3)),
            "listeners": f"PLAINTEXT://{self.address}:9092,CONTROLLER://{self.address}:9093",
            "default.replication.factor": 3, "min.insync.replicas": 2, "offsets.topic.replication.factor": 3,
            "transaction.state.log.replication.factor": 3, "transaction.state.log.min.isr": 2, **settings,
        }

    @property
    def bootstrap(self):
        return f"{self.address}:{self.port}"

    def command(self):
        return ["ip", "netns", "exec", self.space, *super().command()]

    def pause(self, is_paused=True):
        os.kill(self.process.pid, signal.SIGSTOP if is_paused else signal.SIGCONT)

    def cut(self, other):
        """Nothing of what this node sends reaches the other one."""
        ip("-n", self.space, "neigh", "replace", other.address, "lladdr", NOWHERE, "dev", "eth0", "nud", "permanent")

    def heal(self):
        """Others are found again."""
        ip("-n", self.space, "neigh", "flush", "dev", "eth0", "nud", "permanent")


class OneOfThree:
    """Three nodes in place of one: each time another of them is killed."""

    name = "three nodes of Ottla"

    def __init__(self, cluster, randomness):
        self.cluster, self.randomness, self.log = cluster, randomness, "the nodes' logs"
        self.bootstrap, self.killed = self.cluster.bootstrap, self.cluster.nodes

    def start(self):
        for node in self.killed:
            node.start()
        return self

    def wait_ready(self):
        for node in self.killed:
            node.wait_ready()
        return self

    def stop(self, kill=False):
        self.killed = [self.randomness.choice(self.cluster.nodes)] if kill else self.cluster.nodes
        for node in self.killed:
            node.stop(kill=True)


def in_sync(admin, topic):
    """Whether all replicas of a topic are in sync, and all partitions led."""
    found = admin.list_topics(topic, timeout=20).topics[topic]
    partitions = found.partitions.values()
    return bool(partitions) and all(p.leader > 0 and len(p.isrs) == len(p.replicas) for p in partitions)
