"""A node with logins and an authorizer, and calls of its console."""

import base64
import json
import urllib.error
import urllib.request
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, ScramCredentialInfo, ScramMechanism, UserScramCredentialUpsertion

import console
from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import ottla, start
from harness.waiting import TIMEOUT_SECONDS, succeed, until

#: It needs escapes in a JAAS line.
PASSWORD = 'a "long" \\ password'


class Site:
    """A node whose console asks for a login. `root` is a super user."""

    def __init__(self, stack: ExitStack, directory: Path, settings: dict[str, object] | None = None) -> None:
        self.url = f"http://127.0.0.1:{nodes.free_port()}"
        self.node = nodes.Ottla(directory, {
            **nodes.NO_HTTP, "console.listeners": self.url, "authentication.method": "BASIC",
            "offsets.topic.num.partitions": 1, **(settings or {}),
        })
        self.logins = console.with_logins(self.node)
        self.node.settings["super.users"] += ";User:root"
        start(stack, self.node)
        self.add_user("root")

    def ottla(self, *words: object) -> str:
        return ottla(*words, "--server", self.node.bootstrap)

    def tool(self, name: str, *words: object) -> str:
        return ottla(name, "--bootstrap-server", self.node.bootstrap, *words)

    def add_user(self, name: str) -> None:
        admin = AdminClient({"bootstrap.servers": self.node.bootstrap})
        info = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096)
        admin.alter_user_scram_credentials([UserScramCredentialUpsertion(name, info, PASSWORD.encode())])[name].result()
        eventually(f"{name} logs in", lambda: succeed(lambda: self.send("overview", user=name))[0], 200)

    def allow(self, user: str, operation: str, *resource: str) -> None:
        self.tool("kafka-acls", "--add", "--allow-principal", f"User:{user}", "--operation", operation, *resource)

    def fill(self, topic: str, numbers: range) -> None:
        producer = Producer({"bootstrap.servers": self.node.bootstrap, "batch.num.messages": 20})
        for number in numbers:
            producer.produce(topic, str(number).encode())
        assert producer.flush(TIMEOUT_SECONDS) == 0

    def open(self, path: str, body: object = None, user: str = "root", method: str | None = None) -> Any:
        headers = {"Authorization": "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"{self.url}/api/{path}", data, headers, method=method)
        return urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS)

    def put(self, path: str, body: object) -> None:
        self.open(path, body, method="PUT").close()

    def send(self, path: str, body: object = None, user: str = "root") -> tuple[int, str]:
        try:
            with self.open(path, body, user) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    def call(self, path: str, body: object = None, user: str = "root") -> Any:
        status, text = self.send(path, body, user)
        assert status == 200, text
        return json.loads(text)

    def run(self, path: str, body: dict[str, Any], user: str = "root", state: str = "succeeded") -> Any:
        """Plans an operation, executes the plan, and returns the result."""
        self.call(path, body | self.call(f"{path}/plan", body, user)["pinned"], user)
        until("the operation ends", lambda: self.call("operations")["operations"][0]["state"] != "running")
        operation = self.call("operations")["operations"][0]
        assert operation["state"] == state, operation
        return operation

    def values(self, topic: str, query: str = "from=earliest&limit=10000") -> list[Any]:
        lines = [json.loads(line) for line in self.send(f"topics/{topic}/records?{query}")[1].splitlines()]
        assert lines[-1].get("end", {}).get("reason") in ["end", "limit"], lines[-1]
        return [json.loads(line["record"]["value"]["text"]) for line in lines if "record" in line]

    def link(self) -> Any:
        return json.loads(self.ottla("mirror", "status", "dr", "--format", "json"))

    def mirror(self, source: Site, *topics: str) -> None:
        for topic in topics:
            source.fill(topic, range(5))
        login = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="root" password='
        line = f"{login}{json.dumps(PASSWORD)};".replace("\\", "\\\\")
        file = self.node.folder / "source.properties"
        file.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={line}\n")
        self.ottla("mirror", "create", "dr", "--from", source.logins, "--from-config", file)
        copied = [False] * len(topics)
        eventually("the first copy", lambda: [it["is_first_copy"] for it in self.link()["topics"]], copied)
