"""Several runs of the same work, on memory that is in use."""

import mmap
import os

import results

#: How often a figure with a spread is measured.
RUNS = 5
#: One page of each such block stays with the benchmark.
BLOCK = 2 << 20
HELD: list[mmap.mmap] = []


def use_memory(gib: int) -> None:
    """Leaves so much free memory that has been written to before.

    A virtual machine gives large free blocks back to its host, and the next write to them costs ten times as much.
    Which kind of memory a broker gets would be chance; on a machine that has run for a while all of it is in use.
    Blocks of which one page is held are not given back, and the page cache takes their other pages first.
    """
    memory = hold_memory(gib)
    for start in range(0, len(memory), BLOCK):
        memory.madvise(mmap.MADV_DONTNEED, start + mmap.PAGESIZE, BLOCK - mmap.PAGESIZE)
    HELD[:] = [memory]


def hold_memory(gib: int) -> mmap.mmap:
    """Takes the pages that were freed last, so that the page cache gets fresh ones until this is closed."""
    return mmap.mmap(-1, gib << 30, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | mmap.MAP_POPULATE)


def evict(path: os.PathLike | str) -> None:
    """Writes a file to disk, and drops it from the page cache."""
    with open(path, "rb") as file:
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def repeated(names, work, count=RUNS):
    """The middle of several runs for each figure."""
    runs = [work(number) for number in range(count)]
    return {name: results.Middle(values) for name, values in zip(names, zip(*runs))}
