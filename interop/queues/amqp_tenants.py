"""pika works inside a tenant, while another tenant uses the same names. Returns facts."""

import contextlib
import pathlib
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import amqp_servers
import confluent_kafka
from amqp_servers import CLIENTS, Ottla
from amqp_setup import connect
from pika.exceptions import AMQPConnectionError

from harness import nodes
from harness.local_cluster import LocalCluster
from harness.waiting import TIMEOUT_SECONDS

TENANTS = ("acme-corp", "globex")
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}


@contextlib.contextmanager
def with_tenants(directory: pathlib.Path, count: int) -> Iterator[list[Ottla]]:
    """Nodes on which the administrators of the tenants log in at `login.port`."""
    cluster = LocalCluster(Ottla, directory, count, AUTHORIZER)
    users = "".join(f' "user_{tenant}/admin"=pw' for tenant in TENANTS)
    for node in cluster.nodes:
        port = nodes.free_port()
        listeners = f"PLAINTEXT://{node.bootstrap},CONTROLLER://127.0.0.1:{node.controller_port},LOGIN://127.0.0.1:{port}"
        node.settings |= {
            "login.port": port,
            "listeners": listeners, "advertised.listeners": listeners, "authentication.method": "BASIC",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT",
            "sasl.enabled.mechanisms": "PLAIN", "listener.name.login.plain.sasl.jaas.config": f"{PLAIN}{users};",
            **{f"{topic}.replication.factor": count for topic in ("offsets.topic", "share.coordinator.state.topic")},
        }
    with amqp_servers.running(*cluster.nodes):
        for tenant in TENANTS:
            cluster.ottla("tenant", "create", tenant)
        yield cluster.nodes


def scenario(cluster: list[Ottla], tenant: str) -> list[str]:
    urls = [f"amqp://{tenant}%2Fadmin:pw@127.0.0.1:{node.amqp_port}" for node in (cluster[0], cluster[-1])]
    command = [sys.executable, str(CLIENTS / "with_pika.py"), *urls]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=900, check=False)
    return [*done.stdout.replace(f"vhost 'tenant:{tenant}'", "vhost '/'").splitlines(), f"exit code: {done.returncode}"]


def check_kafka_clients(node: Ottla) -> None:
    """Each tenant's Kafka clients write to its own queue, and see no other's."""
    for tenant, other in (TENANTS, TENANTS[::-1]):
        with connect(node.amqp_port, f"{tenant}/admin", "pw") as connection:
            channel = connection.channel()
            assert channel.queue_declare("shared", durable=True).method.message_count == 0
            producer = confluent_kafka.Producer({
                "bootstrap.servers": f"127.0.0.1:{node.settings['login.port']}", "security.protocol": "SASL_PLAINTEXT",
                "sasl.mechanism": "PLAIN", "sasl.username": f"{tenant}/admin", "sasl.password": "pw",
            })
            topics = producer.list_topics(timeout=TIMEOUT_SECONDS).topics
            assert "amqp.shared" in topics and all(name.startswith(("amqp.", "dlq.amqp")) for name in topics), topics
            for _ in range(2):
                producer.produce("amqp.shared", tenant.encode())
            assert producer.flush(TIMEOUT_SECONDS) == 0
            del producer
            assert channel.basic_get("shared", auto_ack=True)[2] == tenant.encode()
        for vhost in (other, f"tenant:{other}"):
            try:
                connect(node.amqp_port, f"{tenant}/admin", "pw", vhost)
            except AMQPConnectionError as error:
                assert "(530)" in repr(error), error
            else:
                raise AssertionError(f"{tenant} has opened {vhost}")


def facts(directory: pathlib.Path, count: int) -> list[list[str]]:
    """What the scenario `pika` prints in each tenant."""
    with with_tenants(directory, count) as cluster, ThreadPoolExecutor() as pool:
        check_kafka_clients(cluster[0])
        return list(pool.map(lambda tenant: scenario(cluster, tenant), TENANTS))
