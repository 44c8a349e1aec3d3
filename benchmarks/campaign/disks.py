"""Disks of lab machines that lose their unsynced writes in a power failure.

The machines share the host's page cache, so killing one loses nothing that it has written. Here each disk is an ext4
image. After the machine is dead, the file system is shut down without flushing its data or its journal.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import struct
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from clussvc.system.storage.unmounting import SHUTDOWN, WITHOUT_LOG
from cluster_cli.lab.lab import Node

SIZE: Final = "16G"
"""Size of the sparse image. It has room for the data directories that a long campaign keeps aside."""
BALLAST: Final = "ballast"


class Disk:
    """A file system that is mounted only inside its machine, so that it cannot outlive the lab."""

    def __init__(self, node: Node, name: str, mount_point: str) -> None:
        self.node = node
        self._image = node.directory / f"{name}.img"
        self._mount_point = mount_point
        # The image is sparse, so its tables are zero already. Initializing them later would disturb the first faults.
        options = ("-qF", "-m0", "-Tlargefile", "-Jsize=32", "-Elazy_itable_init=0")
        subprocess.run(["mkfs.ext4", *options, self._image, SIZE], check=True, capture_output=True)

    @property
    def path(self) -> Path:
        """The mounted file system, as the host reaches it."""
        assert self.node.holder is not None
        return Path(f"/proc/{self.node.holder.pid}/root{self._mount_point}")

    def mount(self) -> None:
        # What has reached the image survives, as in a battery-backed cache. Barriers would only sync the host's disk.
        completed = self.node.run("mount", "-o", "loop,barrier=0,X-mount.mkdir", str(self._image), self._mount_point)
        assert not completed.returncode, completed.stderr
        with contextlib.suppress(FileNotFoundError):
            (self.path / "lost+found").rmdir()

    def fill(self) -> None:
        """Allocate every free block."""
        with (self.path / BALLAST).open("wb") as ballast:
            size, step = 0, 1 << 34
            while step >= 4096:
                try:
                    os.posix_fallocate(ballast.fileno(), size, step)
                    size += step
                except OSError:
                    step //= 2

    def free(self) -> None:
        """Undo ``fill``."""
        (self.path / BALLAST).unlink(missing_ok=True)


def cut_power(nodes: Sequence[Node], disks: Sequence[Disk]) -> None:
    """Crash these machines at the same moment, and discard what they have not synced to their disks."""
    # An open directory keeps the file system mounted. Otherwise the end of the machine would unmount it cleanly.
    directories = [os.open(disk.path, os.O_RDONLY | os.O_DIRECTORY) for disk in disks if disk.node in nodes]
    try:
        if len(nodes) > 1:
            for node in nodes:
                node.freeze()
        for node in nodes:
            node.crash()
        for directory in directories:
            fcntl.ioctl(directory, SHUTDOWN, struct.pack("=I", WITHOUT_LOG))
    finally:
        for directory in directories:
            os.close(directory)
