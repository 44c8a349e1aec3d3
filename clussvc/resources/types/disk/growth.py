"""Growth of a mounted file system to the size of its device."""

from __future__ import annotations

import struct
from collections.abc import Mapping
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.sdk.data_changes import report_data_change
from clussvc.plugin.types.base import Process, Resource
from clussvc.system.storage.file_systems import KINDS, UNKNOWN_KIND
from clussvc.system.storage.mounts import mount_at

GROWTH_WARNING: Final = "disk-growth"
SLACK_BYTES: Final = 4 << 20
"""A file system may end this far before the end of its device, because of rounding."""


def file_system_bytes(device: str, kind: str) -> int:
    """Return the size that the superblock of an ext, XFS or Btrfs file system states. Raises OSError."""
    with open(device, "rb") as file:  # unguarded: a block device
        head = file.read(0x11000)
    if kind == "xfs":
        block_bytes, blocks = struct.unpack_from(">IQ", head, 4)
        return int(block_bytes * blocks)
    if kind == "btrfs":
        return int.from_bytes(head[0x10070:0x10078], "little")
    low, shift, high = (int.from_bytes(head[1024 + at : 1028 + at], "little") for at in (0x4, 0x18, 0x150))
    return (high << 32 | low) << (10 + shift)


class FileSystemGrowth:
    """Runs the file system's tool in the background, and reports and repeats a run that fails."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource
        self._tool: Process | None = None
        self._handled_bytes = 0

    def follow(self, record: Mapping[str, Any]) -> None:
        """Start the tool if the device is larger than its file system. Raises OSError."""
        self.poll()
        with open(record["device"], "rb") as device:  # unguarded: a block device
            size = device.seek(0, 2)
        mount = mount_at(record["point"])
        if self._tool is not None or size == self._handled_bytes or mount is None or mount.read_only:
            return
        self._handled_bytes, tools = size, KINDS.get(mount.kind, UNKNOWN_KIND)
        if not tools.grow or size - file_system_bytes(record["device"], mount.kind) < SLACK_BYTES:
            self._resource.clear_warning(GROWTH_WARNING)
            return
        self._resource.log_information(f"the disk has grown to {size >> 20} MB; growing the file system")
        try:
            self._tool = self._resource.start_process((*tools.grow, record[tools.grows_by]), essential=False)
        except ClusterError as error:
            self._fail(error.message)

    def poll(self) -> None:
        """Report the result of a run that has ended."""
        if self._tool is None or self._tool.ended is None:
            return
        tool, self._tool = self._tool, None
        if tool.ended:
            self._fail(f"its tool ended with status {tool.ended}")
            self._resource.log_warning(f"growing the file system failed: {self._resource.last_output(500)}")
        else:
            report_data_change(self._resource, f"the file system was grown to {self._handled_bytes >> 20} MB")
            self._resource.clear_warning(GROWTH_WARNING)

    def _fail(self, reason: str) -> None:
        self._handled_bytes = 0
        text = f"the file system could not be grown to the size of its disk: {reason}; see the service log"
        self._resource.raise_warning(GROWTH_WARNING, text)
