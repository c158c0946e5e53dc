"""The services give the Kafka port's answers, and their jobs and state end with their owners and topics."""

import json
import uuid
from collections.abc import Iterator
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import pytest
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource
from identity_cluster import log_in, plain
from service_cluster import ELSEWHERE, HERE, REGISTRY, SCHEMA, ServiceCluster

from harness.eventually import eventually

POSTED: set[str] = set()


class Target(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        POSTED.add(self.path)
        self.send_response(204)
        self.end_headers()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServiceCluster]:
    with ExitStack() as stack:
        target = stack.enter_context(ThreadingHTTPServer((HERE, 0), Target))
        Thread(target=target.serve_forever).start()
        stack.callback(target.shutdown)
        url = f"http://{HERE}:{target.server_port}/"
        cluster = ServiceCluster(tmp_path_factory.mktemp("services"), url).start(stack)
        cluster.run("role grant SystemAdmin --to User:root")
        cluster.add_user("root")
        yield cluster


def expect(response: tuple[int, str], status: int, part: str = "") -> None:
    assert response[0] == status and part in response[1], response


def add_stream(cluster: ServiceCluster, name: str) -> None:
    statement = f"CREATE STREAM {name} (n INT) WITH (KAFKA_TOPIC='{name}', PARTITIONS=1, VALUE_FORMAT='JSON');"
    expect(cluster.sql("root", statement), 200)
    cluster.produce(name)


def sink(cluster: ServiceCluster, topic: str, owner: str = "") -> dict[str, str]:
    return {
        "connector.class": "io.aiven.kafka.connect.http.HttpSinkConnector",
        "topics": topic,
        "value.converter": "org.apache.kafka.connect.storage.StringConverter",
        "http.url": cluster.target + topic,
        "http.authorization.type": "static",
        "http.headers.authorization": "hunter2",
        **({"ottla.owner": owner} if owner else {}),
    }


def await_connector(cluster: ServiceCluster, login: str, name: str, part: str) -> None:
    eventually(part, lambda: part in cluster.ask(login, "connect", f"GET /connectors/{name}/status")[1], True)


@pytest.mark.parametrize("rule", ["allow", "deny"])
def test_acls_for_a_host_hold_on_every_port_and_across_services(cluster: ServiceCluster, rule: str) -> None:
    name = f"host_{rule}"
    add_stream(cluster, name)
    acl = f"kafka-acls --add --operation All --topic {name} --topic amqp.{name}"
    cluster.run(f"{acl} --{rule}-principal User:{name} --{rule}-host {ELSEWHERE}")
    if rule == "deny":
        cluster.run(f"{acl} --allow-principal User:{name}")
    cluster.run(f"role grant DeveloperRead --to User:{name} --group {name}")
    cluster.add_user(name)
    good, bad = (ELSEWHERE, HERE) if rule == "allow" else (HERE, ELSEWHERE)
    versions = f"/subjects/{name}-value/versions"
    for host in (good, bad):
        answers = [
            cluster.ask(name, "console", f"GET /api/topics/{name}/records", host=host)[0] == 200,
            *(cluster.ask(name, REGISTRY, f"POST {versions}", SCHEMA, at=at, host=host)[0] == 200 for at in (0, 1)),
            cluster.ask(name, "console", f"GET /api/registry{versions}", host=host)[0] == 200,
            cluster.ask(name, "rest.proxy", f"GET /topics/{name}", host=host)[0] == 200,
            cluster.ask(name, "ksql", "POST /ksql", {"ksql": f"INSERT INTO {name} VALUES (1);"}, host=host)[0] == 200,
            b"ERROR" not in cluster.postgres(name, "secret", f"INSERT INTO {name} VALUES (2);", host),
            cluster.amqp(name, "secret", name, host) == 200,
        ]
        assert answers == [host == good] * 8
    expect(cluster.ask(name, REGISTRY, f"GET {versions}", host=bad, voucher=good), 503, "x-ottla-client")

    new, consumer = {"name": "c", "auto.offset.reset": "earliest"}, f"/consumers/{name}/instances/c"
    expect(cluster.ask(name, "rest.proxy", f"POST /consumers/{name}", new, host=good), 200)
    expect(cluster.ask(name, "rest.proxy", f"POST {consumer}/subscription", {"topics": [name]}, host=bad), 204)
    eventually("a denial", lambda: cluster.ask(name, "rest.proxy", f"GET {consumer}/records", host=bad)[0], 403)
    expect(cluster.ask(name, "rest.proxy", f"GET {consumer}/records", host=good), 200, '"offset":0')


def test_users_are_shown_their_own_listener(cluster: ServiceCluster) -> None:
    cluster_id = json.loads(cluster.ask("root", "rest.proxy", "GET /v3/clusters")[1])["data"][0]["cluster_id"]
    brokers = cluster.ask("root", "rest.proxy", f"GET /v3/clusters/{cluster_id}/brokers")
    expect(brokers, 200, f":{cluster.brokers[1].port},")
    for page in ("brokers", "overview"):
        expect(cluster.ask("root", "console", f"GET /api/{page}"), 200, f':{cluster.brokers[0].port}"')


def test_a_token_with_many_groups_works_over_http_amqp_and_postgres(cluster: ServiceCluster) -> None:
    token = cluster.token("many", "admins", *(str(uuid.UUID(int=number)) for number in range(1000)))
    expect(cluster.ask(token, "console", "GET /api/registry/subjects"), 200)
    assert cluster.amqp("", token, "of-token") == 200
    assert b"audit" in cluster.postgres("anybody", token, "SHOW TOPICS;")
    assert cluster.amqp("", token[:-8] + "A" * 8, "of-token") == 403
    assert b"28P01" in cluster.postgres("anybody", token[:-8] + "A" * 8, "SHOW TOPICS;")


def test_a_queue_follows_the_acls_of_the_group_in_its_owners_token(cluster: ServiceCluster) -> None:
    acl = "--allow-principal Group:mailers --operation All --topic mails --topic dlq.mails --group mails"
    cluster.run(f"kafka-acls --add {acl}")
    cluster.run("topic create mails")
    cluster.run("topic create dlq.mails")
    cluster.run("config set topic dlq.mails errors.deadletterqueue.group.enable=true")
    token = cluster.token("mia", *(str(uuid.UUID(int=number)) for number in range(1000)), "mailers")
    admin = AdminClient(cluster.client({"sasl.mechanism": "OAUTHBEARER", "oauth_cb": lambda _: (token, 2.0**32)}))
    admin.poll(0)
    settings = {
        "errors.deadletterqueue.topic.name": "dlq.mails",
        "queue.topics": "mails",
        "queue.ttl.ms": "1",
        "share.auto.offset.reset": "earliest",
    }
    entries = [ConfigEntry(*it, incremental_operation=AlterConfigOpType.SET) for it in settings.items()]
    group = ConfigResource(ConfigResource.Type.GROUP, "mails", incremental_configs=entries)
    admin.incremental_alter_configs([group])[group].result(60)

    def suspensions() -> list[str | None]:
        return [it["suspended"] for it in json.loads(cluster.run("job owners --of mia --format json"))]

    eventually("the queue has its owner", suspensions, [None])
    cluster.produce("mails")
    describe = "queue describe mails --format json"
    eventually("a dead letter", lambda: json.loads(cluster.run(describe))["dead_letters"], 1)
    cluster.run(f"kafka-acls --remove --force {acl}")
    eventually("it is suspended", suspensions, ["its owner mia is denied Write on topic dlq.mails"])


def test_a_subject_follows_its_topic_and_its_own_roles(cluster: ServiceCluster) -> None:
    def statuses(group: str, subject: str) -> list[int]:
        token, path = cluster.token(group, group), f"/subjects/{subject}"
        expect(cluster.ask("root", REGISTRY, f"POST {path}/versions", SCHEMA), 200)
        return [
            cluster.ask(token, REGISTRY, f"POST {path}", SCHEMA)[0],
            cluster.ask(token, REGISTRY, f"POST {path}/versions", SCHEMA)[0],
            cluster.ask(token, REGISTRY, f"PUT /config/{subject}", {"compatibility": "NONE"})[0],
            cluster.ask(token, REGISTRY, f"DELETE {path}")[0],
        ]

    for role, scope, subject, expected in [
        ("DeveloperWrite", "topic pay", "pay-value", [200, 200, 403, 403]),
        ("DeveloperRead", "topic pay", "pay-com.example.R", [200, 403, 403, 403]),
        ("ResourceOwner", "topic pay", "pay-roll-value", [403, 403, 403, 403]),
        ("DeveloperRead", "subject com.*", "com.R", [200, 403, 403, 403]),
        ("DeveloperManage", "subject com.R", "com.R", [403, 403, 200, 403]),
        ("ResourceOwner", "subject *", "com.R", [200, 200, 200, 200]),
    ]:
        group = role + scope.split()[0]
        cluster.run(f"role grant {role} --to Group:{group} --{scope}")
        eventually(f"{role} on {scope}", lambda group=group, subject=subject: statuses(group, subject), expected, 20)


def test_an_operator_sees_the_status_of_connectors_but_no_secrets(cluster: ServiceCluster) -> None:
    cluster.run("role grant Operator --to Group:on-call")
    cluster.run("role grant ResourceOwner --to Group:topics --topic *")
    expect(cluster.ask("root", "connect", "PUT /connectors/seen/config", sink(cluster, "seen")), 201)
    await_connector(cluster, "root", "seen", "RUNNING")
    operator, listing = cluster.token("olga", "on-call"), "GET /connectors?expand=status&expand=info"
    listed = cluster.ask(operator, "connect", listing)[1]
    assert "RUNNING" in listed and "hunter2" not in listed
    for request in ("GET ", "GET /config", "GET /tasks", "PUT /pause", "DELETE "):
        expect(cluster.ask(operator, "connect", request.replace(" ", " /connectors/seen")), 403)
    assert cluster.ask(cluster.token("tom", "topics"), "connect", listing) == (200, "{}")


def test_a_group_runs_connectors_as_its_service_account(cluster: ServiceCluster) -> None:
    cluster.run("service-account create etl --for Group:etl --prefix etl --prefix connect-etl")
    cluster.run("role grant ResourceOwner --to Group:etl --connector etl*")
    assert "Group:etl" in cluster.run("service-account list")
    for topic in ("etl", "foreign_data"):
        add_stream(cluster, topic)
    eve, put = cluster.token("eve", "etl"), "PUT /connectors/etl/config"
    expect(cluster.ask(eve, "connect", put, sink(cluster, "etl")), 400, "service account")
    expect(cluster.ask(eve, "connect", put, sink(cluster, "etl", "root")), 403, "ServiceAccountUser")
    expect(cluster.ask(eve, "connect", "PUT /connectors/other/config", sink(cluster, "etl", "etl")), 403, "Create")
    file = {"name": "etl", "connector.class": "FileStreamSource", "file": str(cluster.keys), "ottla.owner": "etl"}
    for request in (put, "PUT /connector-plugins/FileStreamSource/config/test"):
        expect(cluster.ask(eve, "connect", request, file), 403, "not available")
    expect(cluster.ask(eve, "connect", put, sink(cluster, "etl", "etl"), at=1), 201)
    eventually("the sink delivers", lambda: "/etl" in POSTED, True)
    expect(cluster.ask(eve, "connect", "PUT /connectors/etl2/config", sink(cluster, "foreign_data", "etl")), 201)
    await_connector(cluster, eve, "etl2", "ot authorized")
    cluster.run("user delete etl")
    await_connector(cluster, eve, "etl", "FAILED")
    assert "/foreign_data" not in POSTED


def test_a_query_runs_as_a_service_account_until_that_is_deleted(cluster: ServiceCluster) -> None:
    cluster.run("role grant ResourceOwner --to Group:bi --prefix bi")
    add_stream(cluster, "bi")
    eve, create = cluster.token("eve", "bi"), "CREATE STREAM bi2 WITH (KAFKA_TOPIC='bi2') AS SELECT * FROM bi;"
    expect(cluster.sql(eve, create), 403, "service account")
    expect(cluster.sql(eve, f"SET 'ottla.owner'='root'; {create}"), 403, "ServiceAccountUser")
    account = "service-account create bi --for Group:bi --prefix bi"
    cluster.run(account)
    eventually("the query starts", lambda: cluster.sql(eve, f"SET 'ottla.owner'='bi'; {create}")[0], 200)
    query = json.loads(cluster.sql(eve, "SHOW QUERIES;")[1])[0]["queries"][0]["id"]
    cluster.run("user delete bi")
    cluster.run(account)
    eventually("it stops", lambda: "who was deleted" in cluster.sql(eve, f"EXPLAIN {query};")[1], True)
    expect(cluster.sql(eve, f"SET 'ottla.owner'='bi'; RESUME {query};"), 200)
    eventually("it runs again", lambda: '"RUNNING":2' in cluster.sql(eve, "SHOW QUERIES;")[1], True)


def test_a_query_stops_at_a_deny_for_the_host_of_its_author(cluster: ServiceCluster) -> None:
    add_stream(cluster, "roam")
    cluster.run("role grant ResourceOwner --to User:roam --prefix roam")
    cluster.add_user("roam")
    create = {"ksql": "CREATE STREAM roam2 WITH (KAFKA_TOPIC='roam2') AS SELECT * FROM roam;"}
    status, text = cluster.ask("roam", "ksql", "POST /ksql", create, host=ELSEWHERE)
    assert status == 200, text
    query = json.loads(text)[0]["commandStatus"]["queryId"]
    cluster.run(f"kafka-acls --add --operation Read --topic roam --deny-principal User:roam --deny-host {ELSEWHERE}")
    eventually("it stops", lambda: f"author, at {ELSEWHERE}" in cluster.sql("roam", f"EXPLAIN {query};")[1], True)
    expect(cluster.sql("roam", f"SET 'ottla.owner'='roam'; RESUME {query};"), 200)
    eventually("it runs again", lambda: '"state":"RUNNING"' in cluster.sql("roam", f"EXPLAIN {query};")[1], True)
    expect(cluster.sql("roam", f"TERMINATE {query};"), 200)


def test_a_push_subscription_runs_as_a_service_account_until_that_is_deleted(cluster: ServiceCluster) -> None:
    cluster.run("role grant ResourceOwner --to Group:hooks --prefix hooks")
    cluster.run("queue create hooks")
    cluster.run(f"queue push set hooks {cluster.target}first")
    token = cluster.token("eve", "hooks")
    admin = AdminClient(cluster.client({"sasl.mechanism": "OAUTHBEARER", "oauth_cb": lambda _: (token, 2.0**32)}))
    admin.poll(0)

    def subscribe(owner: str) -> str:
        settings = {"push.url": f"{cluster.target}hooks", "push.topic": "hooks", "ottla.owner": owner}
        entries = [ConfigEntry(*it, incremental_operation=AlterConfigOpType.SET) for it in settings.items() if it[1]]
        group = ConfigResource(ConfigResource.Type.GROUP, "hooks", incremental_configs=entries)
        try:
            admin.incremental_alter_configs([group])[group].result(60)
        except KafkaException as error:
            return str(error)
        return "subscribed"

    assert "could not run" in subscribe("")
    assert "ServiceAccountUser" in subscribe("root")
    cluster.run("service-account create hooks --for Group:hooks --prefix hooks")
    eventually("the account is accepted", lambda: subscribe("hooks"), "subscribed")
    eventually("a push", lambda: (cluster.produce("hooks"), "/hooks" in POSTED)[1], True)
    cluster.run("user delete hooks")
    eventually("it stops", lambda: "was deleted" in cluster.ottla("queue", "describe", "hooks"), True)


def test_a_namesake_gets_a_connector_only_from_an_administrator(cluster: ServiceCluster) -> None:
    admin, path = cluster.add_tenant("acme"), "/connectors/c/config"
    cluster.add_user("acme/ann")
    expect(cluster.ask("acme/ann", "connect", f"PUT {path}", sink(cluster, "t")), 201)
    cluster.run("user delete acme/ann")
    cluster.add_user("acme/ann", "other")
    for at in (0, 1):
        cluster.await_status(admin, "connect", f"GET {path}", 200, at)
        expect(cluster.ask("acme/ann:other", "connect", f"GET {path}", at=at), 403)
    expect(cluster.ask(admin, "connect", f"PATCH {path}", {"tasks.max": "1"}), 400, "was deleted")
    expect(cluster.ask(admin, "connect", f"PATCH {path}", {"ottla.owner.id": None}), 200)
    cluster.await_status("acme/ann:other", "connect", f"GET {path}", 200)


def fill(cluster: ServiceCluster, login: str) -> None:
    for kind in ("int", "long", "bytes"):
        expect(cluster.ask(login, REGISTRY, f"POST /subjects/{kind}/versions", {"schema": f'"{kind}"'}), 200)
    cluster.await_status(login, REGISTRY, "GET /subjects/bytes/versions", 200, 1)
    expect(cluster.ask(login, "connect", "PUT /connectors/old/config", sink(cluster, "t")), 201)
    assert cluster.amqp(login, "secret", "old") == 200


def expect_empty(cluster: ServiceCluster, login: str) -> None:
    for at in (0, 1):
        eventually("no schemas", lambda at=at: cluster.ask(login, REGISTRY, "GET /schemas", at=at), (200, "[]"), 20)
        cluster.await_status(login, "connect", "GET /connectors/old", 404, at)
    for at, kind in enumerate(("float", "double")):
        registered = cluster.ask(login, REGISTRY, f"POST /subjects/{kind}/versions", {"schema": f'"{kind}"'}, at=at)
        expect(registered, 200)
        assigned = int(registered[1].split('"id":')[1].split(",")[0].rstrip("}"))
        # A new tenant counts from 1. The cluster's registry leaves the deleted IDs unused.
        assert assigned > 3 if login == "root" else assigned == at + 1
    eventually("no exchange", lambda: cluster.amqp(login, "secret", "old", passive=True), 404)


def test_a_new_tenant_has_nothing_of_a_deleted_one(cluster: ServiceCluster) -> None:
    fill(cluster, cluster.add_tenant("again"))
    cluster.run("tenant delete again --with-topics")
    expect_empty(cluster, cluster.add_tenant("again"))


def test_the_services_of_the_cluster_forget_their_deleted_topics(cluster: ServiceCluster) -> None:
    fill(cluster, "root")
    for topic in ("_schemas", "connect-configs", "_ottla_amqp"):
        cluster.run(f"config set topic {topic} deletion.protection=false")
    cluster.run("kafka-topics --delete --topic _schemas,connect-configs,_ottla_amqp")
    expect_empty(cluster, "root")


def test_an_erased_key_ends_the_services_of_its_tenant(cluster: ServiceCluster) -> None:
    admin = cluster.add_tenant("erased", ",tenant.erased.encryption.key=a")
    fill(cluster, admin)
    cluster.keys.write_text("")
    cluster.await_status(admin, "connect", "GET /connectors/old/config", 503)
    cluster.await_status(admin, REGISTRY, "GET /schemas", 500)


def test_the_services_leave_a_tenant_its_connections(cluster: ServiceCluster) -> None:
    admin = cluster.add_tenant("small", ",tenant.small.max.connections=3")
    paths = {REGISTRY: "subjects", "connect": "connectors", "ksql": "info", "console": "api/topics"}
    for service, path in paths.items():
        expect(cluster.ask(admin, service, f"GET /{path}"), 200)
    assert log_in(cluster.client({**plain(admin, "secret"), "sasl.mechanism": "SCRAM-SHA-512"})) == "accepted"
