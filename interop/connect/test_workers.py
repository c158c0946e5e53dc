"""Ottla's Kafka Connect worker beside Apache Kafka's, on one broker.

The REST API, internal topics and files match. Each worker resumes the other's connectors, and kills lose nothing.
"""

import difflib
from contextlib import ExitStack
from pathlib import Path

import avro
import comparison
import group
import letters
import moving
import node_kills
import once
import pytest

from harness.databases import start_source
from harness.nodes import free_port
from harness.worker import start_broker


@pytest.fixture
def bootstrap(directory: Path, stack: ExitStack) -> str:
    return start_broker(stack, directory).bootstrap


@pytest.mark.requires("Apache Kafka")
def test_responses_and_internal_topics_match(bootstrap: str, directory: Path, stack: ExitStack) -> None:
    theirs, ours = (comparison.answers(kind, bootstrap, kind, directory / kind, stack) for kind in ("apache", "ottla"))
    # Ottla leaves the values out of this message, since they may be secrets.
    theirs = [line.replace("Connector config {x=y, name=a}", "Connector config {x, name}") for line in theirs]
    # Its stored status of a task also counts the skipped records.
    theirs = [line.replace('"V"}', '"V","skipped":0}') if line.startswith("status-task-") else line for line in theirs]
    differences = "\n".join(difflib.unified_diff(theirs, ours, "Apache Kafka", "Ottla", n=8, lineterm=""))
    assert not differences, differences


@pytest.mark.requires("Apache Kafka")
def test_each_resumes_the_connectors_of_the_other(bootstrap: str, directory: Path, stack: ExitStack) -> None:
    print(comparison.handover(bootstrap, directory, stack))


def test_kills_lose_no_line(bootstrap: str, directory: Path, stack: ExitStack) -> None:
    print(comparison.crashes(bootstrap, directory, stack))


@pytest.mark.requires("PostgreSQL", "kcat")
def test_exactly_once_sources(bootstrap: str, directory: Path, stack: ExitStack) -> None:
    print(once.run(bootstrap, directory, start_source(stack, directory, "postgres")))


@pytest.mark.requires("PostgreSQL", "mariadbd", "kcat")
def test_a_node_is_exactly_once_by_default(directory: Path, stack: ExitStack) -> None:
    node_kills.run(directory, stack)


@pytest.mark.requires("Apache Kafka")
def test_mixed_group(bootstrap: str, directory: Path) -> None:
    print(group.run(bootstrap, directory))


@pytest.mark.requires("Apache Kafka", "kcat")
def test_dead_letters_match(bootstrap: str, directory: Path, stack: ExitStack) -> None:
    print(letters.run(bootstrap, directory, stack))


def test_avro_converter(directory: Path, stack: ExitStack) -> None:
    registry = f"http://127.0.0.1:{free_port()}"
    broker = start_broker(stack, directory, {"schema.registry.listeners": registry})
    print(avro.run(broker.bootstrap, registry, directory, stack))


def test_container_variables(bootstrap: str, directory: Path) -> None:
    print(comparison.container(bootstrap, directory))


@pytest.mark.requires("Apache Kafka")
def test_connectors_move_to_ottla_and_back(bootstrap: str, directory: Path, stack: ExitStack) -> None:
    print(moving.moving(bootstrap, directory, stack))
