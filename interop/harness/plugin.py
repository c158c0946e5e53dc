"""The pytest plugin: markers for requirements, fixtures, and reports that are printed after the tests."""

import contextlib
import os
import shutil
import signal
import tempfile
from collections.abc import Callable, Generator, Iterator
from pathlib import Path

import pytest

from harness.cgroups import memory_parent
from harness.hosts import create_network
from harness.nodes import ROOT
from harness.run import INCOMPLETE, ISOLATED
from harness.servers import postgres_directory

REPORTS = pytest.StashKey[list[Callable[[], str]]]()
IS_INCOMPLETE = pytest.StashKey[bool]()
#: Requirements that are no command on the path, and no file.
PROBES: dict[str, Callable[[], object]] = {
    "root": lambda: os.geteuid() == 0,
    "a memory cgroup": memory_parent,
    "PostgreSQL": postgres_directory,
    "Chromium": lambda: os.environ.get("CHROMIUM")
    or any(map(shutil.which, ("chromium-headless-shell", "chromium", "google-chrome"))),
    "Apache Kafka": lambda: all(map(shutil.which, ("java", "javac", "mvn"))),
}


def is_met(requirement: str) -> bool:
    if requirement in PROBES:
        return bool(PROBES[requirement]())
    if requirement.startswith("$"):
        return requirement[1:] in os.environ
    return Path(requirement).exists() if requirement.startswith("/") else shutil.which(requirement) is not None


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--no-skips", action="store_true", help="fail a test that is skipped, for whatever reason")


def pytest_configure() -> None:
    # As after Ctrl-C, the fixtures then stop their servers.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    os.environ["OTTLA"] = str(Path(os.environ.get("OTTLA", ROOT / "target" / "debug" / "ottla")).resolve())


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leaves each test to the one of the runner's two processes that it belongs in."""
    is_isolated = ISOLATED in os.environ
    others = [item for item in items if bool(item.get_closest_marker("namespaces")) != is_isolated]
    config.hook.pytest_deselected(items=others)
    items[:] = [item for item in items if item not in others]


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    requirements = [requirement for marker in item.iter_markers("requires") for requirement in marker.args]
    if missing := [requirement for requirement in requirements if not is_met(requirement)]:
        item.config.stash[IS_INCOMPLETE] = True
        pytest.skip(f"needs {', '.join(missing)}")


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.skipped and item.config.getoption("no_skips") and not hasattr(report, "wasxfail"):
        report.outcome = "failed"
    return report


def pytest_sessionfinish(session: pytest.Session) -> None:
    if session.exitstatus == pytest.ExitCode.OK and session.config.stash.get(IS_INCOMPLETE, False):
        session.exitstatus = INCOMPLETE


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    for report in config.stash.get(REPORTS, []):
        terminalreporter.write_line(f"\n{report()}")


@contextlib.contextmanager
def kept_after_failure(session: pytest.Session) -> Iterator[Path]:
    """Yields a temporary directory. Servers that run as other users can reach it, and its path fits a Unix socket."""
    directory = Path(tempfile.mkdtemp(prefix="ottla-"))
    directory.chmod(0o755)
    failures = session.testsfailed
    try:
        yield directory
    except BaseException:
        session.config.stash.setdefault(REPORTS, []).append(lambda: f"Logs of a failure: {directory}")
        raise
    if session.testsfailed == failures:
        shutil.rmtree(directory, ignore_errors=True)
    else:
        session.config.stash.setdefault(REPORTS, []).append(lambda: f"Logs of a failure: {directory}")


@pytest.fixture
def directory(request: pytest.FixtureRequest) -> Iterator[Path]:
    """A directory for the nodes and servers of one test. It is kept if the test fails."""
    with kept_after_failure(request.session) as path:
        yield path


@pytest.fixture
def stack(directory: Path) -> Iterator[contextlib.ExitStack]:
    """Stops what a test has started, before its directory is removed."""
    with contextlib.ExitStack() as exit_stack:
        yield exit_stack


@pytest.fixture(scope="session")
def reports(pytestconfig: pytest.Config) -> list[Callable[[], str]]:
    """Functions whose text is printed at the end of the run."""
    functions: list[Callable[[], str]] = pytestconfig.stash.setdefault(REPORTS, [])
    return functions


@pytest.fixture(scope="session")
def binary() -> Path:
    """The binary under test: the variable OTTLA, or the development build."""
    path = Path(os.environ["OTTLA"])
    assert path.exists(), f"{path} does not exist"
    return path


@pytest.fixture(scope="session")
def network(binary: Path, tmp_path_factory: pytest.TempPathFactory) -> None:
    """The switch that connects hosts."""
    assert ISOLATED in os.environ, "a test with hosts needs the marker `namespaces`"
    create_network(tmp_path_factory.mktemp("network"), binary)
