"""A node's services are on standby while their topic is a mirror or is being restored, and continue afterwards."""

import contextlib
import json
import urllib.error
import urllib.request
from pathlib import Path

import pika
import pytest
from harness.eventually import eventually
from harness.local_cluster import ottla, start
from harness.nodes import HTTP, NO_HTTP, Ottla, free_port

SETTINGS = {
    **NO_HTTP,
    "offsets.topic.num.partitions": 1,
    "share.coordinator.state.topic.num.partitions": 1,
    "share.coordinator.state.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1,
}
MARKS = pytest.mark.parametrize("mark", ["mirror.link=dr", "max.message.bytes=0"])


def alter(node: Ottla, topic: str, *words: str) -> None:
    ottla("kafka-configs", "--bootstrap-server", node.bootstrap, "--alter", "--topic", topic, *words)


def sql(url: str, text: str) -> str:
    """Returns the status and the body."""
    path = "query" if text.startswith("SELECT") else "ksql"
    body = json.dumps({"ksql": text}).encode()
    try:
        response = HTTP.open(urllib.request.Request(f"{url}/{path}", body, {"Content-Type": "application/json"}))
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return f"{response.status} {response.read().decode()}"


@MARKS
def test_amqp_closes_connections_and_keeps_its_queues(stack: contextlib.ExitStack, directory: Path, mark: str) -> None:
    url = f"amqp://127.0.0.1:{free_port()}"
    node = start(stack, Ottla(directory, {**SETTINGS, "amqp.listeners": url}), kill=False)

    def refusal() -> str:
        try:
            pika.BlockingConnection(pika.URLParameters(url)).close()
        except pika.exceptions.AMQPError as error:
            return repr(error)
        return ""

    def has_members() -> bool:
        return "Stable" in ottla("kafka-share-groups", "--bootstrap-server", node.bootstrap, "--list", "--state")

    channel = pika.BlockingConnection(pika.URLParameters(url)).channel()
    channel.confirm_delivery()
    channel.queue_declare("jobs", durable=True)
    channel.queue_declare("brief", auto_delete=True)
    channel.basic_consume("brief", lambda *_: None)
    for body in (b"one", b"two"):
        channel.basic_publish("", "jobs", body)
    assert channel.basic_get("jobs", auto_ack=True)[2] == b"one"
    eventually("the server has joined its groups", has_members, True)

    alter(node, "_ottla_amqp", "--add-config", mark)
    eventually("connections are refused", lambda: mark in refusal(), True)
    with pytest.raises(pika.exceptions.ConnectionClosedByBroker, match="on standby"):
        channel.start_consuming()
    eventually("the server has left its groups", has_members, False, seconds=20)
    assert "amqp.brief" in ottla("kafka-topics", "--bootstrap-server", node.bootstrap, "--list")
    node.stop()
    node.start().wait_ready()
    assert mark in refusal()

    alter(node, "_ottla_amqp", "--delete-config", mark.split("=")[0])
    eventually("connections are accepted", refusal, "")
    with pika.BlockingConnection(pika.URLParameters(url)) as connection:
        assert connection.channel().basic_get("jobs", auto_ack=True)[2] == b"two"


@MARKS
def test_a_query_continues_with_its_state(stack: contextlib.ExitStack, directory: Path, mark: str) -> None:
    url, topic = f"http://127.0.0.1:{free_port()}", "_confluent-ksql-default__command_topic"
    node = start(stack, Ottla(directory, {**SETTINGS, "ksql.listeners": url}), kill=False)
    create = """CREATE STREAM ev (u STRING, n INT) WITH (KAFKA_TOPIC='ev', PARTITIONS=2, VALUE_FORMAT='JSON');
        CREATE TABLE total AS SELECT u, SUM(n) FROM ev GROUP BY u;"""
    assert sql(url, create).startswith("200")

    def add(total: int) -> None:
        assert sql(url, "INSERT INTO ev VALUES ('a', 1);").startswith("200")
        eventually(f"the sum is {total}", lambda: f'["a",{total}]' in sql(url, "SELECT * FROM total;"), True)

    add(1)
    alter(node, topic, "--add-config", mark)
    eventually("the server is on standby", lambda: sql(url, "SHOW QUERIES;")[:3], "503")
    assert mark in sql(url, "SELECT * FROM total;")
    for path in ("chc/live", "metrics"):
        HTTP.open(f"{url}/{path}").close()
    with pytest.raises(urllib.error.HTTPError, match="503"):
        HTTP.open(f"{url}/chc/ready")
    alter(node, topic, "--delete-config", mark.split("=")[0])
    eventually("the query runs", lambda: "RUNNING" in sql(url, "SHOW QUERIES;"), True)
    add(2)


def test_sql_finds_a_registry_that_listens_on_one_address(stack: contextlib.ExitStack, directory: Path) -> None:
    url, registry = f"http://127.0.0.1:{free_port()}", f"http://127.0.0.2:{free_port()}"
    start(stack, Ottla(directory, {**SETTINGS, "ksql.listeners": url, "schema.registry.listeners": registry}))
    created = sql(url, "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='s', PARTITIONS=1, VALUE_FORMAT='AVRO');")
    assert created.startswith("200"), created
