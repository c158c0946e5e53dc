"""What groups cost a broker: commits, rebalances, share groups, and many committed offsets."""

import subprocess
import time

from harness import nodes
from harness.nodes import CACHE

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

# Figures are of groups as large as a test of minutes can have them.
SETTINGS = {"group.consumer.max.size": 10_000, "group.max.session.timeout.ms": 1_800_000,
            "share.coordinator.state.topic.replication.factor": 1, "share.coordinator.state.topic.min.isr": 1}


def load(node, *arguments, measured=True):
    """Runs GroupLoad; gives its figures, and the broker's CPU in seconds while it measured."""
    command = nodes.java_program("GroupLoad", node.bootstrap, *map(str, arguments))
    process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
    cpu = 0.0
    for line in process.stdout:
        if line.startswith("begin"):
            cpu = node.cpu_seconds()
        elif line.startswith("end"):
            cpu = node.cpu_seconds() - cpu
            process.wait(60)
            return [float(word) for word in line.split()[1:]], cpu
    raise RuntimeError(f"GroupLoad {arguments} ended with {process.wait()}")


def create(node, name, partitions):
    admin = AdminClient({"bootstrap.servers": node.bootstrap})
    list(admin.create_topics([NewTopic(name, partitions, 1)]).values())[0].result(60)
    time.sleep(0.5)


def commits(node, quick):
    """Offset commits of many consumers at once, and of one that waits for each answer."""
    create(node, "groups", 1)
    (rate,), cpu = load(node, "commits", "groups", 32, count := 20_000 if quick else 200_000)
    figures = {"offset commits, 32 at a time: per s": rate, "the same: broker CPU each, µs": cpu * 1e6 / count}
    (rate,), cpu = load(node, "commits", "groups", 1, count := 5_000 if quick else 50_000)
    return figures | {"offset commits, one at a time: per s": rate, "one at a time: broker CPU each, µs": cpu * 1e6 / count}


def rebalance(node, members, warmup, rounds):
    create(node, f"groups-{members}", 2000)
    figures = {}
    for kind, name in [("classic", "classic"), ("consumer", "KIP-848")]:
        (took,), cpu = load(node, kind, f"groups-{members}", members, 2000, warmup, rounds)
        figures[f"{name}, {members:,} members, 2,000 partitions: ms"] = took
        figures[f"{name}, {members:,} members: broker CPU, ms"] = cpu * 1000 / rounds
    return figures


def rebalances(node, quick):
    return rebalance(node, 500, *((2, 3) if quick else (10, 20)))


def large(node, quick):
    return rebalance(node, 5000, *((1, 1) if quick else (5, 3)))


def shared(node, quick):
    """A share group of 20 consumers that accept each record."""
    count = 100_000 if quick else 1_000_000
    create(node, "shared", 4)
    producer = Producer({"bootstrap.servers": node.bootstrap, "linger.ms": 5, "queue.buffering.max.messages": 2_000_000})
    for i in range(count + count // 2 + 50_000):
        producer.produce("shared", bytes(100), partition=i // 100 % 4)
        if i % 1000 == 0:
            producer.poll(0)
    assert producer.flush(120) == 0
    (rate,), cpu = load(node, "share", "shared", 20, count // 2, count)
    return {"share group of 20, accepts: records per s": rate, "the same: records per broker CPU s": count / cpu}


def offsets(node, quick):
    """20,000 groups with 50 committed offsets each: memory, and the time until a start has them."""
    groups = 2_000 if quick else 20_000
    create(node, "offsets", 50)
    figures = {"resident before, MiB": node.resident_mib()}
    load(node, "fill", "offsets", groups, 50)
    time.sleep(1)
    name = f"{groups:,} groups of 50 offsets"
    figures[f"{name}: resident, MiB"] = node.resident_mib()
    for how, kill in [("restart", False), ("kill -9", True)]:
        node.stop(kill=kill)
        command = nodes.java_program("GroupLoad", node.bootstrap, "loaded", str(groups))
        waiting = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        waiting.stdout.readline()
        # Java has compiled itself by then.
        time.sleep(2)
        began = time.time()
        node.start()
        figures[f"{name}: {how} until served, s"] = float(waiting.stdout.readline().split()[1]) / 1000 - began
        waiting.wait(10)
        time.sleep(1)
        figures[f"{name}: resident after {how}, MiB"] = node.resident_mib()
    return figures


PARTS = {"commits": commits, "rebalances": rebalances, "large": large, "share": shared, "offsets": offsets}


def measure(node_class, quick, wanted):
    figures = {}
    for name, part in PARTS.items():
        if wanted not in ("all", name):
            continue
        node = node_class(nodes.fresh(CACHE / "bench" / f"{node_class.__name__}-groups"), SETTINGS).start().wait_ready()
        try:
            figures |= part(node, quick)
        finally:
            node.stop()
            nodes.fresh(node.folder)
    return figures
