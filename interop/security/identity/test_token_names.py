"""A token does not pass for an LDAP user or group of the same name."""

import re
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest
from identity_cluster import Cluster, Settings, check, create, ldap_settings, log_in
from provider import Provider
from slapd import SUFFIX, Slapd, group, start_slapd, user

from harness.certificates import Authority
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.nodes import Ottla
from harness.servers import started

pytestmark = pytest.mark.requires("apt-get", "dpkg-deb", "node", "npm", "openssl")


@pytest.fixture
def provider(stack: ExitStack, directory: Path) -> Provider:
    return started(stack, Provider(directory / "provider", Authority(directory / "certificates")))


@pytest.fixture
def slapd(stack: ExitStack, directory: Path, provider: Provider) -> Slapd:
    return start_slapd(stack, directory, provider.authority)


@pytest.fixture
def settings(slapd: Slapd, provider: Provider) -> Settings:
    mechanisms = {"sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER,SCRAM-SHA-512"}
    return {**ldap_settings(slapd), **provider.broker_settings(), **mechanisms}


def test_a_group_of_super_users(
    stack: ExitStack, directory: Path, slapd: Slapd, provider: Provider, settings: Settings
) -> None:
    slapd.modify(f"dn: cn=sales,ou=groups,{SUFFIX}\nchangetype: delete\n")
    cluster = Cluster(directory, [settings | {"principal.shared.names": "token:*"}] * 2)
    for node in cluster.nodes:
        node.settings["super.users"] = "User:ANONYMOUS;Group:billing;Group:sales"
    cluster.start(stack)

    def creates(client: str) -> str:
        return create(cluster.client(provider.login(client)), client)

    check("a group that LDAP does not have", creates("app.sales"), "created")
    check("a group of LDAP", creates("app.billing"), "TOPIC_AUTHORIZATION_FAILED")
    for broker in cluster.brokers:
        broker.stop()
        broker.settings["principal.shared.names"] = "token:Group:billing"
        broker.start().wait_ready()
    check("a shared group", creates("app.billing"), "created")


def test_users_that_are_not_loaded(
    stack: ExitStack, directory: Path, slapd: Slapd, provider: Provider, settings: Settings
) -> None:
    slapd.modify(user("app", "app.sales"))
    cluster = Cluster(directory, [settings | {"ldap.search.mode": "NONE"}]).start(stack)

    def logins() -> list[str]:
        return [log_in(cluster.client(provider.login(client))) for client in ("app.sales", "app.billing")]

    check("only the name that LDAP lacks", logins(), ["refused", "accepted"])
    slapd.stop()
    check("the same in an outage", logins(), ["refused", "accepted"])


def test_a_delegation_token_ends_when_ldap_takes_its_name(
    stack: ExitStack, directory: Path, slapd: Slapd, provider: Provider, settings: Settings
) -> None:
    cluster = Cluster(directory, [settings])
    for node in cluster.nodes:
        node.settings["delegation.token.secret.key"] = "of all nodes"
    cluster.start(stack)
    server, file = cluster.brokers[0].bootstrap, directory / "client.properties"
    (directory / "token").write_text(provider.token("app.billing"))
    file.write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n"
        f"sasl.oauthbearer.token.endpoint.url=file://{directory}/token\n"
        "sasl.login.callback.handler.class="
        "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler\n"
        "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;\n"
    )
    words = ["--bootstrap-server", server, "--command-config", str(file), "--create", "--max-life-time-period", "-1"]
    [(name, secret)] = re.findall(r"(\S+) +(\S+==) ", ottla("kafka-delegation-tokens", *words))
    file.write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n"
        "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required "
        f'username="{name}" password="{secret}" tokenauth=true;\n'
    )

    def whoami() -> str:
        command = [Ottla.binary(), "whoami", "--server", server, "--config", str(file)]
        return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False).stdout

    eventually("the token logs in", lambda: "delegation-token" in whoami(), True)
    slapd.modify(user("app", "app.billing"), group("admins", "app"))
    eventually("the token is rejected", lambda: "is an LDAP user" in whoami(), True, 20)
