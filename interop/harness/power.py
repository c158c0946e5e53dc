"""Real power cuts: a node's data is on a loop device, whose file system is shut down without a flush."""

import contextlib
import fcntl
import os
import signal
import struct
from collections.abc import Mapping
from pathlib import Path

from harness.nodes import Node
from harness.servers import output
from harness.waiting import expect

FILE_SYSTEMS = ("ext4", "xfs")
REQUIREMENTS = ("root", "/dev/loop-control", "mkfs.ext4", "mkfs.xfs", "losetup", "findmnt")
#: `EXT4_IOC_SHUTDOWN` and `XFS_IOC_GOINGDOWN`, with the flag that writes neither data nor the file system's log.
SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2


class PowerDisk:
    """A file system in a sparse file. The stack unmounts it, which frees the loop device."""

    def __init__(self, stack: contextlib.ExitStack, file_system: str, image: Path, path: Path) -> None:
        self.image, self.path = image.resolve(), path
        # Hosts that still run keep the old mount in their namespaces, and XFS rejects a second one with its UUID.
        self.options = "loop,nouuid" if file_system == "xfs" else "loop"
        output("truncate", "--size=1G", image)
        output(f"mkfs.{file_system}", "-q", image)
        path.mkdir(parents=True)
        output("mount", "-o", self.options, image, path)
        stack.callback(output, "umount", "--lazy", path)
        with contextlib.suppress(FileNotFoundError):
            (path / "lost+found").rmdir()

    def shut_down(self) -> None:
        # Given a plain directory, this would shut the host's file system down.
        device = output("findmnt", "--noheadings", "--output=SOURCE", "--mountpoint", self.path).strip()
        image = output("losetup", "--noheadings", "--output=BACK-FILE", device).strip()
        expect(Path(image) == self.image, f"{self.path} is on {device}, which is not this test's loop device")
        descriptor = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.ioctl(descriptor, SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        finally:
            os.close(descriptor)

    def mount_again(self) -> None:
        """Mounts a copy of the image, since another mount namespace may keep the old one in use."""
        output("umount", self.path)
        copy = self.image.with_suffix(".copy")
        output("cp", "--sparse=always", self.image, copy)
        copy.replace(self.image)
        output("mount", "-o", self.options, self.image, self.path)


def cut_power[N: Node](disks: Mapping[N, PowerDisk]) -> None:
    """Stops the nodes at one instant, and leaves on their disks only what had reached them."""
    processes = [node.process for node in disks if node.process]
    for process in processes:
        process.send_signal(signal.SIGSTOP)
    for disk in disks.values():
        disk.shut_down()
    for process in processes:
        process.kill()
        process.wait()
    for disk in disks.values():
        disk.mount_again()
