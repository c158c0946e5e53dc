"""Generated differential tests: each seed makes tables, DDL, DML and connector settings.

Oracles:
  events      Ottla's change events equal Debezium's on Apache Kafka's worker
  jdbc        after the JDBC sink, a copy in the same database equals the source table
  mongodb     the same for MongoDB (integer, decimal and text columns)
  clickhouse  the same for Debian's clickhouse-server
  chdb        the same for a current ClickHouse engine behind an HTTP stand-in

A failed source task is a finding under every oracle. Differences listed in deliberate.txt are not findings.
Debezium's results are cached by each seed's SQL and settings, so a second run needs no JVM.
A test fails if there is a finding, or if no seed could be compared. The options are in ../conftest.py; with `-v`,
rejected statements and deliberate differences are printed too.
"""

from argparse import Namespace
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest
import runner
import targets

from harness.databases import REQUIREMENTS


def database(name: str) -> object:
    return pytest.param(name, marks=pytest.mark.requires(*REQUIREMENTS[name]))


@pytest.fixture
def check(directory: Path, stack: ExitStack, reports: list[Callable[[], str]]) -> Callable[[str, Namespace], None]:
    def run(name: str, options: Namespace) -> None:
        assert {*options.oracles} <= {"events", *targets.KINDS}, "unknown oracle"
        lines: list[str] = []
        reports.append(lambda: "\n".join(lines))
        assert runner.run(name, options, directory, stack, lines.append), "see the findings at the end of the output"

    return run


@pytest.mark.parametrize("name", [database("postgres"), database("mariadb")])
def test_short(name: str, check: Callable[[str, Namespace], None], pytestconfig: pytest.Config) -> None:
    """Needs no JVM."""
    check(name, Namespace(**vars(pytestconfig.option) | {"seeds": range(12), "oracles": ["jdbc"], "shrink": 0}))


@pytest.mark.timeout(0)  # The time depends on --seeds. Every wait has a limit of its own.
@pytest.mark.requires("Apache Kafka")
@pytest.mark.parametrize("name", [database(name) for name in runner.GENERATORS])
def test_seeds(name: str, check: Callable[[str, Namespace], None], pytestconfig: pytest.Config) -> None:
    check(name, pytestconfig.option)
