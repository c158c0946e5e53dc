"""No query, view, job, request or leak takes a broker down.

One or three nodes run in cgroups of 512 MiB or 2 GiB, with 1,024 file descriptors, beside a steady producer and
consumer. Each service gets its worst ordinary work, singly and all at once. No node may die, no record of the producer
may fail, and each piece of work ends right or with its cause. The producer's p99 and the nodes' peak memory are
printed, since they depend on the host.

BUDGET_SCALE (0.1) scales the sizes; with 1, a COPY has 10 GB. Select with `-k 'one_node and 512 and sorts'`.
"""

import contextlib
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator

import pytest
import work
from rig import Rig

from harness.plugin import kept_after_failure

pytestmark = [pytest.mark.requires("a memory cgroup"), pytest.mark.timeout(3 * work.JOB_SECONDS)]
SIZES = {"one_node-512MiB": (1, 512), "one_node-2GiB": (1, 2048),
         "three_nodes-512MiB": (3, 512), "three_nodes-2GiB": (3, 2048)}


@pytest.fixture(scope="module")
def table(reports: list[Callable[[], str]]) -> list[str]:
    rows: list[str] = []
    reports.append(lambda: "\n".join(rows))
    return rows


@pytest.fixture(scope="module", params=SIZES)
def rigs(request: pytest.FixtureRequest, binary: object) -> Iterator[Callable[[], Rig]]:
    """Returns the running rig. One that has lost a node is replaced, so that one failure hides no other."""
    with kept_after_failure(request.session) as folder, contextlib.ExitStack() as stack:
        started: list[Rig] = []

        def current() -> Rig:
            if not started or any(node.process.poll() is not None for node in started[-1].cluster.nodes):
                stack.close()
                started.append(Rig(stack, folder / f"rig{len(started)}", *SIZES[request.param]))
            return started[-1]

        yield current


def everything(rig: Rig) -> Iterable[work.Ending]:
    cases = [*work.OF_SERVICES, work.leaked_connections]
    return [ending for endings in work.at_once(len(cases), lambda index: cases[index](rig)) for ending in endings]


@pytest.mark.parametrize("case", [*work.OF_SERVICES, work.leaked_connections, work.no_descriptors, everything])
def test_survives(rigs: Callable[[], Rig], case: work.Work, table: list[str], request: pytest.FixtureRequest) -> None:
    rig = rigs()
    rig.check()
    rig.peak_mib = 0
    began = time.monotonic()
    try:
        endings = Counter(case(rig))
    finally:
        # A dead node explains whatever else has failed.
        rig.check_nodes()
    p99_ms = rig.check()
    table.append(f"{request.node.callspec.id:42} {endings['right']:4} right {endings['refused']:4} refused "
                 f"{time.monotonic() - began:5.0f} s, peak {rig.peak_mib:5.0f} MiB, "
                 f"p99 {p99_ms:6.1f} ms (usually {rig.usual_p99_ms:.1f})")
