"""The memory guard stops what the pool lets through, and a job that kills its node does not travel.

The nodes have 512 MiB, and a pool that is far too large for that. So only the guard stands between the work and the
kernel.
"""

import contextlib
import ctypes
import json
import platform
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg
import pytest
from rig import LimitedNode

from harness import cgroups
from harness.local_cluster import LocalCluster, retry
from harness.waiting import TIMEOUT_SECONDS, until

pytestmark = pytest.mark.requires("a memory cgroup")
UNLIMITED = 1 << 40
SYS_TGKILL = {"x86_64": 234, "aarch64": 131}
#: It collects a megabyte for each row.
GREEDY = "SELECT cardinality(array_agg(repeat('x', 1000000) || n)) FROM {}"
#: It keeps a thread busy for hours, in little memory.
SLOW = "SELECT sum(length(md5(repeat(n::text, 2000000)))) FROM {}"

Cluster = LocalCluster[LimitedNode]


@contextlib.contextmanager
def limited(folder: Path, count: int) -> Iterator[Cluster]:
    settings = {"services.memory.bytes": UNLIMITED, "ksql.query.transient.state.max.bytes": UNLIMITED,
                "offsets.topic.replication.factor": "", "transaction.state.log.replication.factor": "",
                "transaction.state.log.min.isr": ""}
    cluster = LocalCluster(LimitedNode, folder, count, settings)
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            node.group = stack.enter_context(cgroups.memory_limited(512 << 20))
        stack.enter_context(cluster)
        until("the SQL server is ready", lambda: sql(cluster, "SELECT 1"), tolerate=(psycopg.Error,))
        yield cluster


def running(cluster: Cluster) -> list[LimitedNode]:
    return [node for node in cluster.nodes if node.process.poll() is None]


def sql(cluster: Cluster, text: str) -> list[tuple[Any, ...]]:
    with psycopg.connect(host="127.0.0.1", port=running(cluster)[0].ports["postgres"], user="ottla", dbname="ottla",
                         autocommit=True, connect_timeout=TIMEOUT_SECONDS) as connection:
        cursor = connection.execute(text)
        return cursor.fetchall() if cursor.description else []


def create_view(cluster: Cluster, select: str, rows: int) -> None:
    sql(cluster, "CREATE TABLE t (n int PRIMARY KEY) WITH (partitions = 1)")
    sql(cluster, f"CREATE MATERIALIZED VIEW v AS {select.format('t')}")
    sql(cluster, f"INSERT INTO t SELECT generate_series(1, {rows})")


def hold(cluster: Cluster) -> str | None:
    """Why the view is held."""
    views = [job for job in json.loads(cluster.ottla("job", "list", "--format", "json")) if job["kind"] == "view"]
    return next((job["reason"] for job in views if job["state"] == "failed" and "is held" in job["reason"]), None)


def ticks_by_thread(node: LimitedNode) -> dict[int, int]:
    ticks = {}
    for task in Path(f"/proc/{node.process.pid}/task").iterdir():
        with contextlib.suppress(OSError):
            ticks[int(task.name)] = int((task / "stat").read_text().rsplit(")", 1)[1].split()[11])
    return ticks


def crash_the_view(cluster: Cluster) -> LimitedNode:
    """Gives SIGSEGV to the thread that computes the view, and returns its node once that has died."""
    before = {node.id: ticks_by_thread(node) for node in running(cluster)}

    def busy() -> tuple[LimitedNode, int] | None:
        for node in running(cluster):
            for thread, ticks in ticks_by_thread(node).items():
                if ticks - before[node.id].get(thread, 0) > 300:
                    return node, thread
        return None

    node, thread = until("a thread computes the view", busy, 4 * TIMEOUT_SECONDS)
    assert ctypes.CDLL(None).syscall(SYS_TGKILL[platform.machine()], node.process.pid, thread, signal.SIGSEGV) == 0
    assert node.process.wait(TIMEOUT_SECONDS) == -signal.SIGSEGV
    return node


def test_a_query_is_cancelled(tmp_path: Path, binary: object) -> None:
    with limited(tmp_path, 1) as cluster:
        for _ in range(3):
            with pytest.raises(psycopg.errors.OutOfMemory, match="the memory guard stopped it"):
                sql(cluster, GREEDY.format("generate_series(1, 2000) AS n"))
        assert sql(cluster, GREEDY.format("generate_series(1, 50) AS n")) == [(50,)]
        retry("a problem says so", lambda: "has stopped work" in cluster.ottla("status") or None)


def test_a_view_is_held_across_restarts_until_it_is_resumed(tmp_path: Path, binary: object) -> None:
    with limited(tmp_path, 1) as cluster:
        create_view(cluster, GREEDY, 1000)
        assert "the memory guard stopped it" in retry("the view is held", lambda: hold(cluster))
        assert running(cluster) == cluster.nodes
        cluster.nodes[0].stop(kill=True)
        cluster.nodes[0].start()
        retry("the view is still held", lambda: hold(cluster))
        stops = cluster.nodes[0].log.read_text().count("holds the job")
        cluster.ottla("job", "resume", "v")
        retry("it has run again", lambda: cluster.nodes[0].log.read_text().count("holds the job") > stops or None)
        sql(cluster, "DROP MATERIALIZED VIEW v")
        assert running(cluster) == cluster.nodes


def test_two_crashes_hold_a_view_although_the_second_node_stays_down(tmp_path: Path, binary: object) -> None:
    with limited(tmp_path, 3) as cluster:
        create_view(cluster, SLOW, 100_000)
        crash_the_view(cluster).start()
        second = crash_the_view(cluster)
        log = running(cluster)[0].log
        retry("the others hold the view", lambda: "died in it 2 times" in log.read_text() or None)
        second.start()
        assert retry("the view is held", lambda: hold(cluster)).count("got SIGSEGV") == 2


def test_an_operators_kill_holds_nothing(tmp_path: Path, binary: object) -> None:
    with limited(tmp_path, 1) as cluster:
        create_view(cluster, SLOW, 100_000)
        node = cluster.nodes[0]
        for number in (signal.SIGKILL, signal.SIGABRT) * 2:
            retry("the view runs", lambda: " running " in cluster.ottla("job", "list") or None)
            node.process.send_signal(number)
            assert node.process.wait(TIMEOUT_SECONDS) == -number
            node.start()
        retry("the view runs", lambda: " running " in cluster.ottla("job", "list") or None)
        assert "is held" not in node.log.read_text()
