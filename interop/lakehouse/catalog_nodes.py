"""Nodes with users or TLS, and small tables, for the catalog's suites."""

import json
from collections.abc import Iterable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import requests

from harness.certificates import Authority
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.nodes import free_port
from harness.servers import LOOPBACK
from harness.waiting import TIMEOUT_SECONDS, expect, succeed
from judges import DuckDb, Endpoint, Judge, PyIceberg
from lake import Lake, Settings
from operating import Cli

JSON = {"iceberg.value.format": "json"}
PASSWORD = "s3cr3t+&"
MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule"
ORDERS = "/v1/namespaces/kafka/tables/orders"


def produce_ids(lake: Lake, numbers: Iterable[int], topic: str = "orders") -> None:
    lake.produce(topic, ({"value": json.dumps({"id": number}), "partition": number % 3} for number in numbers))


def add_table(lake: Lake, topic: str = "orders") -> None:
    """Adds a table with the IDs below 30."""
    lake.create(topic, JSON)
    produce_ids(lake, range(30), topic)
    lake.wait_rows(topic if "." in topic else f"kafka.{topic}", 30)


def ids(judge: Judge, table: str = "kafka.orders") -> list[int]:
    return sorted(row["id"] for row in judge.rows(table, columns="id"))


def call(url: str, method: str = "GET", user: str | None = None, **more: Any) -> Any:
    with requests.Session() as session:
        session.trust_env = False
        return session.request(method, url, auth=(user, PASSWORD) if user else None, timeout=TIMEOUT_SECONDS, **more)


def wait_status(url: str, status: int, user: str | None = None, **more: Any) -> None:
    eventually(f"the status of {url} for {user}", lambda: call(url, user=user, **more).status_code, status)


def wait_reason(lake: Lake, topic: str, text: str) -> None:
    """Waits until the status of a topic's table contains the text."""
    succeed(lambda: expect(text in (status := lake.ottla("table", "status", topic)), f"no {text!r} in {status}"))


def https_settings(authority: Authority) -> dict[str, object]:
    """The catalog gets one listener without TLS, and one with."""
    return {"iceberg.listeners": ",".join(f"{scheme}://{LOOPBACK}:{free_port()}" for scheme in ("http", "https")),
            "ssl.keystore.type": "PEM", "ssl.keystore.location": authority.sign("node")}


class CatalogLake(Lake):
    """With `users`, readers log in, and the judges are the super user `admin`. The test's own clients need no login."""

    def __init__(self, stack: ExitStack, directory: Path, settings: Settings | None = None, users: bool = True) -> None:
        self.clients, controller = (f"{LOOPBACK}:{free_port()}" for _ in range(2))
        secured = {
            "listeners": f"PLAINTEXT://{LOOPBACK}:{{port}},SASL_PLAINTEXT://{self.clients},CONTROLLER://{controller}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
            "controller.quorum.voters": f"1@{controller}", "sasl.enabled.mechanisms": "SCRAM-SHA-256",
            "listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config": f"{MODULE} required;",
            "authentication.method": "BASIC", "super.users": "User:ANONYMOUS;User:admin",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        }
        super().__init__(stack, directory, {**(secured if users else {}), **(settings or {})})
        self.urls = str(self.node.settings["iceberg.listeners"]).split(",")
        self.url = self.urls[0]
        self.endpoint = self.add_user("admin") if users else Endpoint(self.url)
        self.pyiceberg, self.duckdb = PyIceberg(self.endpoint), DuckDb(self.endpoint)
        self.judges = [self.pyiceberg, self.duckdb]

    def add_user(self, name: str, operation: str | None = None, topic: str = "orders") -> Endpoint:
        if operation:
            self.acl("--add", name, operation, topic)
        self.set_password(name, PASSWORD)
        wait_status(f"{self.url}/v1/config", 200, name)
        return Endpoint(self.url, credential=f"{name}:{PASSWORD}")

    def cli(self, user: str) -> Cli:
        file = self.node.folder / f"{user.replace('/', '-')}.properties"
        file.write_text("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n"
                        f'sasl.jaas.config={MODULE} required username="{user}" password="{PASSWORD}";\n')
        return Cli(self.clients, file)

    def set_password(self, name: str, password: str) -> None:
        ottla("kafka-configs", "--bootstrap-server", self.bootstrap, "--alter", "--user", name,
              "--add-config", f"SCRAM-SHA-256=[password={password}]")

    def acl(self, action: str, user: str, operation: str, topic: str = "orders") -> None:
        ottla("kafka-acls", "--bootstrap-server", self.bootstrap, action, "--force",
              "--allow-principal", f"User:{user}", "--operation", operation, "--topic", topic)
