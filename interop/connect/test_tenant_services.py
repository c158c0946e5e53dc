"""Kafka Connect and SQL serve two tenants that use the same names, on two nodes, with PostgreSQL.

Each tenant copies a table through a JDBC source, a persistent query and a JDBC sink, with Avro. That
has to go on after a restart, and to end with its owner, its allowed hosts or its tenant.
"""

import base64
import contextlib
import json
import pathlib
import re
import subprocess
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
from confluent_kafka import Consumer

from harness import nodes
from harness.databases import PostgresSource, start_source
from harness.nodes import HTTP, NO_HTTP, Ottla
from harness.plugin import kept_after_failure
from harness.waiting import until

pytestmark = pytest.mark.requires("PostgreSQL")

TENANTS = ("acme", "globex")
SETTINGS = {"connect": "connect", "sql": "ksql", "schemas": "schema.registry", "console": "console"}
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
AVRO = {"value.converter": "io.confluent.connect.avro.AvroConverter", "key.converter": "StringConverter"}


class Rig:
    """Two nodes and a database. Users are named as they log in, such as `acme/ann`."""

    def __init__(self, folder: pathlib.Path, database: PostgresSource) -> None:
        self.folder, self.database = folder, database
        self.nodes = [Ottla(folder / str(number)) for number in (1, 2)]
        self.ports = [{service: nodes.free_port() for service in SETTINGS} for _ in self.nodes]
        self.passwords = {"node": "pw"}
        (folder / "secret.properties").write_text("password=of-the-node\n")
        (folder / "node").write_text(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
            f"sasl.jaas.config={PLAIN} username=node password=pw;\n"
        )
        controller = f"127.0.0.1:{self.nodes[0].controller_port}"
        for index, node in enumerate(self.nodes):
            node.settings = {
                "node.id": index + 1,
                "process.roles": "broker" if index else "broker,controller",
                "controller.quorum.voters": f"1@{controller}",
                "listeners": f"LOGIN://{node.bootstrap}" + ("" if index else f",CONTROLLER://{controller}"),
                "listener.security.protocol.map": "LOGIN:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
                "inter.broker.listener.name": "LOGIN",
                "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
                "sasl.mechanism.inter.broker.protocol": "PLAIN",
                "listener.name.login.plain.sasl.jaas.config": f"{PLAIN} username=node password=pw user_node=pw;",
                "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users": "User:node;User:ANONYMOUS",
                "connect.config.providers": "file",
                "connect.config.providers.file.class": "FileConfigProvider",
                "connect.offset.flush.interval.ms": 500,
                "connect.scheduled.rebalance.max.delay.ms": 0,
                "ksql.query.retry.backoff.initial.ms": 1000,
                "ksql.query.retry.backoff.max.ms": 2000,
                "ksql.streams.commit.interval.ms": 200,
                **NO_HTTP,
                "amqp.listeners": " ",
                **{
                    f"{SETTINGS[service]}.listeners": f"http://127.0.0.1:{port}"
                    for service, port in self.ports[index].items()
                },
            }

    def start(self) -> None:
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_ready(240)

    def stop(self) -> None:
        for node in reversed(self.nodes):
            node.stop()

    def file(self, user: str) -> pathlib.Path:
        return self.folder / user.replace("/", "-")

    def command(self, user: str, *words: object) -> str:
        line = [Ottla.binary(), *map(str, words), "--server", self.nodes[0].bootstrap, "--config", str(self.file(user))]
        done = subprocess.run(line, capture_output=True, text=True, timeout=120, check=False)
        return done.stdout + done.stderr if done.returncode == 0 else f"failed: {done.stderr}"

    def create(self, by: str, user: str, *words: object) -> None:
        printed = self.command(by, *words, "--save", self.file(user))
        assert not printed.startswith("failed"), printed
        self.passwords[user] = re.findall(r'password="([^"]+)"', self.file(user).read_text())[0]

    def ask(self, user: str, service: str, request: str, body: object = None, node: int = 0) -> tuple[int, Any]:
        method, path = request.split()
        login = base64.b64encode(f"{user}:{self.passwords[user]}".encode()).decode()
        sent = urllib.request.Request(
            f"http://127.0.0.1:{self.ports[node][service]}{path}",
            None if body is None else json.dumps(body).encode(),
            {"Authorization": f"Basic {login}", "Content-Type": "application/json"},
            method=method,
        )
        try:
            response = HTTP.open(sent, timeout=120)
        except urllib.error.HTTPError as error:
            response = error
        text = response.read().decode()
        try:
            return response.status, json.loads(text)
        except ValueError:
            return response.status, text

    def expect(
        self, status: int, text: str, user: str, service: str, request: str, body: object = None, node: int = 0
    ) -> Any:
        for _ in range(60):
            found = self.ask(user, service, request, body, node)
            # Workers answer 409 during a rebalance.
            if found[0] != 409:
                break
            time.sleep(0.5)
        assert found[0] == status and text in str(found[1]), (
            f"{user}: {request} {body}: expected {status} {text!r}, got {found}"
        )
        return found[1]

    def sql(self, user: str, text: str, status: int = 200, expected: str = "", node: int = 0) -> Any:
        return self.expect(
            status,
            expected,
            user,
            "sql",
            "POST /ksql",
            {"ksql": text, "streamsProperties": {"auto.offset.reset": "earliest"}},
            node,
        )

    def psql(self, database: str, text: str) -> list[str]:
        """Returns nothing if the statement fails, for example because a sink has not created its table yet."""
        command = [*self.database.client(database), "-c", text]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout.split()

    def jdbc(self, tenant: str, kind: str) -> dict[str, str]:
        own = {
            "table.whitelist": "orders",
            "mode": "incrementing",
            "incrementing.column.name": "id",
            "topic.prefix": "team.",
            "poll.interval.ms": "300",
        }
        if kind == "Sink":
            own = {
                "topics": "team.loud",
                "table.name.format": "copy",
                "auto.create": "true",
                "consumer.override.group.id": "team.sink",
            }
        url = f"jdbc:postgresql://127.0.0.1:{self.database.port}/{tenant}"
        return {
            "connector.class": f"io.confluent.connect.jdbc.Jdbc{kind}Connector",
            "connection.url": url,
            "connection.user": "postgres",
            **AVRO,
            **own,
        }

    def insert(self, tenant: str, word: str) -> None:
        self.psql(tenant, f"INSERT INTO orders (item) VALUES ('{tenant}-{word}')")

    def copied(self, tenant: str, *words: str) -> None:
        expected = {f"{tenant}-{word}".upper() for word in words}
        until(
            f"{tenant} has copied exactly {words}",
            lambda: set(self.psql(tenant, 'SELECT "ITEM" FROM copy')) == expected,
        )

    def has_schema(self, user: str) -> bool:
        return bool(self.ask(user, "schemas", "GET /subjects")[1] == ["team.orders-value"])

    def delete(self, tenant: str) -> bool:
        """It fails until the sessions of the tenant's consumers have expired."""
        return "failed" not in self.command("node", "tenant", "delete", tenant, "--with-topics")

    def task(self, tenant: str, connector: str) -> str:
        return str(self.ask(f"{tenant}/admin", "connect", f"GET /connectors/{connector}/status")[1])

    def client(self) -> contextlib.closing[Consumer]:
        login = {
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "PLAIN",
            "sasl.username": "node",
            "sasl.password": "pw",
        }
        return contextlib.closing(Consumer({"bootstrap.servers": self.nodes[0].bootstrap, "group.id": "test", **login}))

    def topics(self) -> str:
        with self.client() as client:
            return " ".join(client.list_topics(timeout=30).topics)

    def records(self, topic: str) -> int:
        printed = self.command("node", "record", "read", topic, "--format", "json")
        return sum(line.startswith("{") for line in printed.splitlines())

    def threads(self) -> int:
        """Those of Kafka Connect's workers and tasks."""
        tasks = [
            task
            for node in self.nodes
            if node.process
            for task in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir()
        ]
        return sum(
            subprocess.run(["cat", task / "comm"], capture_output=True, check=False).stdout.startswith(b"connect")
            for task in tasks
        )

    def connections(self, tenant: str) -> int:
        return int(
            self.psql(
                "postgres",
                f"SELECT count(*) FROM pg_stat_activity WHERE datname = '{tenant}' AND application_name = 'ottla'",
            )[0]
        )


def pipelines(rig: Rig) -> None:
    for tenant in TENANTS:
        admin, ann = f"{tenant}/admin", f"{tenant}/ann"
        rig.create("node", admin, "tenant", "create", tenant)
        rig.create(admin, ann, "user", "create", "ann", "--prefix", "team.")
        rig.create(admin, f"{tenant}/bob", "user", "create", "bob", "--prefix", "bob.")
        rig.psql("postgres", f"CREATE DATABASE {tenant}")
        rig.psql(tenant, "CREATE TABLE orders (id serial PRIMARY KEY, item text)")
        rig.insert(tenant, "a")
        assert rig.expect(200, "", ann, "connect", "GET /connectors") == []
        rig.sql(ann, "SHOW STREAMS;")
    assert rig.threads() == 0 and ".tenant." not in rig.topics(), "reading starts something"
    for node, tenant in enumerate(TENANTS):
        ann = f"{tenant}/ann"
        rig.expect(
            400,
            "is not in tenant.connector.hosts",
            ann,
            "connect",
            "PUT /connectors/in/config",
            rig.jdbc(tenant, "Source"),
            node,
        )
        printed = rig.command("node", "tenant", "set", tenant, "--connector-hosts", f"127.0.0.1:{rig.database.port}")
        assert "changed" in printed, printed
        rig.command(ann, "topic", "create", "team.orders", "--partitions", 4)
        time.sleep(1)
        source = {**rig.jdbc(tenant, "Source"), "exactly.once.support": "required"}
        rig.expect(201, "", ann, "connect", "PUT /connectors/in/config", source, node)
        until(f"{tenant} has its schema", partial(rig.has_schema, ann))
        rig.sql(
            ann,
            "CREATE STREAM orders WITH (KAFKA_TOPIC='team.orders', VALUE_FORMAT='AVRO');"
            "CREATE STREAM loud WITH (KAFKA_TOPIC='team.loud') AS SELECT UCASE(item) AS item FROM orders;"
            "CREATE TABLE counts WITH (KAFKA_TOPIC='team.counts') "
            "AS SELECT item, COUNT(*) AS n FROM orders GROUP BY item;",
            node=node,
        )
        rig.expect(201, "", ann, "connect", "PUT /connectors/out/config", rig.jdbc(tenant, "Sink"), 1 - node)
    for tenant in TENANTS:
        rig.copied(tenant, "a")
        for node in (0, 1):

            def pulled(tenant: str = tenant, node: int = node) -> bool:
                rows = str(rig.ask(f"{tenant}/ann", "sql", "POST /query", {"ksql": "SELECT * FROM counts;"}, node))
                return re.findall(r"\w+-a\b", rows) == [f"{tenant}-a"]

            until(f"node {node} answers a pull query of {tenant}", pulled)
    workers = {
        found
        for tenant in TENANTS
        for name in ("in", "out")
        for found in re.findall(r"127.0.0.1:\d+", rig.task(tenant, name))
    }
    assert len(workers) == 2, f"only {workers} run connectors"


@pytest.fixture(scope="module")
def rig(request: pytest.FixtureRequest) -> Iterator[Rig]:
    """Both tenants, with their pipelines running."""
    with kept_after_failure(request.session) as directory, contextlib.ExitStack() as stack:
        rig = Rig(directory, start_source(stack, directory, "postgres"))
        stack.callback(rig.stop)
        rig.start()
        pipelines(rig)
        yield rig
        rig.stop()
        assert not any("panicked" in node.log.read_text() for node in rig.nodes)


def test_cdc_writes_into_its_tenant(rig: Rig) -> None:
    config = {
        **rig.database.connector("team.cdc", ""),
        "database.dbname": "globex",
        "slot.name": "cdc",
        "table.include.list": "public.orders",
        "publication.name": "cdc",
        "slot.drop.on.stop": "true",
        "transforms": "flat",
        "transforms.flat.type": "ExtractNewRecordState",
    }
    rig.expect(201, "", "globex/ann", "connect", "PUT /connectors/cdc/config", config)
    topic = "globex.team.cdc.public.orders"
    until("CDC writes into its tenant", lambda: topic in rig.topics() and rig.records(topic) == 1)
    rig.expect(204, "", "globex/ann", "connect", "DELETE /connectors/cdc")


def test_the_slot_of_a_deleted_source_stays_its_owners(rig: Rig) -> None:
    config = {
        **rig.database.connector("team.left", ""),
        "database.dbname": "globex",
        "slot.name": "kept",
        "table.include.list": "public.orders",
        "publication.name": "kept",
    }
    rig.expect(201, "", "globex/ann", "connect", "PUT /connectors/left/config", config)
    slots = "/connectors/left/slots"
    until("it has its slot", lambda: "'is_own': True" in str(rig.ask("globex/ann", "connect", f"GET {slots}")))
    until("it has an offset", lambda: "lsn" in str(rig.ask("globex/ann", "connect", "GET /connectors/left/offsets")))
    rig.expect(204, "", "globex/ann", "connect", "DELETE /connectors/left")
    for method in ("GET", "DELETE"):
        rig.expect(403, "", "globex/bob", "connect", f"{method} {slots}")
        rig.expect(404, "", "acme/admin", "connect", f"{method} {slots}")
    rig.expect(200, "kept in", "globex/ann", "connect", f"DELETE {slots}")
    assert not rig.psql("globex", "SELECT slot_name FROM pg_replication_slots WHERE slot_name = 'kept'")


def test_isolation(rig: Rig) -> None:
    assert rig.expect(200, "", "node", "connect", "GET /connectors") == [] and "ORDERS" not in str(
        rig.sql("node", "SHOW STREAMS;")
    )
    shown = str(
        rig.sql(
            "acme/admin",
            "SHOW ALL TOPICS; SHOW PROPERTIES; SHOW QUERIES EXTENDED; SHOW CONNECTORS;",
            expected="'name': 'out'",
        )
    )
    assert not any(word in shown for word in ("globex", "acme.", ".tenant.", str(rig.folder))), shown
    rig.expect(200, "out", "acme/ann", "console", "GET /api/connect/connectors")
    rig.expect(200, "LOUD", "acme/ann", "console", "GET /api/sql/query?dialect=ksql&sql=SHOW%20STREAMS;")
    for node in (0, 1):
        assert rig.expect(200, "", "acme/bob", "connect", "GET /connectors?expand=info", node=node) == {}
        for request in (
            "GET /connectors/in",
            "GET /connectors/in/tasks",
            "DELETE /connectors/in",
            "PATCH /connectors/in/config",
        ):
            rig.expect(403, "User is denied operation", "acme/bob", "connect", request, {}, node)
    sink = {**rig.jdbc("acme", "Sink"), "table.name.format": "bobs", "consumer.override.group.id": "bob.sink"}
    rig.expect(403, "ottla.owner", "acme/bob", "connect", "PUT /connectors/bobs/config", {**sink, "ottla.owner": "ann"})
    rig.expect(201, "", "acme/bob", "connect", "PUT /connectors/bobs/config", sink)
    until("a connector lacks what its owner lacks", lambda: "authoriz" in rig.task("acme", "bobs").lower())
    assert rig.psql("acme", "SELECT count(*) FROM bobs") == []
    rig.expect(204, "", "acme/admin", "connect", "DELETE /connectors/bobs")
    rig.sql(
        "acme/bob",
        "CREATE STREAM mine WITH (KAFKA_TOPIC='bob.mine') AS SELECT * FROM orders;",
        403,
        "Authorization denied",
    )


def test_cached_lookups_stay_in_their_tenant(rig: Rig) -> None:
    for owner in TENANTS:
        body = {"ksql": f"SELECT * FROM counts WHERE item = '{owner}-a';"}
        for tenant in TENANTS:
            rows = str(rig.expect(200, "", f"{tenant}/ann", "sql", "POST /query", body))
            assert (f"{owner}-a" in rows) == (tenant == owner), rows
        rig.expect(400, "", "node", "sql", "POST /query", body)


def test_files_and_hosts_are_rejected(rig: Rig) -> None:
    """Every file that a setting names here is one of this test, and every port is its mock's."""
    hits: list[str] = []

    class Mock(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            hits.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
            self.send_response(200)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, *_: object, **__: object) -> None:
            pass

    mock = ThreadingHTTPServer(("127.0.0.1", 0), Mock)
    threading.Thread(target=mock.serve_forever, daemon=True).start()
    file, address, sink = rig.folder / "secret.properties", f"127.0.0.1:{mock.server_port}", rig.jdbc("acme", "Sink")
    http = {
        "connector.class": "io.aiven.kafka.connect.http.HttpSinkConnector",
        "topics": "team.loud",
        "http.url": f"http://{address}/",
        "http.authorization.type": "none",
        "max.retries": "0",
        **AVRO,
    }
    cases = [
        (sink, name, value)
        for name, value in (
            ("connection.url", f"jdbc:sqlite:{rig.folder}/x.db"),
            ("connection.url", f"jdbc:mysql://{address}/x"),
            ("connection.url", f"{sink['connection.url']}?sslmode=verify-ca&sslrootcert={file}"),
            ("connection.password", f"${{file:{file}:password}}"),
            ("connection.password", "${service:main:password}"),
            ("service", "main"),
            ("value.converter.schema.registry.url", f"http://{address}"),
            ("value.converter.schema.registry.ssl.keystore.location", str(file)),
            ("consumer.override.bootstrap.servers", address),
            ("consumer.override.sasl.jaas.config", "x"),
            ("producer.override.security.protocol", "PLAINTEXT"),
            ("admin.override.ssl.truststore.location", str(file)),
        )
    ] + [
        (http, name, str(file))
        for name in ("ssl.truststore.location", "ssl.keystore.location", "http.ssl.truststore.location")
    ]
    cases += [
        ({**rig.database.connector("cdc", ""), "slot.name": "x"}, f"database.ssl{name}", str(file))
        for name in ("rootcert", "cert", "key")
    ]
    for config, name, value in cases:
        plugin = f"PUT /connector-plugins/{config['connector.class']}/config"
        for request in ("PUT /connectors/x/config", f"{plugin}/validate", f"{plugin}/test"):
            found = rig.expect(
                400, "not available to tenants", "acme/admin", "connect", request, {**config, name: value}
            )
            assert found["message"].startswith(name), found
    closed = {plugin["class"] for plugin in rig.ask("node", "connect", "GET /connector-plugins")[1]}
    closed -= {plugin["class"] for plugin in rig.ask("acme/admin", "connect", "GET /connector-plugins")[1]}
    assert all(any(word in name for name in closed) for word in ("FileStream", "SpoolDir", "Syslog", "S3", "Mirror")), (
        closed
    )
    for name in closed:
        rig.expect(
            400,
            "Failed to find any class",
            "acme/admin",
            "connect",
            "PUT /connectors/x/config",
            {"connector.class": name},
        )
    rig.expect(
        400, "max.connector.tasks=20", "acme/admin", "connect", "PUT /connectors/x/config", {**sink, "tasks.max": "19"}
    )
    rig.expect(403, "", "acme/admin", "connect", "GET /admin/loggers")
    for name in (
        "ksql.streams.state.dir",
        "ksql.extension.dir",
        "ksql.streams.bootstrap.servers",
        "ksql.schema.registry.url",
        "ksql.connect.url",
    ):
        rig.expect(
            400,
            name,
            "acme/admin",
            "sql",
            "POST /ksql",
            {"ksql": "SHOW STREAMS;", "streamsProperties": {name: str(file)}},
        )
        rig.sql("acme/admin", f"ALTER SYSTEM '{name}'='{file}';", 400, name)
    rig.sql("acme/admin", f"RUN SCRIPT '{file}';", 400)
    rig.sql("acme/admin", "INSERT INTO loud WITH (QUERY_ID='../x') SELECT item FROM orders;", 400)
    rig.expect(201, "", "acme/admin", "connect", "PUT /connectors/hook/config", http)
    until(
        "a sink does not get to a host that is not allowed",
        lambda: "is not in tenant.connector.hosts" in rig.task("acme", "hook"),
    )
    assert not hits and not (rig.folder / "x.db").exists()
    rig.command("node", "tenant", "set", "acme", "--connector-hosts", f"127.0.0.1:{rig.database.port},{address}")
    until("it does once the host is allowed", lambda: any("ACME-A" in hit for hit in hits))
    rig.expect(204, "", "acme/admin", "connect", "DELETE /connectors/hook")
    mock.shutdown()


def test_lifecycle(rig: Rig) -> None:
    """This test comes last, because it deletes the tenants."""
    rig.stop()
    rig.start()
    # No request is sent: the nodes have to find the tenants themselves.
    for tenant in TENANTS:
        rig.insert(tenant, "b")
    for tenant in TENANTS:
        rig.copied(tenant, "a", "b")
    rig.command("node", "tenant", "suspend", "globex")
    until("a suspended tenant's connectors stop", lambda: rig.connections("globex") == 0)
    rig.insert("globex", "c")
    until(
        "its users are rejected",
        lambda: all(
            rig.ask("globex/ann", *it)[0] == 401 for it in (("connect", "GET /connectors"), ("sql", "GET /info"))
        ),
    )
    rig.command("node", "tenant", "resume", "globex")
    rig.command("acme/admin", "user", "delete", "ann")
    until("a deleted owner's tasks fail", lambda: all("FAILED" in rig.task("acme", name) for name in ("in", "out")))
    until("and so do its queries", lambda: "RUNNING" not in str(rig.sql("acme/admin", "SHOW QUERIES;")))
    rig.expect(
        400, "does not exist", "acme/admin", "connect", "PATCH /connectors/in/config", {"poll.interval.ms": "301"}
    )
    read, written = rig.records("acme.team.orders"), rig.records("acme.team.loud")
    rig.insert("acme", "c")
    rig.expect(200, "", "acme/admin", "connect", "PATCH /connectors/in/config", {"ottla.owner": "admin"})
    until("a connector goes on with a new owner", lambda: rig.records("acme.team.orders") > read)
    rig.copied("globex", "a", "b", "c")
    time.sleep(3)
    assert rig.records("acme.team.loud") == written, "the query of a deleted author runs"
    for tenant in TENANTS:
        until(f"{tenant} is deleted", partial(rig.delete, tenant))
    until(
        "no thread, connection or state is left",
        lambda: rig.threads() + rig.connections("acme") + len(list(rig.folder.glob("*/data-sql/tenant-*"))) == 0,
    )
    assert not any(tenant in rig.topics() for tenant in TENANTS), rig.topics()
