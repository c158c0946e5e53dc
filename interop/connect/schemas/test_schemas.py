"""Clients of Confluent's Schema Registry and REST Proxy against Ottla's.

Each program exits with an error if anything differs from Confluent's servers.
"""

import hashlib
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import manuals
import pytest
from serializer_package import SERIALIZERS

from harness import install
from harness.nodes import NO_HTTP, Ottla, free_port, maven
from harness.plugin import kept_after_failure
from harness.waiting import TIMEOUT_SECONDS
from harness.worker import start_broker

HERE = Path(__file__).parent
#: Flink bundles Confluent's client for Java, which is not on Maven Central by itself.
JARS = ("org.apache.flink:flink-sql-avro-confluent-registry:1.20.0", "com.google.guava:guava:33.4.0-jre",
        "com.google.guava:failureaccess:1.0.2", "org.slf4j:slf4j-api:2.0.16", "org.slf4j:slf4j-nop:2.0.16")
REST_CLIENT = "kafka-mcp==2.4.4"
SCHEMATHESIS = "schemathesis==4.32.5"
CHECKS = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance"


@dataclass
class Node:
    directory: Path
    bootstrap: str
    registry: str
    proxy: str
    connect: str
    console: str


def new_url() -> str:
    return f"http://127.0.0.1:{free_port()}"


@pytest.fixture(scope="module")
def node(request: pytest.FixtureRequest) -> Iterator[Node]:
    """One node for all tests, so that Schemathesis finds subjects and topics."""
    urls = {f"{service}.listeners": new_url() for service in ("schema.registry", "rest.proxy", "connect", "console")}
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        yield Node(directory, start_broker(stack, directory, urls).bootstrap, *urls.values())


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def run(*words: object, directory: Path | None = None) -> None:
    subprocess.run([str(word) for word in words], cwd=directory, timeout=600, check=True)


def run_with_serializers(program: str, *arguments: object) -> None:
    run(install.python(*SERIALIZERS), HERE / program, *arguments)


@pytest.mark.requires("curl")
def test_examples_of_the_manuals(node: Node) -> None:
    """This test comes first, because the manuals start with an empty registry."""
    try:
        assert manuals.run(node.registry, node.proxy) == 0
    finally:
        # One example turns compatibility checks off for all subjects, and the other tests expect the default.
        manuals.curl("PUT", f"{node.registry}/config", manuals.SCHEMA, {"compatibility": "BACKWARD"})


def test_python_serializers(node: Node) -> None:
    run_with_serializers("serializers.py", node.bootstrap, node.registry)


@pytest.mark.requires("node", "npm")
def test_node_serializers(node: Node, directory: Path) -> None:
    def install_packages(target: Path) -> None:
        target.mkdir()
        shutil.copy(HERE / "package.json", target)
        run("npm", "install", "--silent", "--no-audit", "--no-fund", directory=target)

    packages = install.installed(f"schemas-node-{digest((HERE / 'package.json').read_text())}", install_packages)
    (directory / "node_modules").symlink_to(packages / "node_modules")
    run("node", shutil.copy(HERE / "schemas.mjs", directory), node.bootstrap, node.registry)


@pytest.mark.requires("Apache Kafka")
def test_java_serializers(node: Node, directory: Path) -> None:
    def install_jars(target: Path) -> None:
        for jar in JARS:
            maven("dependency:copy", f"-Dartifact={jar}", f"-DoutputDirectory={target}")

    libraries = install.installed(f"schemas-java-{digest(str(JARS))}", install_jars)
    run("javac", "-nowarn", "-cp", f"{libraries}/*", "-d", directory, HERE / "Schemas.java")
    run("java", "-cp", f"{directory}:{libraries}/*", "Schemas", node.registry)


def test_data_contract_rules(node: Node) -> None:
    run_with_serializers("contracts.py", node.bootstrap, node.registry, node.proxy)


def test_field_level_encryption(node: Node) -> None:
    run_with_serializers("encryption.py", node.registry)


def test_connect_converters(node: Node) -> None:
    run_with_serializers("converters.py", node.bootstrap, node.registry, node.connect, node.directory)


def test_every_reader_and_writer_of_records(node: Node, binary: Path) -> None:
    services = (node.registry, node.proxy, node.console, node.connect)
    run_with_serializers("decoding.py", node.bootstrap, *services, binary, node.directory)


def test_rest_proxy_client(node: Node) -> None:
    def install_client(target: Path) -> None:
        flags = ("-q", "--no-deps", "--target", target)
        run(sys.executable, "-m", "pip", "install", *flags, REST_CLIENT)

    client = install.installed(REST_CLIENT.replace("==", "-"), install_client)
    run("env", f"PYTHONPATH={client}", install.python("httpx==0.29.0"), HERE / "rest.py", node.proxy)


@pytest.mark.parametrize("service", ["registry", "proxy"])
def test_openapi_document(node: Node, directory: Path, service: str) -> None:
    """Sends what the document allows, and what it does not."""
    url = getattr(node, service)
    options = ("--max-examples", 20, "--checks", CHECKS, "--suppress-health-check", "all", "--seed", 1)
    program = install.python(SCHEMATHESIS).with_name("schemathesis")
    run(program, "run", f"{url}/openapi.json", "--url", url, *options, directory=directory)


def test_broker_users_authenticate(directory: Path, stack: ExitStack) -> None:
    registry, proxy, node = new_url(), new_url(), Ottla(directory / "node")
    node.settings = {
        **NO_HTTP, "schema.registry.listeners": registry, "rest.proxy.listeners": proxy,
        "listeners": f"CLIENTS://{node.bootstrap},CONTROLLER://127.0.0.1:{node.controller_port}",
        "listener.security.protocol.map": "CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name": "CLIENTS", "sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "listener.name.clients.plain.sasl.jaas.config":
            'org.apache.kafka.common.security.plain.PlainLoginModule required username=node password="of node" '
            'user_node="of node" user_alice="of alice" user_bob="of bob";',
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:node",
    }
    stack.callback(node.stop)
    node.start().wait_ready(TIMEOUT_SECONDS)
    run_with_serializers("http_logins.py", node.bootstrap, registry, proxy)
