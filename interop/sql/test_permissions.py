"""On a node with TLS, SASL and ACLs, a statement does only what its author may."""

import contextlib
import json
import pathlib
import ssl
import threading
from functools import partial

import pytest
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ResourcePatternType,
    ResourceType,
)
from sql_harness import Api, eventually, refusal, secure_node

from harness import nodes
from harness.certificates import Authority
from harness.local_cluster import start

DENIED, FORBIDDEN = 40301, 40300


class Acls:
    def __init__(self, node: nodes.Node) -> None:
        self.admin = AdminClient(
            {
                "bootstrap.servers": node.bootstrap,
                "security.protocol": "SASL_PLAINTEXT",
                "sasl.mechanism": "PLAIN",
                "sasl.username": "node",
                "sasl.password": "node-secret",
            }
        )

    def change(self, is_granted: bool, user: str, operation: AclOperation, prefix: str) -> None:
        rule = (
            ResourceType.TOPIC,
            prefix,
            ResourcePatternType.PREFIXED,
            f"User:{user}",
            "*",
            operation,
            AclPermissionType.ALLOW,
        )
        results = (
            self.admin.create_acls([AclBinding(*rule)])
            if is_granted
            else self.admin.delete_acls([AclBindingFilter(*rule)])
        )
        for result in results.values():
            result.result(30)


def logins(api: Api) -> None:
    """Every route but the probes needs a login."""
    for path in ("/healthcheck", "/chc/live", "/v1/metadata/id"):
        assert api.http.get(path, auth=None).status_code == 200, path
    for path in ("/", "/info", "/status", "/status/a", "/clusterStatus", "/is_valid_property/a", "/metrics",
                 "/ws/query"):
        assert api.http.get(path, auth=None).status_code == 401, path
    public = ("/ksql", "/ksql/terminate", "/query", "/query-stream", "/inserts-stream", "/close-query")
    for path in (*public, "/internal/pull", "/internal/report", "/internal/close-query"):
        assert api.http.post(path, json={}, auth=None).status_code == 401, path


def refusals(bob: Api, query: str) -> None:
    """Bob may do anything with topics named bob*, and nothing else."""
    for sql in (
        "SELECT * FROM orders;",
        "SELECT * FROM orders EMIT CHANGES;",
        "SELECT * FROM ann_totals WHERE id = 1;",
        "SELECT * FROM ann_totals;",
        "PRINT 'orders' FROM BEGINNING;",
        "SELECT * FROM `ANN_TOTALS`;",
        "SELECT * FROM `_confluent-ksql-default__command_topic`;",
        "SELECT * FROM ksql_processing_log;",
    ):
        assert refusal(partial(bob.rows, sql)) == DENIED, sql
    bob.execute(
        "CREATE STREAM bob_input (id INT KEY, total INT) "
        "WITH (KAFKA_TOPIC='bob_input', PARTITIONS=1, VALUE_FORMAT='JSON');"
    )
    for sql in (
        "CREATE STREAM bob_copy WITH (KAFKA_TOPIC='bob_copy') AS SELECT * FROM orders;",
        "CREATE STREAM bob_alias (total INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');",
        "CREATE STREAM bob_out WITH (KAFKA_TOPIC='elsewhere') AS SELECT * FROM bob_input;",
        "SET 'errors.dead.letter.queue.topic.name' = 'orders';"
        "CREATE STREAM bob_dlq WITH (KAFKA_TOPIC='bob_dlq') AS SELECT * FROM bob_input;",
        "INSERT INTO orders SELECT * FROM bob_input;",
        "INSERT INTO orders VALUES (9, 9);",
        "DROP TABLE ann_totals;",
        f"TERMINATE {query};",
        "PAUSE ALL;",
        "ALTER STREAM orders ADD COLUMN x INT;",
    ):
        assert refusal(partial(bob.execute, sql)) == DENIED, sql
    chunk = {"sql": "SELECT * FROM ann_totals;", "properties": {}, "version": 0, "query_id": query}
    assert refusal(lambda: bob.post("/internal/pull", {**chunk, "part": {"partition": 0, "cursor": []}})) == DENIED
    assert refusal(lambda: bob.post("/inserts-stream", {"target": "orders"})) == DENIED
    assert refusal(lambda: bob.execute("ALTER SYSTEM 'commit.interval.ms' = '1';")) == FORBIDDEN
    assert bob.execute("SHOW CONNECTORS;")[0]["connectors"] == []
    assert refusal(lambda: bob.post("/ksql/terminate", {})) == FORBIDDEN
    assert [topic["name"] for topic in bob.execute("SHOW ALL TOPICS;")[0]["topics"]] == ["bob_input"]


def visibility(ann: Api, bob: Api, acls: Acls, query: str) -> None:
    """No response tells Bob of a source or query until he may describe its topics."""

    def response(sql: str) -> str:
        return bob.http.post("/ksql", json={"ksql": sql}).text

    listings = "SHOW STREAMS EXTENDED; SHOW TABLES; DESCRIBE TABLES; SHOW QUERIES; SHOW QUERIES EXTENDED;"
    guesses = ("DESCRIBE orderz;", "DROP TABLE ann_totalz;", f"TERMINATE {query.replace('LS', 'LZ')};", "PAUSE ALL;")
    texts = [response(sql) for sql in (listings, *guesses)]
    texts += [bob.http.get(path).text for path in ("/status", "/clusterStatus", "/metrics")]
    for text in (*texts, bob.post("/internal/report", {}).text):
        assert "ORDERS" not in text.upper() and "ANN_TOTALS" not in text.upper(), text
    for sql in ("DESCRIBE orders EXTENDED;", "EXPLAIN SELECT * FROM orders;", f"EXPLAIN {query};"):
        assert "error_code" in response(sql), sql
    assert refusal(lambda: bob.rows("SELECT totl FROM orders;")) == DENIED

    ann.execute("CREATE TYPE money AS DECIMAL(9, 2);")
    assert refusal(lambda: bob.execute("DROP TYPE money;")) == FORBIDDEN
    ann.execute("DROP TYPE money;")

    acls.change(True, "bob", AclOperation.DESCRIBE, "ANN_")
    eventually(lambda: "ANN_TOTALS" in response(listings), True)
    assert "ORDERS" not in response(listings).upper()
    acls.change(True, "bob", AclOperation.DESCRIBE, "orders")
    eventually(lambda: query in response(listings), True)


def shared_plan(ann: Api, bob: Api, acls: Acls) -> None:
    """A look-up whose plan is cached still needs its own user's permission."""
    sql = "SELECT total FROM ann_totals WHERE id = 1;"
    assert ann.rows(sql) == [[5]]
    assert refusal(lambda: bob.rows(sql)) == DENIED
    for is_granted, status in ((True, 200), (False, 403)):
        acls.change(is_granted, "bob", AclOperation.READ, "ANN_")
        eventually(lambda: bob.http.post("/query-stream", json={"sql": sql}).status_code, status)


def shared_count(ann: Api, bob: Api, acls: Acls) -> None:
    """A count fetches no record, and its plan is kept. It still needs `Read`, and a revocation holds at once."""
    body = {"sql": "SELECT count(*) FROM orders", "dialect": "postgres"}
    for _ in range(3):
        assert ann.post("/query-stream", body).text.splitlines()[1:] == ["[1]"]
    assert refusal(lambda: bob.post("/query-stream", body)) == DENIED
    acls.change(True, "bob", AclOperation.READ, "orders")
    eventually(lambda: bob.http.post("/query-stream", json=body).status_code, 200)
    acls.change(False, "bob", AclOperation.READ, "orders")
    assert str(DENIED) in bob.http.post("/query-stream", json=body).text


@pytest.mark.requires("openssl")
def test_permissions(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    authority = Authority(directory / "certificates")
    node = start(stack, secure_node(directory, authority), kill=False)

    def api(user: str, password: str = "") -> Api:
        trust = ssl.create_default_context(cafile=authority.certificate)
        return Api(node.url, auth=(user, password or f"{user}-secret"), verify=trust, http2=True)

    admin, ann, bob, acls = api("node"), api("ann"), api("bob"), Acls(node)
    assert admin.http.get("/info").http_version == "HTTP/2"
    assert refusal(lambda: api("ann", "bob-secret").execute("SHOW STREAMS;")) == 40100
    logins(ann)
    admin.execute(
        "CREATE STREAM orders (id INT KEY, total INT) "
        "WITH (KAFKA_TOPIC='orders', PARTITIONS=1, VALUE_FORMAT='AVRO');"
        "INSERT INTO orders VALUES (1, 5);"
    )
    for user, operation, prefix in (
        ("ann", AclOperation.READ, "orders"),
        ("ann", AclOperation.ALL, "ANN_"),
        ("bob", AclOperation.ALL, "bob"),
    ):
        acls.change(True, user, operation, prefix)
    eventually(lambda: ann.rows("SELECT total FROM orders;"), [[5]])
    query = ann.execute("CREATE TABLE ann_totals AS SELECT id, SUM(total) AS total FROM orders GROUP BY id;")[0][
        "commandStatus"
    ]["queryId"]
    eventually(lambda: ann.rows("SELECT total FROM ann_totals WHERE id = 1;"), [[5]])
    assert refusal(lambda: ann.execute("INSERT INTO orders VALUES (1, 1);")) == DENIED
    refusals(bob, query)
    visibility(ann, bob, acls, query)
    shared_plan(ann, bob, acls)
    shared_count(ann, bob, acls)
    commands = admin.post(
        "/query", {"ksql": "PRINT '_confluent-ksql-default__command_topic' FROM BEGINNING LIMIT 4;"}
    ).text
    assert '"user":"ann"' in commands and "secret" not in commands, commands

    # A permission that is taken away ends push queries and stops persistent ones, until it is back.
    with ann.http.stream("POST", "/query-stream", json={"sql": "SELECT * FROM orders EMIT CHANGES;"}) as response:
        lines = response.iter_lines()
        push = json.loads(next(lines))["queryId"]
        assert refusal(lambda: bob.post("/close-query", {"queryId": push})) == FORBIDDEN
        threading.Thread(target=acls.change, args=(False, "ann", AclOperation.READ, "orders")).start()
        assert json.loads(next(lines))["error_code"] == DENIED
    eventually(lambda: admin.execute(f"EXPLAIN {query};")[0]["queryDescription"]["state"], "ERROR")
    assert "need the Read permission" in bob.execute("SHOW QUERIES;")[0]["queries"][0]["error"]
    admin.execute("INSERT INTO orders VALUES (1, 2);")
    acls.change(True, "ann", AclOperation.READ, "orders")
    eventually(lambda: ann.rows("SELECT total FROM ann_totals WHERE id = 1;"), [[7]])
    ann.execute("DROP TABLE ann_totals DELETE TOPIC;")
