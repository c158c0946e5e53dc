"""The tests of ottla-client (crates/client/client/tests/client/facade) pass against Apache Kafka.

OTTLA_CLIENT_TESTS may name a build of crates/client/client/tests/client.
"""

import os
import pathlib
import subprocess
from contextlib import ExitStack

import pytest

from harness import builds, nodes
from harness.local_cluster import start
from harness.servers import output

pytestmark = [pytest.mark.requires("Apache Kafka"), pytest.mark.timeout(2400)]

SETTINGS = {
    "offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1,
    "share.coordinator.state.topic.num.partitions": 1, "share.coordinator.state.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1,
    "group.consumer.min.heartbeat.interval.ms": 100, "group.consumer.heartbeat.interval.ms": 100,
}
LOGIN = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="test" password="secret"'


def secure_listener(folder: pathlib.Path, node: nodes.Node) -> dict[str, str]:
    """Adds a listener with TLS and SASL to a node, and returns the properties of its clients."""
    key, certificate, port = folder / "key.pem", folder / "certificate.pem", nodes.free_port()
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "1", "-subj", "/CN=broker",
                    "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE",
                    "-keyout", key, "-out", certificate], check=True, capture_output=True)
    (folder / "keystore.pem").write_text(key.read_text() + certificate.read_text())
    node.settings |= {
        "listeners": f"PLAINTEXT://{node.bootstrap},CONTROLLER://127.0.0.1:{node.controller_port},"
                     f"SASL_SSL://127.0.0.1:{port}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL",
        "ssl.keystore.type": "PEM", "ssl.keystore.location": folder / "keystore.pem",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.sasl_ssl.plain.sasl.jaas.config": f'{LOGIN} user_test="secret";',
    }
    return {"bootstrap.servers": f"127.0.0.1:{port}", "security.protocol": "SASL_SSL", "sasl.mechanism": "PLAIN",
            "sasl.jaas.config": f"{LOGIN};", "ssl.truststore.location": str(certificate)}


def run_tests(properties: dict[str, str]) -> None:
    tests = builds.client_tests()
    lines = "\n".join(f"{name}={value}" for name, value in properties.items())
    assert b": test" in subprocess.check_output([*tests, "facade::", "--list"], cwd=nodes.ROOT)
    subprocess.run([*tests, "facade::"], env={**os.environ, "OTTLA_TEST_CLIENT": lines}, cwd=nodes.ROOT, check=True)


def test_transactions_v2(directory: pathlib.Path, stack: ExitStack) -> None:
    node = start(stack, nodes.Apache(directory, SETTINGS))
    run_tests({"bootstrap.servers": node.bootstrap})


@pytest.mark.requires("openssl")
def test_transactions_v1_over_tls_with_sasl(directory: pathlib.Path, stack: ExitStack) -> None:
    node = nodes.Apache(directory, dict(SETTINGS))
    properties = secure_listener(directory, node)
    start(stack, node)
    downgrade = ("--bootstrap-server", node.bootstrap, "downgrade", "--feature", "transaction.version=1")
    output(*nodes.java("org.apache.kafka.tools.FeatureCommand", *downgrade))
    run_tests(properties)
