"""Clients in five languages authenticate by every mechanism, with good and bad credentials.

What works on Apache Kafka must work on Ottla, and what fails must fail with the same message.
"""

import hashlib
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from unittest import mock

import logins
import pytest

from harness import install
from harness.certificates import Authority
from harness.local_cluster import ottla, start
from harness.nodes import Apache, Node, Ottla, java_program
from harness.plugin import kept_after_failure
from harness.scenarios import with_kafkajs

PROGRAMS = Path(__file__).parent / "login_clients"
FRANZ_GO = "github.com/twmb/franz-go/pkg/kgo@v1.22.6"

pytestmark = pytest.mark.requires("Apache Kafka", "openssl")


@dataclass
class Brokers:
    ottla: Node
    apache: Node
    authority: Authority
    #: An authority that the brokers do not trust.
    strangers: Authority
    provider: logins.Provider


def allowing(*urls: str) -> dict[str, str]:
    """Returns the environment in which a JVM may read keys and tokens from these URLs."""
    return {"JAVA_TOOL_OPTIONS": f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={','.join(urls)}"}


@pytest.fixture(scope="module")
def brokers(request: pytest.FixtureRequest) -> Iterator[Brokers]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        authority, strangers = Authority(directory / "ca"), Authority(directory / "others", "others")
        provider, pem = logins.Provider(directory, authority), authority.sign("node")
        nodes = [Ottla(directory / "ottla"), Apache(directory / "apache")]
        for node in nodes:
            node.settings = logins.settings(node, authority, pem, provider)
            with mock.patch.dict(os.environ, allowing(f"file://{provider.keys}", provider.url)):
                start(stack, node, kill=False)
            ottla("kafka-topics", "--bootstrap-server", node.bootstrap, "--create", "--topic", "t")
            for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
                ottla("kafka-configs", "--bootstrap-server", node.bootstrap, "--alter", "--entity-type", "users",
                      "--entity-name", "ada", "--add-config", f"{mechanism}=[password=of ada]")
        yield Brokers(*nodes, authority, strangers, provider)


def go_client() -> Path:
    source = PROGRAMS / "logins.go"

    def build(directory: Path) -> None:
        directory.mkdir()
        shutil.copy(source, directory)
        for words in (["mod", "init", "logins"], ["get", FRANZ_GO], ["build", "-o", "logins", "."]):
            subprocess.run(["go", *words], cwd=directory, check=True)

    digest = hashlib.sha256((FRANZ_GO + source.read_text()).encode()).hexdigest()[:8]
    return install.installed(f"go-logins-{digest}", build) / "logins"


CLIENTS: dict[str, Callable[[], list]] = {
    "confluent": lambda: [sys.executable, PROGRAMS / "logins.py", "confluent"],
    "kafka_python": lambda: [sys.executable, PROGRAMS / "logins.py", "kafka_python"],
    "kafkajs": lambda: with_kafkajs(PROGRAMS / "logins.mjs"),
    "java": lambda: java_program("Logins"),
    "go": lambda: [go_client()],
}
NEEDS = {"kafkajs": ("node", "npm"), "go": ("go",)}


@pytest.mark.parametrize("client", [pytest.param(it, marks=pytest.mark.requires(*NEEDS.get(it, ()))) for it in CLIENTS])
def test_same_outcomes(client: str, brokers: Brokers, directory: Path) -> None:
    command, nodes = CLIENTS[client](), (brokers.ottla, brokers.apache)
    cases = {node: logins.cases(node, brokers.authority, brokers.strangers, brokers.provider) for node in nodes}

    def outcomes(node: Node) -> list[str]:
        file = directory / f"{node.folder.name}.json"
        file.write_text(json.dumps(cases[node]))
        environment = os.environ | allowing(*(f"file://{it['token_file']}" for it in cases[node] if "token" in it))
        with file.with_suffix(".err").open("w") as errors:
            done = subprocess.run(
                [*command, file], stdout=subprocess.PIPE, stderr=errors, text=True, env=environment, timeout=400,
                check=False,
            )
        lines = [logins.masked(line) for line in done.stdout.splitlines() if line]
        assert len(lines) >= len(cases[node]), f"the client exited with {done.returncode} on {node.name}"
        return lines

    with ThreadPoolExecutor() as pool:
        ours, theirs = pool.map(outcomes, nodes)
    assert ours == theirs
    assert "tls: ok" in ours
