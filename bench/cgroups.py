"""Control groups, v1 or v2, that limit a process's disk I/O and its page cache. Nothing else on the host changes."""

import abc
import contextlib
import os
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Literal

from harness.cgroups import own_group, v2_parent

Direction = Literal["read", "write"]


class Unavailable(SystemExit):
    """The host cannot limit a process. This ends the program with the reason, and without a traceback."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"cannot limit a broker's disk I/O and memory with a cgroup: {reason}")


def disk_of(directory: Path) -> str:
    """`MAJOR:MINOR` of the whole disk, since the kernel does not limit partitions."""
    number = directory.stat().st_dev
    device = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve()
    if not device.exists():
        raise Unavailable(f"{directory} is not on a block device; set OTTLA_INTEROP_CACHE to a path on ext4 or XFS")
    disk = device.parent if (device / "partition").exists() else device
    return (disk / "dev").read_text().strip()


def counter(file: Path, prefix: str) -> int:
    """The number on the line with this prefix; 0 without one, as for a disk that the group has not used."""
    lines = (line for line in file.read_text().splitlines() if line.startswith(prefix))
    return next((int(line.removeprefix(prefix).split()[0]) for line in lines), 0)


class Group(abc.ABC):
    """With v2, `io` and `memory` are the same directory."""

    def __init__(self, io: Path, memory: Path, disk: str) -> None:
        self.io = io
        self.memory = memory
        self.disk = disk
        self.directories = {io, memory}

    def add(self, pid: int) -> None:
        """Moves a process with all its threads. Pages that it already has still count for its previous group."""
        for directory in self.directories:
            (directory / "cgroup.procs").write_text(str(pid))

    @abc.abstractmethod
    def limit_io(self, direction: Direction, bytes_per_second: int, requests_per_second: int) -> None: ...

    @abc.abstractmethod
    def read_bytes(self) -> int:
        """What the group has read from the disk so far."""

    @abc.abstractmethod
    def memory_without_cache(self) -> int: ...

    @abc.abstractmethod
    def limit_memory(self, limit: int | None) -> None: ...

    @contextlib.contextmanager
    def cache_limited(self, cache_bytes: int) -> Iterator[None]:
        """Leaves so much for the page cache beside the memory that the group uses now, whatever its heap's size."""
        self.limit_memory(self.memory_without_cache() + cache_bytes)
        try:
            yield
        finally:
            self.limit_memory(None)


class GroupV1(Group):
    def limit_io(self, direction: Direction, bytes_per_second: int, requests_per_second: int) -> None:
        (self.io / f"blkio.throttle.{direction}_bps_device").write_text(f"{self.disk} {bytes_per_second}")
        (self.io / f"blkio.throttle.{direction}_iops_device").write_text(f"{self.disk} {requests_per_second}")

    def read_bytes(self) -> int:
        return counter(self.io / "blkio.throttle.io_service_bytes", f"{self.disk} Read ")

    def memory_without_cache(self) -> int:
        return int((self.memory / "memory.usage_in_bytes").read_text()) - counter(self.memory / "memory.stat", "cache ")

    def limit_memory(self, limit: int | None) -> None:
        (self.memory / "memory.limit_in_bytes").write_text(str(limit or -1))


class GroupV2(Group):
    def limit_io(self, direction: Direction, bytes_per_second: int, requests_per_second: int) -> None:
        limits = f"{direction[0]}bps={bytes_per_second} {direction[0]}iops={requests_per_second}"
        (self.io / "io.max").write_text(f"{self.disk} {limits}")

    def read_bytes(self) -> int:
        return counter(self.io / "io.stat", f"{self.disk} rbytes=")

    def memory_without_cache(self) -> int:
        return int((self.memory / "memory.current").read_text()) - counter(self.memory / "memory.stat", "file ")

    def limit_memory(self, limit: int | None) -> None:
        (self.memory / "memory.max").write_text(str(limit or "max"))


def planned(name: str, disk: str) -> Group:
    """A group as close below this process's own as possible, so that the limits of those above still apply."""
    io = own_group("blkio")
    memory = own_group("memory")
    if io and memory:
        return GroupV1(io / name, memory / name, disk)
    if parent := v2_parent({"io", "memory"}):
        return GroupV2(parent / name, parent / name, disk)
    raise Unavailable("the host has neither the v1 controllers blkio and memory, nor a v2 group with io and memory; "
                      "for v2, run `echo +io +memory > /sys/fs/cgroup/cgroup.subtree_control`")


@contextlib.contextmanager
def created(directory: Path, direction: Direction, bytes_per_second: int, requests_per_second: int) -> Iterator[Group]:
    """A new group with these limits on the directory's disk. Its processes must end before the block."""
    if os.geteuid() != 0:
        raise Unavailable("this benchmark needs root")
    group = planned(f"ottla-bench-{os.getpid()}-{time.monotonic_ns()}", disk_of(directory))
    with contextlib.ExitStack() as stack:
        try:
            for path in group.directories:
                path.mkdir()
                stack.callback(path.rmdir)
            group.limit_io(direction, bytes_per_second, requests_per_second)
        except OSError as error:
            raise Unavailable(f"{error}; it needs writable cgroups, and a kernel with I/O throttling") from error
        yield group
