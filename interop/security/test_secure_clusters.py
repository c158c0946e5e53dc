"""Clusters in which every connection has TLS and nodes authenticate each other. secure_cluster.py describes them."""

from pathlib import Path

import pytest
import secure_cluster

NAMES = [security + mixed for security in secure_cluster.SECURITY for mixed in secure_cluster.KINDS] + ["easy"]


@pytest.mark.requires("Apache Kafka", "openssl")
@pytest.mark.parametrize("name", NAMES)
def test_failover_and_growth(name: str, directory: Path) -> None:
    secure_cluster.play(name, directory)
