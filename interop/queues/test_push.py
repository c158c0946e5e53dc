"""Push subscriptions and `ottla queue`, against real HTTP targets on loopback.

Google's `google-events` classes parse the requests, and `standardwebhooks` verifies them. No record is lost or out of
key order when nodes are killed.
"""

import base64
import contextlib
import dataclasses
import http.server
import json
import os
import pathlib
import ssl
import threading
import time
from functools import partial
from typing import Any

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, ConfigResource
from google.events.cloud.pubsub import MessagePublishedData
from harness import certificates, nodes
from harness.eventually import eventually
from harness.local_cluster import LocalCluster, Settings, error_of, ottla, start
from harness.nodes import HTTP, NO_HTTP
from harness.waiting import TIMEOUT_SECONDS
from standardwebhooks import Webhook, WebhookVerificationError


@dataclasses.dataclass
class Request:
    path: str
    headers: dict[str, str]
    body: bytes
    client_port: int

    def verifies(self, secret: str) -> bool:
        try:
            Webhook(secret).verify(self.body, self.headers, json_parse=False)
        except WebhookVerificationError:
            return False
        return True

    def envelope(self) -> Any:
        return MessagePublishedData.from_json(self.body)


class Handler(http.server.BaseHTTPRequestHandler):
    """The last segment of the path says how to respond."""

    protocol_version = "HTTP/1.1"
    server: Target

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        headers = {name.lower(): value for name, value in self.headers.items()}
        self.server.requests.append(Request(self.path, headers, body, self.client_address[1]))
        kind = self.path.rsplit("/", 1)[1]
        if kind == "hang":
            self.rfile.read(1)
            self.close_connection = True
            return
        if kind == "slow":
            time.sleep(0.05)
        is_busy = kind == "busy" and len(self.server.requests) == 1
        self.send_response(429 if is_busy else 307 if kind == "redirect" else 200)
        if is_busy:
            self.send_header("Retry-After", "3")
        self.send_header("Location", f"{self.server.url}/private")
        self.send_header("Content-Length", str(1 << 40 if kind == "flood" else 0))
        self.end_headers()
        with contextlib.suppress(OSError):
            while kind == "flood":
                self.close_connection = True
                self.wfile.write(bytes(1 << 16))

    def log_message(self, *words: object) -> None:
        pass


class Target(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, stack: contextlib.ExitStack, certificate: pathlib.Path | None = None) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.requests: list[Request] = []
        self.url = f"{'https' if certificate else 'http'}://127.0.0.1:{self.server_port}"
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()
        stack.callback(self.shutdown)

    def handle_error(self, request: object, client_address: object) -> None:
        """Killed brokers reset their connections."""

    def at(self, path: str) -> list[Request]:
        return [request for request in self.requests if request.path == path]


@pytest.fixture
def target(stack: contextlib.ExitStack) -> Target:
    return Target(stack)


@pytest.fixture
def settings(target: Target) -> Settings:
    return {
        **NO_HTTP,
        "offsets.topic.num.partitions": 3,
        "share.coordinator.state.topic.num.partitions": 3,
        "share.coordinator.state.topic.replication.factor": 1,
        "share.coordinator.state.topic.min.isr": 1,
        "push.allowed.urls": f"{target.url}/hooks",
    }


@pytest.fixture
def node(directory: pathlib.Path, settings: Settings) -> nodes.Ottla:
    """A node that is not started yet, so that a test can change its settings."""
    return nodes.Ottla(directory / "node", settings)


def queue(node: Any, *words: object) -> str:
    return ottla("queue", *words, "--server", node.bootstrap).strip()


def show(node: Any, name: str) -> Any:
    return json.loads(queue(node, "show", name, "--format", "json"))


def status(node: Any, name: str, field: str) -> Any:
    return (show(node, name)["push"]["status"] or {}).get(field)


def produce(servers: str, topic: str, records: list[dict[str, Any]]) -> None:
    producer, errors = Producer({"bootstrap.servers": servers, "enable.idempotence": True, "log_level": 0}), []
    for record in records:
        producer.produce(topic, **record, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(TIMEOUT_SECONDS) == 0 and not any(errors), errors


def numbered(numbers: range, keys: int = 1000) -> list[dict[str, Any]]:
    return [{"key": str(number % keys), "value": str(number)} for number in numbers]


def threads(node: Any) -> list[str]:
    return [path.read_text() for path in pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/comm")]


def test_formats(directory: pathlib.Path, stack: contextlib.ExitStack, node: nodes.Ottla, target: Target) -> None:
    """Google's classes parse the envelope, and the Standard Webhooks library verifies the signatures."""
    metrics = node.settings["metrics.listeners"] = f"http://127.0.0.1:{nodes.free_port()}"
    start(stack, node)
    ottla("topic", "create", "orders", "--server", node.bootstrap)
    queue(node, "create", "plain")
    assert not any("push" in name for name in threads(node))
    fan_out = ["--topic", "orders", "--set", "queue.order=key"]
    secret = queue(node, "create", "wrapped", *fan_out, "--push", f"{target.url}/hooks/a?token=1")
    raw_secret = queue(node, "create", "raw", *fan_out, "--push", f"{target.url}/hooks/b", "--payload", "raw")
    headers = [("Content-Type", b"text/plain"), ("Authorization", b"x"), ("bytes", b"\xff")]
    values = ["größe".encode(), bytes(range(256)), b"", None, b"x" * 900_000]
    produce(node.bootstrap, "orders", [{"key": "kü", "value": value, "headers": headers} for value in values])
    eventually("each queue of the topic gets every record", lambda: len(target.requests), 2 * len(values))
    assert any("push" in name for name in threads(node))

    wrapped, raw = target.at("/hooks/a?token=1"), target.at("/hooks/b")
    assert [request.envelope().message.data for request in wrapped] == [value or b"" for value in values]
    envelope = wrapped[0].envelope()
    assert (envelope.subscription, envelope.delivery_attempt) == ("projects/ottla/subscriptions/wrapped", 1)
    attributes = {"Content-Type": "text/plain", "Authorization": "x", "bytes-bin": "/w=="}
    assert dict(envelope.message.attributes) == attributes
    assert (envelope.message.ordering_key, envelope.message.message_id) == ("kü", wrapped[0].headers["webhook-id"])
    assert abs(envelope.message.publish_time.timestamp() - time.time()) < TIMEOUT_SECONDS
    assert [request.body for request in raw] == [value or b"" for value in values]
    assert raw[0].headers["content-type"] == "text/plain" and "authorization" not in raw[0].headers
    assert raw[0].headers["x-goog-pubsub-message-id"] == envelope.message.message_id
    assert all(request.verifies(secret) and not request.verifies(raw_secret) for request in wrapped)
    assert all(request.verifies(raw_secret) for request in raw)
    assert not dataclasses.replace(raw[0], body=b"changed").verifies(raw_secret)
    assert len({request.client_port for request in wrapped}) == 1, "the connection is not reused"

    new, file = "whsec_" + base64.b64encode(os.urandom(32)).decode(), directory / "secrets"
    file.write_text(f"{new}\n{secret}\n")
    queue(node, "push", "secret", "wrapped", "--secret-file", file)

    def is_signed_with_both() -> bool:
        produce(node.bootstrap, "orders", numbered(range(1)))
        return all(map(target.at("/hooks/a?token=1")[-1].verifies, [secret, new]))

    eventually("during a rotation both secrets verify", is_signed_with_both, True)
    page = HTTP.open(f"{metrics}/metrics").read().decode()
    assert 'ottla_push_failing{group="raw"} 0' in page and 'ottla_push_requests_total{group="raw",result="ack"}' in page
    described = ottla("kafka-configs", "--bootstrap-server", node.bootstrap, "--describe", "--group", "wrapped")
    assert all(secret[6:] not in text for text in [described, queue(node, "show", "wrapped"), node.log.read_text()])


@pytest.mark.requires("openssl")
def test_targets(directory: pathlib.Path, stack: contextlib.ExitStack, node: nodes.Ottla, target: Target) -> None:
    """TLS, redirects, and targets that hang or respond without end."""
    authority = certificates.Authority(directory / "ca")
    trusted = Target(stack, authority.sign("trusted"))
    misnamed = Target(stack, authority.sign("misnamed", host="other.example"))
    node.settings["push.allowed.urls"] = f"{target.url}/hooks,{trusted.url},{misnamed.url}"
    node.settings["push.ssl.truststore.location"] = authority.certificate
    start(stack, node)
    for path, text in [("/private", "push.allowed.urls"), ("/hooks/../private", ".. segment")]:
        assert text in error_of(partial(queue, node, "create", "q", "--push", target.url + path))
    ottla("topic", "create", "t", "--server", node.bootstrap)
    urls = {kind: f"{target.url}/hooks/{kind}" for kind in ["redirect", "hang", "flood"]}
    for name, url in (urls | {"trusted": f"{trusted.url}/a", "misnamed": f"{misnamed.url}/a"}).items():
        queue(node, "create", name, "--topic", "t", "--push", url, "--timeout", "2s")
    memory = node.resident_mib()
    produce(node.bootstrap, "t", numbered(range(200)))
    eventually("a trusted certificate is accepted, while other targets hang", lambda: len(trusted.requests), 200)
    eventually("an endless response counts by its status", lambda: show(node, "flood")["depth"], 0)
    for name, text in [("redirect", "redirects are not followed"), ("hang", "no response"), ("misnamed", "TLS")]:
        eventually(f"{name} is failing", partial(status, node, name, "state"), "failing")
        assert text in status(node, name, "error")
    assert not misnamed.requests and not target.at("/private") and len(target.at("/hooks/flood")) == 200
    assert show(node, "hang")["in_flight"] <= 8 and node.resident_mib() - memory < 64


def test_retry_after(stack: contextlib.ExitStack, node: nodes.Ottla, target: Target) -> None:
    queue(start(stack, node), "create", "q", "--push", f"{target.url}/hooks/busy", "--max-attempts", 1)
    produce(node.bootstrap, "q", numbered(range(1)))
    eventually("the queue is empty", lambda: show(node, "q")["depth"], 0)
    first, second = (int(request.headers["webhook-timestamp"]) for request in target.requests)
    assert second - first >= 3


def test_authorization(directory: pathlib.Path, stack: contextlib.ExitStack, node: nodes.Ottla, target: Target) -> None:
    node.settings["audit.log.topic"] = "audit"
    start(stack, node)
    (file := directory / "token").write_text("Bearer t0ken-t0ken\n")
    queue(node, "create", "q", "--push", f"{target.url}/hooks/a", "--authorization-file", file)
    queue(node, "push", "set", "q", f"{target.url}/hooks/a", "--timeout", "5s")
    produce(node.bootstrap, "q", numbered(range(1)))
    eventually("the record is finished", lambda: show(node, "q")["depth"], 0)
    ottla("backup", "create", (directory / "backup").as_uri(), "--without-secrets", "--server", node.bootstrap)
    files = [node.log, *(it for it in (directory / "backup").rglob("*") if it.is_file())]
    shown = ottla("kafka-configs", "--bootstrap-server", node.bootstrap, "--describe", "--group", "q", "--all")
    shown += ottla("record", "read", "audit", "--from", "beginning", "--server", node.bootstrap)
    assert "t0ken" not in f"{shown}{show(node, 'q')}" and not any(b"t0ken" in it.read_bytes() for it in files)
    move = partial(queue, node, "push", "set", "q", f"{target.url}/hooks/b")
    assert "--no-authorization" in error_of(move)
    move("--no-authorization")
    produce(node.bootstrap, "q", numbered(range(1)))
    expected = [("/hooks/a", "Bearer t0ken-t0ken"), ("/hooks/b", None)]
    eventually("the headers", lambda: [(it.path, it.headers.get("authorization")) for it in target.requests], expected)


def test_permissions(directory: pathlib.Path, stack: contextlib.ExitStack, node: nodes.Ottla, target: Target) -> None:
    """A subscription has only the permissions of whoever set its URL, and loses them with that user."""
    address = f"127.0.0.1:{nodes.free_port()}"
    controller = f"CONTROLLER://127.0.0.1:{node.controller_port}"
    node.settings |= {
        "listeners": f"PLAINTEXT://{node.bootstrap},{controller},SASL_PLAINTEXT://{address}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms": "SCRAM-SHA-512",
        "super.users": "User:ANONYMOUS",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    }
    start(stack, node)
    login, url = directory / "ann.properties", f"{target.url}/hooks/a"
    login.write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config="
        'org.apache.kafka.common.security.scram.ScramLoginModule required username="ann" password="secret";\n'
    )

    def tool(name: str, words: str) -> None:
        ottla(name, "--bootstrap-server", node.bootstrap, *words.split())

    def ann(words: str) -> str:
        return ottla(*words.split(), "--server", address, "--config", login)

    tool("kafka-configs", "--alter --user ann --add-config SCRAM-SHA-512=[password=secret]")
    own = "--topic ann. --topic dlq.ann. --group ann. --resource-pattern-type prefixed"
    tool("kafka-acls", f"--add --allow-principal User:ann --operation All {own}")
    tool("kafka-acls", "--add --allow-principal User:ann --operation Describe --topic salaries")
    ottla("topic", "create", "salaries", "--server", node.bootstrap)
    queue(node, "create", "ann.pay", "--topic", "salaries", "--push", f"{target.url}/hooks/payroll")
    queue(node, "create", "hidden")
    ann(f"queue create ann.jobs --push {url}")
    assert show(node, "ann.jobs")["push"]["principal"] == "User:ann"
    assert [it["name"] for it in json.loads(ann("queue list --format json"))] == ["ann.jobs", "ann.pay"]
    aim = f"config set group ann.jobs push.url={url}"
    for what, text, words in [
        ("a topic that she may not read", "Read on topic", f"{aim} push.topic=salaries"),
        ("her target in the administrator's subscription", "Read on topic", f"queue push set ann.pay {url}"),
        ("the target alone", "together", f"config set group ann.pay push.url={url}"),
        ("the topic alone", "together", "config set group ann.jobs push.topic=salaries"),
        ("another principal", "Alter on the cluster", f"{aim} push.topic=ann.jobs push.principal=User:ANONYMOUS"),
    ]:
        assert text in error_of(partial(ann, words)), f"ann sets {what}"
    sasl = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "ann"}
    admin = AdminClient({"bootstrap.servers": address, **sasl, "sasl.password": "secret"})
    replaced = ConfigResource("group", "ann.jobs", {"push.url": url, "push.topic": "salaries"})
    assert "Read on topic" in str(admin.alter_configs([replaced])[replaced].exception()), "the older AlterConfigs"

    produce(node.bootstrap, "ann.jobs", numbered(range(3)))
    eventually("her own records are pushed", lambda: len(target.at("/hooks/a")), 3)
    denial = "--deny-principal User:ann --operation Read --topic ann.jobs"
    tool("kafka-acls", f"--add {denial}")
    denied = "User:ann is denied Read on topic ann.jobs"
    eventually("an ACL blocks it", lambda: status(node, "ann.jobs", "error"), denied)
    produce(node.bootstrap, "ann.jobs", numbered(range(3)))
    produce(node.bootstrap, "salaries", numbered(range(3)))
    eventually("the administrator's subscription is unchanged", lambda: len(target.at("/hooks/payroll")), 3)
    assert len(target.at("/hooks/a")) == 3
    tool("kafka-acls", f"--remove --force {denial}")
    eventually("it continues without that ACL", lambda: len(target.at("/hooks/a")), 6)


def test_kills(directory: pathlib.Path, stack: contextlib.ExitStack, settings: Settings, target: Target) -> None:
    """Each of three nodes is killed while records are pushed in key order."""
    records, keys = 600, 20
    for name in ("default", "offsets.topic", "share.coordinator.state.topic"):
        settings[f"{name}.replication.factor"] = 3
    settings |= {"min.insync.replicas": 2, "share.coordinator.state.topic.min.isr": 2}
    cluster = stack.enter_context(LocalCluster(nodes.Ottla, directory, 3, settings))
    first = cluster.nodes[0]

    def is_in_sync() -> bool:
        words = ["--bootstrap-server", first.bootstrap, "--describe", "--under-replicated-partitions"]
        return not ottla("kafka-topics", *words).strip()

    def received() -> list[int]:
        return [int(request.body) for request in target.requests]

    eventually("the queue is created", lambda: queue(first, "create", "jobs", "--partitions", 3, "--order", "key"), "")
    queue(first, "push", "set", "jobs", f"{target.url}/hooks/slow", "--payload", "raw", "--max-in-flight", 8)
    for turn, node in enumerate(cluster.nodes, 1):
        eventually("all replicas are in sync", is_in_sync, True)
        produce(cluster.bootstrap, "jobs", numbered(range((turn - 1) * records, turn * records), keys))
        pusher, before = status(node, "jobs", "broker"), len(set(received()))
        assert before < turn * records, "the kill comes too late to prove anything"
        node.stop(kill=True)
        began = time.monotonic()
        what = f"all arrive after a kill of node {turn}, while node {pusher} pushes"
        eventually(what, lambda: sorted(set(received())), list(range(turn * records)))
        print(f"{what}: within {time.monotonic() - began:.0f} s", flush=True)
        node.start().wait_ready()
    eventually("the queue is empty", lambda: [show(first, "jobs")[it] for it in ("depth", "dead_letters")], [0, 0])
    for key in range(keys):
        numbers = [number for number in received() if number % keys == key]
        assert numbers == sorted(numbers), f"key {key} is out of order: {numbers}"
    print(f"{len(received()) - 3 * records} of {3 * records} records came twice, and none out of order")


def test_a_mirror_topic_is_not_pushed(stack: contextlib.ExitStack, node: nodes.Ottla, target: Target) -> None:
    start(stack, node)
    alter = partial(ottla, "kafka-configs", "--bootstrap-server", node.bootstrap, "--alter", "--topic", "jobs")
    queue(node, "create", "jobs")
    produce(node.bootstrap, "jobs", [{"value": b"one"}])
    alter("--add-config", "mirror.link=dr")
    queue(node, "push", "set", "jobs", f"{target.url}/hooks/a", "--payload", "raw")
    eventually("the state", lambda: status(node, "jobs", "state"), "standby")
    assert "mirror.link=dr" in status(node, "jobs", "error")
    assert not target.requests
    alter("--delete-config", "mirror.link")
    eventually("the requests", lambda: [request.body for request in target.requests], [b"one"])
    alter("--add-config", "mirror.link=dr")
    eventually("the group has members", lambda: bool(show(node, "jobs")["consumers"]), False, seconds=20)
