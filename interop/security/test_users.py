"""`ottla user` creates, lists and deletes users on Apache Kafka as it does on Ottla."""

from contextlib import ExitStack
from pathlib import Path

import pytest
import users

from harness.eventually import eventually
from harness.local_cluster import LocalCluster, error_of, ottla, retry, start
from harness.nodes import Apache, Ottla, free_port
from harness.tenant_proxy import AUTHORIZER, PLAIN


@pytest.mark.requires("Apache Kafka", "openssl")
def test_same_output_on_both_brokers(directory: Path) -> None:
    ours = users.play(Ottla, directory / "ottla")
    assert {"ann makes team.orders: True", "ann makes others.orders: False", "ann is gone: True"} <= set(ours), ours
    assert ours == users.play(Apache, directory / "apache")


@pytest.mark.requires("Apache Kafka")
def test_an_apache_kafka_broker_keeps_the_id_of_a_user(directory: Path) -> None:
    cluster = LocalCluster(Ottla, directory, 1, {})
    apache = cluster.add_broker(Apache, {"listeners": "PLAINTEXT://127.0.0.1:{port}"})

    def configs(words: str) -> str:
        return ottla("kafka-configs", "--bootstrap-server", apache.bootstrap, *words.split())

    def has_id() -> bool:
        return "user.id.ann" in configs(f"--describe --entity-type brokers --entity-name {apache.id} --all")

    with cluster:
        configs("--alter --entity-type users --entity-name ann --add-config SCRAM-SHA-512=[password=secret]")
        eventually("the broker has the ID", has_id, True, 30)
        configs("--alter --entity-type users --entity-name ann --delete-config SCRAM-SHA-512")
        eventually("the ID goes with the user", has_id, False, 30)


@pytest.mark.requires("Apache Kafka")
def test_a_disabled_user_stays_locked_out_under_apache_kafka(directory: Path, stack: ExitStack) -> None:
    node, login = Ottla(directory / "node"), f"127.0.0.1:{free_port()}"
    node.settings = AUTHORIZER | {
        "listeners": f"PLAINTEXT://{node.bootstrap},CONTROLLER://127.0.0.1:{node.controller_port},LOGIN://{login}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.login.plain.sasl.jaas.config": f"{PLAIN} user_leaves=pw user_stays=pw;",
    }

    def create_topic(user: str) -> str:
        file = directory / f"{user}.properties"
        jaas = f"{PLAIN} username={user} password=pw;"
        file.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={jaas}\n")
        return ottla("kafka-topics", "--bootstrap-server", login, "--command-config", file, "--create", "--topic", user)

    def has_denials() -> bool:
        return any(b"ottla.du" in it.read_bytes() for it in node.folder.glob("data/__cluster_metadata-0/*.log"))

    start(stack, node)
    acls = ["kafka-acls", "--bootstrap-server", node.bootstrap]
    ottla(*acls, "--add", "--allow-principal", "User:*", "--topic", "*")
    ottla("user", "disable", "leaves", "--execute", "--server", node.bootstrap)
    retry("the controller has stored the DENY ACLs", has_denials)
    assert "User:leaves" not in ottla(*acls, "--list")
    node.stop()
    apache = Apache(node.folder, node.settings)
    apache.port, apache.controller_port = node.port, node.controller_port
    start(stack, apache)
    create_topic("stays")
    assert "uthorization failed" in error_of(lambda: create_topic("leaves"))
    assert "User:leaves" in ottla(*acls, "--list")


@pytest.mark.requires("Apache Kafka")
def test_what_an_apache_kafka_broker_would_ignore_is_rejected(directory: Path) -> None:
    cluster = LocalCluster(Ottla, directory, 1, dict(AUTHORIZER))
    apache = cluster.add_broker(Apache, AUTHORIZER | {"listeners": "PLAINTEXT://127.0.0.1:{port}"})
    deny = ["kafka-acls", "--bootstrap-server", apache.bootstrap, "--add", "--topic", "pay", "--deny-principal"]
    with cluster:
        assert "runs Apache Kafka" in error_of(lambda: ottla(*deny, "Group:interns"))
        assert "prefixed pattern" in error_of(lambda: ottla(*deny, "User:ann", "--topic", "shop*"))
        ottla(*deny, "User:ann")
        disable = ["user", "disable", "ann", "--execute", "--server", apache.bootstrap]
        assert "runs Apache Kafka" in error_of(lambda: ottla(*disable))
