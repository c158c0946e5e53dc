"""Options of the broker suites."""

import random

import pytest

from harness import nodes


def pytest_addoption(parser: pytest.Parser) -> None:
    add = parser.getgroup("broker").addoption
    add("--record", action="store_true", help="write Apache Kafka's results to the recordings of clients and tools")
    add("--apache", action="store_true", help="run kill tests and the clients' own suites against Apache Kafka")
    add("--kills", type=int, help="how often a test kills a process")
    add("--seed", type=int, default=random.randrange(1 << 32), help="decides when it does")
    add("--versions", default=nodes.KAFKA, help="releases of Apache Kafka for the directories, separated by commas")
    add("--only", default="", help="of a client's own suite, run the tests whose names contain this")
    add("--all", action="store_true", help="of a client's own suite, also run the tests that are left out")
    add("--jobs", type=int, default=4, help="how many of librdkafka's tests run at once")


@pytest.fixture
def kind(pytestconfig: pytest.Config) -> type[nodes.Node]:
    """The broker under test. Apache Kafka shows whether the test itself is right."""
    return nodes.Apache if pytestconfig.getoption("apache") else nodes.Ottla


@pytest.fixture
def seed(pytestconfig: pytest.Config) -> int:
    value: int = pytestconfig.getoption("seed")
    print(f"--seed={value}")
    return value
