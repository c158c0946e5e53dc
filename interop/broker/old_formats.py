"""Message sets of before Kafka 0.11 in a log.

Segments of magic 0 and 1 are made by hand: single messages, and compressed sets with inner offsets that are relative,
as brokers from 0.10 on wrote them, or absolute. Copies of one directory go to Apache Kafka and to Ottla, after a clean
stop and after a crash that tore the last message. Both have to show the same: every record as librdkafka and as Apache
Kafka's own consumer read it from several offsets, what offsets times lead to, what kafka-dump-log tells, and, of a
compacted topic, what is left of the old messages.
"""

import gzip
import logging
import re
import struct
import subprocess
import time
import zlib

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec

from harness import nodes

QUIET = logging.getLogger("librdkafka")
QUIET.addHandler(logging.NullHandler())
QUIET.propagate = False
GOLDEN = nodes.ROOT / "crates" / "base" / "records" / "tests" / "golden"
#: When the first of the messages was written, in ms; long ago, as such messages were.
TIME = 1_450_000_000_000
GZIP, APPEND_TIME = 1, 8
COMPACTED = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "0"}
TOPICS = {"old": {"retention.ms": "-1"}, "compacted": COMPACTED}
SETTINGS = {"log.cleaner.backoff.ms": 200, "log.initial.task.delay.ms": 100, "log.segment.delete.delay.ms": 1000}


def message(magic, offset, key, value, time=0, attributes=0):
    """A message with its offset and size in front."""
    field = lambda data: struct.pack(">i", -1) if data is None else struct.pack(">i", len(data)) + data  # noqa: E731
    body = struct.pack(">bb", magic, attributes) + (struct.pack(">q", time) if magic else b"") + field(key) + field(value)
    return struct.pack(">qiI", offset, len(body) + 4, zlib.crc32(body)) + body


def wrapped(magic, messages, relative, attributes=GZIP):
    """A compressed set of messages, each (offset, key, value, time)."""
    first, last = messages[0][0] if relative else 0, messages[-1]
    inner = b"".join(message(magic, offset - first, key, value, time) for offset, key, value, time in messages)
    latest = max(time for *_, time in messages)
    return message(magic, last[0], None, gzip.compress(inner), latest, attributes)


def golden(name, first):
    """A set that Apache Kafka's library wrote, at another offset: only the wrapper's counts."""
    data = bytes.fromhex((GOLDEN / f"{name}.hex").read_text())
    return struct.pack(">q", first + 3) + data[8:]


def segments(all_have_keys=False):
    """Two segments by their base offsets, and the offset after them. Most keys come again and again."""
    offset, sets = 0, []

    def some(count, magic):
        nonlocal offset
        offset += count
        return [(i, None if i % 7 == 3 and not all_have_keys else b"key-%d" % (i % 5),
                 None if i % 11 == 4 else b"value %d of magic %d" % (i, magic),
                 TIME + 1000 * i - 2500 * (i % 3)) for i in range(offset - count, offset)]

    def single(count, magic):
        return b"".join(message(magic, *m) for m in some(count, magic))

    sets += [single(6, 0), wrapped(0, some(5, 0), relative=False), single(2, 0)]
    sets += [single(6, 1), wrapped(1, some(5, 1), relative=True), wrapped(1, some(4, 1), relative=False)]
    second = offset
    later = [wrapped(1, some(3, 1), relative=True, attributes=GZIP | APPEND_TIME)]
    for name in ["v1-gzip", "v1-snappy", "v1-lz4"]:
        if all_have_keys:
            later.append(wrapped(1, some(4, 1), relative=True))
        else:
            later.append(golden(name, offset))
            offset += 4
    whole = [(offset + i, b"only here %d" % i, b"value", TIME) for i in range(6)]
    offset += len(whole)
    later += [wrapped(1, whole[:3], relative=True), *(message(1, *m) for m in whole[3:])]
    later += [single(9, 1), wrapped(1, some(8, 1), relative=True), message(1, offset, b"last", b"", TIME)]
    offset += 1
    return {0: b"".join(sets), second: b"".join(later)}, offset


def prepare(folder):
    """A directory of Apache Kafka whose logs are then of old messages."""
    node = nodes.Apache(nodes.fresh(folder), SETTINGS).start().wait_ready()
    try:
        admin = AdminClient({"bootstrap.servers": node.bootstrap, "logger": QUIET})
        for future in admin.create_topics([NewTopic(name, 1, 1, config=config) for name, config in TOPICS.items()]).values():
            future.result(30)
    finally:
        node.stop()
    for name in TOPICS:
        log = folder / "data" / f"{name}-0"
        for file in log.glob("0*"):
            file.unlink()
        # A leader epoch begins with the first batch of the present format.
        (log / "leader-epoch-checkpoint").write_text("0\n0\n")
        # Compaction keeps a record without a key in Ottla, and removes it in Apache Kafka.
        for base, data in segments(all_have_keys=name == "compacted")[0].items():
            (log / f"{base:020}.log").write_bytes(data)


def tear(folder):
    """What a crash leaves: no marker of a clean stop, and half a message at the end."""
    (folder / "data" / ".kafka_cleanshutdown").unlink()
    for name in TOPICS:
        with max((folder / "data" / f"{name}-0").glob("*.log")).open("ab") as log:
            log.write(message(1, segments()[1], b"torn", b"x" * 100, TIME)[:60])
    for name in ["recovery-point-offset-checkpoint", "replication-offset-checkpoint"]:
        (folder / "data" / name).unlink(missing_ok=True)


def consume(node, topic, offset, until):
    consumer = Consumer({"bootstrap.servers": node.bootstrap, "group.id": "unused", "enable.auto.commit": False,
                         "enable.partition.eof": True, "check.crcs": True, "logger": QUIET})
    consumer.assign([TopicPartition(topic, 0, offset)])
    lines, limit = [], time.time() + 20
    while time.time() < limit:
        found = consumer.poll(1)
        if found is None:
            continue
        if found.error():
            if found.error().code() == KafkaError._PARTITION_EOF:
                if found.offset() < until - 1:
                    continue  # the broker has only just begun
                break
            lines.append(str(found.error()))
            break
        if found.offset() < until:
            lines.append(f"{found.offset()} {found.timestamp()} {found.key()} {(found.value() or b'-')[:30]}")
    consumer.close()
    return lines


def java_consume(node, topic, offset, count):
    command = nodes.java("org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", node.bootstrap, "--topic", topic,
                         "--partition", "0", "--offset", str(offset), "--max-messages", str(count), "--timeout-ms", "15000",
                         *[word for name in ["timestamp", "offset", "key"] for word in ("--formatter-property", f"print.{name}=true")])
    found = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, timeout=60)
    return [line[:100] for line in found.stdout.decode("utf8", "replace").splitlines()]


def times(node, end):
    """Where times lead, with the newest and the latest offset."""
    admin, lines = AdminClient({"bootstrap.servers": node.bootstrap, "logger": QUIET}), []
    asked = {f"time {shift}": OffsetSpec.for_timestamp(TIME + shift)
             for shift in [-5000, *range(0, 1000 * end, 1700), 60_000, 70_001, 10**10]}
    asked |= {"earliest": OffsetSpec.earliest(), "latest": OffsetSpec.latest(), "newest": OffsetSpec.max_timestamp()}
    for name, spec in asked.items():
        try:
            found = admin.list_offsets({TopicPartition("old", 0): spec})[TopicPartition("old", 0)].result(20)
            lines.append(f"{name}: {found.offset} {found.timestamp} {found.leader_epoch}")
        except Exception as error:
            lines.append(f"{name}: {error}")
    return lines


def dump(folder, tool):
    """All segments as a tool shows them."""
    lines = []
    for name in TOPICS:
        files = sorted((folder / "data" / f"{name}-0").glob("*.log"))
        shown = subprocess.run([*tool, "--deep-iteration", "--print-data-log", "--files", ",".join(map(str, files))],
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60).stdout.decode("utf8", "replace")
        found = [re.sub(r" payload: (.{100}).*$", r" payload: \1...", line.replace(str(folder), "")) for line in shown.split("\n")]
        # What it complains of at the end has the order of a hash map.
        gaps = next((i for i, line in enumerate(found) if line.startswith("Non-consecutive")), len(found))
        lines += found[:gaps] + sorted(found[gaps:])
    return [comparable(line) for line in lines]


def comparable(line):
    """A line without what two compressors cannot have in common, nor where it lies."""
    line = re.sub(r" position: \d+", "", line)
    if "magic: 2" in line:
        line = re.sub(r"OptionalLong\[\d+\]", "set", line)
        line = re.sub(r" (size|crc): \d+", "", line)
    return line


def cleaned_up_to(node):
    file = node.folder / "data" / "cleaner-offset-checkpoint"
    lines = file.read_text().splitlines()[2:] if file.exists() else []
    return max((int(line.split()[2]) for line in lines if line.startswith("compacted ")), default=0)


def observe(node_class, folder):
    """What a broker shows of a directory, by subject."""
    found, end = {}, segments()[1]
    node = node_class(folder, SETTINGS).start().wait_ready()
    try:
        found["records by librdkafka"] = [line for start in [0, 7, 8, 20, end - 3] for line in [f"from {start}", *consume(node, "old", start, end)]]
        found["records by Apache Kafka's consumer"] = java_consume(node, "old", 0, end)
        found["offsets by time"] = times(node, end)
        producer = Producer({"bootstrap.servers": node.bootstrap, "logger": QUIET})
        for name in TOPICS:
            producer.produce(name, b"new", b"key-1", timestamp=TIME + 10**9)
        producer.flush(20)
        found["the next offset"] = [line.split()[0] for line in consume(node, "old", end, end + 2)]
        until = time.time() + 15
        while cleaned_up_to(node) < max(segments()[0]) and time.time() < until:
            time.sleep(0.1)
        time.sleep(2.5)
        found["records after compaction"] = [f"cleaned up to {cleaned_up_to(node)}", *consume(node, "compacted", 0, end)]
    finally:
        node.stop()
    said = node.log.read_text(errors="replace")
    found["dumped by Apache Kafka's tool"] = dump(folder, nodes.java("org.apache.kafka.tools.DumpLogSegments"))
    found["dumped by Ottla's tool"] = dump(folder, [nodes.Ottla.binary(), "kafka-dump-log"])
    return found, [line for line in said.splitlines() if re.search(r" ERROR |IllegalState|uncleanable", line) and "index file" not in line]
