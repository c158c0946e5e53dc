"""Three secure hosts that serve every port and take users from OpenLDAP, with clients for each port."""

import base64
import collections
import contextlib
import http.client
import json
import queue
import re
import ssl
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pika
import psycopg
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from identity.slapd import SEARCHER, SUFFIX, Slapd, group, user

from harness.certificates import Authority
from harness.formation import Formation, HostCluster, setting
from harness.hosts import RUNNER, Host, run
from harness.servers import started
from harness.waiting import TIMEOUT_SECONDS, expect, succeed, until

PORTS = {"console": 8080, "registry": 8081, "rest": 8082, "connect": 8083, "ksql": 8088}
PORTS |= {"iceberg": 8181, "management": 15671}
AMQP, AMQP_ON_LOOPBACK, STANDARD = 5671, 5672, 5432
LDAP_HANDLER = "io.confluent.security.auth.provider.ldap.LdapAuthenticateCallbackHandler"
#: A node learns of a change in the directory within this time.
LDAP_REFRESH_SECONDS = 1
#: How long a row may take for one step.
STEP_SECONDS = 90
#: So many accounts stay, so that the few which a test removes are no mass deletion.
BYSTANDERS = 30


@dataclass(frozen=True)
class Login:
    name: str
    password: str
    mechanism: str = "SCRAM-SHA-512"


class ReachableSlapd(Slapd):
    """Listens where the hosts reach it too, and locks accounts with the password policy overlay."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory / "slapd", Authority(directory / "certificates"), "moduleload ppolicy")
        with (self.directory / "slapd.conf").open("a") as file:
            file.write(f"overlay ppolicy\nppolicy_default cn=policy,{SUFFIX}\n")

    def command(self) -> list[object]:
        *program, urls, option, level = super().command()
        return [*program, f"{urls} ldap://{RUNNER}:{self.port}", option, level]

    def populate(self) -> None:
        policy = "objectClass: device\nobjectClass: pwdPolicy\npwdAttribute: userPassword\npwdLockout: TRUE\n"
        names = [f"bystander{number}" for number in range(BYSTANDERS)]
        self.modify(
            f"dn: {SUFFIX}\nobjectClass: domain\n",
            f"dn: {SEARCHER}\nobjectClass: person\nsn: x\nuserPassword: of search\n",
            f"dn: cn=policy,{SUFFIX}\n{policy}",
            *(f"dn: ou={unit},{SUFFIX}\nobjectClass: organizationalUnit\n" for unit in ("users", "groups")),
            *(user(name, name) for name in names),
            group("bystanders", *names),
        )


class Site:
    """`received` has the text that each watched topic and each path of the HTTP target has got so far."""

    def __init__(self, root: Path, stack: contextlib.ExitStack) -> None:
        self.stack = stack
        self.received: dict[str, str] = collections.defaultdict(str)
        self.is_closing = threading.Event()
        self.slapd = started(stack, ReachableSlapd(root))
        self.slapd.populate()
        self.target = self.serve_target()
        self.cluster = HostCluster(root, Formation.SECURE, self.settings())
        stack.callback(self.cluster.close)
        # Certificates have the hosts' names. This process has a private mount namespace.
        run(f"mount --bind {self.cluster.client.home}/etc/hosts /etc/hosts")
        stack.callback(run, "umount /etc/hosts")
        self.cluster.form()
        file = root / "admin.properties"
        self.admin = Login("admin", re.findall(r'password="(.*?)"', file.read_text())[0])
        self.authority = root / "ca.pem"
        self.authority.write_text(setting(file, "ssl.truststore.certificates").replace("\\n", "\n"))
        self.tls = ssl.create_default_context(cafile=self.authority)
        self.admin_client = AdminClient(self.kafka(self.admin))
        self.producer = Producer(self.kafka(self.admin) | {"enable.idempotence": True})
        self.to_watch: queue.SimpleQueue[str] = queue.SimpleQueue()
        threading.Thread(target=self.collect, daemon=True).start()
        stack.callback(self.is_closing.set)

    def settings(self) -> dict[str, str]:
        return {
            "services.expose": "true",
            "amqp.listeners": f"amqps://:{AMQP},amqp://127.0.0.1:{AMQP_ON_LOOPBACK}",
            "iceberg.warehouse.url": f"file://{self.slapd.directory.parent}/warehouse",
            "push.allowed.urls": self.target,
            "delegation.token.secret.key": "of-the-test",
            "listener.name.sasl_ssl.plain.sasl.server.callback.handler.class": LDAP_HANDLER,
            "ldap.java.naming.provider.url": f"ldap://{RUNNER}:{self.slapd.port}",
            "ldap.java.naming.security.principal": SEARCHER,
            "ldap.java.naming.security.credentials": "'of search'",
            "ldap.user.search.base": f"ou=users,{SUFFIX}",
            "ldap.group.search.base": f"ou=groups,{SUFFIX}",
            "ldap.refresh.interval.ms": str(LDAP_REFRESH_SECONDS * 1000),
            "offsets.topic.num.partitions": "3",
            "share.coordinator.state.topic.num.partitions": "3",
            "transaction.state.log.num.partitions": "3",
        }

    def serve_target(self) -> str:
        received = self.received

        class Target(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                received[self.path] += self.rfile.read(int(self.headers["Content-Length"])).decode()
                self.send_response_only(204)
                self.end_headers()

        server = self.stack.enter_context(ThreadingHTTPServer((RUNNER, 0), Target))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.stack.callback(server.shutdown)
        return f"http://{RUNNER}:{server.server_port}/"

    def collect(self) -> None:
        settings = self.kafka(self.admin) | {"group.id": "watcher", "enable.auto.commit": False}
        with contextlib.closing(Consumer(settings)) as consumer:
            while not self.is_closing.is_set():
                while not self.to_watch.empty():
                    consumer.incremental_assign([TopicPartition(self.to_watch.get(), 0, OFFSET_BEGINNING)])
                if (record := consumer.poll(0.5)) and not record.error():
                    self.received[record.topic()] += (record.value() or b"").decode(errors="replace")

    def watch(self, topic: str) -> None:
        self.to_watch.put(topic)

    def create_topic(self, name: str) -> None:
        self.admin_client.create_topics([NewTopic(name, 1)])[name].result(TIMEOUT_SECONDS)

    def produce(self, topic: str, value: str) -> None:
        expect(deliver(self.producer, topic, value, TIMEOUT_SECONDS), f"the administrator cannot write to {topic}")

    def kafka(self, login: Login) -> dict[str, Any]:
        """Returns the settings of librdkafka."""
        return {
            "bootstrap.servers": self.cluster.bootstrap,
            "security.protocol": "SASL_SSL",
            "sasl.mechanism": login.mechanism,
            "sasl.username": login.name,
            "sasl.password": login.password,
            "ssl.ca.location": str(self.authority),
            "log_level": 0,
        }

    def properties(self, login: Login, options: str = "") -> Path:
        """Writes the file for `--config`."""
        module = "plain.PlainLoginModule" if login.mechanism == "PLAIN" else "scram.ScramLoginModule"
        jaas = f'org.apache.kafka.common.security.{module} required username="{login.name}" password="{login.password}"'
        file = self.cluster.root / f"user-{login.name}.properties"
        if not file.exists():
            file.write_text(
                f"security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={self.authority}\n"
                f"sasl.mechanism={login.mechanism}\nsasl.jaas.config={jaas} {options};\n"
            )
        return file

    def ottla(self, arguments: str, login: Login | None = None) -> str:
        options = f"--server {self.cluster.bootstrap} --config {self.properties(login or self.admin)}"
        return self.cluster.client.shell(f"ottla {arguments} {options}")


def deliver(producer: Producer, topic: str, value: str, seconds: float) -> bool:
    """Returns whether the record is acknowledged in time."""
    errors: list[object] = []
    producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    deadline = time.monotonic() + seconds
    while not errors and time.monotonic() < deadline:
        producer.poll(0.1)
    return bool(errors) and errors[0] is None


@dataclass(frozen=True)
class Client:
    """A user at the ports of one host."""

    site: Site
    host: Host
    login: Login

    @contextlib.contextmanager
    def response(self, port: str, request: str, body: object = None) -> Iterator[http.client.HTTPResponse]:
        """Sends a request such as `GET /topics`. An error status is a `Failure`."""
        method, path = request.split()
        password = base64.b64encode(f"{self.login.name}:{self.login.password}".encode()).decode()
        media_type = "application/vnd.kafka.json.v2+json" if port == "rest" else "application/json"
        headers = {"Authorization": f"Basic {password}", "Content-Type": media_type}
        if port == "rest":
            headers["Accept"] = f"{media_type}, application/vnd.kafka.v2+json"
        connection = http.client.HTTPSConnection(self.host.name, PORTS[port], context=self.site.tls)
        with contextlib.closing(connection):
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            if response.status >= 300:
                expect(False, f"{request} on {self.host.name}: {response.status} {response.read(500)!r}")
            yield response

    def http(self, port: str, request: str, body: object = None) -> str:
        with self.response(port, request, body) as response:
            return response.read().decode()

    def call(self, port: str, request: str, body: object = None) -> str:
        """Repeats a request until it succeeds: a service may still be starting."""
        return succeed(lambda: self.http(port, request, body), STEP_SECONDS)

    def ksql(self, statements: str) -> str:
        body = {"ksql": statements, "streamsProperties": {"auto.offset.reset": "earliest"}}
        return self.call("ksql", "POST /ksql", body)

    def amqp(self) -> Any:
        """Returns a channel with publisher confirms, on a connection of its own."""
        credentials = pika.PlainCredentials(self.login.name, self.login.password)
        tls = pika.SSLOptions(self.site.tls, self.host.name)
        parameters = pika.ConnectionParameters(self.host.name, AMQP, "/", credentials, ssl_options=tls, heartbeat=0)
        parameters.socket_timeout = parameters.stack_timeout = TIMEOUT_SECONDS
        channel = pika.BlockingConnection(parameters).channel()
        channel.confirm_delivery()
        return channel

    @contextlib.contextmanager
    def channel(self) -> Iterator[Any]:
        channel = self.amqp()
        with channel.connection:
            yield channel

    def postgres(self) -> Any:
        login = {"user": self.login.name, "password": self.login.password, "gssencmode": "disable"}
        trust = {"sslmode": "verify-full", "sslrootcert": str(self.site.authority)}
        return psycopg.connect(host=self.host.name, port=STANDARD, autocommit=True, **login, **trust)

    def sql(self, *statements: str) -> str:
        """Returns the rows of the last statement."""
        with until("a connection", self.postgres, STEP_SECONDS, tolerate=(psycopg.OperationalError,)) as connection:
            for statement in statements:
                cursor = connection.execute(statement)
            return str(cursor.fetchall() if cursor.description else [])
