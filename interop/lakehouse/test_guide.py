"""Runs the commands of docs/guide/iceberg/README.md as they stand there."""

import os
import sys
from pathlib import Path

import pytest

from harness import nodes, page
from harness.servers import Postgres, started
from lake import Lake

#: `python`, with a DuckDB that has its extensions already and so downloads nothing.
PYTHON = """#!{python}
import runpy, sys
sys.path[:0] = {path}
import duckdb, judges
duckdb.set_default_connection(judges.duckdb_connection(judges.Endpoint("").s3_url))
del sys.argv[0]
runpy.run_path(sys.argv[0])
"""


@pytest.mark.requires("PostgreSQL")
def test_guide(directory, stack, binary):
    postgres = started(stack, Postgres(directory / "postgres"))
    connect = f"http://127.0.0.1:{nodes.free_port()}"
    lake = Lake(stack, directory, {"connect.listeners": connect, "num.partitions": 3})
    tools, here = directory / "tools", Path(__file__).parent
    tools.mkdir()
    (tools / "ottla").symlink_to(binary)
    (tools / "python").write_text(PYTHON.format(python=sys.executable, path=[str(here), str(here.parent)]))
    (tools / "python").chmod(0o755)
    environment = {**os.environ, "PATH": f"{tools}:{postgres.programs}:{os.environ['PATH']}", "HOME": str(directory),
                   "PGPORT": str(postgres.port), "OTTLA_SERVER": lake.bootstrap, "OTTLA_CONNECT": connect}
    shell = page.Here(directory, {5432: postgres.port, 8181: lake.url.rsplit(":", 1)[1]}, environment)
    for commands, wanted in page.blocks(nodes.ROOT / "docs" / "guide" / "iceberg" / "README.md"):
        if wanted is None:
            shell.run(commands)
        else:
            shell.expect(commands, wanted)
