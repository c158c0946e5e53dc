"""Runs the programs that users of ottla-streams start from.

guide     builds the first example of the guide as a new crate outside the checkout, with a git URL of the last commit
          as its dependency, and runs it against Ottla and Apache Kafka
examples  runs word_count (with kill -9 and a lost state directory) and revenue
serdes    runs the schemas example between Confluent's serializers for Python
"""

import argparse
import collections
import contextlib
import json
import pathlib
import random
import re
import subprocess
import tempfile
import time
from collections.abc import Iterator

from harness import nodes
import schemas

FOLDER = nodes.CACHE / "run" / "rust-streams"
SETTINGS = {"num.partitions": 3, "offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}


def tool(node: nodes.Node, name: str, *arguments: str, stdin: str = "") -> str:
    command = [nodes.Ottla.binary(), f"kafka-{name}", "--bootstrap-server", node.bootstrap, *arguments]
    return subprocess.run(command, input=stdin, capture_output=True, text=True, check=True).stdout


@contextlib.contextmanager
def broker(kind: type[nodes.Node], topics: str, more: dict[str, str] | None = None) -> Iterator[nodes.Node]:
    node = kind(nodes.fresh(FOLDER) / "node", SETTINGS | (more or {})).start()
    try:
        node.wait_ready(180)
        for topic in topics.split():
            tool(node, "topics", "--create", "--topic", topic)
        yield node
    finally:
        node.stop(kill=True)


@contextlib.contextmanager
def running(*command: object) -> Iterator[None]:
    """Runs a program, and ends it with kill -9."""
    with subprocess.Popen([str(word) for word in command], cwd=FOLDER) as process:
        try:
            yield
        finally:
            process.kill()


def wait_for(node: nodes.Node, topic: str, expected: dict[str, str]) -> None:
    """Waits until these are the last committed values of a topic."""
    deadline = time.monotonic() + 120
    while True:
        text = tool(node, "console-consumer", "--topic", topic, "--from-beginning", "--timeout-ms", "1500",
                    "--isolation-level", "read_committed", "--formatter-property", "print.key=true")
        found = dict(line.split("\t") for line in text.splitlines())
        if found == expected:
            return
        assert time.monotonic() < deadline, f"{topic} on {node.name} has {found}, not {expected}"


def send_words(node: nodes.Node, topic: str, counts: collections.Counter[str]) -> dict[str, str]:
    rng = random.Random(counts.total())
    lines = [rng.choices(["Ottla", "kafka", "streams", "über", "STATE", "a1"], k=5) for _ in range(1000)]
    counts.update(word.lower() for line in lines for word in line)
    tool(node, "console-producer", "--topic", topic, stdin="".join(" ".join(line) + "\n" for line in lines))
    return {word: str(count) for word, count in counts.items()}


def guide() -> None:
    page = (nodes.ROOT / "docs" / "guide" / "stream-processing.md").read_text()
    manifest, program = (re.findall(rf"```{kind}.*?\n(.*?)```", page, re.DOTALL)[0] for kind in ("toml", "rust"))
    # Cargo would find the checkout's configuration in any directory below it.
    with tempfile.TemporaryDirectory() as folder:
        crate = pathlib.Path(folder)
        (crate / "src").mkdir()
        (crate / "src" / "main.rs").write_text(program)
        manifest = re.sub(r'git = "[^"]*"', f'git = "{nodes.ROOT.as_uri()}"', manifest)
        (crate / "Cargo.toml").write_text(f'[package]\nname = "guide"\nedition = "2024"\n\n{manifest}')
        subprocess.run(["cargo", "build", "--quiet"], cwd=crate, check=True)
        for kind in (nodes.Ottla, nodes.Apache):
            with broker(kind, "lines word-counts") as node, running(crate / "target/debug/guide", node.bootstrap):
                wait_for(node, "word-counts", send_words(node, "lines", collections.Counter()))
                print(f"guide: the counts are right on {node.name}")


def examples(built: pathlib.Path) -> None:
    with broker(nodes.Ottla, "lines counts orders payments revenue") as node:
        counts: collections.Counter[str] = collections.Counter()
        for _ in range(2):
            with running(built / "word_count", node.bootstrap, "lines", "counts", FOLDER / "state"):
                wait_for(node, "counts", send_words(node, "lines", counts))
                send_words(node, "lines", counts)
        with running(built / "word_count", node.bootstrap, "lines", "counts", FOLDER / "other-state"):
            wait_for(node, "counts", send_words(node, "lines", counts))
        start = (int(time.time()) // 300 - 12) * 300_000
        # The last order is late enough to close the window of the others.
        paid = [("1", 1_000, 250), ("2", 2_000, 100), ("4", 900_000, 7)]
        records: list[object] = [("orders", "3", start, {"category": "books"})]
        records += [("orders", key, start + at, {"category": "books"}) for key, at, _ in paid]
        records += [("payments", key, start + at + 500, {"cents": cents}) for key, at, cents in paid]
        send = ("import json, sys, confluent_kafka\n"
                "producer = confluent_kafka.Producer({'bootstrap.servers': sys.argv[1]})\n"
                "for topic, key, time, value in json.loads(sys.argv[2]):\n"
                "    producer.produce(topic, json.dumps(value), key, partition=0, timestamp=time)\n"
                "producer.flush()")
        subprocess.run([schemas.python("", "")[0], "-c", send, node.bootstrap, json.dumps(records)], check=True)
        with running(built / "revenue", node.bootstrap, "orders", "payments", "revenue", FOLDER / "state"):
            revenue = {"window_start": start, "window_end": start + 300_000, "cents": 350}
            wait_for(node, "revenue", {"books": json.dumps(revenue, separators=(",", ":"))})
    print("examples: word_count and revenue are right")


def serdes(built: pathlib.Path) -> None:
    url = f"http://127.0.0.1:{nodes.free_port()}"
    topics = " ".join(f"{side}-{name}" for side in ("orders", "all") for name in ("avro", "protobuf", "json"))
    with broker(nodes.Ottla, topics, {"schema.registry.listeners": url}) as node:
        with running(built / "schemas", node.bootstrap, url):
            program = nodes.HERE / "python" / "streams_serdes.py"
            subprocess.run([schemas.python("", "")[0], program, node.bootstrap, url], check=True)


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--only", choices=["guide", "examples", "serdes"])
    arguments.add_argument("--examples", type=pathlib.Path, help="a directory with prebuilt examples")
    options = arguments.parse_args()
    if not options.examples and options.only != "guide":
        subprocess.run(["cargo", "build", "--quiet", "-p", "ottla-streams", "--examples"], cwd=nodes.ROOT, check=True)
    built = (options.examples or nodes.ROOT / "target" / "debug" / "examples").resolve()
    if options.only in (None, "examples"):
        examples(built)
    if options.only in (None, "serdes"):
        serdes(built)
    if options.only in (None, "guide"):
        guide()


if __name__ == "__main__":
    main()
