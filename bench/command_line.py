"""What Kafka's command line tools take, Ottla's beside Apache Kafka's, both against the same node of Ottla.

Times are those of whole processes, from their start on, the median of several. CPU is that of the tool, not of the broker.
"""

import resource
import statistics
import subprocess
import time

from harness import nodes
from harness.nodes import CACHE

from confluent_kafka.admin import AdminClient, NewTopic

TOPICS = 1_000
PARTITIONS = 10_000
RECORD = 1000
CLASSES = {
    "kafka-topics": "org.apache.kafka.tools.TopicCommand",
    "kafka-console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
    "kafka-producer-perf-test": "org.apache.kafka.tools.ProducerPerformance",
    "kafka-consumer-perf-test": "org.apache.kafka.tools.ConsumerPerformance",
}


def ours(tool, *arguments):
    return [nodes.Ottla.binary(), tool, *arguments]


def theirs(tool, *arguments):
    # The heap that Apache Kafka's scripts give to tools.
    return nodes.java(CLASSES[tool], *arguments, heap="-Xmx512m")


def whole(command, lines):
    """Milliseconds until a command has ended, which prints at least so many lines."""
    began = time.perf_counter()
    printed = subprocess.run(command, check=True, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL).stdout
    took = time.perf_counter() - began
    assert printed.count(b"\n") >= lines, f"{command} printed {printed.count(10)} lines"
    return took * 1000


def first_line(command):
    """Milliseconds until a command prints its first line."""
    began = time.perf_counter()
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        line = process.stdout.readline()
        took = time.perf_counter() - began
        process.stdout.read()
    assert line, f"{command} printed nothing"
    return took * 1000


def load(command, count):
    """CPU of a command in µs per record, and records per second of its process."""
    def used():
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime

    cpu, began = used(), time.perf_counter()
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    return (used() - cpu) * 1e6 / count, count / (time.perf_counter() - began)


def fill(node):
    """Topics to list and describe, and one with a record."""
    admin = AdminClient({"bootstrap.servers": node.bootstrap, "log_level": 0})
    names = [f"topic-{at:04}" for at in range(TOPICS)]
    for first in range(0, TOPICS, 100):
        topics = [NewTopic(name, PARTITIONS // TOPICS, 1) for name in names[first:first + 100]]
        [made.result(120) for made in admin.create_topics(topics, operation_timeout=60).values()]
    command = ours("kafka-console-producer", "--bootstrap-server", node.bootstrap, "--topic", names[0])
    subprocess.run(command, input=b"first\n", check=True, stderr=subprocess.DEVNULL)


def measure_tools(node, tools, name, quick):
    server, rounds = ["--bootstrap-server", node.bootstrap], 3 if quick else 7
    count = 100_000 if quick else 1_000_000

    def median(measure, *arguments):
        measure(*arguments)
        return statistics.median(measure(*arguments) for _ in range(rounds))

    read = ["--topic", "topic-0000", "--from-beginning", "--max-messages", "1"]
    figures = {
        f"kafka-topics --list, {TOPICS:,} topics: ms": median(whole, tools("kafka-topics", *server, "--list"), TOPICS),
        f"kafka-topics --describe, {PARTITIONS:,} partitions: ms":
            median(whole, tools("kafka-topics", *server, "--describe"), PARTITIONS),
        "kafka-console-consumer to the first record: ms": median(first_line, tools("kafka-console-consumer", *server, *read)),
    }
    topic = ["--topic", f"load-{name}", "--num-records", str(count)]
    produce = ["--record-size", str(RECORD), "--throughput", "-1", "--command-property", "acks=all"]
    for tool, more in [("kafka-producer-perf-test", produce), ("kafka-consumer-perf-test", [])]:
        cpu, rate = load(tools(tool, *server, *topic, *more), count)
        figures |= {f"{tool}: its CPU per record, µs": cpu, f"{tool}: records/s": rate}
    return figures


def measure(quick, only=None):
    """A column of figures for each of both kinds of tools."""
    node = nodes.Ottla(nodes.fresh(CACHE / "bench" / "tools")).start().wait_ready()
    try:
        fill(node)
        kinds = [(ours, nodes.Ottla.name, "ottla"), (theirs, nodes.Apache.name, "apache")]
        return {shown: measure_tools(node, tools, name, quick) for tools, shown, name in kinds if only in (None, name)}
    finally:
        node.stop()
        nodes.fresh(node.folder)
