"""What an administrator sets up on either server: definitions, TLS, users and permissions. Returns facts."""

import contextlib
import json
import pathlib
import ssl
import time
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any

import amqp_servers
import pika
from confluent_kafka import admin
from pika.exceptions import AMQPConnectionError, ChannelClosedByBroker, ConnectionClosedByBroker

from harness import nodes
from harness.certificates import Authority
from harness.nodes import HTTP
from harness.waiting import TIMEOUT_SECONDS, until

#: For each user, the prefixes of the names that it may configure, write to and read from.
PERMISSIONS = {
    "owner": ("shop.", "shop.", "shop."),
    "writer": (None, "shop.", None),
    "reader": (None, None, "shop."),
    "other": ("other.", "other.", "other."),
}
OPERATIONS = (("CREATE", "DELETE"), ("WRITE",), ("READ",))
#: Requests to RabbitMQ's management API, whose result is exported.
DEFINITIONS: list[tuple[str, dict[str, object]]] = [
    ("vhosts/prod", {}),
    ("permissions/prod/guest", {"configure": ".*", "write": ".*", "read": ".*"}),
    ("policies/prod/capped", {"pattern": "^capped", "definition": {"max-length": 2, "dead-letter-exchange": "rest"}}),
    ("exchanges/prod/events", {"type": "topic", "durable": True, "arguments": {"alternate-exchange": "rest"}}),
    ("exchanges/prod/rest", {"type": "fanout", "durable": True}),
    ("exchanges/prod/Shop%3AOrder", {"type": "headers", "durable": True, "internal": True}),
    ("queues/prod/orders", {"durable": True, "arguments": {"x-queue-type": "quorum", "x-delivery-limit": 5}}),
    ("queues/prod/urgent", {"durable": True, "arguments": {"x-max-priority": 3, "x-message-ttl": 900_000}}),
    ("queues/prod/capped", {"durable": True}),
    ("queues/prod/rest", {"durable": True}),
    ("queues/%2F/orders", {"durable": True}),
    ("bindings/prod/e/events/q/orders", {"routing_key": "order.*"}),
    ("bindings/prod/e/events/q/capped", {"routing_key": "log.#"}),
    ("bindings/prod/e/events/e/Shop%3AOrder", {"routing_key": "order.#"}),
    ("bindings/prod/e/Shop%3AOrder/q/urgent", {"arguments": {"x-match": "any", "vip": True, "tier": 1}}),
    ("bindings/prod/e/rest/q/rest", {}),
    ("bindings/%2F/e/amq.direct/q/orders", {"routing_key": "order.new"}),
]


@contextlib.contextmanager
def managed_rabbitmq(
    directory: pathlib.Path, settings: dict[str, object]
) -> Iterator[tuple[int, Callable[..., bytes]]]:
    """Yields the AMQP port, and a function that calls the management API."""
    port = nodes.free_port()

    def api(path: str, body: object = None) -> bytes:
        method = "GET" if body is None else "POST" if path.startswith("bindings") else "PUT"
        headers = {"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q=", "Content-Type": "application/json"}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://127.0.0.1:{port}/api/{path}", data, headers, method=method)
        return bytes(HTTP.open(request, timeout=TIMEOUT_SECONDS).read())

    settings = {"management.tcp.ip": "127.0.0.1", "management.tcp.port": port, **settings}
    with amqp_servers.rabbitmq(directory, settings=settings, plugins="rabbitmq_management") as (server,):
        until("the management API listens", lambda: amqp_servers.is_listening(port))
        yield server.amqp_port, api


def connect(port: int, user: str = "guest", password: str = "guest", vhost: str = "/", **options: Any) -> Any:
    timeouts = {"socket_timeout": TIMEOUT_SECONDS, "stack_timeout": TIMEOUT_SECONDS}
    login = pika.PlainCredentials(user, password)
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port, vhost, login, **timeouts, **options))


def outcome(connection: Any, action: Callable[[Any], object]) -> str:
    try:
        with connection.channel() as channel:
            channel.confirm_delivery()
            action(channel)
    except (ChannelClosedByBroker, ConnectionClosedByBroker) as closed:
        # Otherwise pika raises it again while a later action waits.
        if connection.is_open:
            with contextlib.suppress(ChannelClosedByBroker):
                connection.process_data_events(0)
        return str(closed.reply_code)
    return "ok"


def drained(channel: Any, queue: str, count: int) -> list[str]:
    """Waits for so many messages, and returns all that are there."""
    deadline = time.monotonic() + TIMEOUT_SECONDS / 6
    bodies: list[str] = []
    while (body := channel.basic_get(queue, auto_ack=True)[2]) or (len(bodies) < count and time.monotonic() < deadline):
        bodies += [body.decode()] if body else []
    return bodies


def use_definitions(port: int) -> Iterator[str]:
    with connect(port, vhost="prod") as connection, connect(port) as default:
        channel = connection.channel()
        channel.confirm_delivery()
        messages = [("order.new", {}), ("order.new", {"vip": True}), ("order.a.b", {"tier": 1}), ("invoice", {})]
        for number, (key, headers) in enumerate(messages + [("log", {})] * 3):
            channel.basic_publish("events", key, f"m{number}", pika.BasicProperties(headers=headers, priority=number))
        for queue, count in {"orders": 2, "urgent": 2, "rest": 2, "capped": 2}.items():
            yield f"{queue}: {drained(channel, queue, count)}"
        channel.queue_declare("capped-later", durable=True)
        for body in "abc":
            channel.basic_publish("", "capped-later", body)
        yield f"a policy for a later queue: {drained(channel, 'rest', 1)}"
        quorum = {"x-queue-type": "quorum", "x-delivery-limit": 5}
        priority = {"x-max-priority": 3, "x-message-ttl": 900_000}
        actions: dict[str, Callable[[Any], object]] = {
            "the same quorum queue": lambda it: it.queue_declare("orders", durable=True, arguments=quorum),
            "the same classic queue": lambda it: it.queue_declare("urgent", durable=True, arguments=priority),
            "the same queue under a policy": lambda it: it.queue_declare("capped", durable=True),
            "other arguments": lambda it: it.queue_declare("urgent", durable=True),
            "the same exchange": lambda it: it.exchange_declare("rest", "fanout", durable=True),
            "an internal exchange": lambda it: it.basic_publish("Shop:Order", "", ""),
        }
        yield from (f"{name}: {outcome(connection, action)}" for name, action in actions.items())
        channel = default.channel()
        channel.basic_publish("amq.direct", "order.new", "own")
        yield f"the other virtual host's queue: {drained(channel, 'orders', 1)}"
        yield f"the other virtual host's exchange: {outcome(default, lambda it: it.basic_publish('events', '', ''))}"


def definitions_on_rabbitmq(directory: pathlib.Path) -> tuple[list[str], bytes]:
    """Also returns the exported file."""
    with managed_rabbitmq(directory, {}) as (port, api):
        for path, body in DEFINITIONS:
            api(path, body)
        exported = api("definitions")
        return list(use_definitions(port)), exported


def definitions_on_ottla(directory: pathlib.Path, exported: bytes, count: int) -> list[str]:
    file = directory / "definitions.json"
    file.write_bytes(exported)
    with amqp_servers.ottla(directory, count, {"amqp.definitions.file": file}) as cluster:
        return list(use_definitions(cluster[-1].amqp_port))


def use_permissions(port: int, authority: pathlib.Path) -> Iterator[str]:
    tls = pika.SSLOptions(ssl.create_default_context(cafile=authority), "127.0.0.1")
    logins = {
        "right password": ("owner", "owner-secret", "/", tls),
        "wrong password": ("owner", "guess", "/", tls),
        "empty password": ("owner", "", "/", tls),
        "unknown user": ("nobody", "guess", "/", tls),
        "unknown virtual host": ("owner", "owner-secret", "missing", tls),
        "without TLS": ("owner", "owner-secret", "/", None),
    }
    for name, (user, password, vhost, options) in logins.items():
        try:
            connect(port, user, password, vhost, ssl_options=options).close()
            yield f"{name}: ok"
        except AMQPConnectionError as error:
            yield f"{name}: refused {[code for code in (403, 530) if f'({code})' in repr(error)]}"
    actions: dict[str, Callable[[Any], object]] = {
        "declare a queue": lambda it: it.queue_declare("shop.new", durable=True),
        "declare an exclusive queue": lambda it: it.queue_declare("shop.mine", exclusive=True),
        "declare an exchange": lambda it: it.exchange_declare("shop.new"),
        "dead-letter elsewhere": lambda it: it.queue_declare("shop.d", arguments={"x-dead-letter-exchange": "other.x"}),
        "bind": lambda it: it.queue_bind("shop.q", "shop.x", "more"),
        "bind its own queue": lambda it: (it.queue_declare("other.q"), it.queue_bind("other.q", "shop.x")),
        "publish": lambda it: it.basic_publish("shop.x", "key", "text", mandatory=True),
        "publish to the default exchange": lambda it: it.basic_publish("", "shop.q", "text"),
        "publish as the writer": lambda it: it.basic_publish("shop.x", "", "", pika.BasicProperties(user_id="writer")),
        "get": lambda it: it.basic_get("shop.q"),
        "consume": lambda it: next(it.consume("shop.q", inactivity_timeout=TIMEOUT_SECONDS))[0].delivery_tag,
        "purge": lambda it: it.queue_purge("shop.q"),
        "unbind": lambda it: it.queue_unbind("shop.q", "shop.x", "key"),
        "delete a queue": lambda it: it.queue_delete("shop.q"),
        "delete an exchange": lambda it: it.exchange_delete("shop.x"),
    }
    with connect(port, "owner", "owner-secret", ssl_options=tls) as owner:
        channel = owner.channel()
        channel.confirm_delivery()
        for user in PERMISSIONS:
            channel.exchange_declare("shop.x")
            channel.queue_declare("shop.q", durable=True)
            channel.queue_bind("shop.q", "shop.x", "key")
            channel.basic_publish("shop.x", "key", "text")
            with connect(port, user, f"{user}-secret", ssl_options=tls) as connection:
                yield from (f"{user}, {name}: {outcome(connection, action)}" for name, action in actions.items())


def certificate(directory: pathlib.Path) -> tuple[pathlib.Path, pathlib.Path]:
    """The authority's certificate, and the node's with its key."""
    authority = Authority(directory / "certificates")
    return authority.certificate, authority.sign("node")


def security_on_rabbitmq(directory: pathlib.Path) -> list[str]:
    (authority, own), port = certificate(directory), nodes.free_port()
    settings = {"listeners.ssl.1": f"127.0.0.1:{port}", "ssl_options.certfile": own, "ssl_options.keyfile": own}
    with managed_rabbitmq(directory, {**settings, "ssl_options.verify": "verify_none"}) as (_, api):
        for user, prefixes in PERMISSIONS.items():
            api(f"users/{user}", {"password": f"{user}-secret", "tags": ""})
            patterns = [f"^{prefix}" if prefix else "^$" for prefix in prefixes]
            api(f"permissions/%2F/{user}", dict(zip(("configure", "write", "read"), patterns, strict=True)))
        return list(use_permissions(port, authority))


def secure_node(directory: pathlib.Path, own: pathlib.Path) -> amqp_servers.Ottla:
    node = amqp_servers.Ottla(directory / "node", {})
    logins = 'org.apache.kafka.common.security.plain.PlainLoginModule required username=node password="node-secret"'
    for listener in ("sasl_plaintext", "controller"):
        node.settings[f"listener.name.{listener}.plain.sasl.jaas.config"] = f'{logins} user_node="node-secret";'
    node.settings |= {
        "amqp.listeners": f"amqps://127.0.0.1:{node.amqp_port}",
        "listeners": f"SASL_PLAINTEXT://{node.bootstrap},CONTROLLER://127.0.0.1:{node.controller_port}",
        "listener.security.protocol.map": "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "inter.broker.listener.name": "SASL_PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "sasl.mechanism.controller.protocol": "PLAIN",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:node",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": own,
    }
    return node


def security_on_ottla(directory: pathlib.Path) -> list[str]:
    authority, own = certificate(directory)
    node = secure_node(directory, own)
    login = {"sasl.mechanism": "PLAIN", "sasl.username": "node", "sasl.password": "node-secret"}
    login |= {"bootstrap.servers": node.bootstrap, "security.protocol": "SASL_PLAINTEXT"}
    with amqp_servers.running(node):
        client = admin.AdminClient(login)
        scram = admin.ScramCredentialInfo(admin.ScramMechanism.SCRAM_SHA_512, 4096)
        users = [admin.UserScramCredentialUpsertion(user, scram, f"{user}-secret".encode()) for user in PERMISSIONS]
        topic, prefixed = admin.ResourceType.TOPIC, admin.ResourcePatternType.PREFIXED
        acls = [
            admin.AclBinding(topic, f"amqp.{prefix}", prefixed, f"User:{user}", "*", operation, "ALLOW")
            for user, prefixes in PERMISSIONS.items()
            for prefix, operations in zip(prefixes, OPERATIONS, strict=True)
            for operation in operations
            if prefix
        ]
        group = admin.ResourceType.GROUP
        acls += [
            admin.AclBinding(group, f"amqp.{prefix}", prefixed, f"User:{user}", "*", "READ", "ALLOW")
            for user, (_, _, prefix) in PERMISSIONS.items()
            if prefix
        ]
        for done in (*client.alter_user_scram_credentials(users).values(), *client.create_acls(acls).values()):
            done.result(TIMEOUT_SECONDS)
        facts = list(use_permissions(node.amqp_port, authority))
        tls = pika.SSLOptions(ssl.create_default_context(cafile=authority), "127.0.0.1")
        connection = connect(node.amqp_port, "other", "other-secret", ssl_options=tls)
        changed = admin.UserScramCredentialUpsertion("other", scram, b"changed")
        client.alter_user_scram_credentials([changed])["other"].result(TIMEOUT_SECONDS)
        del client
        began = time.monotonic()
        assert outcome(connection, lambda _: connection.sleep(60)) == "320", "a changed password left a connection open"
        print(f"a changed password closed its connection after {time.monotonic() - began:.0f} s")
        return facts
