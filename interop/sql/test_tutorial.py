"""Runs the commands of docs/guide/ksqldb/README.md as they stand there, against PostgreSQL on loopback."""

import contextlib
import os
import pathlib

import pytest
from sql_harness import SqlNode

from harness import nodes, page
from harness.servers import Postgres


@pytest.mark.requires("PostgreSQL", "curl")
def test_tutorial(directory: pathlib.Path, stack: contextlib.ExitStack, binary: pathlib.Path, node: SqlNode) -> None:
    postgres = Postgres(directory / "postgres")
    stack.callback(postgres.stop)
    postgres.start()
    # The node stops first, so that its connectors do not lose their database.
    stack.callback(node.stop)
    (directory / "tools").mkdir()
    (directory / "tools" / "ottla").symlink_to(binary)
    environment = {
        **os.environ,
        "PATH": f"{directory / 'tools'}:{postgres.programs}:{os.environ['PATH']}",
        "HOME": str(directory),
        "PGPORT": str(postgres.port),
        "OTTLA_SQL_URL": node.url,
        "OTTLA_SERVER": node.bootstrap,
    }
    here = page.Here(directory, {5432: postgres.port, 8088: node.url.rsplit(":", 1)[1]}, environment)
    for commands, wanted in page.blocks(nodes.ROOT / "docs" / "guide" / "ksqldb" / "README.md"):
        commands = commands.replace("'5432'", f"'{postgres.port}'")
        if wanted is None:
            here.run(commands)
        else:
            here.expect(commands, wanted)
