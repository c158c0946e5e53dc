"""The steps of test_users.py. A user who was made may use topics with the prefix, by Apache Kafka's tools, and no others."""

import json
import re
import subprocess

from harness.nodes import Ottla
from secure_cluster import Cluster, run


class One(Cluster):
    """A cluster of one node."""

    def of_node(self, node, number):
        return {**super().of_node(node, number), "default.replication.factor": 1, "min.insync.replicas": 1, "offsets.topic.replication.factor": 1}


def user(cluster, *words):
    """The output of `ottla user`, without passwords."""
    command = [Ottla.binary(), "user", *words, "--server", cluster.nodes[0].bootstrap, "--config", cluster.client]
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=120)
    text = re.sub(r"127\.0\.0\.1:\d+", "HOST:PORT", done.stdout + done.stderr).replace(str(cluster.folder), "FOLDER")
    return f"{'' if done.returncode == 0 else 'failed: '}{text.strip()}"


def play(kind, folder):
    cluster = One(folder, "scram", [kind])
    try:
        cluster.start()
        ann = cluster.folder / "ann.properties"
        seen = [user(cluster, "create", "ann", "--prefix", "team.", "--produce-rate", "10MB", "--save", ann)]
        with ann.open("a") as file:
            file.write(f"ssl.truststore.type=PEM\nssl.truststore.location={cluster.authority.certificate}\n")
        listed = json.loads(user(cluster, "list", "--format", "json"))
        seen.append(json.dumps(listed, indent=1))
        for topic in ("team.orders", "others.orders"):
            made = run("kafka-topics", *cluster.at(), "--command-config", ann, "--create", "--topic", topic, apache=True, check=False)
            seen.append(f"ann makes {topic}: {'Created topic' in made}")
        seen.append(user(cluster, "create", "ann2", "--like", "ann", "--save", cluster.folder / "ann2.properties"))
        seen.append(user(cluster, "delete", "ann"))
        refused = run("kafka-topics", *cluster.at(), "--command-config", ann, "--list", check=False)
        seen.append(f"ann is gone: {'Authentication failed' in refused}")
        seen.append(user(cluster, "list"))
        return seen
    finally:
        cluster.stop()
