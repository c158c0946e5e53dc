"""Data directories move between Apache Kafka and Ottla. `--versions=3.9.1,4.1.1` selects releases."""

from pathlib import Path

import directories
import pytest


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    metafunc.parametrize("version", metafunc.config.getoption("versions").split(","))


@pytest.mark.requires("Apache Kafka")
@pytest.mark.parametrize("kill", [False, True], ids=["stopped", "killed"])
def test_handover(version: str, kill: bool, directory: Path) -> None:
    wrong = directories.take_turns(version, kill, directory)
    assert wrong == 0, "the captured output has the differences and Apache Kafka's complaints"
