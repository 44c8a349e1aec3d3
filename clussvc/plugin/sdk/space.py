"""The warning that a data volume is full or nearly full. It is no failure, because a failover would not free space."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from typing import Final

from clussvc.plugin.types.base import Resource
from clussvc.system.storage.free_space import FreeSpace, free_space

SPACE_WARNING: Final = "disk-space"
WARN_PERCENT: Final = 95
EARLY_PERCENT: Final = 80
EARLY_FREE_BYTES: Final = 1 << 30
"""With less free space than this, which one transaction can use up, the warning begins at EARLY_PERCENT."""
MARGIN_PERCENT: Final = 2
"""A raised warning stays until this much more is free, so that it does not flap."""


def space_warning(point: str, space: FreeSpace, *, raised: bool) -> str:
    """Return the text of the warning, or an empty string. ``raised`` is whether the last check had one."""
    if space.read_only or not space.size_bytes:
        return ""
    if space.free_inodes == 0:
        return f"the file system at {point} has no free inodes, so no file can be created; delete files"
    used_percent = 100 - 100 * space.free_bytes // space.size_bytes
    margin_percent = MARGIN_PERCENT if raised else 0
    is_scarce = space.free_bytes < EARLY_FREE_BYTES + space.size_bytes * margin_percent // 100
    if used_percent + margin_percent < (EARLY_PERCENT if is_scarce else WARN_PERCENT):
        return ""
    how = "full" if not space.free_bytes else f"{used_percent} % full"
    return f"the file system at {point} is {how}; free space, or enlarge the disk"


class SpaceWatch:
    """Keeps a resource's warning about the space of some directories up to date."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource
        self._warning = ""

    def check(self, directories: Iterable[str]) -> None:
        """Measure the directories. One that cannot be measured is left to the health check."""
        raised, self._warning = bool(self._warning), ""
        for directory in directories:
            with contextlib.suppress(OSError):
                self._warning = self._warning or space_warning(directory, free_space(directory), raised=raised)
        if self._warning:
            self._resource.raise_warning(SPACE_WARNING, self._warning)
        elif raised:
            self._resource.clear_warning(SPACE_WARNING)


def outside_disks(resource: Resource, directories: Iterable[str]) -> list[str]:
    """Return the directories that are on no disk of the resource, which would warn by itself."""
    absolute = [path for path in directories if path.startswith("/")]
    points = tuple(point.rstrip("/") + "/" for point in resource.mount_points) if absolute else ()
    return [path for path in absolute if not f"{path}/".startswith(points)]
