"""Fixtures of the platform tests."""

import contextlib
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

import prepare
import pytest
from shop.cells import Table

from harness.formation import Formation, HostCluster
from harness.plugin import kept_after_failure

NewCluster = Callable[[Mapping[str, str]], contextlib.AbstractContextManager[HostCluster]]


@pytest.fixture(scope="session")
def word_count() -> Path:
    return prepare.word_count()


@pytest.fixture(scope="session")
def new_cluster(network: None, request: pytest.FixtureRequest) -> NewCluster:
    """Forms a cluster with further settings. One exists at a time."""

    @contextlib.contextmanager
    def formed(settings: Mapping[str, str]) -> Iterator[HostCluster]:
        with (
            kept_after_failure(request.session) as root,
            contextlib.closing(HostCluster(root, Formation.VOTERS, settings, with_outages=True)) as cluster,
        ):
            cluster.form()
            yield cluster

    return formed


@pytest.fixture(scope="session")
def cells(reports: list[Callable[[], str]]) -> Table:
    table = Table()
    reports.append(table.render)
    return table
