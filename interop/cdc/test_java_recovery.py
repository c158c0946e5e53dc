"""Jars copy PostgreSQL to MongoDB on three secure hosts, through kills, a restore and a standby's promotion.

Debezium's and MongoDB's connectors run as jars, with a transform of Apache Iceberg and one of ours. Nine JVMs start.
"""

import json
import os
import signal
import ssl
import time
from contextlib import ExitStack, closing
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any

import pymongo
import pytest
from histories.clusters import OneNode, SecureHosts
from java_plugins import JSON, MONGO_SINK, add_real_plugins, iceberg_sink, install, jvms, processes

from harness import formation, nodes
from harness.databases import Mongo, PostgresSource
from harness.hosts import RUNNER, Host
from harness.servers import started
from harness.waiting import Failure, expect, succeed, until

pytestmark = [
    pytest.mark.namespaces, pytest.mark.usefixtures("network"), pytest.mark.timeout(2400),
    pytest.mark.requires("root", "ip", "PostgreSQL", "micromamba", "Apache Kafka"),
]

TOPIC = "shop.public.orders"
#: Three JVMs may be starting on a loaded host.
RECOVERY_SECONDS = 420
SOURCE = JSON | {
    "ottla.runtime": "java", "provide.transaction.metadata": "false",
    # The slot keeps the log that a recovered cluster reads again.
    "lsn.flush.mode": "manual",
    "transforms": "row,copy,own", "transforms.own.type": "example.Exclaim",
    "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState", "transforms.row.add.fields": "op",
    "transforms.row.delete.tombstone.handling.mode": "tombstone",
    "transforms.copy.type": "org.apache.iceberg.connect.transforms.CopyValue",
    "transforms.copy.source.field": "note", "transforms.copy.target.field": "original",
}
SINK = JSON | {
    "connector.class": MONGO_SINK, "topics": TOPIC, "database": "shop", "collection": "orders",
    "document.id.strategy": "com.mongodb.kafka.connect.sink.processor.id.strategy.FullKeyStrategy",
    "delete.on.null.values": "true",
}


class Databases:
    def __init__(self, stack: ExitStack, directory: Path) -> None:
        self.source = started(stack, PostgresSource(directory / "postgres", RUNNER))
        self.uri = f"mongodb://{RUNNER}:{started(stack, Mongo(directory / 'mongo', RUNNER)).port}"
        self.target: Any = stack.enter_context(pymongo.MongoClient(self.uri))
        self.source.query("CREATE TABLE orders (id serial PRIMARY KEY, note text)")
        self.change()

    def change(self) -> None:
        """Most rows never change again, so a later event does not hide a lost one."""
        recent = "id > (SELECT max(id) - 200 FROM orders)"
        self.source.query("INSERT INTO orders (note) SELECT md5(random()::text) FROM generate_series(1, 100);"
                          f"UPDATE orders SET note = note || '+' WHERE id % 7 = 0 AND {recent};"
                          "DELETE FROM orders WHERE id = (SELECT max(id) - 150 FROM orders)")

    def check(self, stage: str) -> None:
        self.change()
        rows = (line.split("\t") for line in self.source.query("SELECT id, note FROM orders").splitlines())
        expected = {(int(key), f"{note}!", note) for key, note in rows}

        def compare() -> None:
            copied = {(it["id"], it["note"], it["original"]) for it in self.target.shop.orders.find()}
            expect(copied == expected, f"{stage}, these rows differ: {sorted(copied ^ expected)[:9]}")

        succeed(compare, RECOVERY_SECONDS)
        # Only the first two changes precede the first check.
        assert not self.target.shop.orders.find_one({"__op": "r", "id": {"$gt": 200}}), f"{stage}: a second snapshot"


def jvms_of(host: Host) -> list[int]:
    assert host.process
    return jvms(host.process.pid)


def move_sink_in(stack: ExitStack, directory: Path, cluster: SecureHosts, uri: str) -> None:
    """The sink begins as a built-in connector of another cluster."""
    url = f"http://{RUNNER}:{nodes.free_port()}"
    old, host = nodes.Ottla(directory / "old", nodes.NO_HTTP | {"connect.listeners": url}), cluster.hosts[-1]
    stack.callback(old.stop, kill=True)
    old.start().wait_ready()
    (host.home / "sink.json").write_text(json.dumps({"name": "shop.copy", "config": SINK | {"connection.uri": uri}}))
    succeed(lambda: host.shell(f"ottla connector create sink.json --connect {url}"))
    options = f"--connect http://localhost:8083 --config {cluster.properties}"
    succeed(lambda: host.shell(f"ottla connector move shop.copy --java --from {url} {options}"))
    old.stop()
    listed = cluster.http("connect", "GET", "/connectors?expand=info&expand=runtime")
    assert [it.get("runtime") for it in listed.values()] == ["java", "java"], listed


def check_access(cluster: SecureHosts, config: dict[str, str]) -> None:
    host, file = cluster.hosts[-1], cluster.properties.with_name("ann.properties")
    cluster.ottla(f"user create ann --prefix ann. --save {file}")
    cluster.ottla("role grant ResourceOwner --to User:ann --connector shop.cdc --connector new")
    login = "ann:" + formation.setting(file, "sasl.jaas.config").split('"')[3]
    succeed(lambda: host.http(8083, "GET", "/connectors/shop.cdc/status", login=login))
    for name in ("shop.cdc", "new"):
        with pytest.raises(Failure, match="Alter on the cluster"):
            host.http(8083, "PUT", f"/connectors/{name}/config", config, login=login)
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    rejections = (ssl.SSLError, ConnectionResetError, BrokenPipeError)
    with closing(HTTPSConnection(host.address, 8084, timeout=60, context=context)) as it, pytest.raises(rejections):
        it.request("GET", "/connectors")
        it.getresponse()


def kills(cluster: SecureHosts, data: Databases) -> None:
    def host_of(name: str) -> Host:
        worker = until("it has a task", lambda: cluster.connectors("GET", f"{name}/status")["tasks"])[0]["worker_id"]
        return next(host for host in cluster.hosts if worker.partition(":")[0] in (host.name, host.address))

    host = host_of("shop.cdc")
    (jvm,) = jvms_of(host)
    data.change()
    os.kill(jvm, signal.SIGKILL)
    data.check("after the JVM was killed")
    until("the JVM is back", lambda: host.output().count(":8084 is ready") == 2, RECOVERY_SECONDS)
    other = host_of("shop.copy")
    (jvm,) = jvms_of(other)
    data.change()
    other.kill()
    until("the JVM has ended with its node", lambda: jvm not in processes(), 20)
    data.check("without a node")
    cluster.start()


def restore(cluster: SecureHosts, data: Databases, backup: str) -> None:
    cluster.ottla(f"backup create {backup}")
    data.check("after the backup")
    cluster.destroy()
    data.change()
    cluster.recover(backup)
    assert not any(map(jvms_of, cluster.hosts)), "a held cluster runs a JVM"
    cluster.ottla("recover --activate")
    data.check("after the restore")


def failover(cluster: SecureHosts, data: Databases) -> None:
    formed, standby = cluster.formed, cluster.formed.spare
    standby.usual_command = formed.start_command(standby, "--secure")
    formation.start(standby)

    def ottla(arguments: str) -> str:
        login = formed.directory(standby) / "client.properties"
        return standby.shell(f"ottla {arguments} --server {standby.name}:{formed.port} --config {login}")

    ottla(f"mirror create dr --from {formed.bootstrap} --from-config {cluster.properties}")
    data.check("with a standby")
    now_ms = time.time() * 1000

    def check_link() -> None:
        status = json.loads(ottla("mirror status dr --format json"))
        expect((status["cut_ms"] or 0) > now_ms and not status["lag_records"], f"the link is behind: {status}")

    succeed(check_link)
    assert "starting the Java worker" not in standby.output()
    data.change()
    cluster.destroy()
    ottla("recover --link dr --execute")
    ottla("recover --activate")
    data.check("after the promotion")


def test_real_plugins_lose_nothing(stack: ExitStack, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    settings = install(directory, monkeypatch)
    add_real_plugins(directory)
    # Without it, a backup has no connectors.
    monkeypatch.setenv("OTTLA_BACKUP_PASSPHRASE", "a passphrase for this test")
    data, cluster = Databases(stack, directory), SecureHosts(stack, directory, settings)
    cluster.ottla(f"topic create {TOPIC} --partitions 3")
    cluster.ottla("role grant ResourceOwner --to User:ottla-java --prefix shop. --prefix connect-shop.")
    assert cluster.http("connect", "GET", "/connectors") == [] and not any(map(jvms_of, cluster.hosts))
    source = data.source.connector("shop", "") | SOURCE
    succeed(lambda: cluster.http("connect", "PUT", "/connectors/shop.cdc/config", source), RECOVERY_SECONDS)
    until("the workers run", lambda: all(":8084 is ready" in it.output() for it in cluster.hosts), RECOVERY_SECONDS)
    move_sink_in(stack, directory, cluster, data.uri)
    data.check("at the start")
    data.check("after the snapshot")
    check_access(cluster, source)

    def is_streaming() -> bool:
        return any("lsn_proc" in it["offset"] for it in cluster.connectors("GET", "shop.cdc/offsets")["offsets"])

    until("an offset after the snapshot is stored", is_streaming)
    kills(cluster, data)
    restore(cluster, data, f"file://{directory}/backup")
    failover(cluster, data)


def test_icebergs_sink_survives_a_kill(stack: ExitStack, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Unlike the connectors above, it has no built-in class."""
    settings, metadata = install(directory, monkeypatch), directory / "warehouse/shop/numbers/metadata"
    (directory / "plugins/iceberg").symlink_to(iceberg_sink())
    cluster = OneNode(stack, directory, settings)
    source = JSON | {"ottla.runtime": "java", "connector.class": "example.Numbers"}
    sink = JSON | {
        "ottla.runtime": "java", "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
        "topics": "numbers", "iceberg.tables": "shop.numbers", "iceberg.tables.auto-create-enabled": "true",
        "iceberg.catalog.type": "hadoop", "iceberg.catalog.warehouse": f"file://{directory}/warehouse",
        "iceberg.control.commit.interval-ms": "3000", "iceberg.kafka.auto.offset.reset": "earliest",
        "iceberg.kafka.bootstrap.servers": cluster.node.bootstrap,
    }

    def rows() -> int:
        snapshots = (it for file in metadata.glob("v*.json") for it in json.loads(file.read_text())["snapshots"])
        return max((int(it["summary"]["total-records"]) for it in snapshots), default=0)

    def extend(last: int) -> None:
        succeed(lambda: cluster.http("connect", "PUT", "/connectors/numbers/config", source | {"last": str(last)}),
                RECOVERY_SECONDS)

    def offsets() -> list[Any]:
        return [it["offset"] for it in cluster.connectors("GET", "numbers/offsets")["offsets"]]

    for topic in ("numbers", "control-iceberg"):
        cluster.ottla(f"topic create {topic} --partitions 1")
    extend(20)
    cluster.connectors("PUT", "lake/config", sink)
    until("the table has 20 rows", lambda: rows() == 20, RECOVERY_SECONDS)
    extend(40)
    until("the source will repeat nothing", lambda: offsets() == [{"at": 40}])
    assert cluster.node.process
    (jvm,) = jvms(cluster.node.process.pid)
    os.kill(jvm, signal.SIGKILL)
    extend(47)
    until("the table has 47 rows", lambda: rows() == 47, RECOVERY_SECONDS)
