"""A cluster of Apache Kafka becomes one of Ottla, node by node and under load, and goes back.

Runs the commands of docs/guide/migration/README.md as they stand there, on three nodes of Apache Kafka, first those of the way there
for each node, then those of the way back. An idempotent producer writes meanwhile, and a group reads and commits: nothing
that was acknowledged may be lost or doubled, and what the group read is what the log holds. Java clients produce and
consume once all nodes are Ottla's.

The nodes run in a namespace for processes of their own, so that the command that stops a server sees no others.
"""

import contextlib
import os
import pathlib
import re
import subprocess
import sys
import threading
import time

import quorum
from confluent_kafka.admin import AdminClient, NewTopic
from quorum import Cluster

from harness import nodes
from harness.crash import PARTITIONS, QUIET, TOPIC, Member, Sender, judge, read_log
from harness.waiting import until

PAGE = nodes.ROOT / "docs" / "guide" / "migration" / "README.md"
HEADING = "## Rolling migration"


def blocks() -> list[str]:
    """The commands of the section: how to stop and to start a node on the way there, then on the way back."""
    section = PAGE.read_text().split(HEADING)[1].split("\n## ")[0]
    found = re.findall(r"```console\n(.*?)```", section, re.DOTALL)
    assert len(found) == 4, f"{PAGE} has {len(found)} blocks of commands below its heading"
    return found


def lay_out(node: nodes.Node) -> None:
    """Gives a node's folder what a machine with Apache Kafka has, and a link to Ottla."""
    for folder in ("bin", "config"):
        (node.folder / folder).mkdir(parents=True, exist_ok=True)
    (node.folder / "config" / "server.properties").write_text(node.properties())
    start = node.folder / "bin" / "kafka-server-start.sh"
    start.write_text("#!/bin/sh\nexec " + " ".join(nodes.java("kafka.Kafka", heap="-Xms256m -Xmx512m")) + ' "$@"\n')
    start.chmod(0o755)
    (node.folder / "bin" / "ottla").symlink_to(pathlib.Path(nodes.Ottla.binary()).resolve())


def run(node: nodes.Node, commands: str) -> subprocess.Popen:
    """Runs commands of the page, which are those of node 1, on the machine of a node."""
    commands = re.sub(r"(restart-safe|--node-id) 1\b", rf"\1 {node.id}", commands)
    environment = {**os.environ, "PATH": f"{node.folder}/bin:{os.environ['PATH']}", "OTTLA_SERVER": node.bootstrap}
    return subprocess.Popen(["bash", "-e", "-c", commands], cwd=node.folder, env=environment, stdin=subprocess.DEVNULL,
                            stdout=node.log.open("ab"), stderr=subprocess.STDOUT)


def replace(node: nodes.Node, stop: str, start: str) -> None:
    """Stops a node and has the other program go on with its files."""
    began = time.time()
    if run(node, stop).wait(300):
        raise RuntimeError(f"{stop} fails, see {node.log}")
    node.process.wait(120)
    stopped = time.time()
    node.log_start = node.log.stat().st_size
    node.process = run(node, start)
    node.wait_ready(300)
    print(f"node {node.id}: {start.strip()}: stopped {stopped - began:.1f} s after it was asked whether it may, back "
          f"{time.time() - stopped:.1f} s later", file=sys.stderr, flush=True)


def check_java_clients(bootstrap: str) -> None:
    """Apache Kafka's own producer and consumers, of both group protocols, work on the cluster."""
    count, at = 1000, ("--bootstrap-server", bootstrap, "--topic", "java")
    quorum.run(quorum.TOPICS, *at, "--create", "--partitions", 3)
    producer = nodes.java("org.apache.kafka.tools.VerifiableProducer", *at, "--max-messages", str(count))
    subprocess.run(producer, check=True, stdout=subprocess.DEVNULL, timeout=120)
    for protocol in ("classic", "consumer"):
        consumer = nodes.java("org.apache.kafka.tools.consumer.ConsoleConsumer", *at, "--from-beginning", "--max-messages",
                              str(count), "--consumer-property", f"group.protocol={protocol}")
        lines = subprocess.run(consumer, check=True, capture_output=True, text=True, timeout=120).stdout.splitlines()
        assert sorted(int(line) for line in lines if line.isdigit()) == list(range(count)), protocol
    print(f"migration: Java {nodes.KAFKA} clients produced and consumed {count} records on Ottla", flush=True)


def scenario(three: Cluster, stack: contextlib.ExitStack) -> bool:
    there_stop, there_start, back_stop, back_start = blocks()
    admin = AdminClient({"bootstrap.servers": three.bootstrap, "logger": QUIET})
    admin.create_topics([NewTopic(TOPIC, PARTITIONS, 3)])[TOPIC].result(timeout=60)
    stop_sending, stop_reading = threading.Event(), threading.Event()
    stack.callback(stop_sending.set)
    stack.callback(stop_reading.set)
    senders, members = [Sender(three.bootstrap, "anna", stop_sending)], [Member(three.bootstrap, "carl", stop_reading)]
    senders[0].pause = 0.05
    for thread in [*senders, *members]:
        thread.start()
    until("records and commits", lambda: senders[0].acknowledged and members[0].commits, 300)
    counts = []
    for stop, start in ((there_stop, there_start), (back_stop, back_start)):
        for node in three.nodes:
            replace(node, stop, start)
        if start is there_start:
            check_java_clients(three.bootstrap)
        counts.append(len(senders[0].acknowledged))
        until("records after that", lambda: len(senders[0].acknowledged) > counts[-1] + 1000, 120)
    stop_sending.set()
    senders[0].join(200)
    log, ends = read_log(three.bootstrap)
    until("all is read", lambda: len(members[0].read) >= sum(ends.values()), 120)
    stop_reading.set()
    members[0].join(60)
    wrong, acknowledged = judge(senders, members, log)
    print(f"migration: 3 nodes of Apache Kafka replaced by Ottla and back, {acknowledged} records acknowledged, "
          f"{sum(ends.values())} there, {len(members[0].read)} read by the group")
    for line in wrong:
        print(f"migration: WRONG {line}")
    return not wrong


#: Three copies of everything, and patience with a busy machine.
SETTINGS = {**quorum.REPLICATED, "initial.broker.registration.timeout.ms": 300_000,
            "controller.quorum.fetch.timeout.ms": 10_000, "controller.quorum.election.timeout.ms": 5_000}
