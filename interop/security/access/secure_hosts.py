"""Three hosts that are started by the security guide's commands, with the resources that routes.txt names."""

import base64
import contextlib
import http.client
import json
import re
import shutil
import ssl
from pathlib import Path
from typing import Any

import pika
import psycopg
from all_ports import ADMIN, RECORD, User
from api_scenarios import SECRET
from confluent_kafka import Consumer, TopicPartition

from harness.formation import Formation, HostCluster, setting, start
from harness.hosts import Host, run
from harness.nodes import CLUSTER_ID, ROOT
from harness.waiting import expect, succeed

PORTS = {"console": 8080, "schema.registry": 8081, "rest.proxy": 8082, "connect": 8083, "ksql": 8088}
PORTS |= {"iceberg": 8181, "metrics": 9404, "management": 15671}
AMQP, STANDARD = 5671, 5432
LIMITED, TENANT = User("ann"), User("acme/admin")
FILES = {ADMIN: "admin.properties", LIMITED: "ann.properties", TENANT: "acme.properties"}
#: The tenant has resources of the same names as the cluster, with other contents.
NOTES = {ADMIN: RECORD, LIMITED: RECORD, TENANT: "note-of-acme"}
SECONDS = 60


def guide(heading: str) -> list[str]:
    """Returns the commands of the first block under a heading."""
    section = (ROOT / "docs/guide/security/README.md").read_text().split(f"\n## {heading}\n")[1]
    return section.split("```console\n")[1].split("```")[0].splitlines()


def accepted(response: tuple[int, str]) -> str:
    expect(response[0] < 300, str(response))
    return response[1]


class Site:
    def __init__(self, root: Path) -> None:
        self.cluster = HostCluster(root, Formation.SECURE)
        self.home = self.cluster.client.home
        self.authority = root / "ca.pem"
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.nodes = [Node(self, host) for host in self.cluster.hosts]

    def start(self) -> None:
        cluster, (first, *others) = self.cluster, self.cluster.hosts
        # Certificates have the hosts' names. This process has a private mount namespace.
        run(f"mount --bind {self.home}/etc/hosts /etc/hosts")
        cluster.stack.callback(run, "umount /etc/hosts")
        warehouse = f"--override iceberg.warehouse.url=file://{cluster.root}/warehouse"
        (expose,) = guide("Expose the services")
        first.usual_command = f"{expose} {warehouse}"
        start(first)
        for host in others:
            cluster.prepare_join(host, first)
            # It inherits `services.expose`.
            host.usual_command = f"ottla start --join node.properties {warehouse}"
            start(host)
        login = cluster.directory(first) / "client.properties"
        for directory in (cluster.root, self.home):
            shutil.copy(login, directory / FILES[ADMIN])
        self.authority.write_text(setting(login, "ssl.truststore.certificates").replace("\\n", "\n"))
        self.tls.load_verify_locations(self.authority)
        cluster.id = setting(cluster.directory(first) / "meta.properties", "cluster.id")
        cluster.wait_for_voters()

    def populate(self) -> None:
        self.ottla(f"tenant create acme --save {FILES[TENANT]}")
        self.ottla(f"user create ann --prefix ann. --save {FILES[LIMITED]}")
        self.cluster.client.shell(
            f"ottla kafka-acls --bootstrap-server {self.cluster.bootstrap} --command-config {FILES[ADMIN]} --add "
            "--allow-principal User:ann --operation Read --resource-pattern-type prefixed "
            "--topic payroll --topic amqp.payroll --group clerks"
        )
        for user in (ADMIN, TENANT):
            self.create_resources(user)
        first = self.nodes[0]
        self.ottla("config set topic payroll iceberg.enable=true iceberg.value.format=bytes")
        config = {"connector.class": "FileStreamSink", "topics": "payroll", "file": str(self.home / SECRET)}
        config["value.converter"] = "org.apache.kafka.connect.storage.StringConverter"
        first.call(ADMIN, "connect", "PUT", "/connectors/feed/config", config)
        for node in self.nodes:
            node.guid = node.call(ADMIN, "schema.registry", "GET", "/subjects/payroll-value/versions/1")["guid"]
            node.call(ADMIN, "connect", "GET", "/connectors/feed/tasks/0/status")
            node.call(ADMIN, "iceberg", "GET", "/v1/namespaces/kafka/tables/payroll")
            node.call(TENANT, "connect", "GET", "/connectors")
            for user in (ADMIN, TENANT):
                node.call(user, "ksql", "POST", "/ksql", {"ksql": "DESCRIBE payroll_counts;"})

    def create_resources(self, user: User) -> None:
        node = self.nodes[0]
        for topic in ("payroll", "payroll-empty"):
            self.ottla(f"topic create {topic} --partitions 1", user)
        self.ottla(f"record write payroll '{json.dumps({'note': NOTES[user]})}'", user)
        with contextlib.closing(Consumer(self.kafka(user) | {"group.id": "clerks"})) as consumer:
            consumer.commit(offsets=[TopicPartition("payroll", 0, 0)], asynchronous=False)
        node.call(user, "schema.registry", "POST", "/subjects/payroll-value/versions", {"schema": '"string"'})
        node.call(user, "ksql", "POST", "/ksql", {"ksql": "SHOW STREAMS;"})
        for statement in (
            "CREATE TABLE payroll_rates (id int PRIMARY KEY, note text)",
            f"INSERT INTO payroll_rates VALUES (1, '{NOTES[user]}')",
            "CREATE MATERIALIZED VIEW payroll_totals AS SELECT note, count(*) FROM payroll_rates GROUP BY 1",
        ):
            accepted(node.postgres(user, statement))
        counts = "CREATE STREAM pay (note STRING) WITH (KAFKA_TOPIC='payroll', VALUE_FORMAT='JSON');"
        counts += "CREATE TABLE payroll_counts WITH (KAFKA_TOPIC='payroll_counts') AS "
        counts += "SELECT note, COUNT(*) AS n FROM pay GROUP BY note;"
        node.call(
            user, "ksql", "POST", "/ksql", {"ksql": counts, "streamsProperties": {"auto.offset.reset": "earliest"}}
        )
        accepted(node.amqp(user, "queue_declare", queue="payroll-jobs", durable=True))
        accepted(node.amqp(user, "exchange_declare", exchange="payroll-events"))

    def ottla(self, arguments: str, user: User = ADMIN) -> str:
        return self.cluster.client.shell(f"ottla {arguments} --config {FILES[user]}")

    def password(self, user: User) -> str:
        return str(re.findall(r'password="(.*?)"', (self.home / FILES[user]).read_text())[0])

    def kafka(self, user: User = ADMIN) -> dict[str, Any]:
        """Returns the settings of librdkafka."""
        return {
            "bootstrap.servers": self.cluster.bootstrap,
            "security.protocol": "SASL_SSL",
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": user.name,
            "sasl.password": self.password(user),
            "ssl.ca.location": str(self.authority),
            "log_level": 0,
        }


class Node:
    """The ports of a host, for a remote client that verifies their certificate."""

    def __init__(self, site: Site, host: Host) -> None:
        self.site, self.host, self.guid = site, host, ""

    def http(self, user: User, port: str, method: str, path: str, body: str = "") -> tuple[int, str]:
        is_v2 = port == "rest.proxy" and not path.startswith("/v3")
        headers = {
            "Content-Type": "application/vnd.kafka.binary.v2+json" if is_v2 else "application/json",
            "Confluent-Accept-Unknown-Properties": "true",
            "Authorization": "Basic " + base64.b64encode(f"{user.name}:{self.site.password(user)}".encode()).decode(),
        }
        if CLUSTER_ID in path:
            # A tenant sees a cluster ID of its own.
            own = self.call(user, port, "GET", "/v3/clusters")["data"][0]["cluster_id"] if user == TENANT else None
            path = path.replace(CLUSTER_ID, own or self.site.cluster.id)
        connection = http.client.HTTPSConnection(self.host.name, PORTS[port], timeout=SECONDS, context=self.site.tls)
        with contextlib.closing(connection):
            connection.request(method, path, None if method == "GET" else f"{body}\n", headers)
            response = connection.getresponse()
            return response.status, response.read().decode(errors="replace")

    def call(self, user: User, port: str, method: str, path: str, body: object = None) -> Any:
        """Repeats a request until it succeeds, and returns its JSON response."""
        text = succeed(lambda: accepted(self.http(user, port, method, path, json.dumps(body))), SECONDS)
        return json.loads(text or "null")

    def ksql(self, user: User, statement: str) -> tuple[int, str]:
        """Returns the rows of a query as `postgres` does, and the body of any other response."""
        is_query = statement.startswith("SELECT")
        path = "/query-stream" if is_query else "/ksql"
        status, text = self.http(user, "ksql", "POST", path, json.dumps({"sql": statement}))
        if is_query and status == 200:
            text = str([tuple(json.loads(line)) for line in text.splitlines()[1:]])
        return status, text

    def amqp_connection(self, user: User = ADMIN) -> Any:
        login = pika.PlainCredentials(user.name, self.site.password(user))
        tls = pika.SSLOptions(self.site.tls, self.host.name)
        parameters = pika.ConnectionParameters(self.host.name, AMQP, "/", login, ssl_options=tls, heartbeat=0)
        return pika.BlockingConnection(parameters)

    def amqp(self, user: User, method: str, **arguments: Any) -> tuple[int, str]:
        try:
            with self.amqp_connection(user) as connection:
                channel = connection.channel()
                channel.confirm_delivery()
                return 200, str(getattr(channel, method)(**arguments))
        except pika.exceptions.AMQPError as error:
            return 403 if "ACCESS_REFUSED" in repr(error) else 400, repr(error)

    def postgres(self, user: User, statement: str, sslmode: str = "verify-full") -> tuple[int, str]:
        login = f"host={self.host.name} port={STANDARD} user={user.name} password={self.site.password(user)} "
        login += f"sslmode={sslmode} sslrootcert={self.site.authority} gssencmode=disable"
        try:
            with psycopg.connect(login, autocommit=True) as connection:
                cursor = connection.execute(statement)
                return 200, str(cursor.description and cursor.fetchall())
        except psycopg.Error as error:
            return 403 if error.sqlstate == "42501" else 400, str(error)
