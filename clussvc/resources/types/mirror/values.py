"""Names and values of mirrored disks (docs/decisions/disks.md)."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.model.monitor_messages import PropertyValue

PHYSICAL_DISK: Final = "Physical Disk"
MIRRORED_DISK: Final = "Mirrored Disk"
MIRROR_REPLICA: Final = "Mirror Replica"
DISK_TYPES: Final = (PHYSICAL_DISK, MIRRORED_DISK)
"""The types that mount a file system. A Mirrored Disk satisfies every request for a Physical Disk."""

FIRST_PORT: Final = 7788
DISK_BYTES_MIN: Final = 32 << 20

VOLUME_LEVEL: Final = 5
"""From this level on, the cluster can create the storage of a mirror. Such a mirror is called a volume."""
VOLUME_MB_MIN: Final = 64
VOLUME_MB_MAX: Final = (16 << 20) - 1
"""A file on ext4 ends below 16 TiB."""
VOLUME_GROUP: Final = re.compile(r"[\w+][\w+.-]{0,99}", re.ASCII)
VOLUME_DEVICE_PREFIX: Final = "/dev/clussvc-volume-"

_BITMAP_BLOCK_COVERS_BYTES: Final = 128 << 20
_FIXED_METADATA_BYTES: Final = 36 << 10


def usable_bytes(disk_bytes: int) -> int:
    """Return how much of a disk is left for data. DRBD keeps its metadata at the end."""
    bitmap_bytes = -(-disk_bytes // _BITMAP_BLOCK_COVERS_BYTES) * 4096
    return max(disk_bytes // 4096 * 4096 - bitmap_bytes - _FIXED_METADATA_BYTES, 0)


def volume_device(mirror_id: str) -> str:
    """Return the link that leads to the storage of a volume while its replica runs."""
    return f"{VOLUME_DEVICE_PREFIX}{mirror_id.lower()}"


def by_node(entries: PropertyValue | None) -> dict[str, str]:
    """Parse a list of NODE=VALUE. The keys are case-folded."""
    pairs = (each.partition("=") for each in (entries if isinstance(entries, tuple | list) else ()))
    return {node.casefold(): value for node, _, value in pairs}


@dataclass(frozen=True, slots=True, kw_only=True)
class Verification:
    """The state of the last comparison of the two disks, from the properties Verify and Verified."""

    request: str
    """Identifies the request; empty if there has been none."""
    differing_bytes: int | None
    """The result, or None until there is one."""

    @classmethod
    def of(cls, values: Mapping[str, object]) -> Verification:
        """Read the properties of a Mirrored Disk."""
        request = str(values.get("Verify") or "")
        answered, _, result = str(values.get("Verified") or "").rpartition(" ")
        done = bool(request) and answered == request and result.isdecimal()
        return cls(request=request, differing_bytes=int(result) if done else None)

    @property
    def pending(self) -> bool:
        """Whether a comparison was requested and has not finished."""
        return bool(self.request) and self.differing_bytes is None

    @property
    def repairs(self) -> bool:
        """Whether the blocks that differ are to be copied from the owner."""
        return self.request.startswith("repair")
