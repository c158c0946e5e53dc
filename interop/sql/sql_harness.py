"""Nodes that serve SQL, and a plain client of ksqlDB's REST API."""

import json
import pathlib
from collections.abc import Callable
from typing import Any

import httpx
from harness import nodes
from harness.certificates import Authority
from harness.eventually import eventually as wait_for_value
from harness.waiting import Failure

LOGINS = (
    'org.apache.kafka.common.security.plain.PlainLoginModule required username=node password="node-secret" '
    'user_node="node-secret" user_ann="ann-secret" user_bob="bob-secret";'
)


class Refused(Failure):
    def __init__(self, response: httpx.Response) -> None:
        super().__init__(f"{response.status_code} {response.text}")
        self.code: int = response.json()["error_code"]


class Api:
    def __init__(self, url: str, **options: Any) -> None:
        self.url = url
        self.http = httpx.Client(base_url=url, timeout=60, trust_env=False, **options)

    def post(self, path: str, body: object) -> httpx.Response:
        response = self.http.post(path, json=body)
        if response.status_code != 200:
            raise Refused(response)
        return response

    def execute(self, sql: str, properties: dict[str, str] | None = None) -> Any:
        return self.post(
            "/ksql", {"ksql": sql, "streamsProperties": {"auto.offset.reset": "earliest", **(properties or {})}}
        ).json()

    def rows(self, sql: str) -> list[Any]:
        lines = self.post(
            "/query-stream", {"sql": sql, "properties": {"auto.offset.reset": "earliest"}}
        ).text.splitlines()
        return [json.loads(line) for line in lines[1:]]


def local_url(scheme: str = "http") -> str:
    return f"{scheme}://127.0.0.1:{nodes.free_port()}"


class SqlNode(nodes.Ottla):
    """A node whose HTTP services all listen on free ports."""

    def __init__(self, folder: pathlib.Path, settings: dict[str, object] | None = None) -> None:
        listeners = {f"{name}.listeners": local_url() for name in nodes.SERVICES}
        super().__init__(folder, {**listeners, "ksql.streams.commit.interval.ms": 100, **(settings or {})})
        self.url = str(self.settings["ksql.listeners"])


def secure_node(directory: pathlib.Path, authority: Authority) -> SqlNode:
    """A node with TLS, ACLs and the users of LOGINS."""
    node = SqlNode(directory / "node")
    node.url = local_url("https")
    node.settings |= {
        "listeners": f"SASL_PLAINTEXT://{node.bootstrap},CONTROLLER://127.0.0.1:{node.controller_port}",
        "listener.security.protocol.map": "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "inter.broker.listener.name": "SASL_PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "sasl.mechanism.controller.protocol": "PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": LOGINS,
        "listener.name.controller.plain.sasl.jaas.config": LOGINS,
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:node",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": authority.sign("node"),
        "ksql.listeners": node.url,
        "ksql.query.retry.backoff.initial.ms": 500,
        "ksql.query.retry.backoff.max.ms": 1000,
    }
    return node


def eventually(read: Callable[[], object], wanted: object, seconds: float = 60) -> None:
    """Like the harness's function, but an unreachable server also counts as another value."""

    def reachable() -> object:
        try:
            return read()
        except httpx.TransportError as error:
            return error

    wait_for_value("the SQL server's response", reachable, wanted, seconds)


def refusal(request: Callable[[], object]) -> int:
    """The error code with which a request fails."""
    try:
        result = request()
    except Refused as error:
        return error.code
    raise AssertionError(f"it was accepted: {result}")
