"""Runs the commands of docs/guide/sql.md as they stand there, against PostgreSQL on loopback."""

import os
import pathlib

from harness import nodes
import pipeline
import servers
from sql_harness import FOLDER, SqlNode, running


def main() -> None:
    folder = nodes.fresh(FOLDER / "tutorial")
    postgres, node = servers.Postgres(folder / "postgres"), SqlNode(folder / "node")
    postgres.start()
    try:
        with running(node):
            (folder / "tools").mkdir()
            (folder / "tools" / "ottla").symlink_to(pathlib.Path(nodes.Ottla.binary()).resolve())
            environment = {
                **os.environ,
                "PATH": f"{folder / 'tools'}:{postgres.bin}:{os.environ['PATH']}",
                "HOME": str(folder),
                "PGPORT": str(postgres.port),
                "OTTLA_SQL_URL": node.url,
                "OTTLA_SERVER": node.bootstrap,
            }
            here = pipeline.Here(folder, {5432: postgres.port, 8088: node.url.rsplit(":", 1)[1]}, environment)
            for commands, wanted in pipeline.blocks(nodes.ROOT / "docs" / "guide" / "sql.md"):
                commands = commands.replace("'5432'", f"'{postgres.port}'")
                if wanted is None:
                    here.run(commands)
                else:
                    here.expect(commands, wanted)
    finally:
        postgres.stop()
