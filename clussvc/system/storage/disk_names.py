"""Disk identity: whether two names lead to the same storage on this machine.

A name is a path, ``VG/LV`` or an iSCSI URL. Links, partitions, multipath and other stacked devices, volume groups and
the files of loop devices are followed. Nothing is opened.
"""

from __future__ import annotations

import contextlib
import glob
import os
import re
import stat
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.system.files import read_or_empty
from clussvc.system.storage import volumes

_ISCSI_URL: Final = re.compile(r"iscsi://[^/]+/(?P<target>[^/]+)/(?P<lun>\d+)")
_MAPPED_VOLUME: Final = re.compile(r"/dev/(?:mapper/|disk/by-id/dm-name-)((?:[^/-]|--)+)-((?:[^/-]|--)+)")
_PARTIAL_MAPS: Final = ("part", "LVM-")
"""How the UUID of a device mapper device begins if it uses only a part of the devices below it."""


@dataclass(slots=True)
class _Extent:
    """The storage behind a name, as keys that are equal for the same file or device."""

    whole: set[str] = field(default_factory=set)
    partly: set[str] = field(default_factory=set)
    """The devices of which it uses only a part, which it can share with other partitions or volumes."""

    def overlaps(self, other: _Extent) -> bool:
        return bool(self.whole & (other.whole | other.partly) or self.partly & other.whole)


class DiskNames:
    """Compares names. It keeps what it has read, so an instance serves one decision."""

    def __init__(self, root: Path = Path("/")) -> None:
        """``root`` is the directory that holds ``sys`` and ``dev``."""
        self._root = root
        self._extents: dict[str, _Extent] = {}
        self._physical_volumes: dict[str, set[str]] = {}

    def overlapping(self, name: str, others: Iterable[str]) -> list[str]:
        """Return those of the other names whose data a write to this one could change."""
        return [other for other in others if self._extent(name).overlaps(self._extent(other))]

    def _extent(self, name: str) -> _Extent:
        if name not in self._extents:
            extent = self._extents[name] = _Extent()
            self._add_name(name, extent.whole, extent.partly)
        return self._extents[name]

    def _add_name(self, name: str, keys: set[str], partly: set[str]) -> None:
        keys.add(name)
        if url := _ISCSI_URL.fullmatch(name):
            pattern = f"*-iscsi-{glob.escape(url['target'])}-lun-{url['lun']}"
            for link in (self._root / "dev/disk/by-path").glob(pattern):
                self._add_path(str(link), keys, partly)
        elif name.startswith(("UUID=", "LABEL=")):
            kind, _, value = name.partition("=")
            self._add_path(f"{self._root}/dev/disk/by-{kind.lower()}/{value}", keys, partly)
        elif volume := _volume_of(name):
            # The volume may be inactive, and then has no device.
            keys.add(volumes.device_of(*volume))
            for disk in self._disks_of(volume[0]):
                self._add_path(disk, partly, partly)
            self._add_path(volumes.device_of(*volume), keys, partly)
        if name.startswith("/"):
            self._add_path(name, keys, partly)

    def _disks_of(self, group: str) -> set[str]:
        if group not in self._physical_volumes:
            self._physical_volumes[group] = set()
            with contextlib.suppress(ClusterError):  # LVM is not installed.
                self._physical_volumes[group] = volumes.disks_of(group)
        return self._physical_volumes[group]

    def _add_path(self, path: str, keys: set[str], partly: set[str]) -> None:
        try:
            keys.add(os.path.realpath(path))
            found = os.stat(path)
        except OSError, ValueError:
            return
        if stat.S_ISBLK(found.st_mode):
            number = f"{os.major(found.st_rdev)}:{os.minor(found.st_rdev)}"
            self._add_device((self._root / "sys/dev/block" / number).resolve(), keys, partly)
        else:
            keys.add(f"inode {found.st_dev} {found.st_ino}")

    def _add_device(self, directory: Path, keys: set[str], partly: set[str]) -> None:
        """Add a device by its directory in sysfs, with the devices below it."""
        if str(directory) in keys:
            return
        keys.add(str(directory))
        if number := read_or_empty(directory / "partition"):
            if wwid := _wwid(directory.parent):
                keys.add(f"wwid {wwid} partition {number}")
            self._add_device(directory.parent, partly, partly)
            return
        if wwid := _wwid(directory):
            keys.add(f"wwid {wwid}")
        if file := read_or_empty(directory / "loop/backing_file"):
            self._add_path(file, keys, partly)
        is_partial = read_or_empty(directory / "dm/uuid").startswith(_PARTIAL_MAPS)
        for below in directory.glob("slaves/*"):
            self._add_device(below.resolve(), partly if is_partial else keys, partly)


def _wwid(directory: Path) -> str:
    """Return the identifier that all paths to a LUN have in common. One that a vendor has made up may not be unique."""
    wwid = read_or_empty(directory / "wwid") or read_or_empty(directory / "device/wwid")
    return wwid if wwid.startswith(("naa.", "eui.", "uuid.")) else ""


def _volume_of(name: str) -> tuple[str, str] | None:
    if mapped := _MAPPED_VOLUME.fullmatch(name):
        return mapped[1].replace("--", "-"), mapped[2].replace("--", "-")
    return volumes.split_name(name)
