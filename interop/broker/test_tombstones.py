"""`ottla record write --tombstone` deletes keys that the Java client, librdkafka and Sarama have written."""

import json
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest
from confluent_kafka import Producer
from directories import settings
from sarama import sarama_program

from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import ottla, start
from harness.waiting import TIMEOUT_SECONDS

TOPIC, PARTITIONS = "prices", 6
KEYS = [f"product-{number}" for number in range(16)]
#: The Java client and librdkafka put it in different partitions.
DISPUTED = "product-1"
BROKER = {
    **nodes.NO_HTTP,
    "log.cleaner.backoff.ms": 100,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}


def java(server: str, keys: list[str]) -> None:
    options = ["--bootstrap-server", server, "--topic", TOPIC, "--reader-property", "parse.key=true"]
    lines = "".join(f"{key}\tvalue\n" for key in keys)
    subprocess.run(nodes.java("org.apache.kafka.tools.ConsoleProducer", *options), input=lines, text=True, check=True)


def librdkafka(server: str, keys: list[str], value: str = "value") -> None:
    producer = Producer(settings(server))
    for key in keys:
        producer.produce(TOPIC, value, key)
    assert producer.flush(TIMEOUT_SECONDS) == 0


def sarama(server: str, keys: list[str]) -> None:
    subprocess.run([sarama_program("sarama.go"), server, TOPIC, *keys], check=True)


CLIENTS = {"murmur2": java, "crc32": librdkafka, "fnv1a": sarama}
NEEDS = {"murmur2": ["Apache Kafka"], "crc32": [], "fnv1a": ["go"]}
of_each_client = pytest.mark.parametrize(
    "partitioner", [pytest.param(it, marks=pytest.mark.requires(*NEEDS[it]), id=CLIENTS[it].__name__) for it in CLIENTS]
)


@pytest.fixture
def server(directory: Path, stack: ExitStack) -> str:
    address: str = start(stack, nodes.Ottla(directory / "node", BROKER)).bootstrap
    ottla("topic", "create", TOPIC, "-p", PARTITIONS, "-c", "cleanup.policy=compact", "--server", address)
    return address


def write(server: str, key: str, *words: str) -> tuple[list[int], str]:
    """Returns the partitions that were written to, and the warnings."""
    options = ["--key", key, "--format", "json", "--server", server]
    command = [nodes.Ottla.binary(), "record", "write", TOPIC, *words, *options]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=True)
    return [json.loads(line)["partition"] for line in done.stdout.splitlines()], done.stderr


def stored(server: str) -> list[tuple[str, int]]:
    """Returns the key and the partition of each record, tombstones included."""
    records = map(json.loads, ottla("record", "read", TOPIC, "--format", "json", "--server", server).splitlines())
    return sorted((it["key"], it["partition"]) for it in records if it["key"] != "filler")


def compacted_keys(server: str) -> list[str]:
    """Rolls each partition's segment, so that the cleaner can take it."""
    eager = ["segment.ms=100", "min.cleanable.dirty.ratio=0", "delete.retention.ms=0"]
    ottla("config", "set", "topic", TOPIC, *eager, "--server", server)
    for partition in range(PARTITIONS):
        write(server, "filler", "value", "--partition", str(partition))
    return [key for key, _ in stored(server)]


@of_each_client
def test_a_deleted_key_is_gone_after_compaction(partitioner: str, server: str) -> None:
    CLIENTS[partitioner](server, KEYS)
    deleted, kept = KEYS[:12], sorted(KEYS[12:])
    assert [write(server, key, "--tombstone")[1] for key in deleted] == [""] * len(deleted)
    eventually("the keys", lambda: compacted_keys(server), kept)


@of_each_client
def test_a_partitioner_chooses_as_its_client_does(partitioner: str, server: str) -> None:
    CLIENTS[partitioner](server, KEYS)
    for key, partition in stored(server):
        assert write(server, key, "value", "--partitioner", partitioner) == ([partition], "")


@pytest.mark.requires("Apache Kafka", "go")
def test_a_key_is_deleted_wherever_it_is_after_the_topic_has_grown(server: str) -> None:
    for produce in CLIENTS.values():
        produce(server, KEYS)
    ottla("config", "set", "topic", TOPIC, "key.remapping.enable=true", "--server", server)
    ottla("topic", "add-partitions", TOPIC, "-n", 1, "--server", server)
    for key in KEYS:
        write(server, key, "--tombstone")
    eventually("the keys", lambda: compacted_keys(server), [])


def test_without_read_the_tombstone_keeps_its_partition_and_warns(server: str) -> None:
    librdkafka(server, [DISPUTED])
    [(key, partition)] = stored(server)
    rule = ["--add", "--allow-principal", "User:ANONYMOUS", "--operation", "Write", "--topic", TOPIC]
    ottla("kafka-acls", "--bootstrap-server", server, *rule)
    eventually("the warning", lambda: "needs Read on the topic" in write(server, key, "--tombstone")[1], True)
    partitions, warning = write(server, key, "--tombstone")
    assert partitions == write(server, key, "value")[0]
    assert f"librdkafka in {partition} " in warning


def test_a_search_of_a_large_topic_stops_and_follows_the_hash_of_its_keys(server: str) -> None:
    librdkafka(server, [f"large-{number}" for number in range(1_600)], "x" * 500_000)
    librdkafka(server, [DISPUTED])
    partitions, warning = write(server, DISPUTED, "--tombstone")
    assert "the key may remain in prices: the search stops after" in warning
    [fitting] = write(server, DISPUTED, "value", "--partitioner", "crc32")[0]
    [default] = write(server, DISPUTED, "value")[0]
    assert fitting != default
    # The default partition gets one too, unless the search has reached its end.
    assert set(partitions) - {default} == {fitting}
