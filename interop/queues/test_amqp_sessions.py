"""The consumed AMQP queues of a node share one connection to each leader.

The test of mixed versions builds release 4bb95915, unless the variable OTTLA_PREVIOUS names it.
"""

import contextlib
import os
import pathlib
import signal
import ssl
from typing import Any

import amqp_servers
import pika
import pytest
from amqp_setup import certificate, connect, secure_node
from confluent_kafka import admin
from pika.exceptions import ChannelClosedByBroker, ConnectionClosedByBroker

from harness import builds
from harness.local_cluster import LocalCluster
from harness.waiting import TIMEOUT_SECONDS, until

LIMIT = "group.share.max.share.sessions"


class Consumers:
    """One consumer on each of several queues."""

    def __init__(self, server: amqp_servers.Server, count: int, **login: Any) -> None:
        self.connection = connect(server.amqp_port, heartbeat=0, **login)
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()
        self.queues = [f"q{number}" for number in range(count)]
        self.received: set[tuple[str, bytes]] = set()
        for queue in self.queues:
            self.channel.queue_declare(queue, durable=True)
            self.channel.basic_consume(queue, self.receive)

    def receive(self, channel: Any, deliver: Any, _: Any, body: bytes) -> None:
        self.received.add((deliver.routing_key, body))
        channel.basic_ack(deliver.delivery_tag)

    def all_get(self, body: bytes) -> None:
        def has_all() -> bool:
            self.connection.process_data_events(0.05)
            return all((queue, body) in self.received for queue in self.queues)

        for queue in self.queues:
            self.channel.basic_publish("", queue, body)
        until(f"every queue delivers {body!r}", has_all)


def limited(sessions: int) -> dict[str, object]:
    return {LIMIT: sessions, "group.share.max.size": sessions}


def test_more_queues_than_share_sessions_deliver(tmp_path: pathlib.Path) -> None:
    with amqp_servers.ottla(tmp_path, settings=limited(20)) as (node,):
        Consumers(node, 25).all_get(b"one")


def sockets_to(node: amqp_servers.Ottla, port: int) -> int:
    """The node's established connections to a port on this machine."""
    own = set()
    for descriptor in pathlib.Path(f"/proc/{node.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            own.add(os.readlink(descriptor))
    tables = (pathlib.Path("/proc/net", name) for name in ("tcp", "tcp6"))
    rows = (line.split() for table in tables if table.exists() for line in table.read_text().splitlines()[1:])
    return sum(row[2].endswith(f":{port:04X}") and row[3] == "01" and f"socket:[{row[9]}]" in own for row in rows)


def test_a_node_needs_no_socket_to_itself(tmp_path: pathlib.Path) -> None:
    with amqp_servers.ottla(tmp_path, 3) as (node, *_):
        consumers = Consumers(node, 6)
        for body in (b"small", os.urandom(700_000)):
            consumers.all_get(body)
        assert sockets_to(node, node.port) == 0


def test_the_session_limit_is_an_error_that_names_it(tmp_path: pathlib.Path) -> None:
    with amqp_servers.ottla(tmp_path, 3, limited(1)) as cluster:
        with pytest.raises((ChannelClosedByBroker, ConnectionClosedByBroker), match=LIMIT):
            consumers = [Consumers(node, 1) for node in cluster]
            until("a consumer fails", lambda: any(it.connection.process_data_events(0.05) for it in consumers))
        assert any(LIMIT in node.log.read_text() for node in cluster)


def test_an_idle_consumer_loses_its_queue_with_its_permission(tmp_path: pathlib.Path) -> None:
    settings = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
    }
    with amqp_servers.ottla(tmp_path, settings=settings) as (node,):
        consumers = Consumers(node, 1)
        consumers.all_get(b"one")
        client = admin.AdminClient({"bootstrap.servers": node.bootstrap})
        denial = admin.AclBinding(admin.ResourceType.GROUP, "amqp.q0", "LITERAL", "User:*", "*", "READ", "DENY")
        client.create_acls([denial])[denial].result(TIMEOUT_SECONDS)
        consumers.connection.call_later(TIMEOUT_SECONDS, consumers.channel.stop_consuming)
        with pytest.raises(ChannelClosedByBroker, match="403"):
            consumers.channel.start_consuming()


def test_a_waiting_fetch_keeps_its_connection_and_its_locks(tmp_path: pathlib.Path) -> None:
    with amqp_servers.ottla(tmp_path, settings={"connections.max.idle.ms": 1000}) as (node,):
        channel = connect(node.amqp_port).channel()
        channel.queue_declare("held", durable=True, arguments={"x-queue-type": "quorum"})
        channel.basic_publish("", "held", b"one")
        deliveries = channel.consume("held", inactivity_timeout=4)
        first = next(it for it, _, _ in deliveries if it)
        assert next(deliveries) == (None, None, None)
        channel.basic_reject(first.delivery_tag)
        assert next(it for _, it, _ in deliveries if it).headers["x-delivery-count"] == 1


def test_idle_consumers_outlive_the_login_of_their_connection(tmp_path: pathlib.Path) -> None:
    authority, own = certificate(tmp_path)
    node = secure_node(tmp_path, own)
    node.settings["connections.max.reauth.ms"] = 4000
    tls = pika.SSLOptions(ssl.create_default_context(cafile=authority), "127.0.0.1")
    with amqp_servers.running(node):
        consumers = Consumers(node, 3, user="node", password="node-secret", ssl_options=tls)
        consumers.all_get(b"before")
        consumers.connection.sleep(6)
        consumers.all_get(b"after")


@pytest.mark.parametrize("failure", [signal.SIGKILL, signal.SIGSTOP, signal.SIGTERM], ids=lambda it: it.name)
def test_idle_consumers_follow_a_failover(tmp_path: pathlib.Path, failure: signal.Signals) -> None:
    with amqp_servers.ottla(tmp_path, 3) as (first, _, victim):
        consumers = Consumers(first, 12)
        consumers.all_get(b"before")
        os.kill(victim.pid, failure)
        consumers.all_get(b"during")
        if failure == signal.SIGSTOP:
            os.kill(victim.pid, signal.SIGCONT)
        else:
            victim.process.wait(TIMEOUT_SECONDS)
            victim.start().wait_ready()
        consumers.all_get(b"after")


@pytest.mark.timeout(3600)
def test_leaders_of_the_previous_release_deliver(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    replicated = {"auto.replication.factor.enable": "true", **amqp_servers.REPLICATED}
    new, *old = LocalCluster(amqp_servers.Ottla, tmp_path, 3, replicated).nodes
    previous = str(builds.previous_release())
    for node in old:
        monkeypatch.setattr(node, "binary", lambda: previous)
    with amqp_servers.running(new, *old):
        consumers = Consumers(new, 12)
        consumers.all_get(b"mixed")
        monkeypatch.undo()
        for node in old:
            node.stop()
            node.start().wait_ready()
            consumers.all_get(b"after node %d" % node.id)
