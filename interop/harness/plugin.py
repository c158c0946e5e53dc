"""The pytest plugin: markers for requirements, fixtures, and reports that are printed after the tests."""

import contextlib
import os
import shutil
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

import pytest

from harness.cluster import Cluster, connect_runner
from harness.run import ISOLATED
from hosts import create_network
from nodes import ROOT

NewCluster = Callable[[Mapping[str, str]], contextlib.AbstractContextManager[Cluster]]
REPORTS = pytest.StashKey[list[Callable[[], str]]]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--examples", type=Path, help="a directory with the built examples of ottla-streams")


def pytest_runtest_setup(item: pytest.Item) -> None:
    commands = [command for marker in item.iter_markers("requires") for command in marker.args]
    if missing := [command for command in commands if not shutil.which(command)]:
        pytest.skip(f"needs {', '.join(missing)}")
    if item.get_closest_marker("namespaces") and not os.environ.get(ISOLATED):
        pytest.skip("needs private namespaces: run it with `python3 -m harness.run`")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    for report in config.stash.get(REPORTS, []):
        terminalreporter.write_line(f"\n{report()}")


@pytest.fixture(scope="session")
def reports(pytestconfig: pytest.Config) -> list[Callable[[], str]]:
    """Functions whose text is printed at the end of the run."""
    functions: list[Callable[[], str]] = pytestconfig.stash.setdefault(REPORTS, [])
    return functions


@pytest.fixture(scope="session")
def binary() -> Path:
    """The binary under test: the variable OTTLA, or the development build."""
    path = Path(os.environ.get("OTTLA", ROOT / "target" / "debug" / "ottla"))
    assert path.exists(), f"{path} does not exist"
    return path.resolve()


@pytest.fixture(scope="session")
def new_cluster(binary: Path, tmp_path_factory: pytest.TempPathFactory) -> NewCluster:
    """Forms a cluster with further settings. One exists at a time; its logs stay in pytest's temporary directory."""
    assert os.environ.get(ISOLATED), "a test with a cluster needs the marker `namespaces`"
    create_network(tmp_path_factory.mktemp("network"), binary)
    connect_runner()

    @contextlib.contextmanager
    def formed(settings: Mapping[str, str]) -> Iterator[Cluster]:
        with contextlib.closing(Cluster(tmp_path_factory.mktemp("cluster"), settings)) as cluster:
            cluster.form()
            yield cluster

    return formed
