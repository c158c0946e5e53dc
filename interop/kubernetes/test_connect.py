"""KafkaConnect, KafkaConnector and KafkaMirrorMaker2, with a PostgreSQL and clusters that need authentication."""

import json
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest
import workload
from applications import SECURE, annotate, client_of, read, rule, secret, user, warnings, write
from kube_api import GATEWAY, Object
from namespace import CLUSTER, Bed, Namespace, kafka, pool, resource

from harness.servers import Postgres, started
from harness.waiting import expect, until

CONNECTORS = "kafkaconnectors"
CONNECTS = "kafkaconnects"
MIRRORS = "kafkamirrormaker2s"
EVERYTHING = [rule(kind, "*", "All") for kind in ("topic", "group")]
Sql = Callable[[str], str]


def ask(space: Namespace, workers: str, path: str) -> str:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{workers}-api.{space.name}.svc:8083{path}", timeout=30) as response:
        return str(response.read().decode())


def carry_out(space: Namespace, plural: str, name: str, annotation: str, value: str) -> None:
    annotate(space, plural, name, annotation, value)
    until(f"{annotation} is removed", lambda: annotation not in space.get(plural, name)["metadata"]["annotations"])


def set_state(space: Namespace, name: str, state: str) -> None:
    space.patch(CONNECTORS, name, {"spec": {"state": state}})
    actual = space.wait(CONNECTORS, name)["status"]["connectorStatus"]["connector"]["state"]
    expect(actual == state.upper(), f"the connector is {actual}")


def capture_changes(space: Namespace, port: int, sql: Sql) -> None:
    sql("create user cdc superuser password 'right-one'; create table orders (id int primary key)")
    sql("insert into orders values (1)")
    space.apply(secret("database", {"host": GATEWAY, "password": "wrong-one"}))
    config = {
        "database.hostname": "${secrets:database:host}",
        "database.port": port,
        "database.user": "cdc",
        "database.password": f"${{secrets:{space.name}/database:password}}",
        "database.dbname": "postgres",
        "topic.prefix": "shop",
        "plugin.name": "pgoutput",
        "table.include.lists": "public.orders",
    }
    spec = {"class": "io.debezium.connector.postgresql.PostgresConnector", "config": config}
    space.apply(resource("KafkaConnector", "cdc", spec | {"listOffsets": {"toConfigMap": {"name": "offsets"}}}))
    space.wait(CONNECTORS, "cdc", "NotReady", "TestFailed")
    expect(ask(space, f"{CLUSTER}-connect", "/connectors") == "[]", "the connector was created despite its test")
    space.apply(secret("database", {"host": GATEWAY, "password": "right-one"}))
    expect("table.include.lists" in warnings(space.wait(CONNECTORS, "cdc")), "the misspelt setting is not named")
    admin = client_of(space, "admin")
    read(admin, "shop.public.orders", 1)
    pods = {it["metadata"]["uid"] for it in space.all("pods")}
    before = ask(space, f"{CLUSTER}-connect", "/connectors/cdc/config")
    sql("alter role cdc password 'newer-one'")
    space.apply(secret("database", {"host": GATEWAY, "password": "newer-one"}))
    until("the config changes", lambda: ask(space, f"{CLUSTER}-connect", "/connectors/cdc/config") != before)
    sql("select pg_terminate_backend(pid) from pg_stat_activity where usename = 'cdc'; insert into orders values (2)")
    space.wait(CONNECTORS, "cdc")
    until("the change is captured", lambda: '"after":{"id":2}' in "".join(read(admin, "shop.public.orders", 2)))
    expect(pods == {it["metadata"]["uid"] for it in space.all("pods")}, "a pod restarted for a password")
    told = space.kubectl("get", "ottla,events,statefulsets,pods", "-o", "json") + space.operator_log() + before
    expect(not any(f"{word}-one" in told for word in ("wrong", "right", "newer")), "a password was disclosed")


def manage_offsets(space: Namespace) -> None:
    def listed() -> list[Object]:
        carry_out(space, CONNECTORS, "cdc", "strimzi.io/connector-offsets", "list")
        return list(json.loads(space.get("configmaps", "offsets")["data"]["offsets.json"])["offsets"])

    set_state(space, "cdc", "paused")
    annotate(space, CONNECTORS, "cdc", "strimzi.io/connector-offsets", "reset")
    until("a warning says why not", lambda: "must be stopped" in warnings(space.get(CONNECTORS, "cdc")))
    annotate(space, CONNECTORS, "cdc", "strimzi.io/connector-offsets", None)
    set_state(space, "cdc", "stopped")
    offsets = listed()
    expect(len(offsets) == 1, f"the offsets are {offsets}")
    data = {"offsets.json": json.dumps({"offsets": offsets})}
    space.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "saved"}, "data": data})
    carry_out(space, CONNECTORS, "cdc", "strimzi.io/connector-offsets", "reset")
    expect(listed() == [], "the offsets were not reset")
    space.patch(CONNECTORS, "cdc", {"spec": {"alterOffsets": {"fromConfigMap": {"name": "saved"}}}})
    carry_out(space, CONNECTORS, "cdc", "strimzi.io/connector-offsets", "alter")
    expect(listed() == offsets, "the offsets were not altered")
    set_state(space, "cdc", "running")
    carry_out(space, CONNECTORS, "cdc", "strimzi.io/restart", "includeTasks")
    carry_out(space, CONNECTORS, "cdc", "strimzi.io/restart-task", "0")


@pytest.mark.requires("PostgreSQL")
def test_connector(bed: Bed, directory: Path, stack: ExitStack) -> None:
    """The first connector needs no KafkaConnect, and takes its database's password from a Secret."""
    postgres = Postgres(directory / "postgres", GATEWAY)
    rules = "host all postgres samehost trust\nhost all all all scram-sha-256\n"
    (postgres.directory / "data" / "pg_hba.conf").write_text(rules)
    started(stack, postgres)
    with bed.namespace("connector") as space:
        space.apply(resource("KafkaUser", "admin", user("scram-sha-512")))
        space.start_cluster(1, **SECURE)
        capture_changes(space, postgres.port, lambda statement: postgres.sql("postgres", statement))
        manage_offsets(space)
        key = {"file": f"${{secrets:{CLUSTER}-cluster-ca:ca.key}}", "topic": "t"}
        space.apply(
            resource("KafkaConnector", "java", {"class": "com.example.Source"}),
            resource("KafkaConnector", "key", {"class": "FileStreamSource", "config": key}),
        )
        space.wait(CONNECTORS, "java", "NotReady", "no class com.example.Source")
        space.wait(CONNECTORS, "key", "NotReady", "is not allowed")
        # Longer than the interval at which tasks are polled.
        workload.expect_quiet(space, 35)
        space.kubectl("delete", "kafkaconnector", "cdc")
        until("the connector is deleted", lambda: ask(space, f"{CLUSTER}-connect", "/connectors") == "[]")


def connection(space: Namespace, cluster: str, name: str, kind: str) -> Object:
    keys = {"certificateAndKey": {"secretName": name, "certificate": "user.crt", "key": "user.key"}}
    login = {"username": name, "passwordSecret": {"secretName": name, "password": "password"}}
    return {
        "bootstrapServers": space.bootstrap(9093 if kind == "tls" else 9094, cluster),
        "tls": {"trustedCertificates": [{"secretName": f"{cluster}-cluster-ca-cert", "pattern": "*.crt"}]},
        "authentication": {"type": kind, **(keys if kind == "tls" else login)},
        "config": {f"{topic}.storage.replication.factor": -1 for topic in ("config", "offset", "status")},
    }


def fail_and_restart(space: Namespace) -> None:
    admin = client_of(space, "admin")
    config = {"file": "/tmp/out.txt", "topics": "broken", "key.converter": "StringConverter"}
    spec = {"class": "FileStreamSink", "config": config, "autoRestart": {"enabled": True, "maxRestarts": 1}}
    expect(write(admin, "broken", "no JSON") == "ok", "cannot write")
    space.apply(resource("KafkaConnector", "sink", spec, "workers"))
    until("it is restarted", lambda: space.get(CONNECTORS, "sink").get("status", {}).get("autoRestart"))
    failed = space.wait(CONNECTORS, "sink", "NotReady", "task 0 has failed")
    expect(failed["status"]["autoRestart"]["count"] == 1, str(failed["status"]))
    space.patch(CONNECTORS, "sink", {"spec": {"config": {"value.converter": "StringConverter"}}})
    space.wait(CONNECTORS, "sink")


def expect_mounted(space: Namespace, file: str, text: str) -> None:
    line = ["exec", "workers-connect-0", "--", "cat", f"/opt/kafka/ottla/{file}"]
    until(f"the worker has the new {file}", lambda: text in space.kubectl(*line))


def replace_authorities(space: Namespace) -> None:
    """Users get new certificates, and workers use them and trust the new CA without a restart."""
    selector = "strimzi.io/name=workers-connect"
    pods, old = {it["metadata"]["uid"] for it in space.all("pods", selector)}, space.secret("worker")["user.crt"]
    trusted = space.secret(f"{CLUSTER}-cluster-ca-cert")["ca.crt"]
    for authority in ("clients", "cluster"):
        annotate(space, "secrets", f"{CLUSTER}-{authority}-ca", "strimzi.io/force-replace", "true")
    until("the user gets a new certificate", lambda: space.secret("worker")["user.crt"] != old, 240)
    until("there is a new CA", lambda: space.secret(f"{CLUSTER}-cluster-ca-cert")["ca.crt"] != trusted, 240)
    space.wait("kafkas", CLUSTER, seconds=240)
    for file, name, key in (("key", "worker", "user.crt"), ("trust", f"{CLUSTER}-cluster-ca-cert", "ca.crt")):
        expect_mounted(space, f"worker-{file}store.pem", space.secret(name)[key].decode())
    space.kubectl("delete", "pod", *space.nodes())
    workload.wait_for_nodes(space, 1)
    source = {"class": "FileStreamSource", "config": {"file": "/etc/group", "topic": "later"}}
    space.apply(resource("KafkaConnector", "later", source, "workers"))
    read(client_of(space, "admin"), "later", 1, 120)
    expect(pods == {it["metadata"]["uid"] for it in space.all("pods", selector)}, "the workers were restarted")


def test_connect(bed: Bed) -> None:
    """Two workers with a client certificate, whose change of settings is a rolling restart."""
    with bed.namespace("connect") as space:
        plugins = [
            {"name": "pg", "artifacts": [{"type": "tgz", "url": "https://example.invalid/debezium-postgres.tgz"}]},
            {"name": "own", "artifacts": [{"type": "jar", "url": "https://example.invalid/own.jar"}]},
        ]
        spec = connection(space, CLUSTER, "worker", "tls") | {"replicas": 2, "build": {"plugins": plugins}}
        workers = resource("KafkaConnect", "workers", spec, None)
        workers["metadata"]["annotations"] = {"strimzi.io/use-connector-resources": "true"}
        source = {"class": "FileStreamSource", "config": {"file": "/etc/passwd", "topic": "lines"}}
        space.apply(
            workers,
            resource("KafkaConnector", "lines", source, "workers"),
            resource("KafkaUser", "worker", user("tls", *EVERYTHING)),
            resource("KafkaUser", "admin", user("scram-sha-512")),
        )
        space.start_cluster(1, **SECURE)
        named = warnings(space.wait(CONNECTS, "workers"))
        expect("Ottla has Debezium's PostgreSQL connector" in named and "(own) is not installed" in named, named)
        space.wait(CONNECTORS, "lines")
        expect("root:x:0" in read(client_of(space, "admin"), "lines", 1)[0], "the file was not read")
        fail_and_restart(space)
        replace_authorities(space)
        space.patch(CONNECTS, "workers", {"spec": {"config": {"offset.flush.interval.ms": "soon"}}})
        space.wait(CONNECTS, "workers", "NotReady", "offset.flush.interval.ms")
        space.patch(CONNECTS, "workers", {"spec": {"config": {"offset.flush.interval.ms": 1000}}})
        space.wait(CONNECTS, "workers")
        space.kubectl("scale", "kafkaconnect", "workers", "--replicas=0")
        space.wait(CONNECTORS, "lines", "NotReady", "it has no workers")


def test_mirror(bed: Bed) -> None:
    """Records are mirrored from a cluster with SCRAM to one with client certificates."""
    with bed.namespace("mirror") as space:
        space.apply(
            pool("targets", 1, cluster="target"),
            kafka("target", **SECURE),
            resource("KafkaTopic", "orders", {}),
            resource("KafkaUser", "admin", user("scram-sha-512")),
            resource("KafkaUser", "copier", user("tls", *EVERYTHING), "target"),
        )
        space.start_cluster(1, **SECURE)
        space.wait("kafkatopics", "orders")
        space.wait("kafkausers", "admin")
        values = [str(number) for number in range(100)]
        expect(write(client_of(space, "admin"), "orders", *values) == "ok", "cannot write")
        factors = {"replication.factor": -1, "offset-syncs.topic.replication.factor": -1}
        flow = {
            "source": connection(space, CLUSTER, "admin", "scram-sha-512") | {"alias": "a", "config": {}},
            "sourceConnector": {"config": factors | {"sync.topic.acls.enabled": False}},
            "checkpointConnector": {"config": {"checkpoints.topic.replication.factor": -1}},
            "heartbeatConnector": {"config": {"heartbeats.topic.replication.factor": -1}},
            "topicsPattern": "orders",
        }
        target = connection(space, "target", "copier", "tls") | {"alias": "b"}
        space.apply(resource("KafkaMirrorMaker2", "copy", {"target": target, "mirrors": [flow]}, None))
        ready = space.wait(MIRRORS, "copy")
        expect(len(ready["status"]["connectors"]) == 3 and not warnings(ready), str(ready["status"]["conditions"]))
        expect(read(client_of(space, "copier", "target"), "a.orders", 100) == values, "the copy differs")
        configs = ask(space, "copy-mirrormaker2", "/connectors?expand=info")
        expect(space.secret("admin")["password"].decode() not in configs, "the API shows the password")
        carry_out(space, MIRRORS, "copy", "strimzi.io/restart-connector", "a->b.MirrorSourceConnector")
        del flow["heartbeatConnector"]
        space.patch(MIRRORS, "copy", {"spec": {"mirrors": [flow]}})
        expect(len(space.wait(MIRRORS, "copy")["status"]["connectors"]) == 2, "the heartbeat connector is still there")
        expect("Heartbeat" not in ask(space, "copy-mirrormaker2", "/connectors"), "the workers still have it")
