"""Planned changes of a cluster under load, which its clients do not notice."""

from contextlib import ExitStack
from pathlib import Path

import growth
import migration
import pytest
import rolling
from quorum import REPLICATED, Cluster

from harness.nodes import Apache, Ottla


@pytest.mark.requires("Apache Kafka")
@pytest.mark.timeout(1800)
def test_rolling_restarts(rounds: int, directory: Path, stack: ExitStack) -> None:
    cluster = stack.enter_context(Cluster(directory, [Ottla] * 3, REPLICATED))
    assert rolling.scenario(cluster, rounds, stack)


def test_growth_and_drain(directory: Path, stack: ExitStack) -> None:
    first = growth.Joining(directory / "node1")
    nodes = [first, *(growth.Joining(directory / f"node{number}", first) for number in (2, 3))]
    for node in nodes:
        stack.callback(node.stop, kill=True)
    assert growth.scenario(nodes, stack)


@pytest.mark.namespaces
@pytest.mark.requires("Apache Kafka", "ip")
@pytest.mark.timeout(1800)
@pytest.mark.usefixtures("network")
def test_migration(directory: Path, stack: ExitStack) -> None:
    """The guide's command that stops a server looks through all processes, so they need a namespace of their own."""
    cluster = Cluster(directory, [Apache] * 3, migration.SETTINGS)
    for node in cluster.nodes:
        migration.lay_out(node)
    assert migration.scenario(stack.enter_context(cluster), stack)
