"""Clients that use the operator's Secrets, and the resources that tests give it."""

import base64
import contextlib
import tempfile
import time
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from kube_api import Object
from namespace import CLUSTER, Namespace

from harness.servers import output
from harness.waiting import expect, until

SCRAM = {"name": "scram", "port": 9094, "type": "internal", "tls": True, "authentication": {"type": "scram-sha-512"}}
MTLS = {"name": "mtls", "port": 9093, "type": "internal", "tls": True, "authentication": {"type": "tls"}}
#: Fields of `spec.kafka`. The user `admin` may do everything.
SECURE = {"listeners": [MTLS, SCRAM], "authorization": {"type": "simple", "superUsers": ["admin"]}}
OTTLA = "ottla.io/v1"


def secret(name: str, entries: dict[str, str]) -> Object:
    metadata = {"name": name, "labels": {"ottla.io/shared": "true"}}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": entries}


def certificate_secret(name: str, files: dict[str, bytes]) -> Object:
    data = {key: base64.b64encode(value).decode() for key, value in files.items()}
    metadata = {"name": name, "labels": {"strimzi.io/cluster": CLUSTER, "strimzi.io/kind": "Kafka"}}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data}


def self_signed(*extensions: str) -> tuple[bytes, bytes]:
    with tempfile.TemporaryDirectory() as directory:
        certificate, key = Path(directory, "crt"), Path(directory, "key")
        request = "openssl req -x509 -newkey rsa:2048 -nodes -days 400 -subj /CN=own".split()
        output(*request, "-out", certificate, "-keyout", key, *(word for it in extensions for word in ("-addext", it)))
        return certificate.read_bytes(), key.read_bytes()


def rule(kind: str, name: str, operations: str, pattern: str = "literal") -> Object:
    return {"resource": {"type": kind, "name": name, "patternType": pattern}, "operations": operations.split()}


def user(authentication: str, *acls: Object) -> Object:
    """The spec of a KafkaUser."""
    authorization = {"authorization": {"type": "simple", "acls": acls}} if acls else {}
    return {"authentication": {"type": authentication}, **authorization}


def annotate(space: Namespace, plural: str, name: str, annotation: str, value: str | None) -> None:
    space.patch(plural, name, {"metadata": {"annotations": {annotation: value}}})


def warnings(item: Object) -> str:
    conditions = item.get("status", {}).get("conditions", [])
    return "\n".join(it["message"] for it in conditions if it["type"] == "Warning")


def client_of(space: Namespace, name: str, cluster: str = CLUSTER) -> Object:
    """Returns librdkafka's settings for a KafkaUser of a cluster with the listeners of `SECURE`."""
    entries = {key: value.decode(errors="replace") for key, value in space.secret(name).items()}
    config = {"log_level": 0, "ssl.ca.pem": space.secret(f"{cluster}-cluster-ca-cert")["ca.crt"].decode()}
    if "password" in entries:
        login = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": name, "sasl.password": entries["password"]}
        return config | login | {"bootstrap.servers": space.bootstrap(9094, cluster), "security.protocol": "SASL_SSL"}
    keys = {"ssl.certificate.pem": entries["user.crt"], "ssl.key.pem": entries["user.key"]}
    return config | keys | {"bootstrap.servers": space.bootstrap(9093, cluster), "security.protocol": "SSL"}


def write(config: Object, topic: str, *values: str) -> str:
    """Writes to partition 0, and returns the name of the first error, or `ok`."""
    results: list[str] = []

    def failed(error: KafkaError) -> None:
        if error.code() in (KafkaError._AUTHENTICATION, KafkaError._SSL):
            results.append(error.name())

    producer = Producer(config | {"error_cb": failed, "message.timeout.ms": 20_000})
    for value in values or ("x",):
        producer.produce(topic, value, partition=0, on_delivery=lambda e, _: results.append(e.name() if e else "ok"))
    while len(producer) and set(results) <= {"ok"}:
        producer.poll(0.1)
    outcome = next((result for result in results if result != "ok"), "ok")
    producer.purge()
    producer.poll(0)
    return outcome


def expect_write(config: Object, topic: str, outcome: str) -> None:
    """Brokers apply a change of ACLs or passwords a moment after the controller has accepted it."""
    until(f"writing to {topic} gives {outcome}", lambda: write(config, topic) == outcome, 30)


def read(config: Object, topic: str, count: int, seconds: float = 60) -> list[str]:
    """Returns the first values of partition 0."""
    settings = {"group.id": "check", "enable.auto.commit": False, "topic.metadata.refresh.interval.ms": 1000}
    values: list[str] = []
    deadline = time.monotonic() + seconds
    with contextlib.closing(Consumer(config | settings)) as consumer:
        until(f"the topic {topic} exists", lambda: topic in consumer.list_topics(timeout=10).topics, seconds)
        consumer.assign([TopicPartition(topic, 0, 0)])
        while len(values) < count:
            expect(time.monotonic() < deadline, f"{topic} has {len(values)} of {count} records")
            values += [(it.value() or b"").decode() for it in consumer.consume(count, 0.2) if not it.error()]
    return values
