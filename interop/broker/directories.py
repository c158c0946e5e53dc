"""A directory of Apache Kafka taken over by Ottla and given back.

Apache Kafka of a version fills a directory: every codec, headers, nulls, compaction with tombstones, deleted records, a
deleted topic, transactions committed, aborted and left open, groups with committed offsets, settings of topics. Then
Ottla runs on it, then Apache Kafka again, then Ottla; each writes more. Whoever starts has to show what the one before
it showed: topics with ids and settings, log starts and ends, every record for both isolation levels, group offsets.
With `kill`, processes end by kill -9. Apache Kafka must not complain of what it finds.
"""

import difflib
import hashlib
import logging
import re

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, KafkaError, OFFSET_BEGINNING, Producer, TopicPartition
from confluent_kafka import TopicCollection
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from harness import nodes

QUIET = logging.getLogger("librdkafka")
QUIET.addHandler(logging.NullHandler())
QUIET.propagate = False
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
GROUPS = ["readers", "others"]
COMPACTED = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01", "segment.bytes": "1048576",
             "segment.ms": "1000"}
TOPICS = {"plain": (3, {"retention.ms": "-1"}), "compacted": (1, COMPACTED), "shortened": (1, {"segment.bytes": "1048576"}),
          "transactional": (2, {"max.message.bytes": "2000000"}), "stamped": (1, {"message.timestamp.type": "LogAppendTime"})}
#: What Apache Kafka says of a directory that is not as it left it.
COMPLAINT = re.compile(r" (ERROR|FATAL) | WARN .*([Cc]orrupt|[Uu]nexpected|[Ii]nvalid)")

#: What it says also of its own: deletions that it replays come before its coordinators have loaded, and its
#: registration before it leads the quorum.
HARMLESS = re.compile(r"deleted topics .*(loading|\(org)|apiKey=CONTROLLER_REGISTRATION")


def settings(bootstrap, **more):
    return {"bootstrap.servers": bootstrap, "logger": QUIET, **{name.replace("_", "."): value for name, value in more.items()}}


def wait(futures):
    for future in futures.values():
        future.result(30)


def fill(bootstrap, turn):
    """Writes to everything, as the `turn`th to do so; the producer whose transaction stays open."""
    admin = AdminClient(settings(bootstrap))
    if turn == 0:
        wait(admin.create_topics([NewTopic(name, count, 1, config=config) for name, (count, config) in TOPICS.items()]))
    wait(admin.create_topics([NewTopic(f"passing-{turn}", 1, 1), NewTopic(f"staying-{turn}", 1, 1)]))
    for codec in CODECS:
        producer = Producer(settings(bootstrap, compression_type=codec, enable_idempotence=True, linger_ms=20))
        for i in range(300):
            value = None if i % 50 == 7 else f"{turn} {codec} {i} ".encode() * (i % 20)
            key = None if i % 3 else f"{i % 17}".encode()
            producer.produce("plain", value, key, partition=i % 3, headers=[("turn", b"%d" % turn), ("none", None)])
            producer.produce("stamped", f"{turn} {i}".encode(), partition=0)
            gone = i % 11 == 5
            producer.produce("compacted", None if gone else f"{turn} {codec} {i}".encode() + b"." * 500, b"%d" % (i % 40),
                             partition=0)
            producer.produce("shortened", b"%d" % i, partition=0)
        producer.produce(f"passing-{turn}", b"gone soon")
        assert producer.flush(30) == 0
    end = Consumer(settings(bootstrap, group_id="unused")).get_watermark_offsets(TopicPartition("shortened", 0), 30)[1]
    wait(admin.delete_records([TopicPartition("shortened", 0, end - 100)]))
    wait(admin.delete_topics([f"passing-{turn}"]))
    wait(admin.incremental_alter_configs([ConfigResource("topic", f"staying-{turn}", incremental_configs=[
        entry("retention.bytes", f"{turn + 1}000000")])]))
    commit(bootstrap, turn)
    return transactions(bootstrap, turn)


def entry(name, value):
    return ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)


def commit(bootstrap, turn):
    for group in GROUPS:
        consumer = Consumer(settings(bootstrap, group_id=group, enable_auto_commit=False))
        consumer.subscribe(["plain"])
        while not consumer.assignment():
            consumer.poll(0.1)
        consumer.commit(offsets=[TopicPartition("plain", p, 10 * turn + p, metadata=f"turn {turn}") for p in range(3)],
                        asynchronous=False)
        consumer.close()


def transactions(bootstrap, turn):
    for name, ends in [("committing", True), ("aborting", False), ("open", None)]:
        # The same name each time: the one before has to be known, and what it left open be aborted.
        producer = Producer(settings(bootstrap, transactional_id=name, transaction_timeout_ms=600_000))
        producer.init_transactions(30)
        for nth in range(3):
            producer.begin_transaction()
            for i in range(20):
                producer.produce("transactional", f"{turn} {name} {nth} {i}".encode(), partition=i % 2)
            if ends is None and nth == 2:
                producer.flush(30)
                return producer
            if ends is False:
                producer.abort_transaction(30)
            else:
                producer.commit_transaction(30)


def facts(bootstrap):
    """What the broker shows, as lines."""
    admin, lines = AdminClient(settings(bootstrap)), []
    names = sorted(name for name in admin.list_topics(timeout=30).topics if not name.startswith("__"))
    described = admin.describe_topics(TopicCollection(names))
    configs = admin.describe_configs([ConfigResource("topic", name) for name in names])
    configs = {resource.name: future.result(30) for resource, future in configs.items()}
    for name in names:
        topic = described[name].result(30)
        own = sorted(f"{entry.name}={entry.value}" for entry in configs[name].values() if entry.source == 1)
        lines.append(f"topic {name}: id={topic.topic_id} partitions={len(topic.partitions)} {own}")
        for partition in range(len(topic.partitions)):
            for level in ["read_uncommitted", "read_committed"]:
                lines.append(f"  {name}-{partition} {level}: " + read(bootstrap, TopicPartition(name, partition), level))
    for group in GROUPS:
        asked = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result(30)
        found = sorted((p.topic, p.partition, p.offset, p.metadata) for p in asked.topic_partitions)
        lines.append(f"group {group}: {found}")
    return lines


def read(bootstrap, place, level):
    consumer = Consumer(settings(bootstrap, group_id="unused", isolation_level=level, enable_partition_eof=True,
                                 enable_auto_commit=False))
    low, high = consumer.get_watermark_offsets(place, 30)
    consumer.assign([TopicPartition(place.topic, place.partition, OFFSET_BEGINNING)])
    records, is_end = [], False
    while not is_end:
        for message in consumer.consume(1000, 0.3):
            if message.error():
                assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
                is_end = True
                continue
            records.append((message.offset(), message.timestamp(), message.key(), message.value(), message.headers()))
    consumer.close()
    if place.topic == "compacted":
        # Cleaners go on: what they may not touch is the last record of each key.
        last = {key: record for record in records for key in [record[2]]}
        records, low, high = sorted(r for r in last.values() if r[3] is not None), "", ""
    digest = hashlib.sha256(repr(records).encode()).hexdigest()[:16]
    return f"from {low} to {high}, {len(records)} records {digest}"


def complaints(node):
    """What Apache Kafka said of its directory in this run."""
    said = [line for line in node.log.read_text(errors="replace").splitlines()
            if COMPLAINT.search(line) and not HARMLESS.search(line)]
    node.log.rename(node.log.with_suffix(f".{len(list(node.folder.iterdir()))}.log"))
    return said


def take_turns(version, kill, folder):
    shown, wrong, producer = None, 0, None
    turns = [nodes.apache(version), nodes.Ottla, nodes.apache(version), nodes.Ottla, nodes.apache(version)]
    for turn, node_class in enumerate(turns):
        node = node_class(folder)
        node.start().wait_ready()
        try:
            found = facts(node.bootstrap) if turn else None
            if shown is not None and shown != found:
                wrong += 1
                print(f"{version}, turn {turn}: {node.name} shows something else than the one before:")
                print("\n".join(line for line in difflib.unified_diff(shown, found, lineterm="", n=0)))
            if turn + 1 < len(turns):
                # The producer is kept, so that nobody ends its transaction.
                producer = fill(node.bootstrap, turn)
                shown = facts(node.bootstrap)
        finally:
            node.stop(kill)
        del producer
        producer = None
        said = complaints(node) if node_class is not nodes.Ottla else []
        wrong += bool(said)
        print(f"{version}, turn {turn}: {node.name}, {len(shown)} facts, {len(said)} complaints", flush=True)
        print("\n".join(f"  {line[:300]}" for line in said[:10]), end="\n" if said else "")
    return wrong
