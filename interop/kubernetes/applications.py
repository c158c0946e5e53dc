"""Clients that use the operator's Secrets, and the servers that connectors and backups reach."""

import contextlib
import os
import pwd
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from namespace import CLUSTER, Namespace, command, expect, until
from kube_api import GATEWAY, Object

SCRAM = {"name": "scram", "port": 9094, "type": "internal", "tls": True, "authentication": {"type": "scram-sha-512"}}
MTLS = {"name": "mtls", "port": 9093, "type": "internal", "tls": True, "authentication": {"type": "tls"}}
#: Fields of `spec.kafka`. The user `admin` may do everything.
SECURE = {"listeners": [MTLS, SCRAM], "authorization": {"type": "simple", "superUsers": ["admin"]}}
OTTLA = "ottla.io/v1"
MINIO_KEYS = {"AWS_ACCESS_KEY_ID": "AKIDEXAMPLE0000", "AWS_SECRET_ACCESS_KEY": "wJalrXUtnFEMI0K7MDENG"}


def secret(name: str, entries: dict[str, str]) -> Object:
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": entries}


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


def free_port() -> int:
    with socket.create_server((GATEWAY, 0)) as server:
        return int(server.getsockname()[1])


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((GATEWAY, port)) == 0


@contextlib.contextmanager
def postgres() -> Iterator[tuple[int, Callable[[str], str]]]:
    """Runs a PostgreSQL that asks pods for a password. Yields its port, and a function that runs SQL."""
    binaries, account, port = Path(command("pg_config", "--bindir").strip()), pwd.getpwnam("postgres"), free_port()
    with tempfile.TemporaryDirectory() as directory:
        os.chown(directory, account.pw_uid, account.pw_gid)
        data = Path(directory, "data")
        initdb = [str(binaries / "initdb"), "--no-sync", "--auth-local=trust", "--username=postgres", str(data)]
        subprocess.run(initdb, user=account.pw_uid, cwd=directory, check=True, capture_output=True)
        (data / "pg_hba.conf").write_text("local all all trust\nhost all all 0.0.0.0/0 scram-sha-256\n")
        line = [str(binaries / "postgres"), "-D", str(data), "-h", GATEWAY, "-p", str(port), "-k", directory]
        line += ["-c", "wal_level=logical", "-c", "fsync=off"]
        with subprocess.Popen(line, user=account.pw_uid, cwd=directory, stderr=subprocess.DEVNULL) as server:
            try:
                address = ["-h", directory, "-p", str(port), "-U", "postgres"]
                probe = [str(binaries / "pg_isready"), "-q", *address]
                until("PostgreSQL starts", lambda: subprocess.call(probe) == 0)
                yield port, lambda sql: command(binaries / "psql", *address, "-Atc", sql).strip()
            finally:
                server.send_signal(3)


@contextlib.contextmanager
def minio(bucket: str) -> Iterator[str]:
    """Runs a MinIO with one bucket, and yields its URL."""
    port, (name, password) = free_port(), MINIO_KEYS.values()
    settings = {"MINIO_ROOT_USER": name, "MINIO_ROOT_PASSWORD": password, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "data", bucket).mkdir(parents=True)
        line = ["minio", "server", "data", "--address", f"{GATEWAY}:{port}", "--certs-dir", "certs", "--quiet"]
        with subprocess.Popen(line, cwd=directory, env=os.environ | settings, stdout=subprocess.DEVNULL) as server:
            try:
                until("MinIO starts", lambda: listens(port))
                yield f"http://{GATEWAY}:{port}"
            finally:
                server.kill()
