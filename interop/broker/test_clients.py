"""Third-party clients see the same on Ottla as on Apache Kafka: as it was recorded in `expected/`, or as it runs.

The clients are confluent-kafka, kafka-python, KafkaJS, kcat and the Java client, with transactions, KIP-848, share
groups, telemetry and Kafka Streams. `-k recorded` and `-k live` select the comparison.
"""

from pathlib import Path

import pytest
from differences import assert_same

from harness import nodes, scenarios

each_scenario = pytest.mark.parametrize(
    "name",
    [pytest.param(name, marks=pytest.mark.requires(*needs)) for name, (needs, *_) in scenarios.SCENARIOS.items()],
)


def with_own_defaults(lines: list[str]) -> list[str]:
    """Returns Apache Kafka's lines with the defaults that differ on purpose (COMPAT.md)."""
    isolation = "config GROUP: share.isolation.level="
    return [it.replace("read_uncommitted", "read_committed") if it.startswith(isolation) else it for it in lines]


@each_scenario
def test_recorded(name: str, directory: Path) -> None:
    expected = (scenarios.EXPECTED / f"{name}.txt").read_text().splitlines()
    assert_same({name: with_own_defaults(expected)}, {name: scenarios.run(name, nodes.Ottla, directory)})


@each_scenario
@pytest.mark.requires("Apache Kafka")
def test_live(name: str, directory: Path, pytestconfig: pytest.Config) -> None:
    apache = nodes.apache(max(nodes.KAFKA, "4.4.0")) if name in scenarios.ON_KAFKA_4_4 else nodes.Apache
    expected = scenarios.run(name, apache, directory / "apache")
    assert expected and not expected[-1].startswith("exit: "), "the scenario fails on Apache Kafka"
    if pytestconfig.getoption("record"):
        (scenarios.EXPECTED / f"{name}.txt").write_text("".join(f"{line}\n" for line in expected))
    assert_same({name: with_own_defaults(expected)}, {name: scenarios.run(name, nodes.Ottla, directory / "ottla")})
