"""Options of the cluster suites."""

import random

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    add = parser.getgroup("cluster").addoption
    add("--kills", type=int, default=4, help="how often the leader of a mixed cluster is killed")
    add("--rounds", type=int, default=20, help="how many faults, or rounds of restarts, a test has")
    add("--seed", type=int, default=random.randrange(1 << 32), help="decides which faults")
    add("--fault", choices=["kill", "pause", "cut"], help="cause only this kind of fault")


@pytest.fixture
def seed(pytestconfig: pytest.Config) -> int:
    value: int = pytestconfig.getoption("seed")
    print(f"--seed={value}")
    return value


@pytest.fixture
def rounds(pytestconfig: pytest.Config) -> int:
    return int(pytestconfig.getoption("rounds"))
