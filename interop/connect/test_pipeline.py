"""The commands of docs/guide/cdc/pipeline.md work against PostgreSQL, ClickHouse and MinIO."""

import os
from contextlib import ExitStack
from pathlib import Path

import pytest

from harness import install
from harness.databases import Chdb
from harness.nodes import ROOT
from harness.page import Here, blocks
from harness.servers import Minio, Postgres, started
from harness.worker import start_built_in

AWS_CLI = "awscli==1.46.3"


def assert_edge_cases(here: Here) -> None:
    """One step beyond the page: a TOASTed value, a NULL with a default, and another table without a primary key."""
    psql = "psql -v ON_ERROR_STOP=1 -h localhost -U postgres shop -c"
    here.run(f"{psql} 'CREATE TABLE log (n int); INSERT INTO log VALUES (1); UPDATE log SET n = 2'")
    large = "SELECT 3, string_agg(md5(n::text), '') FROM generate_series(1, 300) n"
    here.run(f'{psql} "INSERT INTO orders (id, city) {large}"')
    here.run(f"{psql} 'UPDATE orders SET state = NULL WHERE id = 3'")
    query = "SELECT length(city), state FROM orders FINAL WHERE id = 3 FORMAT CSV"
    here.expect(f"curl -sf localhost:8123 --data-binary '{query}'", "9600,\\N\n")
    here.expect("""grep -rh '"id":1,' lake | grep -o '"state":[^,]*' | sort -u""", '"state":null\n')


@pytest.mark.requires("PostgreSQL", "micromamba", "curl")
def test_commands_of_the_guide(directory: Path, stack: ExitStack, binary: Path) -> None:
    postgres = started(stack, Postgres(directory / "postgres"))
    minio = started(stack, Minio(directory / "minio"))
    clickhouse = started(stack, Chdb(directory / "clickhouse"))
    connect = start_built_in(stack, directory, {"connect.offset.flush.interval.ms": 1000})
    tools = directory / "tools"
    tools.mkdir()
    (tools / "ottla").symlink_to(binary)
    path = f"{tools}:{install.python(AWS_CLI).parent}:{postgres.programs}:{os.environ['PATH']}"
    environment = {**os.environ, "PATH": path, "PGPORT": str(postgres.port), "OTTLA_CONNECT": connect.url}
    # The page has to supply its own keys.
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        environment.pop(name, None)
    here = Here(directory, {5432: postgres.port, 8123: clickhouse.port, 9000: minio.port}, environment)
    keys = f"AWS_ACCESS_KEY_ID={minio.KEY} AWS_SECRET_ACCESS_KEY={minio.SECRET} AWS_DEFAULT_REGION=us-east-1"
    here.run(f"{keys} aws --endpoint-url http://localhost:9000 s3 mb s3://lake")
    for commands, wanted in blocks(ROOT / "docs" / "guide" / "cdc" / "pipeline.md"):
        if wanted is None:
            assert "warning" not in here.run(commands).lower()
        else:
            here.expect(commands, wanted)
    assert_edge_cases(here)
