"""Delegation tokens with Java clients from before and after version 3 of their APIs, and what revokes them."""

from contextlib import ExitStack
from pathlib import Path

import pytest

from harness import install, jars
from harness.eventually import eventually
from harness.local_cluster import ottla, start
from harness.nodes import Ottla, free_port
from harness.tenant_proxy import AUTHORIZER
from harness.servers import output

PROGRAM = Path(__file__).parent / "login_clients" / "DelegationTokens.java"


@pytest.mark.requires("java", "mvn", "micromamba")
@pytest.mark.parametrize(
    ("version", "way"), [("3.2.3", "owner"), ("3.9.1", "root"), ("3.9.1", "password"), ("3.9.1", "delete")]
)
def test_a_token_is_revoked(directory: Path, stack: ExitStack, version: str, way: str) -> None:
    libraries = jars.of_project("kafka-clients", jars.project_of(f"org.apache.kafka:kafka-clients:{version}"))
    node, server = Ottla(directory), f"127.0.0.1:{free_port()}"
    listeners = f"PLAINTEXT://{node.bootstrap},SASL_PLAINTEXT://{server},CONTROLLER://127.0.0.1:{node.controller_port}"
    node.settings = {
        **AUTHORIZER,
        "super.users": "User:ANONYMOUS;User:root",
        "listeners": listeners,
        "advertised.listeners": listeners,
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms": "SCRAM-SHA-512",
        "delegation.token.secret.key": "of all nodes",
    }
    start(stack, node)
    for name in ("root", "owner"):
        change = f"--alter --entity-type users --entity-name {name} --add-config SCRAM-SHA-512=[password=secret]"
        ottla("kafka-configs", "--bootstrap-server", node.bootstrap, *change.split())

    # Client 3.2 calls `Subject.getSubject`, which later Javas do not support.
    java = install.conda("openjdk=17") / "bin" / "java" if version == "3.2.3" else "java"

    def tokens(user: str, action: str) -> str:
        return output(java, "-XX:TieredStopAtLevel=1", "-cp", f"{libraries}/*", PROGRAM, server, user, action)

    tokens("owner", "create")
    eventually("the token is listed", lambda: tokens("root", "count"), "1")
    if way in ("owner", "root"):
        tokens(way, "expire")
    else:
        ottla("user", way, "owner", "--server", node.bootstrap)
    eventually("the token is gone", lambda: tokens("root", "count"), "0", 20)
