"""Gives each suite an empty project."""

from collections.abc import Iterator

import pytest
from harness.plugin import kept_after_failure
from harness.waiting import until
from project import Project


@pytest.fixture(scope="module")
def empty_project(request: pytest.FixtureRequest) -> Iterator[Project]:
    with kept_after_failure(request.session) as directory:
        project = Project(directory)
        yield project
        until("every cluster has deleted its directory", lambda: not project.leftovers(), 30)
