"""Real file systems for a node's data: a small one that fills up, and one that stalls."""

import contextlib
import errno
import shutil
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

from harness.load import Loop
from harness.servers import output
from harness.waiting import expect

FROZEN_SECONDS, THAWED_SECONDS = 3, 0.15


@contextlib.contextmanager
def mounted(path: Path, *arguments: object) -> Iterator[None]:
    path.mkdir(parents=True)
    output("mount", *arguments, path)
    try:
        yield
    finally:
        output("umount", "--lazy", path)


def tmpfs(path: Path, size: int) -> contextlib.AbstractContextManager[None]:
    return mounted(path, "-t", "tmpfs", "-o", f"size={size}", "none")


def fill(path: Path) -> None:
    """Takes the last block of a `tmpfs`, as another program would."""
    expect(path.is_mount(), f"{path} is not a mount point")
    with (path / "core.dump").open("wb", buffering=0) as file:
        try:
            while True:
                file.write(bytes(shutil.disk_usage(path).free + 1))
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise


class LoopDisk:
    """An ext4 file system in a sparse file. Unmounting it frees the loop device.

    A process that writes to a frozen file system cannot be killed. So do not use this in a private PID namespace,
    whose end would kill the shell that thaws it.
    """

    def __init__(self, stack: contextlib.ExitStack, image: Path, path: Path) -> None:
        self.image, self.path = image.resolve(), path
        output("truncate", "--size=256M", image)
        output("mkfs.ext4", "-q", image)
        stack.enter_context(mounted(path, "-o", "loop", image))
        (path / "lost+found").rmdir()

    def stall(self) -> None:
        # Given a plain directory, fsfreeze would freeze the host's file system.
        device = output("findmnt", "--noheadings", "--output=SOURCE", "--mountpoint", self.path).strip()
        image = output("losetup", "--noheadings", "--output=BACK-FILE", device).strip()
        expect(Path(image) == self.image, f"{self.path} is on {device}, which is not this test's loop device")
        # In a session of its own, the shell thaws the disk even if the test is killed.
        script = f'trap "" INT TERM HUP; fsfreeze --freeze "$0"; sleep {FROZEN_SECONDS}; fsfreeze --unfreeze "$0"'
        subprocess.run(["sh", "-c", script, self.path], start_new_session=True, check=True)

    @contextlib.contextmanager
    def stalling(self) -> Iterator[None]:
        stop = threading.Event()
        loop = Loop(self.stall, THAWED_SECONDS, stop)
        try:
            yield
        finally:
            stop.set()
            loop.thread.join()
            expect(not loop.last_error(), f"cannot freeze the disk: {loop.last_error()}")
