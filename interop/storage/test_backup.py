"""Backup, restore and topic branches with real processes, MinIO, Azurite and librdkafka, on loopback.

Backups under transactions restore whole, killed backups and restores resume, damaged objects are found, and Apache
Kafka serves the restored topics.
"""

import base64
import collections
import contextlib
import email.utils
import hmac
import json
import pathlib
import random
import re
import shutil
import subprocess
import threading
import time
import urllib.request
from collections.abc import Callable
from typing import Any

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from harness import install, nodes
from harness.eventually import eventually
from harness.local_cluster import LocalCluster, error_of, ottla, start
from harness.nodes import HTTP
from harness.servers import Minio, Server, output
from harness.waiting import TIMEOUT_SECONDS, until

PARTITIONS = 4
AZURITE = "azurite@3.38.0"
#: A record: offset, key and value.
Row = tuple[int, bytes | None, bytes | None]


class Site(LocalCluster[nodes.Ottla]):
    """A cluster on empty disks, with a cluster ID of its own."""

    def __init__(self, directory: pathlib.Path, size: int, settings: dict[str, str] | None = None) -> None:
        super().__init__(nodes.Ottla, directory, size, {
            "offsets.topic.num.partitions": 3, "transaction.state.log.num.partitions": 3,
            "offsets.topic.replication.factor": size, "transaction.state.log.replication.factor": size,
            **(settings or {}),
        })
        self.name = directory.name
        for node in self.nodes:
            node.cluster_id = base64.urlsafe_b64encode(self.name.ljust(16, "x").encode()).decode().rstrip("=")

    def table(self, *words: object) -> list[dict[str, Any]]:
        rows: list[dict[str, Any]] = json.loads(self.ottla(*words, "--format", "json"))
        return rows

    def begin(self, *words: object) -> subprocess.Popen[str]:
        command = [nodes.Ottla.binary(), *map(str, words), "--server", self.bootstrap]
        return subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, text=True)

    def destroy(self) -> None:
        for node in self.nodes:
            node.stop(kill=True)
            shutil.rmtree(node.folder / "data")

    def consumer(self, group: str = "reader") -> Consumer:
        return Consumer({"bootstrap.servers": self.bootstrap, "group.id": group, "enable.auto.commit": False,
                         "enable.partition.eof": True, "check.crcs": True, "fetch.wait.max.ms": 20,
                         "auto.offset.reset": "earliest"})

    def read(self, topic: str, partitions: int = 1) -> list[list[Row]]:
        """Reads what is committed."""
        consumer, ended = self.consumer(), set[int]()
        rows: list[list[Row]] = [[] for _ in range(partitions)]
        consumer.assign([TopicPartition(topic, index, -2) for index in range(partitions)])
        while len(ended) < partitions:
            message = consumer.poll(TIMEOUT_SECONDS)
            assert message is not None, f"{topic} is stuck"
            error, index = message.error(), message.partition() or 0
            if error:
                assert error.code() == KafkaError._PARTITION_EOF, error
                ended.add(index)
            else:
                rows[index].append((message.offset() or 0, message.key(), message.value()))
        consumer.close()
        return rows

    def fill(self, topic: str, count: int, size: int) -> None:
        producer = Producer({"bootstrap.servers": self.bootstrap, "enable.idempotence": True, "batch.size": 100_000})
        for number in range(count):
            producer.produce(topic, random.randbytes(size), str(number).encode(), partition=0)
        assert producer.flush(TIMEOUT_SECONDS) == 0


@pytest.fixture
def new_site(directory: pathlib.Path, stack: contextlib.ExitStack) -> Callable[..., Site]:
    def start_site(name: str, size: int, settings: dict[str, str] | None = None) -> Site:
        site = stack.enter_context(Site(directory / name, size, settings))
        eventually(f"{name} has its nodes", lambda: site.ottla("cluster", "--format", "json").count('"address"'), size)
        return site

    return start_site


def teller(site: Site, name: str, stop: threading.Event, errors: list[Exception]) -> None:
    try:
        producer = Producer({"bootstrap.servers": site.bootstrap, "transactional.id": name, "linger.ms": 0})
        producer.init_transactions(TIMEOUT_SECONDS)
        number = 0
        while not stop.is_set():
            number, amount = number + 1, random.randrange(1000)
            producer.begin_transaction()
            for partition, value in zip(random.sample(range(PARTITIONS), 2), (amount, -amount), strict=True):
                producer.produce("ledger", str(value).encode(), f"{name} {number}".encode(), partition=partition)
            producer.flush(TIMEOUT_SECONDS)
            (producer.abort_transaction if number % 5 == 0 else producer.commit_transaction)(TIMEOUT_SECONDS)
    except Exception as error:
        errors.append(error)


def audit(site: Site, topic: str) -> list[list[Row]]:
    ledger, amounts = site.read(topic, PARTITIONS), collections.defaultdict(list)
    for _, key, value in (row for rows in ledger for row in rows):
        amounts[key].append(int(value or b""))
    torn = {key: both for key, both in amounts.items() if len(both) != 2 or sum(both) != 0}
    assert amounts and not torn, f"{topic}: {torn}"
    return ledger


def backups_under_load(site: Site, url: str, count: int) -> list[str]:
    stop, errors = threading.Event(), list[Exception]()
    names = [f"{site.name}-{number}" for number in range(4)]
    tellers = [threading.Thread(target=teller, args=(site, name, stop, errors), daemon=True) for name in names]
    for thread in tellers:
        thread.start()
    try:
        eventually("transfers run",
                   lambda: sum(row["end"] for row in site.table("topic", "show", "ledger")) > 200, True)
        time.sleep(1)
        return [site.table("backup", "create", url)[0]["backup"] for _ in range(count)]
    finally:
        stop.set()
        for thread in tellers:
            thread.join()
        assert not errors, errors


@pytest.mark.requires("micromamba", "curl")
def test_transfers(minio: Minio, new_site: Callable[..., Site]) -> None:
    """Backups under librdkafka's transactions, restored after losing every disk: three nodes, one, three again."""
    url, first = "s3://lake/transfers", new_site("first", 3)
    first.ottla("topic", "create", "ledger", "--partitions", PARTITIONS, "--replicas", 3)
    backups = backups_under_load(first, url, 12)
    whole = first.read("ledger", PARTITIONS)
    first.destroy()
    second = new_site("second", 1)
    second.ottla("backup", "restore", url, "--execute")
    ledger = audit(second, "ledger")
    assert all(set(rows) <= set(original) for rows, original in zip(ledger, whole, strict=True)), "offsets differ"
    for backup in backups[:-1]:
        second.ottla("backup", "restore", url, "--backup", backup, "--topic", f"ledger={backup}", "--execute")
        audit(second, backup)
        second.ottla("topic", "delete", backup)
    print(f"{len(backups)} backups are whole, the last with {sum(map(len, ledger)) // 2} transfers")
    [last] = backups_under_load(second, url, 1)
    second.destroy()
    third = new_site("third", 3)
    assert "--source" in error_of(lambda: third.ottla("backup", "restore", url))
    assert third.table("backup", "restore", url, "--backup", last, "--execute")[0]["replicas"] == 3
    later = audit(third, "ledger")
    assert all(set(rows) < set(more) for rows, more in zip(ledger, later, strict=True))
    print(f"back on three nodes with {sum(map(len, later)) // 2} transfers")


def kill_when(process: subprocess.Popen[str], is_due: Callable[[], object]) -> None:
    while not is_due():
        assert process.poll() is None, "it ended before it could be killed"
        time.sleep(0.005)
    process.kill()
    process.wait()


@pytest.mark.requires("micromamba", "curl")
def test_kills(directory: pathlib.Path, minio: Minio, new_site: Callable[..., Site]) -> None:
    """kill -9 in mid-backup and mid-restore; missing and corrupt objects."""
    url, old = "s3://lake/kills", new_site("old", 1)
    stored = minio.directory / "data" / "lake" / "kills"
    old.ottla("topic", "create", "large")
    old.fill("large", 2_000, 50_000)
    records = old.read("large")
    # At this rate the backup takes long enough to save its progress.
    quota = ("kafka-configs", "--bootstrap-server", old.bootstrap, "--alter", "--client-defaults")
    ottla(*quota, "--add-config", "consumer_byte_rate=3000000")
    kill_when(old.begin("backup", "create", url), lambda: list(stored.glob("progress/*/xl.meta")))
    ottla(*quota, "--delete-config", "consumer_byte_rate")
    assert old.table("backup", "list", url) == []
    [resumed] = old.table("backup", "create", url)
    assert 0 < resumed["uploaded"] < resumed["size"], resumed
    print(f"the second run uploaded {resumed['uploaded']} of {resumed['size']} bytes")
    old.destroy()

    new = new_site("new", 1)
    log = new.nodes[0].folder / "data" / "large-0" / f"{0:020}.log"
    kill_when(new.begin("backup", "restore", url, "--execute"), lambda: log.exists() and log.stat().st_size > 10e6)
    new.nodes[0].stop(kill=True)
    new.nodes[0].start().wait_ready(TIMEOUT_SECONDS)
    assert new.table("backup", "restore", url, "--execute")[0]["action"] == "resume"
    assert new.read("large") == records

    assert [row["state"] for row in new.table("backup", "verify", url)] == ["intact"]
    missing, corrupt = sorted(stored.glob("data/*"), key=lambda pack: pack.stat().st_mtime)[-2:]
    size = len(max(corrupt.rglob("*"), key=lambda file: file.is_file() and file.stat().st_size).read_bytes())
    (directory / "zeros").write_bytes(bytes(size))
    output("curl", "--silent", "--fail", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", "--user",
           f"{minio.KEY}:{minio.SECRET}", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "-T", directory / "zeros",
           f"{minio.url}/lake/kills/data/{corrupt.name}")
    minio.request("DELETE", f"lake/kills/data/{missing.name}")
    assert f"{corrupt.name} is damaged: the checksum" in error_of(lambda: ottla("backup", "verify", url))
    assert f"{missing.name} is damaged: it is missing" in error_of(lambda: ottla("backup", "verify", url))
    assert "is damaged" in error_of(lambda: new.ottla("backup", "restore", url, "--topic", "large=copy", "--execute"))
    # The unfinished topic stays closed to consumers until its gate is removed.
    settings = ("kafka-configs", "--bootstrap-server", new.bootstrap, "--topic", "copy")
    assert "max.message.bytes=0" in ottla(*settings, "--describe")
    ottla(*settings, "--alter", "--delete-config", "max.message.bytes,retention.bytes")
    [partial] = new.read("copy")
    assert partial == records[0][:len(partial)] and len(partial) < len(records[0])


def http(method: str, url: str, body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
    with HTTP.open(request, timeout=TIMEOUT_SECONDS) as response:
        return response.read().decode() if url.endswith("/metrics") else json.load(response)


@pytest.mark.requires("micromamba", "curl")
def test_services(directory: pathlib.Path, minio: Minio, new_site: Callable[..., Site]) -> None:
    """Schemas, connectors and groups come back; the schedule, its metrics, the console and `ottla doctor`."""
    url = "s3://lake/services"
    names = ("schema.registry", "connect", "console", "metrics")
    urls = {name: f"http://127.0.0.1:{nodes.free_port()}" for name in names}
    listeners = {f"{name}.listeners": value for name, value in urls.items()}
    registry, connect = urls["schema.registry"], urls["connect"]
    schedule = {
        "backup.url": url, "backup.interval.ms": "2000", "backup.retention.ms": "5000", "backup.passphrase": "sesame",
    }
    old = new_site("old", 1, listeners | schedule)
    assert "writes, reads, lists and deletes" in doctor(old.nodes[0].file)
    assert "bucket none does not exist" in doctor(old.nodes[0].file, "--override", "backup.url=s3://none")
    schemas = [{"schema": json.dumps({"type": "record", "name": name, "fields": []})} for name in ("A", "B", "C")]
    assert [http("POST", f"{registry}/subjects/s{n}/versions", schemas[n])["id"] for n in (0, 1)] == [1, 2]
    old.ottla("topic", "create", "orders")
    old.ottla("record", "write", "orders", stdin="".join(f'{{"n": {number}}}\n' for number in range(10)))
    http("PUT", f"{connect}/connectors/archive/config", {
        "connector.class": "io.confluent.connect.s3.S3SinkConnector", "topics": "orders", "flush.size": "10",
        "store.url": minio.url, "s3.bucket.name": "lake", "aws.access.key.id": minio.KEY,
        "aws.secret.access.key": minio.SECRET, "format.class": "io.confluent.connect.s3.format.json.JsonFormat",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false",
    })
    consumer = old.consumer("billing")
    consumer.commit(offsets=[TopicPartition("orders", 0, 6)], asynchronous=False)
    consumer.close()
    since = max((row["backup"] for row in old.table("backup", "list", url)), default="")
    eventually("the schedule replaces old backups",
               lambda: [row["backup"] > since for row in old.table("backup", "list", url)[:2]], [True, True])
    eventually("the console shows them",
               lambda: (http("GET", f"{urls['console']}/api/storage")["backups"] or {}).get("location"), url)
    assert "\nottla_backup_interval_seconds 2" in http("GET", f"{urls['metrics']}/metrics")
    old.destroy()
    stored = (minio.directory / "data" / "lake" / "services").rglob("*")
    assert not any(minio.SECRET.encode() in file.read_bytes() for file in stored if file.is_file())

    new = new_site("new", 1, listeners)
    assert http("GET", f"{registry}/subjects") == [] and http("GET", f"{connect}/connectors") == []
    assert "is encrypted" in error_of(lambda: new.ottla("backup", "restore", url, "--execute"))
    (directory / "passphrase").write_text("sesame\n")
    # If the kill hit a prune, its lock would delay the restore by five minutes.
    shutil.rmtree(minio.directory / "data" / "lake" / "services" / "locks", ignore_errors=True)
    new.ottla("backup", "restore", url, "--passphrase-file", directory / "passphrase", "--reuse-offsets", "--execute")
    new.ottla("recover", "--activate")
    eventually("the schemas are back", lambda: http("GET", f"{registry}/subjects/s1/versions/1")["id"], 2)
    assert http("POST", f"{registry}/subjects/s2/versions", schemas[2])["id"] == 3
    eventually("the connector runs",
               lambda: [task["state"] for task in http("GET", f"{connect}/connectors/archive/status")["tasks"]],
               ["RUNNING"])
    new.ottla("record", "write", "orders", stdin="".join(f'{{"n": {number}}}\n' for number in range(10, 20)))
    archived = f"lake/topics/orders/partition%3D0/orders%2B0%2B{10:010}.json"
    eventually("and writes with its old keys", lambda: len(minio.request("GET", archived).splitlines()), 10)
    consumer = new.consumer("billing")
    consumer.subscribe(["orders"])
    message = consumer.poll(TIMEOUT_SECONDS)
    assert message is not None and message.offset() == 6, "the group continues at its offset"
    consumer.close()


@pytest.mark.requires("micromamba", "curl")
@pytest.mark.usefixtures("minio")
def test_continuous(directory: pathlib.Path, stack: contextlib.ExitStack, new_site: Callable[..., Site]) -> None:
    """Another broker takes over, no cut tears a transaction, and the last one has all encrypted records."""
    url, keys, passphrase = "s3://lake/continuous", directory / "keys", directory / "passphrase"
    keys.write_text(f"k:1={base64.b64encode(bytes(32)).decode()}\n")
    passphrase.write_text("sesame")
    encryption = {"encryption.key.file": str(keys)}
    old = Site(directory / "old", 3, encryption | {
        "backup.url": url, "backup.continuous.interval.ms": "500", "backup.passphrase": "sesame",
        "backup.secret.topics": "ledger", "default.replication.factor": "3",
    })
    ports = [f"http://127.0.0.1:{nodes.free_port()}" for _ in old.nodes]
    for node, port in zip(old.nodes, ports, strict=True):
        node.settings["metrics.listeners"] = port
        node.settings |= {f"{it}.listeners": f"http://127.0.0.1:{nodes.free_port()}" for it in ("connect", "ksql")}
    stack.enter_context(old)

    def metric(node: int, name: str) -> float:
        found = re.search(rf"\nottla_backup_{name} (\S+)", http("GET", f"{ports[node]}/metrics"))
        return float(found[1]) if found else float("inf")

    def is_idle() -> bool:
        before = metric(1, "cuts_total")
        time.sleep(10)
        return metric(1, "cuts_total") == before and metric(1, "lag_seconds") < 5

    eventually("the nodes have joined", lambda: old.ottla("cluster", "--format", "json").count('"address"'), 3)
    old.ottla("topic", "create", "ledger", "--partitions", PARTITIONS, "--set", "encryption.key=k")
    until("two brokers know the first backup", lambda: metric(0, "retained") and metric(1, "retained"), 180)
    secrets = ("--key-store", old.nodes[0].file, "--passphrase-file", passphrase)
    stop, errors = threading.Event(), list[Exception]()
    thread = threading.Thread(target=teller, args=(old, "teller", stop, errors), daemon=True)
    stack.callback(stop.set)
    thread.start()
    eventually("transfers run", lambda: sum(row["end"] for row in old.table("topic", "show", "ledger")) > 200, True)
    cuts = metric(0, "cuts_total")
    until("cuts under load", lambda: metric(0, "cuts_total") > cuts + 3)
    under_load = old.table("backup", "verify", url, *secrets)[-1]["backup"]
    old.nodes[0].stop()
    until("the second broker takes over", lambda: metric(1, "cuts_total") > 3)
    stop.set()
    thread.join()
    assert not errors
    until("the idle cluster stores nothing", is_idle, 120)
    ledger = audit(old, "ledger")
    old.destroy()

    new = new_site("new", 1, encryption)
    restore = ("backup", "restore", url, *secrets, "--replicas", 1, "--reuse-offsets", "--execute")
    new.ottla(*restore, "--topic", "ledger")
    assert audit(new, "ledger") == ledger
    new.ottla(*restore, "--topic", "ledger=earlier", "--backup", under_load)
    audit(new, "earlier")


@pytest.mark.requires("micromamba", "curl")
@pytest.mark.usefixtures("minio")
def test_continuous_packs_are_copied_by_the_store(new_site: Callable[..., Site]) -> None:
    url = "s3://lake/copied"
    intervals = {"backup.interval.ms": "5000", "backup.continuous.interval.ms": "1000"}
    site = new_site("site", 1, {"backup.url": url, **intervals})
    site.ottla("topic", "create", "t", "--partitions", 1)

    def is_copied() -> bool:
        site.fill("t", 1, 600_000)
        log = site.nodes[0].log.read_text()
        assert "records of the cuts again" not in log
        return "created backup" in log.partition("keeps the records of cut")[2]

    until("a backup has kept the packs of cuts", is_copied, 60, pause=0.5)
    site.ottla("backup", "verify", url)


def test_a_failed_topic_is_named(directory: pathlib.Path, new_site: Callable[..., Site]) -> None:
    """An erased key costs only its topic, and `verify` finds it and a wrong passphrase."""
    url, keys, metrics = f"file://{directory}/backups", directory / "keys", f"http://127.0.0.1:{nodes.free_port()}"
    keys.write_text(f"k:1={base64.b64encode(bytes(32)).decode()}\n")
    (directory / "passphrase").write_text("sesame")
    site = new_site("site", 1, {
        "encryption.key.file": str(keys), "metrics.listeners": metrics, "backup.url": f"file://{directory}/scheduled",
        "backup.interval.ms": "2000", "backup.exclude.topics": "cl*",
    })
    site.ottla("topic", "create", "orders")
    for topic in ("secret", "clicks"):
        site.ottla("topic", "create", topic, "--set", "encryption.key=k")
        site.fill(topic, 3, 10)
    secrets = ("--key-store", site.nodes[0].file, "--passphrase-file", directory / "passphrase")
    site.ottla("backup", "create", url, *secrets)
    assert [row["state"] for row in site.table("backup", "verify", url, *secrets)] == ["intact"]
    assert "not its passphrase" in error_of(lambda: ottla("backup", "verify", url, "--passphrase-file", keys))
    keys.write_text(keys.read_text().replace("k:", "other:"))
    assert "key k is not in the key store" in error_of(lambda: ottla("backup", "verify", url, *secrets))
    assert "topic secret was not backed up" in error_of(lambda: site.ottla("backup", "create", url, *secrets))
    site.ottla("backup", "create", url, "--exclude", "secret,clicks", "--without-secrets")
    assert [row["failed"] for row in site.table("backup", "list", url)] == [0, 2, 0]
    eventually("the metric names the topic",
               lambda: re.findall(r'ottla_backup_topic_failed\{topic="(.*)"} 1', http("GET", f"{metrics}/metrics")),
               ["secret"])


def test_prune_erases_a_deleted_topic(directory: pathlib.Path, new_site: Callable[..., Site]) -> None:
    """Its records share their objects with those of a topic that stays."""
    url, site = f"file://{directory}/backups", new_site("site", 1)
    for topic in ("ledger", "clicks"):
        site.ottla("topic", "create", topic)
    for _ in range(3):
        site.fill("ledger", 1, 10)
        site.fill("clicks", 100, 1_000)
        site.ottla("backup", "create", url)
    site.ottla("topic", "delete", "clicks")
    size = site.table("backup", "create", url)[0]["size"]
    site.ottla("backup", "prune", url, "--keep-last", 1, "--execute")
    assert sum(file.stat().st_size for file in (directory / "backups" / "data").iterdir()) == size
    site.ottla("backup", "restore", url, "--topic", "ledger=copy", "--execute")
    assert site.read("copy") == site.read("ledger")


def doctor(*words: object) -> str:
    return subprocess.run([nodes.Ottla.binary(), "doctor", *map(str, words)], capture_output=True, text=True).stdout


@pytest.mark.requires("micromamba", "curl")
def test_tiered_topic(minio: Minio, new_site: Callable[..., Site]) -> None:
    """A topic whose start is only in tiered storage is backed up, restored and branched."""
    url, console = "s3://lake/backups", f"http://127.0.0.1:{nodes.free_port()}"
    old = new_site("old", 1, {
        "remote.log.storage.url": "s3://lake/tiered", "remote.log.manager.task.interval.ms": "200",
        "log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0", "console.listeners": console,
        "remote.log.metadata.topic.num.partitions": "1",
    })
    assert "s3://lake/tiered writes, reads" in doctor(old.nodes[0].file)
    old.ottla("topic", "create", "history", "--set", "remote.storage.enable=true", "--set", "local.retention.bytes=1",
              "--set", "segment.bytes=1048576")
    old.fill("history", 500, 10_000)
    first = old.nodes[0].folder / "data" / "history-0" / f"{0:020}.log"
    eventually("the first segment is only remote", first.exists, False)
    eventually("the console shows its remote size",
               lambda: [topic["remote_bytes"] > 1e6 for topic in http("GET", f"{console}/api/storage")["topics"]],
               [True])
    records = old.read("history")
    old.ottla("topic", "branch", "history", "copy")
    assert len(records[0]) == 500 and old.read("copy") == records
    old.ottla("backup", "create", url)
    old.destroy()
    new = new_site("new", 1)
    new.ottla("backup", "restore", url, "--execute")
    assert new.read("history") == records


class Azurite(Server):
    ACCOUNT, KEY = "shop", base64.b64encode(b"k" * 64).decode()

    def command(self) -> list[object]:
        def fetch(prefix: pathlib.Path) -> None:
            options = ("--ignore-scripts", "--no-audit", "--no-fund")
            subprocess.run(["npm", "install", "--prefix", prefix, *options, AZURITE], check=True)

        program = install.installed(AZURITE.replace("@", "-"), fetch) / "node_modules" / ".bin" / "azurite-blob"
        return ["env", f"AZURITE_ACCOUNTS={self.ACCOUNT}:{self.KEY}", program, "--blobHost", "127.0.0.1",
                "--blobPort", self.port, "--inMemoryPersistence", "--disableTelemetry", "--skipApiVersionCheck"]

    def create(self, container: str) -> None:
        date, version = email.utils.formatdate(usegmt=True), "2021-12-02"
        resource = f"/{self.ACCOUNT}/{self.ACCOUNT}/{container}\nrestype:container"
        signed = "PUT" + "\n" * 12 + f"x-ms-date:{date}\nx-ms-version:{version}\n{resource}"
        signature = base64.b64encode(hmac.digest(base64.b64decode(self.KEY), signed.encode(), "sha256")).decode()
        headers = {"x-ms-date": date, "x-ms-version": version, "Authorization": f"SharedKey {self.ACCOUNT}:{signature}"}
        url = f"http://127.0.0.1:{self.port}/{self.ACCOUNT}/{container}?restype=container"
        HTTP.open(urllib.request.Request(url, headers=headers, method="PUT"), timeout=TIMEOUT_SECONDS).close()


@pytest.mark.requires("node", "npm")
def test_azure(
    directory: pathlib.Path, stack: contextlib.ExitStack, monkeypatch: pytest.MonkeyPatch, new_site: Callable[..., Site]
) -> None:
    """A backup and a restore through Azurite."""
    server, url = Azurite(directory / "azurite"), "az://vault/kafka"
    stack.callback(server.stop)
    server.start()
    server.create("vault")
    endpoint = f"http://127.0.0.1:{server.port}/{server.ACCOUNT}"
    connection = f"AccountName={server.ACCOUNT};AccountKey={server.KEY};BlobEndpoint={endpoint}"
    monkeypatch.setenv("AZURE_STORAGE_CONNECTION_STRING", connection)
    site = new_site("site", 1)
    assert "writes, reads, lists and deletes" in doctor(site.nodes[0].file, "--override", f"backup.url={url}")
    site.ottla("topic", "create", "orders")
    for _ in range(2):
        site.fill("orders", 100, 1_000)
        site.ottla("backup", "create", url, "--full")
    assert len(site.table("backup", "prune", url, "--keep-last", 1, "--execute")) == 1
    assert [row["state"] for row in site.table("backup", "verify", url)] == ["intact"]
    site.ottla("backup", "restore", url, "--topic", "orders=copy", "--execute")
    assert site.read("copy") == site.read("orders")
    assert "container none does not exist" in error_of(lambda: ottla("backup", "list", "az://none"))


@pytest.mark.requires("Apache Kafka")
def test_apache(directory: pathlib.Path, stack: contextlib.ExitStack, new_site: Callable[..., Site]) -> None:
    """Apache Kafka serves a directory with a restored topic and a branch."""
    url, site = f"file://{directory}/backups", new_site("site", 1)
    site.ottla("topic", "create", "ledger", "--partitions", PARTITIONS)
    site.ottla("topic", "create", "orders", "--set", "segment.bytes=1048576")
    site.fill("orders", 300, 10_000)
    backups_under_load(site, url, 1)
    site.ottla("backup", "restore", url, "--topic", "ledger=restored", "--execute")
    assert site.table("topic", "branch", "orders", "branch")[0]["shared"] > 1.9e6
    restored, orders = audit(site, "restored"), site.read("orders")
    # After a kill, Apache Kafka replays the markers that end the producers.
    site.nodes[0].stop(kill=True)
    kafka = nodes.Apache(site.nodes[0].folder, site.nodes[0].settings)
    kafka.port, kafka.controller_port = site.nodes[0].port, site.nodes[0].controller_port
    start(stack, kafka)
    assert audit(site, "restored") == restored and site.read("branch") == orders
    site.fill("branch", 1, 1)
    assert len(site.read("branch")[0]) == 301 and site.read("orders") == orders
