"""Runs the tests of ottla-client (crates/client/tests/client/facade.rs) against Apache Kafka.

Once with transactions of KIP-890, and once with the protocol before it, over TLS with SASL.
`--tests PATH` names a prebuilt test binary.
"""

import argparse
import os
import pathlib
import subprocess
import sys

from harness import nodes

SETTINGS = {
    "offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1,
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


def passes(tests: list[str], is_old: bool) -> bool:
    folder = nodes.fresh(nodes.CACHE / "run" / "rust-client")
    folder.mkdir(parents=True)
    node = nodes.Apache(folder, dict(SETTINGS))
    properties = secure_listener(folder, node) if is_old else {"bootstrap.servers": node.bootstrap}
    node.start()
    try:
        node.wait_ready(180)
        if is_old:
            subprocess.run(nodes.java("org.apache.kafka.tools.FeatureCommand", "--bootstrap-server", node.bootstrap,
                                      "downgrade", "--feature", "transaction.version=1"), check=True)
        lines = "\n".join(f"{name}={value}" for name, value in properties.items())
        return subprocess.run(tests, env={**os.environ, "OTTLA_TEST_CLIENT": lines}, cwd=nodes.ROOT).returncode == 0
    finally:
        node.stop(kill=True)


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("--tests")
    binary = arguments.parse_args().tests
    tests = [binary] if binary else ["cargo", "test", "--package", "ottla-client", "--test", "client", "--"]
    results = [passes([*tests, "facade::"], is_old) for is_old in (False, True)]
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
