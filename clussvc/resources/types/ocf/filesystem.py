"""OCF Filesystem agent: verifies that its disk is free after the stop, as for a Physical Disk.

The agent checks only its own mount point. It reports success while a container or a lazy unmount still holds the disk.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from dataclasses import asdict
from typing import Any, Final

from clussvc.system.storage import loop_devices
from clussvc.system.storage.mounts import mount_at
from clussvc.system.storage.unmounting import MountedDisk, release

EXCLUSIVE: Final = frozenset({"ext2", "ext3", "ext4", "xfs", "btrfs", "vfat", "exfat", "ntfs3", "f2fs", "jfs"})
"""File systems that only one node may mount."""


def is_exclusive(file_system: str, options: str) -> bool:
    """Return whether a mount has its device to itself. Bind mounts and subvolumes share it with other resources."""
    return file_system in EXCLUSIVE and "bind" not in options and "subvol" not in options


def mounted_by(agent_type: str, parameters: Mapping[str, str]) -> dict[str, Any]:
    """Return a record of the disk that the agent has just mounted; empty for other agents and for part of a disk."""
    values = {name.casefold(): value for name, value in parameters.items()}
    if agent_type != "Filesystem" or "directory" not in values:
        return {}
    # unguarded: the name is only compared with the table of mounts
    mount, options = mount_at(os.path.realpath(values["directory"])), values.get("options", "")
    if mount is None or mount.root != "/" or not is_exclusive(mount.kind, options):
        return {}
    is_loop = os.path.basename(mount.source).removeprefix("loop").isdecimal()
    disk = MountedDisk(
        device=mount.source,
        point=mount.point,
        kind=mount.kind,
        mount_id=mount.number,
        file=values.get("device", "") if is_loop else "",
        attachment=loop_devices.attachment(mount.source) if is_loop else "",
        kills_users=values.get("force_unmount", "").casefold() not in ("false", "no", "off", "0"),
    )
    return asdict(disk)


def release_disk(record: Mapping[str, Any], grace_s: float, warn: Callable[[str], None]) -> None:
    """Release what ``mounted_by`` has recorded. Raises ClusterError(``still-running``)."""
    if record:
        release(MountedDisk(**record), grace_s=grace_s, warn=warn)
