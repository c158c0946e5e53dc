"""What one more materialized view costs a node: to create, while it is idle, and for a write to another table."""

# ruff: noqa: E402
import argparse
import os
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

INTEROP = Path(__file__).resolve().parent.parent / "interop"
sys.path[:0] = [str(INTEROP), str(INTEROP / "standard_sql")]

from harness import install
from harness.run import requirements

PYTHON = install.python(*requirements(INTEROP / "harness"), *requirements(INTEROP / "standard_sql"))
if Path(sys.executable) != PYTHON:
    os.execv(PYTHON, [str(PYTHON), *sys.argv])

import results
from harness.local_cluster import start
from harness.waiting import expect
from standard_node import Connection, StandardNode

#: The views of one table, and those that are timed together.
GROUP = 10
IDLE_SECONDS = 5
WRITES = 20


def add_group(sql: Connection, number: int) -> None:
    sql.execute(f"CREATE TABLE meters_{number} (id int PRIMARY KEY, watts int)".encode())
    for view in range(GROUP):
        sql.execute(f"""CREATE MATERIALIZED VIEW load_{number}_{view} AS
            SELECT id % {view + 2} AS line, sum(watts) FROM meters_{number} GROUP BY 1""".encode())


def measure(node: StandardNode, sql: Connection, number: int) -> dict[str, float]:
    """Adds one more group."""
    assert node.process
    before = node.cpu_seconds()
    add_group(sql, number)
    created = node.cpu_seconds()
    time.sleep(IDLE_SECONDS)
    settled = node.cpu_seconds()
    time.sleep(IDLE_SECONDS)
    idle = node.cpu_seconds()
    for key in range(WRITES):
        sql.execute(f"INSERT INTO meters_{number} VALUES ({key}, 5)".encode())
        total = sql.execute(f"SELECT sum(sum) FROM load_{number}_0".encode()).fetchone()
        expect(total == (5 * key + 5,), f"the view has {total} after {key + 1} rows")
    process = Path(f"/proc/{node.process.pid}")
    return {
        "CREATE, CPU ms": (created - before) * 1e3 / GROUP,
        "idle, CPU µs per second and view": (idle - settled) * 1e6 / IDLE_SECONDS / GROUP / (number + 1),
        f"a write under {GROUP} views, CPU ms": (node.cpu_seconds() - idle) * 1e3 / WRITES,
        "descriptors": len(os.listdir(process / "fd")),
        "threads": len(os.listdir(process / "task")),
        "resident MiB": node.resident_mib(),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--views", type=int, default=1000)
    options = parser.parse_args()
    groups = options.views // GROUP
    columns = {}
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ottla-views-")))
        node = start(stack, StandardNode(folder, {"ksql.query.persistent.active.limit": options.views}))
        sql = node.connect()
        for number in range(groups):
            if number in (1, groups // 4, groups - 1):
                columns[f"{(number + 1) * GROUP} views"] = measure(node, sql, number)
            else:
                add_group(sql, number)
    print(results.as_text(columns))


if __name__ == "__main__":
    main()
