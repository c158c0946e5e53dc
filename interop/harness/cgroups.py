"""Control groups, v1 or v2, as close below this process's own as possible, so that the limits above still apply."""

import contextlib
import os
import time
from collections.abc import Iterator
from pathlib import Path


def own_group(controller: str) -> Path | None:
    """The directory of this process's group in a v1 controller's hierarchy, or with "" in that of v2."""
    memberships = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    paths = [Path(path) for _, controllers, path in memberships if controller in controllers.split(",")]
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        mount, _, filesystem = line.partition(" - ")
        root, mount_point = mount.split()[3:5]
        kind, *_, options = filesystem.split()
        is_it = kind == "cgroup" and controller in options.split(",") if controller else kind == "cgroup2"
        if is_it and paths and paths[0].is_relative_to(root):
            return mount_point / paths[0].relative_to(root)
    return None


def v2_parent(controllers: set[str]) -> Path | None:
    """The nearest group of v2 that passes these controllers on. Only the root can while it has processes."""
    own = own_group("")
    for parent in (own, *own.parents) if own else ():
        passed_on = parent / "cgroup.subtree_control"
        if passed_on.exists() and controllers <= set(passed_on.read_text().split()):
            return parent
    return None


def memory_parent() -> Path | None:
    """The group in which this process can create one with a memory limit."""
    parent = own_group("memory") or v2_parent({"memory"})
    return parent if parent and os.access(parent, os.W_OK) else None


@contextlib.contextmanager
def memory_limited(limit_bytes: int) -> Iterator[Path]:
    """A new group without swap, whose processes the kernel kills at the limit. They must end before the block."""
    parent = memory_parent()
    assert parent, "the host has no writable cgroup with the memory controller"
    group = parent / f"ottla-test-{os.getpid()}-{time.monotonic_ns()}"
    group.mkdir()
    try:
        limits = {"memory.limit_in_bytes": limit_bytes, "memory.memsw.limit_in_bytes": limit_bytes,
                  "memory.max": limit_bytes, "memory.swap.max": 0}
        for name, value in limits.items():
            if (group / name).exists():
                (group / name).write_text(str(value))
        yield group
    finally:
        group.rmdir()
