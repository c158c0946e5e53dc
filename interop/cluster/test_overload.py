"""Overloaded cores demote no broker. OVERLOAD_SECONDS sets the duration; the default is 600."""

import os
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest
from ledger import PREFERRED_LEADERS, Ledger, degraded, three_nodes

SECONDS = int(os.environ.get("OVERLOAD_SECONDS", "600"))
BUSY_PROCESSES = 25 * len(os.sched_getaffinity(0))


@pytest.mark.requires("timeout")
@pytest.mark.timeout(SECONDS + 600)
def test_nobody_is_demoted(directory: Path, reports: list[Callable[[], str]]) -> None:
    with three_nodes(directory) as cluster:
        orders = Ledger(cluster.bootstrap, "orders")
        with orders.load() as load, ExitStack() as processes:
            # They stay in the nodes' session, so that the scheduler gives them no smaller share.
            command = ["timeout", "--foreground", str(SECONDS + 60), "sh", "-c", "while :; do :; done"]
            for _ in range(BUSY_PROCESSES):
                processes.callback(processes.enter_context(subprocess.Popen(command)).terminate)
            deadline = time.monotonic() + SECONDS
            while time.monotonic() < deadline:
                assert orders.leaders() == PREFERRED_LEADERS
                time.sleep(1)
            average = os.getloadavg()[0]
        waits = [write.ended - write.began for write in load.successes()]
        reports.append(lambda: f"Load average {average:.0f}: {len(waits)} writes, the slowest in {max(waits):.1f} s")
        # No leader moves if most brokers are degraded, but the logs show it.
        lines = [line for node in cluster.nodes for line in node.log.read_text().splitlines()]
        assert not [line for line in lines if "is degraded" in line]
        assert not degraded(cluster)
        orders.check()
