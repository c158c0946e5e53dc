"""The programs that users of ottla-streams start from: the crate's examples, and the first one of the guide.

OTTLA_EXAMPLES may name a directory with builds of the examples, and STREAMS_GUIDE a build of the guide's program.
"""

import collections
import contextlib
import json
import os
import random
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka import Producer

from harness import builds, nodes
from harness.eventually import eventually
from harness.local_cluster import ottla, start
from harness.plugin import kept_after_failure

#: The first test that needs a program waits for its build.
pytestmark = pytest.mark.timeout(2400)

SETTINGS = {"num.partitions": 3, "offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}


def tool(node: nodes.Node, name: str, *arguments: str, stdin: str = "") -> str:
    return ottla(f"kafka-{name}", "--bootstrap-server", node.bootstrap, *arguments, stdin=stdin)


def broker(stack: contextlib.ExitStack, node: nodes.Node, topics: str) -> nodes.Node:
    node.settings = SETTINGS | node.settings
    start(stack, node)
    for topic in topics.split():
        tool(node, "topics", "--create", "--topic", topic)
    return node


@contextlib.contextmanager
def running(directory: Path, *command: object) -> Iterator[None]:
    """Runs a program, and ends it with kill -9."""
    with subprocess.Popen([str(word) for word in command], cwd=directory) as process:
        try:
            yield
        finally:
            process.kill()


def expect_table(node: nodes.Node, topic: str, expected: dict[str, str]) -> None:
    """Waits until these are the last committed values of a topic."""

    def table() -> dict[str, str]:
        text = tool(node, "console-consumer", "--topic", topic, "--from-beginning", "--timeout-ms", "1500",
                    "--isolation-level", "read_committed", "--formatter-property", "print.key=true")
        return dict(line.split("\t") for line in text.splitlines())

    eventually(f"{topic} on {node.name}", table, expected)


def send_words(node: nodes.Node, topic: str, counts: collections.Counter[str]) -> dict[str, str]:
    rng = random.Random(counts.total())
    lines = [rng.choices(["Ottla", "kafka", "streams", "über", "STATE", "a1"], k=5) for _ in range(1000)]
    counts.update(word.lower() for line in lines for word in line)
    tool(node, "console-producer", "--topic", topic, stdin="".join(" ".join(line) + "\n" for line in lines))
    return {word: str(count) for word, count in counts.items()}


@pytest.fixture(scope="module")
def examples() -> Path:
    return builds.streams_examples()


@pytest.fixture(scope="module")
def guide_program(request: pytest.FixtureRequest) -> Iterator[Path]:
    """A new crate, with a git URL of the last commit as its dependency."""
    if "STREAMS_GUIDE" in os.environ:
        yield nodes.ROOT / os.environ["STREAMS_GUIDE"]
        return
    page = (nodes.ROOT / "docs" / "guide" / "streams" / "README.md").read_text()
    manifest, program = (re.findall(rf"```{kind}.*?\n(.*?)```", page, re.DOTALL)[0] for kind in ("toml", "rust"))
    # Cargo would find the checkout's configuration in any directory below it.
    with kept_after_failure(request.session) as crate:
        (crate / "src").mkdir()
        (crate / "src" / "main.rs").write_text(program)
        manifest = re.sub(r'git = "[^"]*"', f'git = "{nodes.ROOT.as_uri()}"', manifest)
        (crate / "Cargo.toml").write_text(f'[package]\nname = "guide"\nedition = "2024"\n\n{manifest}')
        subprocess.run(["cargo", "build", "--quiet", "--target-dir", "target"], cwd=crate, check=True)
        yield crate / "target" / "debug" / "guide"


def test_word_count(directory: Path, stack: contextlib.ExitStack, examples: Path) -> None:
    """The counts are right after kill -9, and after the loss of the state directory."""
    node = broker(stack, nodes.Ottla(directory / "node"), "lines counts")
    command = (examples / "word_count", node.bootstrap, "lines", "counts")
    counts: collections.Counter[str] = collections.Counter()
    for _ in range(2):
        with running(directory, *command, directory / "state"):
            expect_table(node, "counts", send_words(node, "lines", counts))
            send_words(node, "lines", counts)
    with running(directory, *command, directory / "other-state"):
        expect_table(node, "counts", send_words(node, "lines", counts))


def test_revenue(directory: Path, stack: contextlib.ExitStack, examples: Path) -> None:
    node = broker(stack, nodes.Ottla(directory / "node"), "orders payments revenue")
    window = (int(time.time()) // 300 - 12) * 300_000
    # The last order is late enough to close the window of the others.
    paid = [("1", 1_000, 250), ("2", 2_000, 100), ("4", 900_000, 7)]
    records = [("orders", "3", window, {"category": "books"})]
    records += [("orders", key, window + at, {"category": "books"}) for key, at, _ in paid]
    records += [("payments", key, window + at + 500, {"cents": cents}) for key, at, cents in paid]
    producer = Producer({"bootstrap.servers": node.bootstrap})
    for topic, key, timestamp, value in records:
        producer.produce(topic, json.dumps(value), key, partition=0, timestamp=timestamp)
    assert producer.flush(120) == 0
    with running(directory, examples / "revenue", node.bootstrap, "orders", "payments", "revenue", directory / "state"):
        revenue = {"window_start": window, "window_end": window + 300_000, "cents": 350}
        expect_table(node, "revenue", {"books": json.dumps(revenue, separators=(",", ":"))})


def test_serdes(directory: Path, stack: contextlib.ExitStack, examples: Path) -> None:
    """The example `schemas` runs between Confluent's serializers for Python."""
    url = f"http://127.0.0.1:{nodes.free_port()}"
    topics = " ".join(f"{side}-{name}" for side in ("orders", "all") for name in ("avro", "protobuf", "json"))
    node = broker(stack, nodes.Ottla(directory / "node", {"schema.registry.listeners": url}), topics)
    with running(directory, examples / "schemas", node.bootstrap, url):
        program = Path(__file__).with_name("confluent_serdes.py")
        subprocess.run([sys.executable, program, node.bootstrap, url], check=True)


@pytest.mark.parametrize("kind", [nodes.Ottla, pytest.param(nodes.Apache, marks=pytest.mark.requires("Apache Kafka"))])
def test_guide(kind: type[nodes.Node], directory: Path, stack: contextlib.ExitStack, guide_program: Path) -> None:
    node = broker(stack, kind(directory / "node"), "lines word-counts")
    with running(directory, guide_program, node.bootstrap):
        expect_table(node, "word-counts", send_words(node, "lines", collections.Counter()))
