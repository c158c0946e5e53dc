"""A controller and two brokers, with librdkafka, HTTP and the command line as their clients."""

import base64
import contextlib
import json
import pathlib
import socket
import struct
import subprocess
import urllib.error
import urllib.request
from typing import Any, Self

from confluent_kafka import KafkaError, KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic
from slapd import SEARCHER, SIZE_LIMIT, SUFFIX, Slapd

from harness.certificates import Authority, openssl
from harness.local_cluster import LocalCluster, ottla
from harness.nodes import HTTP, Ottla, free_port
from harness.waiting import expect

LDAP_HANDLER = "io.confluent.security.auth.provider.ldap.LdapAuthenticateCallbackHandler"
SERVICES = ("schema.registry", "rest.proxy", "connect", "ksql", "console")
Settings = dict[str, Any]


def check(what: str, found: object, expected: object) -> None:
    expect(found == expected, f"{what}: expected {expected!r}, found {found!r}")


class Cluster(LocalCluster[Ottla]):
    """Clients log in at the listener CLIENTS. The nodes and the administrator are anonymous super users at INTERNAL."""

    def __init__(self, directory: pathlib.Path, of_brokers: list[Settings]) -> None:
        self.internal = [free_port() for _ in of_brokers]
        self.ports = [{service: free_port() for service in (*SERVICES, "metrics")} for _ in of_brokers]
        shared = {
            "listener.security.protocol.map": "CLIENTS:SASL_PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name": "INTERNAL",
            "super.users": "User:ANONYMOUS;Group:admins",
            "audit.log.topic": "audit",
            "metrics.anonymous.names": "true",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        }
        super().__init__(Ottla, directory, 1, shared)
        self.controller = self.nodes[0]
        self.controller.settings |= {
            "process.roles": "controller",
            "listeners": f"CONTROLLER://127.0.0.1:{self.controller.controller_port}",
        }
        self.brokers = [
            self.add_broker(
                Ottla,
                {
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

    def start(self, stack: contextlib.ExitStack) -> Self:
        stack.enter_context(self)
        return self

    def ottla(self, *words: object, stdin: str = "", user: str | None = None) -> str:
        """Runs a command as the administrator, or as an LDAP user."""
        server = self.login(user) if user else ["--server", f"127.0.0.1:{self.internal[0]}"]
        command = [Ottla.binary(), *map(str, words), *server]
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
        return done.stdout + done.stderr

    def login(self, user: str, broker: int = 0, password: str | None = None) -> list[str]:
        """The options of a command that an LDAP user runs."""
        module = "org.apache.kafka.common.security.plain.PlainLoginModule"
        properties, name = self.folder / "user.properties", user.replace("\\", "\\" * 4)
        properties.write_text(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
            f'sasl.jaas.config={module} required username="{name}" password="{password or f"of {user}"}";\n'
        )
        return ["--server", self.brokers[broker].bootstrap, "--config", str(properties)]

    def whoami(self, user: str, broker: int = 0, password: str | None = None) -> Settings:
        return dict(json.loads(ottla("whoami", "--format", "json", *self.login(user, broker, password))))

    def configure(self, settings: str) -> None:
        """Changes cluster-wide broker settings."""
        server = ["--bootstrap-server", f"127.0.0.1:{self.internal[0]}"]
        change = ["--alter", "--entity-type", "brokers", "--entity-default", "--add-config", settings]
        ottla("kafka-configs", *server, *change)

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
            with HTTP.open(request, timeout=60) as response:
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


def plain_error(port: int, name: str, password: str) -> int:
    """The error code of a login with PLAIN, for passwords that clients refuse to send."""
    with socket.create_connection(("127.0.0.1", port), 60) as connection:
        return plain_login(connection, name, password)


def plain_login(connection: socket.socket, name: str, password: str) -> int:
    """Logs in with PLAIN, and returns the error code."""
    message = f"\0{name}\0{password}".encode()
    handshake = struct.pack(">hhihh", 17, 1, 1, -1, 5) + b"PLAIN"
    authenticate = struct.pack(">hhihi", 36, 0, 2, -1, len(message)) + message
    with connection.makefile("rb") as responses:
        for request in (handshake, authenticate):
            connection.sendall(len(request).to_bytes(4) + request)
            response = responses.read(int.from_bytes(responses.read(4)))
    return int(struct.unpack_from(">h", response, 4)[0])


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


def ldap_settings(slapd: Slapd) -> Settings:
    return {
        "listener.name.clients.plain.sasl.server.callback.handler.class": LDAP_HANDLER,
        "ldap.java.naming.provider.url": f"ldap://127.0.0.1:{slapd.port}",
        "ldap.java.naming.security.principal": SEARCHER,
        "ldap.java.naming.security.credentials": "of search",
        "ldap.user.search.base": f"ou=users,{SUFFIX}",
        "ldap.group.search.base": f"ou=groups,{SUFFIX}",
        "ldap.search.page.size": SIZE_LIMIT - 1,
        "ldap.refresh.interval.ms": 500,
    }
