"""Measures the parts of the page, each in its own process, so that one that fails or hangs does not end the run."""

import contextlib
import multiprocessing
import os
import signal
import sys
import time
import traceback
from pathlib import Path

import host
import results
import workloads
from harness import nodes
from load import Server

from page import render
from page.parts import PARTS
from page.store import Measured, Store, origin


def measure(part: str, servers: list[Server], store: Store) -> None:
    def counters() -> tuple[float, ...]:
        return time.monotonic(), host.other_work_seconds(os.getppid()), host.stolen_seconds()

    os.setpgrp()
    host.adopt_orphans()
    os.sync()
    builds, before = origin(part), counters()
    columns = PARTS[part].measure(servers, store.quick)
    seconds, *busy = (now - then for now, then in zip(counters(), before, strict=True))
    other, stolen = (max(used, 0) / seconds / (os.cpu_count() or 1) for used in busy)
    store.save(part, Measured(columns, builds, seconds, other, stolen))
    print(f"{results.as_text(columns)}\n{part}: {seconds:.0f} s, other work {other:.1%}, steal time {stolen:.1%}\n")


def supervise(part: str, servers: list[Server], store: Store) -> None:
    child = multiprocessing.get_context("fork").Process(target=measure, args=(part, servers, store), name=part)
    child.start()
    assert child.pid
    try:
        child.join(240 + 3 * PARTS[part].seconds)
        if child.exitcode != 0:
            raise RuntimeError(f"{part} {'timed out' if child.exitcode is None else 'failed'}")
    finally:
        # It first gets the chance to stop its servers and delete their files.
        child.terminate()
        child.join(15)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child.pid, signal.SIGKILL)


def measure_all(parts: list[str], store: Store) -> list[str]:
    """Returns the parts that failed."""
    servers: list[Server] = []
    failed, node_count = [], None
    with contextlib.ExitStack() as shared:
        for part in parts:
            print(f"{time.strftime('%X')} measuring {part}, about {PARTS[part].seconds} s ...", file=sys.stderr)
            try:
                if node_count != PARTS[part].node_count:
                    shared.close()
                    servers, node_count = [], PARTS[part].node_count
                    if node_count:
                        servers = shared.enter_context(workloads.started(store.quick, replicas=node_count))
                supervise(part, servers, store)
            except Exception:
                traceback.print_exc()
                failed.append(part)
                # The next part gets new servers.
                node_count = None
    return failed


def main(again: list[str], quick: bool, only_render: bool) -> None:
    """Measures the parts `again`, or else those that this build lacks, and writes the page."""
    if {"optimized", "debug"} & set(Path(nodes.Ottla.binary()).parts):
        sys.exit("the page is for the plain release build; compare another one with --second")
    store = Store(quick)
    wanted = set() if only_render else set(again) or PARTS.keys() - store.load().keys()
    # This builds their programs before anything is measured.
    for part in wanted:
        origin(part)
    failed = measure_all([part for part in PARTS if part in wanted], store)
    if not (measured := store.load()):
        sys.exit(f"{store.folder} has no figures of this build")
    print(f"wrote {render.write(measured, store.build, store.folder if quick else nodes.ROOT / 'docs')}")
    if missing := [part for part in PARTS if part in failed or part not in measured]:
        sys.exit(f"the page is not complete; run it with --page {' '.join(missing)}")
