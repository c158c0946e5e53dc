"""The node of the SQL suites."""

import contextlib
import pathlib

import pytest
from sql_harness import SqlNode

from harness.local_cluster import start


@pytest.fixture
def node(directory: pathlib.Path, stack: contextlib.ExitStack) -> SqlNode:
    """A running node with the default settings."""
    return start(stack, SqlNode(directory / "node"), kill=False)
