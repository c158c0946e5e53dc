"""Where the time of a record goes: processor time of the broker by step, as `perf` sees it.

A step's time has all that the system does for its call: also the sender's part of TCP, which loopback does at once.
"""

import collections
import contextlib
import dataclasses
import pathlib
import re
import signal
import subprocess
import time
from collections.abc import Iterator

import load
from harness import nodes
from load import Server
from runs import use_memory
from workloads import LARGE, REPLICATED, SINGLE, SMALL, Workload

# The system calls of each step.
CALLS = {
    "from the socket into memory": "recvfrom",
    "from memory into the file's pages": "pwrite",
    "from the file's pages to the socket": "sendfile",
    "from memory to the socket": "sendmsg|sendto",
    "waiting for sockets": "epoll",
    "waking other threads": "futex|write",
    "flushing": "fdatasync|fsync|fadvise",
    "reading indexes and small batches": "pread",
}
# The program's own functions, by their names.
OWN = {"checksum": "checksum|crc", "checking records": "RecordCheck|ProducedBatch|varint", "allocating memory": "^_?mi_"}
SYSTEM, BROKER = "the system besides", "the broker's code besides"
PROBE = "ottla_budget:allocation"
EVENTS = {"system calls": "raw_syscalls:sys_enter", "times a thread left its core": "context-switches",
          "waits for locks and threads": "syscalls:sys_enter_futex", "page faults": "page-faults",
          "allocations of up to 1 KiB": f"{PROBE}_mi_wmalloc_small", "larger allocations": f"{PROBE}_mi_malloc"}


@contextlib.contextmanager
def perf(*words: str | pathlib.Path) -> Iterator[None]:
    """Has perf watch meanwhile."""
    process = subprocess.Popen(["perf", *words])
    time.sleep(1)
    try:
        yield
    finally:
        process.send_signal(signal.SIGINT)
        process.wait()


def step_of(stack: str) -> str:
    """The step of one sample, whose lines are address and function, the innermost first."""
    address, function = stack.splitlines()[0].split(maxsplit=1)
    if int(address, 16) >> 63:
        return next((step for step, calls in CALLS.items() if re.search(f"sys_({calls})", stack)), SYSTEM)
    return next((step for step, pattern in OWN.items() if re.search(pattern, function)), BROKER)


def steps(profile: pathlib.Path, pids: str, cost: float) -> dict[str, float]:
    """Divides the µs per record among the steps."""
    text = subprocess.run(["perf", "script", "--no-inline", "--pid", pids, "-F", "ip,sym", "-i", profile], check=True, capture_output=True, text=True).stdout
    samples = collections.Counter(step_of(stack.strip()) for stack in text.split("\n\n") if stack.strip())
    costs = {step: samples[step] * cost / samples.total() for step in [*CALLS, SYSTEM, *OWN, BROKER]}
    return {"all": cost, "of it in the system": sum(costs[step] for step in [*CALLS, SYSTEM])} | costs


def counts(table: pathlib.Path, records: float) -> dict[str, float]:
    found = {event: float(number) for number, event in re.findall(r"^(\d+),,([^,]+)", table.read_text(), re.MULTILINE)}
    return {f"per 1,000 records: {name}": found[event] * 1000 / records for name, event in EVENTS.items()}


def columns_of(server: Server, workload: Workload, scale: float) -> dict[str, dict[str, float]]:
    """A column for each step of a workload. To count events takes time, so that is a pass of its own."""
    folder, pids = server.folder, ",".join(map(str, server.pids))
    use_memory(2)
    # Sampling by process would set a timer at each context switch. The frequency is no multiple of a workload's rate.
    sampled = workload.steps(server, scale, watch=lambda step: lambda: perf(
        "record", "-a", "-q", "-N", "-F", "4637", "-e", "cpu-clock", "-g", "-o", folder / f"{step}.data"))
    counted = workload.steps(server, scale, watch=lambda step: lambda: perf(
        "stat", "-p", pids, "-x,", "-e", ",".join(EVENTS.values()), "-o", folder / f"{step}.csv"))
    return {step: steps(folder / f"{step}.data", pids, sampled[step]["cpu"]) | counts(folder / f"{step}.csv", counted[step]["records"])
            for step in sampled}


def add_probe(program: str) -> None:
    """Makes calls of the allocator an event. By name, perf finds the function only with debug information."""
    for function in ("mi_wmalloc_small", "mi_malloc"):
        code = subprocess.run(["objdump", "-F", f"--disassemble={function}", program], check=True, capture_output=True, text=True).stdout
        offset = re.findall(rf"<{function}> \(File Offset: (\w+)\):", code)[0]
        subprocess.run(["perf", "probe", "-q", "-x", program, "--add", f"{PROBE}_{function}={offset}"], check=True)


def measure(quick: bool) -> dict[str, dict[str, float]]:
    """One column for each kind of work."""
    scale, columns = 0.1 if quick else 1, {}
    add_probe(nodes.Ottla.binary())
    try:
        for workload in (dataclasses.replace(LARGE, backlogs=("consume",)), SMALL, SINGLE, dataclasses.replace(REPLICATED, name="1 KB, three replicas")):
            with load.broker(nodes.Ottla, workload.replicas) as server:
                workload.steps(server, scale, pause=0)
                columns |= columns_of(server, workload, scale)
    finally:
        subprocess.run(["perf", "probe", "-q", "--del", f"{PROBE}*"], check=True)
    return columns
