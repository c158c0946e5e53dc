"""Sends borderline requests to Apache Kafka and Ottla and compares their answers.

Each part of answers/requests.txt gets a pair of fresh nodes; `cargo xtask answers` compares, and does so
with any two brokers that run already.
"""

import os
import subprocess

from harness import nodes

PARTS = ["broker", "harmful", "controller"]
#: Nothing comes into being by itself, and nothing waits for others.
SETTINGS = {
    "auto.create.topics.enable": "false", "log.retention.ms": -1, "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1, "share.coordinator.state.topic.num.partitions": 1,
    "share.coordinator.state.topic.replication.factor": 1, "share.coordinator.state.topic.min.isr": 1,
    "controller.quorum.election.timeout.ms": 100,
}
if nodes.KAFKA >= "4.4":
    SETTINGS["group.streams.topology.description.plugin.class"] = "org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin"


def compare(part, only, directory):
    """Whether the brokers give the same answers."""
    pair = []
    try:
        for node_class in (nodes.Apache, nodes.Ottla):
            folder = directory / node_class.__name__.lower()
            pair.append(node_class(folder, SETTINGS).start())
        apache, ottla = [node.wait_ready(300) for node in pair]
        if nodes.KAFKA >= "4.4":
            features = [nodes.Ottla.binary(), "kafka-features", "--bootstrap-server", ottla.bootstrap, "upgrade"]
            subprocess.run([*features, "--feature", "metadata.version=33", "--feature", "share.version=2"], check=True)
        ports = [node.controller_port if part == "controller" else node.port for node in (apache, ottla)]
        command = [os.environ["XTASK"], "answers", "--part", part,
                   "--apache", f"127.0.0.1:{ports[0]}", "--ottla", f"127.0.0.1:{ports[1]}"]
        return subprocess.run(command + (["--only", only] if only else [])).returncode == 0
    finally:
        for node in pair:
            node.stop(kill=True)
