"""Passwords and groups from OpenLDAP on a controller and two brokers, with roles, the audit topic and outages."""

import json
import socket
import subprocess
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer
from identity_cluster import (
    Cluster,
    Settings,
    basic,
    check,
    create,
    ldap_settings,
    log_in,
    plain,
    plain_error,
    produce,
    truststore,
)
from slapd import ODD_NAME, PAGED_LIMITS, SUFFIX, Slapd, group, start_slapd, user

from harness.builds import previous_release
from harness.certificates import Authority
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.nodes import Ottla, free_port

pytestmark = pytest.mark.requires("apt-get", "dpkg-deb", "openssl")


@pytest.fixture
def authority(directory: Path) -> Authority:
    return Authority(directory / "certificates")


@pytest.fixture
def slapd(stack: ExitStack, directory: Path, authority: Authority) -> Slapd:
    return start_slapd(stack, directory, authority, PAGED_LIMITS)


def settings(slapd: Slapd) -> Settings:
    return {
        "sasl.enabled.mechanisms": "PLAIN",
        "authentication.method": "BASIC",
        **ldap_settings(slapd),
        "ldap.retry.timeout.ms": 8000,
        "ldap.com.sun.jndi.ldap.connect.timeout": 3000,
        "ldap.com.sun.jndi.ldap.read.timeout": 3000,
    }


@pytest.fixture
def over_tls(slapd: Slapd, authority: Authority) -> Settings:
    """The settings of a broker whose first server is down."""
    return settings(slapd) | {
        "ldap.java.naming.provider.url": f"ldaps://127.0.0.1:{free_port()} ldaps://127.0.0.1:{slapd.tls_port}",
        "ldap.ssl.truststore.location": truststore(authority),
        "ldap.ssl.truststore.password": "trust",
        "ldap.ssl.keystore.location": authority.sign("broker", password="hidden"),
        "ldap.ssl.keystore.password": "hidden",
    }


@pytest.fixture
def cluster(stack: ExitStack, directory: Path, slapd: Slapd, over_tls: Settings) -> Cluster:
    by_users = {"ldap.search.mode": "USERS", "ldap.user.memberof.attribute.pattern": "cn=(.*),ou=groups,.*"}
    return Cluster(directory, [over_tls, settings(slapd) | by_users]).start(stack)


def test_passwords(cluster: Cluster) -> None:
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


def test_roles_of_groups(cluster: Cluster) -> None:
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
            node=cluster.controller.id,
            principal="User:Ann",
            resource="Topic:LITERAL:billing.a",
            allowed=True,
            role="DeveloperManage",
            group="billing",
        ),
        True,
    )


def test_outages_and_lost_membership(cluster: Cluster, slapd: Slapd) -> None:
    ann = cluster.client(plain("Ann"))
    for role in ("DeveloperManage", "DeveloperWrite"):
        cluster.ottla("role", "grant", role, "--to", "Group:billing", "--prefix", "billing.")
    check("a member creates a topic", create(ann, "billing.a"), "created")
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


def test_untrusted_server_and_size_limit(stack: ExitStack, directory: Path, slapd: Slapd, over_tls: Settings) -> None:
    strangers = {"ldap.ssl.truststore.location": truststore(Authority(directory / "other"))}
    # The certificate is for 127.0.0.1.
    unpaged = {
        "ldap.search.page.size": 0,
        "ldap.java.naming.provider.url": f"ldaps://localhost:{slapd.tls_port}",
        "ldap.ssl.endpoint.identification.algorithm": " ",
        "ldap.ssl.keystore.password": "",
        "ldap.ssl.key.password": "hidden",
    }
    cluster = Cluster(directory, [over_tls | strangers, over_tls | unpaged]).start(stack)
    check("an untrusted server gets no password", log_in(cluster.client(plain("Ann"))), "disconnected")
    eventually("the log names the setting", lambda: "ldap.search.page.size" in cluster.brokers[1].log.read_text(), True)
    check("a part of the groups is not used", cluster.metric("ottla_ldap_group_members", 1), 0)
    check("that broker is not ready", cluster.http("metrics", "/ready", "", broker=1)[0], 503)


def test_2000_users_with_default_limits(stack: ExitStack, directory: Path, authority: Authority) -> None:
    slapd = start_slapd(stack, directory, authority)
    slapd.modify(
        *(user(f"Person {number}", f"p{number}") for number in range(2000)),
        group("staff", *(f"Person {number}" for number in range(1400, 2000))),
    )
    by_groups = ldap_settings(slapd) | {
        "sasl.enabled.mechanisms": "PLAIN",
        "ldap.search.page.size": 0,
        "ldap.refresh.interval.ms": 60000,
    }
    by_users = by_groups | {"ldap.search.mode": "USERS", "ldap.search.page.size": 100}
    cluster = Cluster(directory, [by_groups, by_users]).start(stack)
    eventually("all members are loaded", partial(cluster.metric, "ottla_ldap_group_members", 0), 603)
    found = ["staff" in cluster.whoami(name, 0)["groups"] for name in ("p1999", "p0")]
    check("only a member has the group", found, [True, False])
    eventually("USERS names the server's limit", lambda: "size.prtotal" in cluster.brokers[1].log.read_text(), True)


def nest(slapd: Slapd) -> None:
    """Puts bob into `contractors` through a cycle, and Ann into one of two groups named `admins`."""
    change = f"dn: cn=%s,ou=groups,{SUFFIX}\nchangetype: modify\nadd: member\nmember: cn=%s,ou=groups,{SUFFIX}\n"
    slapd.modify(
        group("agency", "Bob Ray"),
        group("contractors", "Odd"),
        change % ("contractors", "agency"),
        change % ("agency", "contractors"),
        change % ("agency", "deleted,ou=gone"),
        f"dn: ou=eu,ou=groups,{SUFFIX}\nobjectClass: organizationalUnit\n",
        group("admins", "Odd"),
        group("admins,ou=eu", "Ann Lee"),
    )


def deny_contractors(cluster: Cluster) -> None:
    cluster.ottla("role", "grant", "ResourceOwner", "--to", "Group:sales", "--prefix", "sales.")
    deny = ("--add", "--deny-principal", "Group:contractors", "--operation", "All", "--topic", "sales.secret")
    ottla("kafka-acls", "--bootstrap-server", f"127.0.0.1:{cluster.internal[0]}", *deny)


def test_nested_and_ambiguous_groups(stack: ExitStack, directory: Path, slapd: Slapd) -> None:
    nest(slapd)
    by_groups = {"ldap.group.search.scope": 2, "ldap.group.search.filter": "(!(cn=agency))"}
    by_users = {"ldap.search.mode": "USERS", "ldap.user.memberof.attribute.pattern": "cn=([^,]*),.*"}
    cluster = Cluster(directory, [settings(slapd) | by_groups, settings(slapd) | by_users]).start(stack)
    deny_contractors(cluster)
    for at, broker in enumerate(cluster.brokers):
        outcomes = [create(cluster.client(plain(name), at), "sales.secret") for name in ("bob", "Ann")]
        check("a nested DENY holds, and a namesake is no super group", outcomes, ["TOPIC_AUTHORIZATION_FAILED"] * 2)
        check("the log names the group", '"admins" grants nothing' in broker.log.read_text(), True)
        check("the cycle is followed", "contractors" in cluster.whoami("bob", at)["groups"], True)
    words = [cluster.ottla("why-denied", "bob", "read", topic).split()[0] for topic in ("sales.a", "sales.secret")]
    check("why-denied knows the groups", words, ["allowed:", "denied:"])


def test_a_deny_applies_to_any_spelling(cluster: Cluster) -> None:
    deny = ("--add", "--deny-principal", "User:ann", "--operation", "All", "--topic", "billing.secret")
    ottla("kafka-acls", "--bootstrap-server", f"127.0.0.1:{cluster.internal[0]}", *deny)
    cluster.ottla("role", "grant", "ResourceOwner", "--to", "Group:billing", "--prefix", "billing.")
    ann = cluster.client(plain("ann", "of Ann"))
    check("the role applies", create(ann, "billing.a"), "created")
    check("the controller denies", create(ann, "billing.secret"), "TOPIC_AUTHORIZATION_FAILED")
    check("the broker denies", produce(Producer(ann), "billing.secret"), "TOPIC_AUTHORIZATION_FAILED")
    check("why-denied agrees", cluster.ottla("why-denied", "Ann", "write", "billing.secret").split()[0], "denied:")


def test_a_silent_server_is_skipped(stack: ExitStack, directory: Path, slapd: Slapd) -> None:
    silent = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    urls = f"ldap://127.0.0.1:{silent.getsockname()[1]} ldap://127.0.0.1:{slapd.port}"
    own = {"sasl.enabled.mechanisms": "PLAIN", "ldap.search.mode": "NONE", "ldap.java.naming.provider.url": urls}
    cluster = Cluster(directory, [ldap_settings(slapd) | own]).start(stack)
    check("the first login succeeds", plain_error(cluster.brokers[0].port, "Ann", "of Ann"), 0)
    check("the log names the server", "is failing or slow" in cluster.brokers[0].log.read_text(), True)


def test_doctor_before_an_upgrade(
    stack: ExitStack, directory: Path, slapd: Slapd, monkeypatch: pytest.MonkeyPatch
) -> None:
    nest(slapd)
    new = Ottla.binary()
    monkeypatch.setenv("OTTLA", str(previous_release()))
    own = {
        "ldap.group.search.scope": 2,
        "sasl.oauthbearer.jwks.endpoint.url": f"file:{directory}/keys",
        "sasl.oauthbearer.expected.issuer": "provider",
        "sasl.oauthbearer.expected.audience": "kafka",
        "sasl.oauthbearer.tenant.claim.name": "org",
        "confluent.oauth.groups.claim.name": "groups",
    }
    cluster = Cluster(directory, [settings(slapd) | own]).start(stack)
    deny_contractors(cluster)
    cluster.ottla("user", "create", "bob", "--prefix", "mine.")
    cluster.ottla("role", "grant", "DeveloperWrite", "--to", "User:app", "--prefix", "sales.")

    def findings(*words: str) -> list[str]:
        command = [new, "doctor", *words, "--format", "json"]
        found = json.loads(subprocess.run(command, capture_output=True, check=False).stdout)
        return [it["finding"] for it in found if it["area"] == "upgrade"]

    found = findings(str(cluster.brokers[0].file))
    for expected in (
        "Group:contractors (DENY) will also apply to its indirect members: bob",
        f"Group:admins (super.users) is ambiguous, and will no longer grant anything to: ann, {ODD_NAME}",
        "Group:sales (ALLOW) will no longer apply to these local users: bob",
        "super users can no longer log in with a token: bob",
        "no longer makes a super user: Group:admins",
        "LDAP users can no longer log in with a token: ann, bob",
        "will be rejected, which can affect: Group:admins, Group:contractors, Group:sales, User:app",
        "to delete its subjects, which can affect: User:app",
    ):
        check(f"{found} has {expected}", any(expected in it for it in found), True)
    mapped = findings(str(cluster.brokers[0].file), "--override", "principal.shared.names=token:*,local:bob")
    check("the remedy ends three findings", len(found) - len(mapped), 3)
    remote = findings("--server", f"127.0.0.1:{cluster.internal[0]}", "--override", f"log.dirs={directory}/none")
    check(f"{remote} admits what it cannot check", sum("were not checked" in it for it in remote), 2)
