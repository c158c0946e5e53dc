"""Queues with Apache Kafka's Java share consumer, on loopback.

share_queues.py [SCENARIO ...]

features  dead letters, back-off, delays, expiry, key order, priorities, the window and transactions, on one node
faults    three nodes, each of which gets kill -9 in turn, under a producer and three workers
backlog   the broker's memory with one and with ten million waiting records

The variable OTTLA names the binary. After a failure, the directory with the logs is kept.
"""

import contextlib
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time

from harness import nodes
from round_trip import NO_HTTP

Settings = dict[str, object]
SETTINGS: Settings = {
    **NO_HTTP, "offsets.topic.num.partitions": 3, "transaction.state.log.num.partitions": 1,
    "share.coordinator.state.topic.num.partitions": 3, "share.coordinator.state.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1, "group.share.min.record.lock.duration.ms": 1000,
    "group.share.min.heartbeat.interval.ms": 500, "group.share.heartbeat.interval.ms": 500,
}
REPLICATED: Settings = {
    "default.replication.factor": 3, "min.insync.replicas": 2, "offsets.topic.replication.factor": 3,
    "share.coordinator.state.topic.replication.factor": 3, "share.coordinator.state.topic.min.isr": 2,
}
#: How long a node stays down, and how long the cluster is whole before the next kill.
PHASE_SECONDS = 10


def java(*words: str) -> list[str]:
    """The command for java/Queues.java, without the clients' log."""
    return [word.replace("log4j2.properties", "silent.yaml") for word in nodes.java_program("Queues", *words)]


def start_alone(directory: pathlib.Path, stack: contextlib.ExitStack) -> nodes.Ottla:
    node = nodes.Ottla(directory, SETTINGS)
    stack.callback(node.stop, kill=True)
    node.start().wait_ready()
    return node


def features(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    node = start_alone(directory, stack)
    subprocess.run(java("features", node.bootstrap), check=True, timeout=900)


def faults(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    cluster = [nodes.Ottla(directory / f"node{number}") for number in (1, 2, 3)]
    voters = ",".join(f"{number}@127.0.0.1:{node.controller_port}" for number, node in enumerate(cluster, 1))
    for number, node in enumerate(cluster, 1):
        node.settings = {**SETTINGS, **REPLICATED, "node.id": number, "controller.quorum.voters": voters}
        stack.callback(node.stop, kill=True)
        node.start()
    for node in cluster:
        node.wait_ready()
    command = java("faults", ",".join(node.bootstrap for node in cluster))
    client = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    stack.callback(client.kill)
    assert client.stdout is not None
    assert client.stdout.readline() == "running\n", "the client has not started"
    for node in cluster:
        time.sleep(PHASE_SECONDS)
        node.stop(kill=True)
        time.sleep(PHASE_SECONDS)
        node.start().wait_ready()
    print(client.communicate(timeout=300)[0], end="", flush=True)
    assert client.returncode == 0, "the client has found a fault"


def backlog(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    memory = []
    for records in (1_000_000, 10_000_000):
        node = start_alone(directory / str(records), stack)
        subprocess.run(java("backlog", node.bootstrap, str(records)), check=True, timeout=900)
        memory.append(node.resident_mib())
        print(f"  {records:,} records: {memory[-1]:.1f} MiB resident", flush=True)
        node.stop()
    assert memory[1] < memory[0] * 1.15, "the memory grows with the backlog"


def main() -> None:
    scenarios = {"features": features, "faults": faults, "backlog": backlog}
    names = sys.argv[1:] or list(scenarios)
    if unknown := [name for name in names if name not in scenarios]:
        sys.exit(f"unknown scenario {', '.join(unknown)}; choose from {', '.join(scenarios)}")
    for name in names:
        directory = pathlib.Path(tempfile.mkdtemp(prefix="ottla-"))
        print(f"{name}: logs in {directory}", flush=True)
        with contextlib.ExitStack() as stack:
            scenarios[name](directory, stack)
        shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    main()
