"""Roles, LDAP, OpenID Connect and the audit topic, against real servers."""

import base64
import json
import time
from functools import partial

from harness.certificates import Authority
from confluent_kafka import Consumer, Producer
from identity_cluster import (
    RUN,
    Cluster,
    Settings,
    basic,
    check,
    create,
    eventually,
    ldap_settings,
    log_in,
    plain,
    plain_error,
    produce,
    truststore,
)
from harness.nodes import free_port, fresh
from provider import Provider
from slapd import ODD_NAME, SUFFIX, Slapd
from tenant_logins import tenants


def roles(cluster: Cluster) -> None:
    ann, bob = cluster.client(plain("ann", "of Ann")), cluster.client(plain("bob"), 1)
    check("without a role, nothing is allowed", create(ann, "billing.a"), "TOPIC_AUTHORIZATION_FAILED")
    for role in ("DeveloperManage", "DeveloperWrite", "DeveloperRead"):
        check(
            f"grant {role}",
            cluster.ottla("role", "grant", role, "--to", "Group:billing", "--prefix", "billing.").split()[0],
            "granted",
        )
    check("a group's right creates a topic through the controller", create(ann, "billing.a"), "created")
    check("another group's does not", create(bob, "billing.b"), "TOPIC_AUTHORIZATION_FAILED")
    check("DeveloperWrite produces", produce(Producer({**ann, "enable.idempotence": True}), "billing.a"), "written")
    cluster.ottla("role", "add-member", "auditors", "Group:sales")
    cluster.ottla("role", "grant", "DeveloperRead", "--to", "Role:auditors", "--topic", "billing.a", "--group", "audit")
    consumer = Consumer({**bob, "group.id": "audit", "auto.offset.reset": "earliest"})
    consumer.subscribe(["billing.a"])
    eventually("a group in a custom role consumes", lambda: (record := consumer.poll(1)) and record.value(), b"value")
    consumer.close()
    check("but does not produce", produce(Producer(bob), "billing.a"), "TOPIC_AUTHORIZATION_FAILED")
    check(
        "why-denied names the role",
        cluster.ottla("why-denied", "Ann", "write", "billing.a", "--member-of", "billing").strip(),
        "allowed: role DeveloperWrite of Group:billing on prefix:billing.",
    )
    check(
        "and the groups that would do",
        "As a member of Group:billing, allowed" in cluster.ottla("why-denied", "bob", "write", "billing.a"),
        True,
    )
    check("who-can lists groups", "Group:sales" in cluster.ottla("who-can", "read", "billing.a"), True)
    cluster.ottla("role", "revoke", "DeveloperRead", "--from", "Group:billing", "--prefix", "billing.")
    listed = [
        (row["principal"], row["role"], row["acls"]) for row in json.loads(cluster.ottla("role", "--format", "json"))
    ]
    check(
        "revoking one role leaves the others whole",
        [row for row in listed if row[0] == "Group:billing"],
        [("Group:billing", "DeveloperManage", "complete"), ("Group:billing", "DeveloperWrite", "complete")],
    )
    eventually(
        "the controller's audit event has the user as LDAP spells it, the role and the group",
        lambda: cluster.has_event(
            node=9,
            principal="User:Ann",
            resource="Topic:LITERAL:billing.a",
            allowed=True,
            role="DeveloperManage",
            group="billing",
        ),
        True,
    )


def outages(cluster: Cluster, slapd: Slapd) -> None:
    ann = cluster.client(plain("Ann"))
    producer = Producer(ann)
    check("a producer is connected", produce(producer, "billing.a"), "written")
    slapd.pause(True)
    check("a directory that hangs lets nobody in", log_in(ann), "disconnected")
    slapd.pause(False)
    slapd.stop()
    check("nor one that is down", log_in(ann), "disconnected")
    check("HTTP says so", cluster.http("rest.proxy", "/topics", basic("bob", "of bob"))[0], 503)
    eventually("groups expire", lambda: produce(producer, "billing.a"), "TOPIC_AUTHORIZATION_FAILED")
    slapd.start()
    eventually("and come back", lambda: produce(Producer(ann), "billing.a"), "written")
    slapd.modify(
        f"dn: cn=billing,ou=groups,{SUFFIX}\nchangetype: modify\ndelete: member\nmember: cn=Ann Lee,ou=users,{SUFFIX}\n"
    )
    for broker in (0, 1):
        eventually(
            f"leaving the group takes effect on broker {broker + 1}",
            partial(cluster.metric, "ottla_ldap_group_members", broker),
            2,
        )
    check("the rights are gone", produce(Producer(ann), "billing.a"), "TOPIC_AUTHORIZATION_FAILED")
    check("failures are counted", cluster.metric('ottla_ldap_logins_total{result="unavailable"}') >= 3, True)


def ldap(authority: Authority) -> None:
    slapd = Slapd(RUN / "slapd", authority)
    settings = {
        "sasl.enabled.mechanisms": "PLAIN",
        "authentication.method": "BASIC",
        **ldap_settings(slapd),
        "ldap.retry.timeout.ms": 8000,
        "ldap.com.sun.jndi.ldap.connect.timeout": 3000,
        "ldap.com.sun.jndi.ldap.read.timeout": 3000,
    }
    # The first server of the first broker is down.
    over_tls = {
        "ldap.java.naming.provider.url": f"ldaps://127.0.0.1:{free_port()} ldaps://127.0.0.1:{slapd.tls_port}",
        "ldap.ssl.truststore.location": truststore(authority),
        "ldap.ssl.truststore.password": "trust",
        "ldap.ssl.keystore.location": authority.sign("broker", password="hidden"),
        "ldap.ssl.keystore.password": "hidden",
    }
    by_users = {
        "ldap.search.mode": "USERS",
        "ldap.user.memberof.attribute.pattern": "cn=(.*),ou=groups,.*",
    }
    cluster = Cluster("ldap", [settings | over_tls, settings | by_users])
    try:
        with cluster.running():
            for name, password, expected in [
                ("Ann", None, "accepted"),
                (ODD_NAME, None, "accepted"),
                ("Ann", "wrong", "refused"),
                ("nobody", None, "refused"),
                ("A*", "of Ann", "refused"),
                ("Ann)(sn=x", "of Ann", "refused"),
                ("Ann ", "of Ann", "refused"),
                ("\\41nn", "of Ann", "refused"),
            ]:
                check(
                    f"login of {name!r}",
                    [log_in(cluster.client(plain(name, password), at)) for at in (0, 1)],
                    [expected] * 2,
                )
            errors = [plain_error(cluster.brokers[0].port, "Ann", password) for password in ("of Ann", "")]
            check("an empty password is refused, though the server would accept it", errors, [0, 58])
            statuses = [cluster.http("rest.proxy", "/topics", basic("Ann", password))[0] for password in ("of Ann", "")]
            check("HTTP takes the password, and no empty one", statuses, [200, 401])
            roles(cluster)
            outages(cluster, slapd)
        strangers = {"ldap.ssl.truststore.location": truststore(Authority(RUN / "other"))}
        # The certificate is for 127.0.0.1.
        unpaged = {
            "ldap.search.page.size": 0,
            "ldap.java.naming.provider.url": f"ldaps://localhost:{slapd.tls_port}",
            "ldap.ssl.endpoint.identification.algorithm": " ",
            "ldap.ssl.keystore.password": "",
            "ldap.ssl.key.password": "hidden",
        }
        cluster = Cluster("wrong", [settings | over_tls | strangers, settings | over_tls | unpaged])
        with cluster.running():
            check("an untrusted server gets no password", log_in(cluster.client(plain("Ann"))), "disconnected")
            check("a part of the groups is not used", cluster.metric("ottla_ldap_group_members", 1), 0)
            check("and the log names the setting", "ldap.search.page.size" in cluster.brokers[1].log.read_text(), True)
    finally:
        slapd.stop()


def tokens(cluster: Cluster, provider: Provider) -> None:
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


def oidc(authority: Authority) -> None:
    provider = Provider(authority)
    settings = provider.broker_settings()
    cluster = Cluster("oidc", [settings | provider.console_settings(), settings])
    with provider.running(), cluster.running():
        tokens(cluster, provider)
        check("single sign-on in Chromium", provider.sign_on("cluster"), 0)
        eventually(
            "the audit topic has the console's change",
            lambda: cluster.has_event(
                service="console", principal="User:root.admins", method="POST", path="/api/access/roles"
            ),
            True,
        )


def main(names: list[str]) -> None:
    suites = {"ldap": ldap, "oidc": oidc, "tenants": tenants}
    authority = Authority(fresh(RUN) / "certificates")
    for name in names or suites:
        suites[name](authority)
