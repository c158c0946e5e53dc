"""Roles, LDAP, OpenID Connect and the audit topic, on a controller and two brokers, with librdkafka as the client."""

import base64
import contextlib
import json
import os
import pathlib
import shutil
import ssl
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from certificates import Authority, openssl
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic
from nodes import CACHE, Ottla, free_port, fresh
from slapd import ODD_NAME, SEARCHER, SIZE_LIMIT, SUFFIX, Slapd, wait_for_port

HERE = pathlib.Path(__file__).resolve().parent
RUN = CACHE / "run" / "identity"
LDAP_HANDLER = "io.confluent.security.auth.provider.ldap.LdapAuthenticateCallbackHandler"
SERVICES = ("schema.registry", "rest.proxy", "connect", "ksql", "console")
Settings = dict[str, Any]


def check(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise AssertionError(f"{what}: expected {expected!r}, found {found!r}")
    print(f"ok  {what}", flush=True)


def eventually(what: str, look: Callable[[], object], expected: object) -> None:
    end = time.monotonic() + 60
    while (found := look()) != expected and time.monotonic() < end:
        time.sleep(0.3)
    check(what, found, expected)


class Cluster:
    """Clients log in at the listener CLIENTS. The nodes and the administrator are anonymous super users at INTERNAL."""

    def __init__(self, name: str, of_brokers: list[Settings], authority: Authority) -> None:
        self.trust = ssl.create_default_context(cafile=authority.certificate)
        self.internal = [free_port() for _ in of_brokers]
        self.ports = [{service: free_port() for service in (*SERVICES, "metrics")} for _ in of_brokers]
        self.controller = Ottla(RUN / name / "controller")
        shared = {
            "controller.quorum.voters": f"9@127.0.0.1:{self.controller.controller_port}",
            "listener.security.protocol.map": "CLIENTS:SASL_PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name": "INTERNAL",
            "super.users": "User:ANONYMOUS;Group:admins",
            "audit.log.topic": "audit",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        }
        self.controller.settings = {
            **shared,
            "node.id": 9,
            "process.roles": "controller",
            "metrics.listeners": " ",
            "listeners": f"CONTROLLER://127.0.0.1:{self.controller.controller_port}",
        }
        self.brokers = [
            Ottla(
                RUN / name / str(at),
                {
                    **shared,
                    "node.id": at + 1,
                    "process.roles": "broker",
                    "listeners": f"CLIENTS://127.0.0.1:{{port}},INTERNAL://127.0.0.1:{self.internal[at]}",
                    **{
                        f"{service}.listeners": f"http://127.0.0.1:{port}" if at == 0 or service == "metrics" else " "
                        for service, port in self.ports[at].items()
                    },
                    **own,
                },
            )
            for at, own in enumerate(of_brokers)
        ]

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        try:
            for node in (self.controller, *self.brokers):
                node.start()
            for node in self.brokers:
                node.wait_ready(120)
            yield
        finally:
            for node in (*self.brokers, self.controller):
                node.stop(kill=True)

    def ottla(self, *words: str) -> str:
        done = subprocess.run(
            [Ottla.binary(), *words, "--server", f"127.0.0.1:{self.internal[0]}"],
            capture_output=True,
            text=True,
            check=False,
        )
        return done.stdout + done.stderr

    def client(self, login: Settings, broker: int = 0) -> Settings:
        return {
            "bootstrap.servers": self.brokers[broker].bootstrap,
            "security.protocol": "SASL_PLAINTEXT",
            "log_level": 0,
            **login,
        }

    def http(
        self, service: str, path: str, authorization: str, body: object = None, broker: int = 0
    ) -> tuple[int, str]:
        headers = {"Authorization": authorization, "Content-Type": "application/json"}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://127.0.0.1:{self.ports[broker][service]}{path}", data, headers)
        try:
            with urllib.request.urlopen(request, timeout=60) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    def metric(self, name: str, broker: int = 0) -> float:
        lines = self.http("metrics", "/metrics", "", broker=broker)[1].splitlines()
        return next(float(line.rsplit(" ", 1)[1]) for line in lines if line.startswith(name))

    def has_event(self, **fields: object) -> bool:
        command = [
            Ottla.binary(),
            "kafka-console-consumer",
            "--bootstrap-server",
            f"127.0.0.1:{self.internal[0]}",
            "--topic",
            "audit",
            "--partition",
            "0",
            "--offset",
            "earliest",
            "--timeout-ms",
            "1000",
        ]
        lines = subprocess.run(command, capture_output=True, text=True, check=False).stdout.splitlines()
        return any(fields.items() <= json.loads(line).items() for line in lines)


def create(client: Settings, topic: str) -> str:
    """CreateTopics, which the controller decides."""
    admin = AdminClient(client)
    try:
        admin.create_topics([NewTopic(topic, 1, 2)])[topic].result(60)
    except KafkaException as error:
        return str(error.args[0].name())
    return "created"


def produce(producer: Producer, topic: str) -> str:
    outcomes: list[str] = []
    try:
        producer.produce(
            topic, b"value", on_delivery=lambda error, _: outcomes.append(error.name() if error else "written")
        )
    except KafkaException as error:
        return str(error.args[0].name())
    producer.flush(60)
    return outcomes[0]


def log_in(client: Settings) -> str:
    errors: list[KafkaError] = []
    admin = AdminClient({**client, "error_cb": errors.append})
    for _ in range(60):
        with contextlib.suppress(KafkaException):
            admin.list_topics(timeout=1)
            return "accepted"
        admin.poll(0)
        if errors:
            return "refused" if errors[0].code() == KafkaError._AUTHENTICATION else "disconnected"
    return "no answer"


def plain(name: str, password: str | None = None) -> Settings:
    return {"sasl.mechanism": "PLAIN", "sasl.username": name, "sasl.password": password or f"of {name}"}


def basic(name: str, password: str) -> str:
    return "Basic " + base64.b64encode(f"{name}:{password}".encode()).decode()


def truststore(authority: Authority) -> pathlib.Path:
    """A PKCS#12 file with the password `trust`."""
    file = authority.certificate.with_suffix(".p12")
    openssl(
        "pkcs12",
        "-export",
        "-in",
        authority.certificate,
        "-inkey",
        authority.key,
        "-out",
        file,
        "-passout",
        "pass:trust",
    )
    return file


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
        "listener.name.clients.plain.sasl.server.callback.handler.class": LDAP_HANDLER,
        "ldap.java.naming.security.principal": SEARCHER,
        "ldap.java.naming.security.credentials": "of search",
        "ldap.user.search.base": f"ou=users,{SUFFIX}",
        "ldap.group.search.base": f"ou=groups,{SUFFIX}",
        "ldap.search.page.size": SIZE_LIMIT - 1,
        "ldap.refresh.interval.ms": 500,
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
        "ldap.java.naming.provider.url": f"ldap://127.0.0.1:{slapd.port}",
        "ldap.search.mode": "USERS",
        "ldap.user.memberof.attribute.pattern": "cn=(.*),ou=groups,.*",
    }
    cluster = Cluster("ldap", [settings | over_tls, settings | by_users], authority)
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
        cluster = Cluster("wrong", [settings | over_tls | strangers, settings | over_tls | unpaged], authority)
        with cluster.running():
            check("an untrusted server gets no password", log_in(cluster.client(plain("Ann"))), "disconnected")
            check("a part of the groups is not used", cluster.metric("ottla_ldap_group_members", 1), 0)
            check("and the log names the setting", "ldap.search.page.size" in cluster.brokers[1].log.read_text(), True)
    finally:
        slapd.stop()


def tokens(cluster: Cluster, issuer: str, authority: Authority) -> None:
    def fetch(client: str, resource: str = "kafka") -> str:
        form = f"grant_type=client_credentials&resource=urn:{resource}".encode()
        request = urllib.request.Request(f"{issuer}/token", form, {"Authorization": basic(client, "secret")})
        with urllib.request.urlopen(request, context=cluster.trust) as response:
            return str(json.load(response)["access_token"])

    def application(client: str) -> Settings:
        return cluster.client(
            {
                "sasl.mechanism": "OAUTHBEARER",
                "sasl.oauthbearer.method": "oidc",
                "https.ca.location": str(authority.certificate),
                "sasl.oauthbearer.client.id": client,
                "sasl.oauthbearer.client.secret": "secret",
                "sasl.oauthbearer.token.endpoint.url": f"{issuer}/token",
            }
        )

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
    programs = CACHE / "identity"
    programs.mkdir(parents=True, exist_ok=True)
    for name in ("package.json", "provider.mjs", "sign_on.mjs"):
        shutil.copy(HERE / name, programs)
    subprocess.run(["npm", "install", "--silent", "--no-audit", "--no-fund"], cwd=programs, check=True)
    port, identity = free_port(), authority.sign("provider")
    issuer, console = f"https://127.0.0.1:{port}", f"https://127.0.0.1:{free_port()}"
    module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
    jaas = f'{module} required ssl.truststore.location="{authority.certificate}";'
    settings = {
        "sasl.enabled.mechanisms": "OAUTHBEARER",
        "authentication.method": "BEARER",
        "confluent.oauth.groups.claim.name": "groups",
        "listener.name.clients.oauthbearer.sasl.jaas.config": jaas,
        "sasl.oauthbearer.jwks.endpoint.url": f"{issuer}/jwks",
        "sasl.oauthbearer.expected.issuer": issuer,
        "sasl.oauthbearer.expected.audience": "kafka",
    }
    sign_on = {
        "console.listeners": console,
        "ssl.keystore.location": authority.sign("console"),
        "console.oidc.issuer": issuer,
        "console.oidc.client.id": "console",
        "console.oidc.client.secret": "a secret:+%",
        "console.oidc.redirect.url": f"{console}/auth/callback",
        "console.oidc.scope": "openid kafka",
        "console.oidc.authorization.parameters": "resource=urn:kafka",
        "console.oidc.ssl.truststore.location": truststore(authority),
        "console.oidc.ssl.truststore.password": "trust",
    }
    cluster = Cluster("oidc", [settings | sign_on, settings], authority)
    command = [
        "node",
        "provider.mjs",
        str(port),
        f"{console}/auth/callback",
        str(identity.with_suffix(".key")),
        str(identity.with_suffix(".crt")),
    ]
    with (RUN / "provider.log").open("wb") as log:
        provider = subprocess.Popen(command, cwd=programs, stdout=log, stderr=log)
    try:
        wait_for_port(port)
        with cluster.running():
            tokens(cluster, issuer, authority)
            browser = os.environ.get("CHROMIUM") or shutil.which("chromium-headless-shell") or "chromium"
            done = subprocess.run(
                ["node", "sign_on.mjs", console, str(RUN / "roles.png")],
                cwd=programs,
                env={**os.environ, "CHROMIUM": browser},
                check=False,
            )
            check("single sign-on in Chromium", done.returncode, 0)
            eventually(
                "the audit topic has the console's change",
                lambda: cluster.has_event(
                    service="console", principal="User:root.admins", method="POST", path="/api/access/roles"
                ),
                True,
            )
    finally:
        provider.kill()
        provider.wait()


def main(names: list[str]) -> None:
    suites = {"ldap": ldap, "oidc": oidc}
    authority = Authority(fresh(RUN) / "certificates")
    for name in names or suites:
        suites[name](authority)
