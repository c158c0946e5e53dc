"""`ottla user` creates, lists and deletes users on Apache Kafka as it does on Ottla."""

from pathlib import Path

import pytest
import users

from harness.nodes import Apache, Ottla


@pytest.mark.requires("Apache Kafka", "openssl")
def test_same_output_on_both_brokers(directory: Path) -> None:
    ours = users.play(Ottla, directory / "ottla")
    assert {"ann makes team.orders: True", "ann makes others.orders: False", "ann is gone: True"} <= set(ours), ours
    assert ours == users.play(Apache, directory / "apache")
