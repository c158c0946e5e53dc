"""The servers of the standard SQL suites."""

import contextlib
import pathlib

import pytest
from standard_node import Connection, StandardNode, connect

from harness.local_cluster import start
from harness.servers import Postgres, started


@pytest.fixture
def node(directory: pathlib.Path, stack: contextlib.ExitStack) -> StandardNode:
    """A running node with the default settings."""
    return start(stack, StandardNode(directory / "node"), kill=False)


@pytest.fixture
def sql(node: StandardNode, stack: contextlib.ExitStack) -> Connection:
    """A connection to `node`."""
    return stack.enter_context(contextlib.closing(node.connect()))


@pytest.fixture
def postgres(directory: pathlib.Path, stack: contextlib.ExitStack) -> Postgres:
    """A running PostgreSQL. The test needs the marker `requires("PostgreSQL")`."""
    server = Postgres(directory / "postgres")
    server.configure(timezone="UTC", jit="off")
    return started(stack, server)


@pytest.fixture
def oracle(postgres: Postgres, stack: contextlib.ExitStack) -> Connection:
    """A connection to `postgres`."""
    return stack.enter_context(contextlib.closing(connect(postgres.port)))
