"""Options of test_runtime.py."""

import argparse

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    add = parser.getgroup("streams").addoption
    add("--apache", action="store_true", help="use Apache Kafka's brokers")
    add("--rounds", type=int, default=20, help="the number of faults")
    add("--keys", type=int, default=300_000, help="the number of keys that just fit into the memory budget")
    add("--seed", type=int, default=1, help="decides the input and the faults")


@pytest.fixture
def options(pytestconfig: pytest.Config) -> argparse.Namespace:
    return pytestconfig.option
