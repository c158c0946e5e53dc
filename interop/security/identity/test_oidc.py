"""Bearer tokens and single sign-on from npm's oidc-provider, on a controller and two brokers."""

import base64
import time
from contextlib import ExitStack
from pathlib import Path

import pytest
from identity_cluster import Cluster, Settings, check, create
from provider import Provider

from harness.certificates import Authority
from harness.eventually import eventually
from harness.servers import started

pytestmark = pytest.mark.requires("node", "npm", "openssl")


@pytest.fixture
def provider(stack: ExitStack, directory: Path) -> Provider:
    return started(stack, Provider(directory / "provider", Authority(directory / "certificates")))


@pytest.fixture
def cluster(stack: ExitStack, directory: Path, provider: Provider) -> Cluster:
    settings = provider.broker_settings()
    return Cluster(directory, [settings | provider.console_settings(), settings]).start(stack)


def test_tokens(cluster: Cluster, provider: Provider) -> None:
    def application(client: str) -> Settings:
        return cluster.client(provider.login(client))

    fetch = provider.token
    old, issued = fetch("app.billing"), time.monotonic()
    cluster.ottla("role", "grant", "ResourceOwner", "--to", "Group:billing", "--prefix", "billing.")
    check(
        "a token's group creates a topic through the controller",
        create(application("app.billing"), "billing.by-token"),
        "created",
    )
    check("another group does not", create(application("app.sales"), "billing.other"), "TOPIC_AUTHORIZATION_FAILED")
    schema, subject = {"schema": '"string"'}, "/subjects/billing.by-token-value/versions"
    statuses = [
        cluster.http("schema.registry", subject, f"Bearer {fetch(client)}", schema)[0]
        for client in ("app.billing", "app.sales")
    ]
    check("Schema Registry decides by the token's group", statuses, [200, 403])
    check(
        "Kafka Connect wants an administrator",
        cluster.http("connect", "/connectors", f"Bearer {fetch('app.billing')}")[0],
        403,
    )
    statement = {"ksql": "SHOW TOPICS;"}
    check(
        "SQL lists the group's topics",
        "billing.by-token" in cluster.http("ksql", "/ksql", f"Bearer {fetch('app.billing')}", statement)[1],
        True,
    )
    check(
        "REST lists only those",
        cluster.http("rest.proxy", "/topics", f"Bearer {fetch('app.billing')}"),
        (200, '["billing.by-token"]'),
    )
    time.sleep(max(0, issued + 11 - time.monotonic()))
    header, claims, _ = fetch("app.billing").split(".")
    for kind, token in {
        "an expired token": old,
        "an unsigned token": base64.urlsafe_b64encode(b'{"alg":"none"}').decode().rstrip("=") + f".{claims}.",
        "another token's signature": f"{header}.{claims}.{fetch('app.sales').split('.')[2]}",
        "a token for another audience": fetch("app.billing", "other"),
    }.items():
        check(f"{kind} is refused", cluster.http("rest.proxy", "/topics", f"Bearer {token}")[0], 401)
    eventually(
        "the audit topic has the HTTP request",
        lambda: cluster.has_event(type="http", principal="User:app.sales", path=subject, status=403),
        True,
    )


@pytest.mark.requires("Chromium")
def test_single_sign_on(cluster: Cluster, provider: Provider) -> None:
    cluster.ottla("topic", "create", "billing.by-token")
    check("single sign-on in Chromium", provider.sign_on("cluster"), 0)
    change = {"service": "console", "principal": "User:root.admins", "method": "POST", "path": "/api/access/roles"}
    eventually("the audit topic has the console's change", lambda: cluster.has_event(**change), True)
