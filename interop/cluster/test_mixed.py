"""Nodes and tools of Apache Kafka and of Ottla work together in one cluster, while its leaders are killed."""

from pathlib import Path

import pytest
import quorum

from harness import nodes

pytestmark = pytest.mark.requires("Apache Kafka")


@pytest.mark.parametrize("name", quorum.SCENARIOS)
def test_quorum(name: str, directory: Path, pytestconfig: pytest.Config) -> None:
    """Voters change, both kinds of tools describe the quorum alike, and topics outlive its leaders."""
    kinds, is_dynamic = quorum.SCENARIOS[name]
    cluster = quorum.Cluster(directory, kinds, {})
    if is_dynamic:
        quorum.format_dynamic(cluster)
    with cluster:
        if is_dynamic:
            quorum.change_voters(cluster)
        for node in cluster.nodes:
            assert [cluster.voters(node, apache=apache) for apache in (False, True)] == [[1, 2, 3]] * 2
        if nodes.KAFKA >= "4.4":
            quorum.use_features_of_4_4(cluster)
        gaps = quorum.kill_leaders(cluster, pytestconfig.getoption("kills"))
        print(f"killed leaders, and seconds until the next topic: {gaps}")


@pytest.mark.parametrize("name", quorum.RECORDS)
def test_no_record_is_lost(name: str, directory: Path, pytestconfig: pytest.Config) -> None:
    """The node that leads the quorum and the partition is killed or stopped under a Java producer."""
    quorum.keep_records(name, directory, pytestconfig.getoption("kills"), *quorum.RECORDS[name])


def test_tools_print_the_same(directory: Path) -> None:
    quorum.compare_tools(directory)
