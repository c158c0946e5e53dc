"""The host that a benchmark runs on, and how busy it is."""

import contextlib
import ctypes
import os
import platform
import re
from pathlib import Path

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
#: PF_KTHREAD, in the flags of a process.
KERNEL_THREAD = 0x200000
PR_SET_CHILD_SUBREAPER = 36


def description() -> str:
    names = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text()) or [platform.machine()]
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    return f"{os.cpu_count()} cores of {names[0]}, {memory:.0f} GiB of memory, Linux {platform.release().split('-')[0]}"


def stolen_seconds() -> float:
    """For how long a hypervisor has kept the cores from running so far."""
    return int(Path("/proc/stat").read_text().split()[8]) / TICKS_PER_SECOND


def adopt_orphans() -> None:
    """A server that outlives its start script would pass to init, and its CPU time would count as other work."""
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1)):
        raise OSError(ctypes.get_errno(), "prctl failed")


def other_work_seconds(benchmark: int) -> float:
    """The CPU time so far of all programs but this process and its descendants, including their ended children."""
    parents, ticks = {}, {}
    for path in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            fields = (path / "stat").read_bytes().rpartition(b")")[2].split()
            if not int(fields[6]) & KERNEL_THREAD:
                parents[int(path.name)], ticks[int(path.name)] = int(fields[1]), sum(map(int, fields[11:15]))

    def is_ours(pid: int) -> bool:
        return pid == benchmark or (pid in parents and is_ours(parents[pid]))

    return sum(used for pid, used in ticks.items() if not is_ours(pid)) / TICKS_PER_SECOND
