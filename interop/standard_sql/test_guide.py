"""Runs the commands of docs/guide/sql/README.md as they stand there."""

import os
import pathlib

import pytest
from standard_node import StandardNode

from harness import nodes, page
from harness.servers import Postgres

GUIDE = nodes.ROOT / "docs" / "guide" / "sql" / "README.md"


@pytest.mark.requires("PostgreSQL")
def test_from_cdc_to_a_dashboard(
    directory: pathlib.Path, postgres: Postgres, node: StandardNode
) -> None:
    environment = {**os.environ, "PATH": f"{postgres.programs}:{os.environ['PATH']}", "HOME": str(directory)}
    here = page.Here(directory, {5432: postgres.port, 5433: node.sql_port}, environment)
    blocks = page.blocks(GUIDE)
    for commands, wanted in blocks:
        commands = commands.replace("'5432'", f"'{postgres.port}'")
        if wanted is None:
            here.run(commands)
        else:
            here.expect(commands, wanted)
    definitions, query = blocks[1][0].splitlines()[1:-1], blocks[2][0].splitlines()
    assert len(definitions + query) <= 10
