"""Multipath maps as the kernel describes them: their paths, and the devices that are built on them.

Nothing here sends a request to a disk, so a dead path cannot block it. A map is identified by its device number and
UUID, which survive a change of its name.
"""

from __future__ import annotations

import contextlib
import os
import re
import stat
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.system.files import read_or_empty
from clussvc.system.storage import device_mapper

SYSTEM: Path = Path("/sys")
_MAP_PREFIX: Final = "mpath-"
_PARTITION_UUID: Final = re.compile(r"part\d+-mpath-")
_PATH_STATUS: Final = re.compile(r"(\d+:\d+) ([AF]) ")


@dataclass(frozen=True, slots=True, kw_only=True)
class MultipathMap:
    """One device of multipathd. The methods raise OSError if it has been removed."""

    directory: Path
    """Its directory in sysfs."""
    uuid: str

    @property
    def name(self) -> str:
        """Its current name in /dev/mapper."""
        return read_or_empty(self.directory / "dm" / "name")

    @property
    def stable_name(self) -> str:
        """The name that it has on every node."""
        return f"/dev/disk/by-id/dm-uuid-{self.uuid}"

    @property
    def number(self) -> int:
        """Its device number."""
        major, minor = map(int, (self.directory / "dev").read_text().split(":"))
        return os.makedev(major, minor)

    def paths(self) -> dict[str, bool]:
        """Return whether the kernel uses each path, by names such as ``sdb``. Preferred paths come first."""
        names = {read_or_empty(each / "dev"): each.name for each in (self.directory / "slaves").iterdir()}
        status = device_mapper.target_status(self.number)
        return {names[number]: state == "A" for number, state in _PATH_STATUS.findall(status) if number in names}

    def is_scsi(self) -> bool:
        """Return whether it has paths, and they are SCSI disks."""
        paths = list((self.directory / "slaves").iterdir())
        return bool(paths) and all(each.name.startswith("sd") for each in paths)

    def queues(self) -> bool:
        """Return whether requests wait while there is no path (``queue_if_no_path``)."""
        return "queue_if_no_path" in device_mapper.target_status(self.number, table=True).split()

    def set_queueing(self, *, queue: bool) -> None:
        """Turn ``queue_if_no_path`` on, or turn it off, which fails the waiting requests."""
        device_mapper.send_message(self.number, "queue_if_no_path" if queue else "fail_if_no_path")


def _directory_of(device: str) -> Path | None:
    with contextlib.suppress(OSError):
        if stat.S_ISBLK((status := os.stat(device)).st_mode):
            return (SYSTEM / "dev" / "block" / f"{os.major(status.st_rdev)}:{os.minor(status.st_rdev)}").resolve()
    return None


def _map_in(directory: Path) -> MultipathMap | None:
    uuid = read_or_empty(directory / "dm" / "uuid")
    return MultipathMap(directory=directory.resolve(), uuid=uuid) if uuid.startswith(_MAP_PREFIX) else None


def all_maps() -> list[MultipathMap]:
    """Return the maps of this machine."""
    return [found for each in sorted(SYSTEM.glob("block/dm-*")) if (found := _map_in(each))]


def map_with_uuid(uuid: str) -> MultipathMap | None:
    """Return the map with this UUID, if it exists."""
    return next((each for each in all_maps() if each.uuid == uuid), None)


def map_at(device: str) -> MultipathMap | None:
    """Return the map that this device is, if it is one."""
    directory = _directory_of(device)
    return _map_in(directory) if directory else None


def whole_map(device: str) -> MultipathMap | None:
    """Return the map that this device has to itself: it is the map, or its only partition."""
    directory = _directory_of(device)
    if directory is None or not _is_partition(directory):
        return map_at(device)
    found = next(filter(None, map(_map_in, directory.glob("slaves/*"))), None)
    return found if found and sum(map(_is_partition, found.directory.glob("holders/*"))) == 1 else None


def _is_partition(directory: Path) -> bool:
    return _PARTITION_UUID.match(read_or_empty(directory / "dm" / "uuid")) is not None


def maps_under(device: str) -> list[MultipathMap]:
    """Return the maps that hold this device's data, through any partitions, logical volumes and encryption."""
    directory = _directory_of(device)
    left, found = [directory] if directory else [], {}
    while left:
        if one := _map_in(each := left.pop()):
            found[one.uuid] = one
        else:
            left += each.glob("slaves/*")
    return list(found.values())


def has_holders(device: str) -> bool:
    """Return whether another device, such as a logical volume, is built on this one."""
    directory = _directory_of(device)
    return directory is not None and any(directory.glob("holders/*"))


def single_path_problem(device: str) -> str:
    """Return the problem and its remedy if the device is one path of a map, or a partition of one; else ""."""
    directory = _directory_of(device)
    if directory is None:
        return ""
    partition = read_or_empty(directory / "partition")
    disk = directory.parent if partition else directory
    found = next(filter(None, map(_map_in, disk.glob("holders/*"))), None)
    if found is None:
        return ""
    better = f"/dev/disk/by-id/dm-uuid-part{partition}-{found.uuid}" if partition else found.stable_name
    return f"{device} is on a single path of the multipath device {found.name}; use {better} instead"


def disk_identity(path: str) -> str:
    """Return the identifier of the disk behind a path, which all its paths share; empty if the path is gone."""
    return read_or_empty(SYSTEM / "block" / path / "device" / "wwid")
