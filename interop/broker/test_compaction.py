"""Log compaction, compared with Apache Kafka's and judged by its tester."""

import shutil
import subprocess
from contextlib import ExitStack
from pathlib import Path

import compaction
import pytest
from differences import assert_same

from harness import nodes
from harness.local_cluster import start

pytestmark = pytest.mark.requires("Apache Kafka")


def test_brokers_leave_the_same_batches(directory: Path, stack: ExitStack) -> None:
    nodes.java_program("Compaction")
    original = start(stack, nodes.Apache(directory / "original", compaction.SETTINGS))
    compaction.client("seed", original)
    original.stop()
    found = []
    for broker in (nodes.Apache, nodes.Ottla):
        copy = directory / broker.__name__.lower()
        shutil.copytree(original.folder / "data", copy / "data")
        found.append(compaction.compact(broker, copy))
    assert_same(*found)


@pytest.mark.parametrize("codec", ["none", "gzip", "snappy", "lz4", "zstd"])
def test_log_compaction_tester(codec: str, directory: Path, stack: ExitStack) -> None:
    """The tester compares the last value of each key before and after compaction."""
    settings = {**compaction.SETTINGS, "log.segment.bytes": 1048576, "auto.create.topics.enable": "true"}
    node = start(stack, nodes.Ottla(directory / "node", settings), kill=False)
    options = f"--messages 300000 --topics 2 --percent-deletes 20 --sleep 5 --compression-type {codec}".split()
    command = nodes.java(
        "org.apache.kafka.tools.LogCompactionTester", "--bootstrap-server", node.bootstrap, *options,
        heap="-Xmx512m -Dlog4j2.level=ERROR",
    )
    printed = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=600, check=True).stdout
    assert ", 0 mismatches" in printed
