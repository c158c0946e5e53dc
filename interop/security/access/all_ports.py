"""A node that serves every port to SCRAM users, with a topic, a group, a schema, a stream, a queue and a connector."""

import base64
import contextlib
import hashlib
import http.client
import json
import select
import socket
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pika
import psycopg
from api_scenarios import SECRET, first
from kafka_wire import Connection, errors

from harness.local_cluster import ottla, running
from harness.nodes import SERVICES, Ottla, free_port
from harness.waiting import TIMEOUT_SECONDS, until

#: By their codes in the protocol.
OPERATIONS = "_ _ All Read Write Create Delete Alter Describe ClusterAction DescribeConfigs AlterConfigs".split()
#: The topic, the group and the cluster, as the type, name and pattern type of their ACLs.
RESOURCES = {"t": (2, "payroll", 4), "g": (3, "clerks", 4), "c": (4, "kafka-cluster", 3)}
#: These get the ACLs of the topic, too.
ALSO_TOPICS = ("amqp.payroll", "_ottla_mirrors")
RECORD = "salary-of-ann"


class User(NamedTuple):
    name: str
    host: str = "127.0.0.1"
    password: str = SECRET


ADMIN = User("admin")


class AllPorts:
    def __init__(self, directory: Path) -> None:
        self.ports = {name: free_port() for name in (*SERVICES, "amqp", "management", "postgres", "internal")}
        self.node, self.guid = Ottla(directory), ""
        self.server = f"127.0.0.1:{self.ports['internal']}"
        module = "org.apache.kafka.common.security.scram.ScramLoginModule"
        self.node.settings = {f"{name}.listeners": f"http://127.0.0.1:{self.ports[name]}" for name in SERVICES} | {
            "listeners": f"INTERNAL://{self.server},CLIENTS://{self.node.bootstrap},"
            f"CONTROLLER://127.0.0.1:{self.node.controller_port}",
            "listener.security.protocol.map": "CLIENTS:SASL_PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name": "INTERNAL",
            "amqp.listeners": f"amqp://127.0.0.1:{self.ports['amqp']}",
            "amqp.management.listeners": f"http://127.0.0.1:{self.ports['management']}",
            "sql.postgres.listener": f"127.0.0.1:{self.ports['postgres']}",
            "sasl.enabled.mechanisms": "SCRAM-SHA-256",
            "listener.name.clients.scram-sha-256.sasl.jaas.config": f"{module} required;",
            "connection.failed.authentication.delay.ms": 0,
            "authentication.method": "BASIC",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS;User:admin",
            "auto.create.topics.enable": "false",
            "share.coordinator.state.topic.replication.factor": 1,
            "share.coordinator.state.topic.min.isr": 1,
            "audit.log.topic": "audit",
        }

    @contextlib.contextmanager
    def running(self) -> Iterator[AllPorts]:
        with running(self.node), contextlib.closing(Connection(self.ports["internal"])) as self.root:
            self.create_user(ADMIN.name)
            for topic in ("payroll", "payroll-empty", "_ottla_mirrors"):
                self.ottla("topic", "create", topic, "--partitions", 1)
            self.ottla("record", "write", "payroll", stdin=json.dumps({"note": RECORD}))
            table = ("--topic", "payroll", "--add-config", "iceberg.enable=true,iceberg.value.format=bytes")
            ottla("kafka-configs", "--bootstrap-server", self.server, "--alter", *table)
            until("a table", lambda: self.http(ADMIN, "iceberg", "GET", "/v1/namespaces/kafka")[0] == 200)
            until("a coordinator", lambda: not errors(self.root.call("FindCoordinator", 0, Key="clerks")))
            offset = [{"Name": "payroll", "Partitions": [{}]}]
            until("a commit", lambda: not errors(self.root.call("OffsetCommit", 8, GroupId="clerks", Topics=offset)))
            self.post("schema.registry", "/subjects/payroll-value/versions", {"schema": '"string"'})
            self.guid = self.post("schema.registry", "/subjects/payroll-value", {"schema": '"string"'})["guid"]
            stream = "CREATE STREAM pay (note STRING) WITH (KAFKA_TOPIC='payroll', VALUE_FORMAT='JSON');"
            self.post("ksql", "/ksql", {"ksql": stream})
            config = {"connector.class": "FileStreamSink", "topics": "payroll", "file": str(self.node.folder / SECRET)}
            self.post("connect", "/connectors", {"name": "feed", "config": config, "initial_state": "STOPPED"})
            assert self.amqp(ADMIN, "queue_declare", queue="payroll-jobs", durable=True)[0] == 200
            assert self.amqp(ADMIN, "exchange_declare", exchange="payroll-events")[0] == 200
            yield self

    def ottla(self, *words: object, stdin: str = "") -> str:
        return ottla(*words, "--server", self.server, stdin=stdin)

    def create_user(self, name: str, password: str = SECRET) -> None:
        salted = hashlib.pbkdf2_hmac("sha256", password.encode(), b"salt", 4096)
        user = {"Name": name, "Mechanism": 1, "Iterations": 4096, "Salt": "salt", "SaltedPassword": salted}
        assert not errors(self.root.call("AlterUserScramCredentials", 0, Upsertions=[user]))
        until(f"{name} exists", lambda: self.permissions(User(name, password=password)) is not None)

    def add_acls(self, user: str, permissions: str, host: str = "*", allow: bool = True) -> None:
        for resource, operation in (it.split(".") for it in permissions.split()):
            acl = dict(zip(("ResourceType", "ResourceName", "ResourcePatternType"), RESOURCES[resource], strict=True))
            acl |= {"Principal": f"User:{user}", "Host": host, "Operation": OPERATIONS.index(operation)}
            acl["PermissionType"] = 3 if allow else 2
            also = [acl | {"ResourceName": name} for name in ALSO_TOPICS if resource == "t"]
            assert not errors(self.root.call("CreateAcls", 3, Creations=[acl, *also]))

    @contextlib.contextmanager
    def kafka(self, user: User) -> Iterator[Connection]:
        with contextlib.closing(Connection(self.node.port, user.host)) as connection:
            connection.log_in(user.name, user.password)
            yield connection

    def permissions(self, user: User) -> set[str] | None:
        """What the Kafka port allows, such as `t.Read`; `None` if it rejects the login."""
        asked: dict[str, Any] = {f"Include{of}AuthorizedOperations": True for of in ("Topic", "", "Cluster")}
        asked |= {"Topics": [{"Name": "payroll"}], "Groups": ["clerks"]}
        requests = {"t": ("Metadata", 12), "g": ("DescribeGroups", 5), "c": ("DescribeCluster", 0)}
        try:
            with self.kafka(user) as kafka:
                bits = {of: first(kafka.call(*api, **asked), "AuthorizedOperations") for of, api in requests.items()}
        except ConnectionError:
            return None
        return {f"{of}.{name}" for of in bits for code, name in enumerate(OPERATIONS) if bits[of] >> code & 1}

    def http(self, user: User, port: str, method: str, path: str, body: str = "") -> tuple[int, str]:
        is_v2 = port == "rest.proxy" and not path.startswith("/v3")
        headers = {"Content-Type": "application/vnd.kafka.binary.v2+json" if is_v2 else "application/json"}
        headers["Confluent-Accept-Unknown-Properties"] = "true"
        if user.name:
            headers["Authorization"] = "Basic " + base64.b64encode(f"{user.name}:{user.password}".encode()).decode()
        connection = http.client.HTTPConnection("127.0.0.1", self.ports[port], TIMEOUT_SECONDS, (user.host, 0))
        with contextlib.closing(connection):
            connection.request(method, path, None if method == "GET" else f"{body}\n", headers)
            response = connection.getresponse()
            return response.status, response.read().decode(errors="replace")

    def post(self, port: str, path: str, body: object, user: User = ADMIN) -> Any:
        def attempt() -> str:
            status, text = self.http(user, port, "POST", path, json.dumps(body))
            assert status < 300 or status == 503, text
            return "" if status == 503 else text or "null"

        return json.loads(until(f"{port} has started", attempt))

    def amqp(self, user: User, method: str, **arguments: Any) -> tuple[int, str]:
        login = pika.PlainCredentials(user.name, user.password)
        with relay(user.host, self.ports["amqp"]) as port:
            try:
                with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port, "/", login)) as connection:
                    channel = connection.channel()
                    channel.confirm_delivery()
                    return 200, str(getattr(channel, method)(**arguments))
            except pika.exceptions.AMQPError as error:
                return 403 if "ACCESS_REFUSED" in repr(error) else 400, repr(error)

    def postgres(self, user: User, statement: str) -> tuple[int, str]:
        login = f"user={user.name or 'anonymous'} password={user.password} sslmode=disable gssencmode=disable"
        with relay(user.host, self.ports["postgres"]) as port:
            try:
                with psycopg.connect(login, host="127.0.0.1", port=port, autocommit=True) as connection:
                    cursor = connection.execute(statement)
                    return 200, str(cursor.description and cursor.fetchall())
            except psycopg.Error as error:
                return 403 if error.sqlstate == "42501" or "password" in str(error) else 400, str(error)


@contextlib.contextmanager
def relay(source: str, port: int) -> Iterator[int]:
    """Passes one connection on from another loopback address, for clients that cannot choose theirs."""

    def copy() -> None:
        with listener.accept()[0] as client, socket.create_connection(("127.0.0.1", port), None, (source, 0)) as server:
            peers = {client: server, server: client}
            with contextlib.suppress(ConnectionError):
                while data := (ready := select.select(list(peers), [], [])[0][0]).recv(1 << 16):
                    peers[ready].sendall(data)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=copy, daemon=True).start()
        yield listener.getsockname()[1]
