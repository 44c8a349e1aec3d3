"""The free space of a mounted file system."""

from __future__ import annotations

import os
from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class FreeSpace:
    """The space that unprivileged programs can use, as ``df`` counts it."""

    free_bytes: int
    size_bytes: int
    """Used and free space together, without the blocks that are reserved for root."""
    free_inodes: int | None
    """None if the file system has no fixed number of inodes."""
    read_only: bool


def free_space(mount_point: str) -> FreeSpace:
    """Measure a file system. Raises OSError."""
    found = os.statvfs(mount_point)
    return FreeSpace(
        free_bytes=found.f_bavail * found.f_frsize,
        size_bytes=(found.f_blocks - found.f_bfree + found.f_bavail) * found.f_frsize,
        free_inodes=found.f_favail if found.f_files else None,
        read_only=bool(found.f_flag & os.ST_RDONLY),
    )
