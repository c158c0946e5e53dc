"""The audit topic answers an auditor, and `/metrics` names only what its client may describe."""

import contextlib
import http.client
import json
import ssl
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from all_ports import ADMIN, AllPorts, User
from api_scenarios import SECRET, batch, first
from audit_topic import AuditTopic
from kafka_wire import Connection, Message, errors
from route_table import rows

from harness.certificates import Authority
from harness.local_cluster import running, start
from harness.nodes import NO_HTTP, Ottla, free_port
from harness.waiting import until

REMOTE = ADMIN._replace(host="127.0.0.2")
TOPIC_AUTHORIZATION_FAILED = 29
WEAKENING = ("AlterConfigs", "IncrementalAlterConfigs", "DeleteRecords", "AlterPartitionReassignments", "DeleteTopics")


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[AllPorts]:
    with AllPorts(tmp_path_factory.mktemp("audit")).running() as node:
        node.ottla("tenant", "create", "acme")
        node.create_user("acme/admin")
        node.ottla("queue", "create", "pay-runs")
        node.post("console", "/api/topics", {"name": "orders"}, User("acme/admin"))
        yield node


@pytest.fixture
def log(node: AllPorts) -> AuditTopic:
    log = AuditTopic(node.root)
    assert SECRET not in str(log.new_events())
    return log


def find(events: list[Message], **fields: Any) -> Message:
    found = [event for event in events if fields.items() <= event.items()]
    assert len(found) == 1, f"{fields} in {events}"
    return found[0]


def with_role(node: AllPorts, role: str, *scope: str) -> User:
    node.ottla("role", "grant", role, "--to", f"User:{role}", *scope)
    node.create_user(role)
    return User(role)


def test_a_role_grant_names_the_role_and_both_users(node: AllPorts, log: AuditTopic) -> None:
    grant = {"principal": "User:x", "role": "SystemAdmin", "scope": "cluster"}
    node.create_user("eve")
    for user, method in ((REMOTE, "POST"), (REMOTE, "DELETE"), (User("eve"), "POST"), (User("acme/admin"), "POST")):
        node.http(user, "console", method, "/api/access/roles", json.dumps(grant))
    events = log.new_events()
    role: Message = {"resource": "Role:SystemAdmin", "details": {"principal": "User:x", "scope": "cluster"}}
    for action in ("GrantRole", "RevokeRole"):
        find(events, action=action, principal="User:admin", source="local", host=REMOTE.host, result="success", **role)
    find(events, principal="User:eve", result="denied", error="CLUSTER_AUTHORIZATION_FAILED", **role)
    find(events, principal="User:acme/admin", details={"principal": "User:acme/x", "scope": "cluster"})


def test_a_failed_login_has_the_attempted_name_and_its_address(node: AllPorts, log: AuditTopic) -> None:
    node.permissions(User("at-kafka", REMOTE.host))
    node.http(User("at-http", REMOTE.host), "console", "GET", "/api/topics")
    node.amqp(User("at-amqp", REMOTE.host), "close")
    node.postgres(User("at-postgres", REMOTE.host), "SHOW STREAMS")
    failed = {(it["user"], it["host"], it["principal"]) for it in log.new_events() if it["type"] == "authentication"}
    assert failed == {(f"at-{port}", REMOTE.host, None) for port in ("kafka", "http", "amqp", "postgres")}


def test_the_actions_of_services_are_recorded_without_secrets(node: AllPorts, log: AuditTopic) -> None:
    schema = node.post("schema.registry", "/subjects/s/versions", {"schema": '"int"'}, REMOTE)
    node.http(REMOTE, "connect", "PATCH", "/connectors/feed/config", json.dumps({"key": SECRET, "tasks.max": "2"}))
    select = "CREATE STREAM copy WITH (KAFKA_TOPIC='copy') AS SELECT * FROM pay WHERE note = {};"
    node.post("ksql", "/ksql", {"ksql": select.format(f"/* {SECRET} */ '{SECRET}'")}, REMOTE)
    node.postgres(REMOTE, "DROP STREAM absent")
    node.amqp(REMOTE, "queue_bind", queue="payroll-jobs", exchange="amq.direct", routing_key="k")
    node.http(REMOTE, "management", "PUT", "/api/policies/%2F/p", '{"pattern": "^$", "definition": {"expires": 9}}')
    node.create_user("eve")
    node.http(User("eve"), "console", "DELETE", "/api/amqp/policies/%2F/p")
    node.http(User("eve"), "schema.registry", "DELETE", "/subjects/s?permanent=true")
    node.http(User("eve"), "connect", "DELETE", "/connectors/feed")
    node.amqp(User("eve"), "queue_delete", queue="payroll-jobs")
    events = log.new_events()
    assert SECRET not in str(events)

    def details(resource: str, result: str = "success") -> Any:
        who: Message = {"principal": "User:admin", "source": "local", "host": REMOTE.host}
        return find(events, resource=resource, result=result, **who)["details"]

    assert details("Subject:s")["id"] == schema["id"]
    assert details("Connector:feed")["configs"] == {"key": "[hidden]", "tasks.max": "2"}
    assert details("Stream:COPY")["statement"] == select.format("?")
    assert details("Stream:ABSENT", "failure")["statement"].startswith("DROP STREAM")
    assert details("Queue:payroll-jobs") == {"vhost": "/", "exchange": "amq.direct", "routing_key": "k"}
    assert details("Policy:p")["policy"]["definition"] == {"expires": 9}
    for resource in ("Subject:s", "Connector:feed", "Queue:payroll-jobs", "Policy:p"):
        find(events, principal="User:eve", resource=resource, result="denied")


def test_the_adoption_of_a_route_names_both_owners(node: AllPorts, log: AuditTopic) -> None:
    node.amqp(ADMIN, "queue_bind", queue="payroll-jobs", exchange="amq.fanout", routing_key="")
    node.ottla("job", "adopt", "amqp.amq.fanout", "--from", "admin", "--system", "--execute")
    event = find(log.new_events(), action="AdoptRoutes", principal="User:ANONYMOUS", resource="Owner:system")
    assert event["result"] == "success"
    assert event["details"] == {"routes": ["binding amqp.amq.fanout -> amqp.payroll-jobs of User:admin"]}


def test_a_tenant_keeps_its_name_and_address_through_the_console(node: AllPorts, log: AuditTopic) -> None:
    user = User("acme/admin", REMOTE.host)
    node.post("console", "/api/registry/subjects/t/versions", {"schema": '"int"'}, user)
    node.post("console", "/api/sql/statements", {"sql": "CREATE TYPE t AS INT;", "dialect": "ksql"}, user)
    node.http(user, "console", "DELETE", "/api/connect/connectors/t")
    events = log.new_events()
    for resource in ("Subject:t", "Type:T", "Connector:t"):
        find(events, resource=resource, principal="User:acme/admin", host=user.host)


def test_validations_and_steady_commits_are_no_actions(node: AllPorts, log: AuditTopic) -> None:
    node.root.call("CreateTopics", 7, Topics=[{"Name": "dry"}], validateOnly=True)
    for _ in range(30):
        node.root.call("OffsetCommit", 8, GroupId="steady", Topics=[{"Name": "payroll", "Partitions": [{}]}])
    resources = [event.get("resource") for event in log.new_events()]
    assert (resources.count("Topic:dry"), resources.count("Group:steady")) == (0, 10)


def test_only_super_users_weaken_the_topic(node: AllPorts) -> None:
    def setting(name: str, value: str) -> list[Message]:
        return [{"ResourceType": 2, "ResourceName": "audit", "Configs": [{"Name": name, "Value": value}]}]

    topic = [{"Name": "audit", "Partitions": [{"Replicas": []}], "PartitionData": [{"Records": batch(b"{}")}]}]
    request: Message = {"Resources": setting("retention.ms", "86400000"), "Topics": topic, "TopicNames": ["audit"]}
    with node.kafka(with_role(node, "SystemAdmin")) as kafka:
        for api in WEAKENING:
            assert errors(kafka.call(api, 1, TimeoutMs=30_000, **request)) == {TOPIC_AUTHORIZATION_FAILED}, api
        throttle = setting("leader.replication.throttled.replicas", "*")
        assert not errors(kafka.call("IncrementalAlterConfigs", 1, Resources=throttle))
    with node.kafka(with_role(node, "DeveloperWrite", "--topic", "*")) as kafka:
        assert errors(kafka.call("Produce", 9, Acks=1, TopicData=topic)) == {TOPIC_AUTHORIZATION_FAILED}
    assert not errors(node.root.call("IncrementalAlterConfigs", 1, **request))


@pytest.mark.parametrize("role", ["DeveloperRead", "Operator", "ClusterAdmin", "UserAdmin", "acme/admin"])
def test_allowed_pages_of_the_console_cause_no_denials(node: AllPorts, log: AuditTopic, role: str) -> None:
    user = User(role) if "/" in role else with_role(node, role, *["--prefix", "pay"] * (role == "DeveloperRead"))
    log.new_events()
    until("a survey", lambda: json.loads(node.http(user, "console", "GET", "/api/topics")[1])["complete"])
    denials = []
    for row in rows():
        if (row.port, row.method) == ("console", "GET") and row.need in ("user", "t.Describe"):
            status, events = row.send(node, user)[0], log.new_events()
            found = (it.get("path") or f"{it['request']} {it['resource']}" for it in events if not it["allowed"])
            denials += [f"{row.path}: {it}" for it in found if status == 200]
    assert not denials, "\n".join(denials)


def test_metrics_name_what_the_client_may_describe(node: AllPorts) -> None:
    def names(user: User) -> set[str]:
        status, page = node.http(user, "metrics", "GET", "/metrics")
        assert status == 200 and "\nkafka_server_replicamanager_underreplicatedpartitions 0" in page
        return {name for name in ("payroll", "clerks", "acme", "acme.orders") if f'="{name}"' in page}

    assert names(User("")) == set()
    assert names(with_role(node, "DeveloperRead", "--prefix", "pay")) == {"payroll"}
    assert names(User("acme/admin")) == {"acme", "acme.orders"}
    assert names(with_role(node, "Operator")) == {"payroll", "clerks", "acme", "acme.orders"}
    assert node.http(ADMIN._replace(password="wrong"), "metrics", "GET", "/metrics")[0] == 401


def test_top_has_bytes_although_metrics_hide_names(node: AllPorts) -> None:
    metrics = f"127.0.0.1:{node.ports['metrics']}"

    def has_bytes() -> bool:
        with ThreadPoolExecutor() as pool:
            top = pool.submit(node.ottla, "top", "--once", "--every", 1, "--metrics", metrics, "--format", "json")
            while not top.done():
                node.ottla("record", "write", "payroll", stdin="{}")
        return any(topic["bytes_in_per_second"] for topic in json.loads(top.result())["topics"])

    until("top shows a byte rate", has_bytes)


@pytest.mark.requires("openssl")
def test_metrics_over_tls(directory: Path) -> None:
    authority, port = Authority(directory), free_port()
    settings = {"ssl.keystore.type": "PEM", "ssl.keystore.location": authority.sign("node")}
    with running(Ottla(directory, NO_HTTP | settings | {"metrics.listeners": f"https://127.0.0.1:{port}"})):
        trust = ssl.create_default_context(cafile=authority.certificate)
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", port, context=trust)) as connection:
            connection.request("GET", "/metrics")
            assert b"kafka_broker_info" in connection.getresponse().read()


def test_the_topic_grows_with_the_cluster(directory: Path) -> None:
    nodes = [Ottla(directory / str(number)) for number in range(3)]
    for number, node in enumerate(nodes, 1):
        node.settings = NO_HTTP | {
            "node.id": number,
            "controller.quorum.voters": "",
            "controller.quorum.bootstrap.servers": f"127.0.0.1:{nodes[0].controller_port}",
            "audit.log.topic": "audit" if number == 1 else "",
        }
    with contextlib.ExitStack() as stack:
        kafka = stack.enter_context(contextlib.closing(Connection(start(stack, nodes[0]).port)))
        # Actions need no authorizer.
        assert AuditTopic(kafka).new_events()[0]["action"] == "DeleteTopic"
        stack.enter_context(running(*nodes[1:]))
        topics = [{"Name": "audit"}]
        until("three replicas", lambda: len(first(kafka.call("Metadata", 9, Topics=topics), "IsrNodes")) == 3)
