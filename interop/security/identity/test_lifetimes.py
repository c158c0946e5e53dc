"""A name belongs to one source, and a deletion ends a user's access on every broker, whichever tool asks."""

import http.client
import operator
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from identity_cluster import Cluster, Settings, basic, check, create, ldap_settings, log_in, plain
from provider import Provider
from slapd import group, start_slapd, user

from harness.certificates import Authority
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.nodes import Ottla
from harness.plugin import kept_after_failure
from harness.servers import started

SCRAM = {"sasl.enabled.mechanisms": "SCRAM-SHA-512", "authentication.method": "BASIC"}


@pytest.fixture(scope="module")
def cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        cluster = Cluster(directory, [SCRAM, SCRAM]).start(stack)
        cluster.ottla("role", "grant", "SystemAdmin", "--to", "User:root")
        add_user(cluster, "root")
        yield cluster


def tool(cluster: Cluster, name: str, words: str) -> str:
    return ottla(name, "--bootstrap-server", f"127.0.0.1:{cluster.internal[0]}", *words.split())


def alter_user(cluster: Cluster, name: str, change: str) -> None:
    tool(cluster, "kafka-configs", f"--alter --entity-type users --entity-name {name} {change}")


def add_user(cluster: Cluster, name: str) -> Settings:
    alter_user(cluster, name, "--add-config SCRAM-SHA-512=[password=secret]")
    login = {**plain(name, "secret"), "sasl.mechanism": "SCRAM-SHA-512"}
    eventually(f"{name} logs in", lambda: {log_in(cluster.client(login, at)) for at in (0, 1)}, {"accepted"})
    return cluster.client(login)


def add_topic(cluster: Cluster, name: str) -> None:
    """Each broker leads one partition, and each partition has records."""
    admin = AdminClient({"bootstrap.servers": f"127.0.0.1:{cluster.internal[0]}"})
    admin.create_topics([NewTopic(name, 2, 1)])[name].result(60)
    produce(cluster, name)


def produce(cluster: Cluster, topic: str) -> None:
    producer = Producer({"bootstrap.servers": f"127.0.0.1:{cluster.internal[0]}"})
    for partition in (0, 1):
        producer.produce(topic, b"value", partition=partition)
    check("records left to send", producer.flush(60), 0)


def console(cluster: Cluster, request: str, name: str, host: str = "127.0.0.1") -> int:
    method, path = request.split()
    with closing(http.client.HTTPConnection("127.0.0.1", cluster.ports[0]["console"], 60, (host, 0))) as connection:
        connection.request(method, path, None, {"Authorization": basic(name, "secret")})
        return connection.getresponse().status


class Reader:
    """A consumer whose fetches wait at both brokers."""

    def __init__(self, stack: ExitStack, client: Settings, topic: str) -> None:
        self.errors: list[KafkaError] = []
        self.count = 0
        settings = {"group.id": topic, "enable.auto.commit": False, "fetch.wait.max.ms": 30_000}
        self.consumer = Consumer({**client, **settings, "error_cb": self.errors.append})
        stack.callback(self.consumer.close)
        self.consumer.assign([TopicPartition(topic, partition, 0) for partition in (0, 1)])
        eventually("both partitions are read", self.poll, (2, False))

    def poll(self) -> tuple[int, bool]:
        """The number of records so far, and whether a new login was rejected."""
        self.count += sum(not message.error() for message in self.consumer.consume(10, 0.2))
        return self.count, any(error.code() == KafkaError._AUTHENTICATION for error in self.errors)


def revoked(cluster: Cluster) -> list[float]:
    pages = (cluster.http("metrics", "/metrics", "", broker=at)[1].splitlines() for at in (0, 1))
    return [sum(float(line.split()[1]) for line in page if line.startswith("ottla_revoked_sessions")) for page in pages]


def expect_cut_off(cluster: Cluster, reader: Reader, client: Settings, topic: str, before: list[float]) -> None:
    logins = [{**client, "bootstrap.servers": broker.bootstrap} for broker in cluster.brokers]
    eventually("both brokers know", lambda: set(map(log_in, logins)), {"refused"})
    produce(cluster, topic)
    eventually("the open connections get no more records", reader.poll, (2, True), 20)
    eventually("both brokers close a session", lambda: all(map(operator.gt, revoked(cluster), before, strict=True)),
               True, 20)
    check("no record came meanwhile", reader.poll(), (2, True))


@pytest.mark.parametrize("way", ["console", "ottla", "kafka-configs", "password"])
def test_open_connections_end(cluster: Cluster, stack: ExitStack, way: str) -> None:
    add_topic(cluster, way)
    cluster.ottla("role", "grant", "DeveloperRead", "--to", f"User:{way}", "--prefix", way)
    client = add_user(cluster, way)
    reader, before = Reader(stack, client, way), revoked(cluster)
    if way == "console":
        check("the deletion", console(cluster, f"DELETE /api/access/users/{way}", "root"), 204)
    elif way == "kafka-configs":
        alter_user(cluster, way, "--delete-config SCRAM-SHA-512")
    else:
        cluster.ottla("user", "delete" if way == "ottla" else "password", way)
    expect_cut_off(cluster, reader, client, way, before)
    has_role = f"User:{way}" in tool(cluster, "kafka-acls", "--list")
    check("its role stays", has_role, way in ("kafka-configs", "password"))


def test_a_tenants_administrator_is_deleted(cluster: Cluster, stack: ExitStack) -> None:
    cluster.ottla("tenant", "create", "acme")
    add_topic(cluster, "acme.orders")
    client = add_user(cluster, "acme/admin")
    reader, before = Reader(stack, client, "orders"), revoked(cluster)
    cluster.ottla("user", "delete", "acme/admin")
    expect_cut_off(cluster, reader, client, "acme.orders", before)
    check("a new admin is no super user", create(add_user(cluster, "acme/admin"), "t"), "TOPIC_AUTHORIZATION_FAILED")


def test_host_acls_hold_at_the_console(cluster: Cluster) -> None:
    add_topic(cluster, "pay")
    tool(cluster, "kafka-acls", "--add --allow-principal User:ann --topic pay")
    tool(cluster, "kafka-acls", "--add --deny-principal User:ann --deny-host 127.0.0.2 --topic pay")
    add_user(cluster, "ann")
    found = [console(cluster, "GET /api/topics/pay/records", "ann", host) for host in ("127.0.0.1", "127.0.0.2")]
    check("only the denied host is denied", found, [200, 403])


def test_older_acls_do_not_open_a_new_tenant_silently(cluster: Cluster) -> None:
    cluster.ottla("user", "create", "x", "--prefix", "sales.")
    cluster.ottla("user", "create", "y", "--prefix", "sal")
    assert "would give User:x, User:y access" in cluster.ottla("tenant", "create", "sales")
    assert "User:x, User:y access to tenant sales" in cluster.ottla("tenant", "create", "sales", "--adopt")
    assert "z has access to tenant sales" in cluster.ottla("user", "create", "z", "--prefix", "sales.eu")


def administrator(cluster: Cluster, tenant: str, *limits: object) -> Callable[[str], str]:
    """Creates a tenant, and returns a function that runs commands as its administrator."""
    cluster.ottla("tenant", "create", tenant, *limits)
    add_user(cluster, f"{tenant}/admin")
    file = cluster.folder / f"{tenant}.properties"
    module = "org.apache.kafka.common.security.scram.ScramLoginModule"
    file.write_text(
        f"bootstrap.servers={cluster.brokers[0].bootstrap}\nsecurity.protocol=SASL_PLAINTEXT\n"
        f'sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={module} required username="{tenant}/admin" password=secret;'
    )

    def run(words: str) -> str:
        command = [Ottla.binary(), *words.split(), "--config", str(file)]
        return subprocess.run(command, capture_output=True, text=True, check=False).stderr

    return run


def test_a_cached_login_of_a_deleted_user_gets_401(cluster: Cluster) -> None:
    client, login = add_user(cluster, "gone"), basic("gone", "secret")
    check("before the deletion", cluster.http("schema.registry", "/config", login)[0], 403)
    alter_user(cluster, "gone", "--delete-config SCRAM-SHA-512")
    eventually("the brokers know", lambda: log_in(client), "refused")
    check("after the deletion", cluster.http("schema.registry", "/config", login)[0], 401)


@pytest.mark.parametrize("limit", ["acls", "users"])
def test_a_rejected_user_leaves_nothing(cluster: Cluster, limit: str) -> None:
    run = administrator(cluster, limit, f"--{limit}", 1)
    assert f"max.{limit}" in run("user create half --prefix a. --produce-rate 1MB")
    lists = (("kafka-acls", "--list"), ("kafka-configs", "--describe --entity-type users"))
    eventually("ACLs or quotas are left", lambda: any(f"{limit}/half" in tool(cluster, *it) for it in lists), False, 10)


def test_services_leave_a_tenant_its_connections(cluster: Cluster, stack: ExitStack) -> None:
    run = administrator(cluster, "small")
    for service, path in (("console", "/api/topics"), ("schema.registry", "/subjects"), ("rest.proxy", "/topics")):
        check(service, cluster.http(service, path, basic("small/admin", "secret"))[0], 200)
    eventually("counted connections", lambda: cluster.metric('ottla_tenant_connections{tenant="small"}'), 0, 10)
    add_topic(cluster, "small.t")
    Reader(stack, add_user(cluster, "small/admin"), "t")
    cluster.ottla("tenant", "set", "small", "--connections", 1)
    eventually("the limit is named", lambda: "small has reached its limit max.connections" in run("topic"), True)


@pytest.mark.requires("apt-get", "dpkg-deb", "node", "npm", "openssl")
@pytest.mark.parametrize("source", ["token", "local"])
@pytest.mark.parametrize("members", ["fay etl app", "etl"])
def test_a_name_has_one_source(stack: ExitStack, directory: Path, source: str, members: str) -> None:
    """Only the second broker shares the names of tokens."""
    provider = started(stack, Provider(directory / "provider", Authority(directory / "certificates")))
    slapd = start_slapd(stack, directory, provider.authority)
    slapd.modify(user("fay", "fay"), user("etl", "etl"), user("app", "app.sales"), group("admins", *members.split()))
    mechanisms = {"sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER,SCRAM-SHA-512"}
    settings = {**ldap_settings(slapd), **provider.broker_settings(), **mechanisms}
    settings["super.users"] = "User:ANONYMOUS;Group:admins;User:app.billing"
    settings["principal.shared.names"] = "local:etl"
    shared = {"principal.shared.names": "token:*,token:app.billing,local:etl"}
    cluster = Cluster(directory, [settings, settings | shared]).start(stack)

    def logins(client: str) -> list[str]:
        return [log_in(cluster.client(provider.login(client), at)) for at in (0, 1)]

    if source == "token":
        check("a token with a super user's name", logins("app.billing"), ["refused", "accepted"])
        add_user(cluster, "app.billing")
        check("a token with a local user's name", logins("app.billing"), ["refused", "accepted"])
        check("a token with an LDAP user's name", logins("app.sales"), ["refused", "accepted"])
        return
    refusal = cluster.ottla("user", "create", "fay", "--prefix", "mine.")
    created = [create(add_user(cluster, name), name) for name in ("fay", "etl")]
    check("only a listed local user has LDAP groups", created, ["TOPIC_AUTHORIZATION_FAILED", "created"])
    assert "fay is a user of the LDAP directory" in refusal
