"""What the disk does to those who write: bench.py --disk [latency|restart|pauses|flush] [--gigabytes N]

latency  end to end latency of 2,000 records/s, alone, and while other topics are compacted and expire as fast as they can
restart  from kill -9 to serving again, with one partition of N GB that was just written
pauses   the longest that a producer of 2,000 records/s waits, alone and while segments roll, topics are made, indexes
         are rebuilt
flush    16 producers whose records are on the disk before they are acknowledged: `log.flush.before.ack` of Ottla,
         `flush.messages=1` of Apache Kafka
"""

import subprocess
import threading
import time

from harness import nodes
from harness.nodes import CACHE
from paced import Paced, at, create

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic, ResourceType

RATE = 2000
#: Topics that are compacted, and as many that expire, one after the other.
OTHERS = 8
PRODUCERS = 16


def fill(node, topic, records, size, *more):
    """Produces with Ottla's own tool, which is fast, whatever the broker."""
    command = [nodes.Ottla.binary(), "kafka-producer-perf-test", "--topic", topic, "--num-records", str(records), "--record-size",
               str(size), "--throughput", "-1", "--bootstrap-server", node.bootstrap, "--command-property", "batch.size=1000000",
               "--command-property", "linger.ms=5", *more]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def set_config(admin, topic, name, value):
    entry = ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource(ResourceType.TOPIC, topic, incremental_configs=[entry])
    [future.result(30) for future in admin.incremental_alter_configs([resource]).values()]


def fill_keyed(node, topic, count):
    """Records of 1 KB, two of each key on average."""
    producer = Producer({"bootstrap.servers": node.bootstrap, "linger.ms": 20, "batch.size": 500_000, "log_level": 0,
                         "queue.buffering.max.messages": 100_000, "queue.buffering.max.kbytes": 200_000})
    for i in range(count):
        while True:
            try:
                producer.produce(topic, b"%0990d" % i, b"%d" % (i * 7919 % (count // 2)), partition=0)
                break
            except BufferError:
                producer.poll(0.01)
    assert producer.flush(120) == 0


def latency(node_class, scale):
    settings = {"log.cleaner.backoff.ms": 50, "log.segment.delete.delay.ms": 100, "log.retention.check.interval.ms": 500,
                "log.initial.task.delay.ms": 100, "trash.retention.ms": 0}
    node, figures = start(node_class, "latency", settings), {}
    try:
        count = int(150_000 * scale)
        for i in range(OTHERS):
            create(node, f"compacted-{i}", cleanup_policy="compact", segment_bytes=10_000_000, min_cleanable_dirty_ratio=1.0)
            fill_keyed(node, f"compacted-{i}", count)
            create(node, f"expiring-{i}", segment_bytes=10_000_000)
            fill(node, f"expiring-{i}", count, 1000)

        admin = AdminClient({"bootstrap.servers": node.bootstrap, "log_level": 0})

        def change(ratio, retention):
            for i in range(OTHERS):
                set_config(admin, f"compacted-{i}", "min.cleanable.dirty.ratio", ratio)
                set_config(admin, f"expiring-{i}", "retention.bytes", retention)
                time.sleep(seconds / OTHERS)

        create(node, "paced")
        paced, seconds = Paced(node, "paced", RATE), 16 * scale
        paced.run(5)
        time.sleep(2)
        # The same changes of settings, without and with consequences.
        for name, *values in [("alone", "1.0", "-1"), ("while others are cleaned", "0", "1")]:
            cpu = node.cpu_seconds()
            _, seen = paced.run(seconds + 2, lambda: change(*values))
            for share in (0.5, 0.99, 0.999):
                figures[f"{name}: p{share * 100:g}, ms"] = at(seen, share)
            figures[f"{name}: broker CPU, s"] = node.cpu_seconds() - cpu
        paced.close()
    finally:
        end(node)
    return figures


def restart(node_class, gigabytes):
    node = start(node_class, "restart", {})
    try:
        create(node, "large")
        began = time.perf_counter()
        fill(node, "large", int(gigabytes * 100_000), 10_000)
        figures = {f"{gigabytes:g} GB written: MB/s": gigabytes * 1000 / (time.perf_counter() - began)}
        node.stop(kill=True)
        began = time.perf_counter()
        node.log.unlink()
        node.start().wait_ready(600)
        figures[f"{gigabytes:g} GB: restart after kill -9, s"] = time.perf_counter() - began
        producer = Producer({"bootstrap.servers": node.bootstrap, "message.timeout.ms": 300_000, "log_level": 0})
        producer.produce("large", b"x", partition=0)
        assert producer.flush(300) == 0
        figures[f"{gigabytes:g} GB: to the first record acknowledged, s"] = time.perf_counter() - began
    finally:
        end(node)
    return figures


def pauses(node_class, scale):
    node, figures = start(node_class, "pauses", {}), {}
    try:
        create(node, "paced")
        create(node, "rolling", segment_bytes=1_048_576)
        create(node, "indexed", segment_bytes=100_000_000)
        fill(node, "indexed", int(1_500_000 * scale), 1000)
        time.sleep(2)

        def worst(name, topic="paced", size=100, meanwhile=None):
            paced = Paced(node, topic, RATE, size)
            paced.run(2)
            acknowledged, _ = paced.run(10, meanwhile)
            paced.close()
            figures[f"worst pause, {name}, ms"] = acknowledged[-1]
            figures[f"p99, {name}, ms"] = at(acknowledged, 0.99)

        def make_topics():
            admin = AdminClient({"bootstrap.servers": node.bootstrap, "log_level": 0})
            made = admin.create_topics([NewTopic(f"new-{i}", 1, 1) for i in range(1000)], operation_timeout=60)
            [future.result(120) for future in made.values()]

        worst("alone")
        worst("two segments rolled a second", "rolling", 1000)
        worst("1,000 topics made", meanwhile=make_topics)
        node.stop()
        for index in (node.folder / "data" / "indexed-0").glob("*index"):
            index.unlink()
        node.log.unlink()
        began = time.perf_counter()
        node.start().wait_ready(300)
        figures["start with indexes to rebuild, s"] = time.perf_counter() - began
        worst("after that start")
    finally:
        end(node)
    return figures


def flush(node_class, scale):
    is_ottla = node_class is nodes.Ottla
    node = start(node_class, "flush", {"log.flush.before.ack": "true"} if is_ottla else {})
    try:
        create(node, "durable", partitions=4, **({} if is_ottla else {"flush_messages": 1}))
        waits, stop = [], threading.Event()

        def produce(number):
            producer = Producer({"bootstrap.servers": node.bootstrap, "acks": "all", "linger.ms": 0, "socket.nagle.disable": True,
                                 "log_level": 0})
            while not stop.is_set():
                began = time.perf_counter()
                producer.produce("durable", bytes(1000), partition=number % 4)
                assert producer.flush(60) == 0
                waits.append((began, time.perf_counter() - began))

        threads = [threading.Thread(target=produce, args=[number]) for number in range(PRODUCERS)]
        [thread.start() for thread in threads]
        time.sleep(3)
        began, seconds = time.perf_counter(), 15 * scale
        time.sleep(seconds)
        stop.set()
        [thread.join() for thread in threads]
        found = sorted(wait * 1000 for start, wait in waits if began <= start < began + seconds)
        return {f"on the disk, {PRODUCERS} producers: records/s": len(found) / seconds,
                f"on the disk, {PRODUCERS} producers: p50, ms": at(found, 0.5),
                f"on the disk, {PRODUCERS} producers: p99, ms": at(found, 0.99)}
    finally:
        end(node)


def start(node_class, name, settings):
    return node_class(nodes.fresh(CACHE / "bench" / f"{node_class.__name__}-{name}"), settings).start().wait_ready()


def end(node):
    node.stop()
    nodes.fresh(node.folder)


PIECES = ["latency", "restart", "pauses", "flush"]


def measure(node_class, piece, quick, gigabytes):
    """The figures of one piece, or of all."""
    scale, figures = 0.25 if quick else 1, {}
    for name in PIECES if piece == "all" else [piece]:
        scaled = gigabytes * (0.1 if quick else 1) if name == "restart" else scale
        figures |= globals()[name](node_class, scaled)
    return figures
