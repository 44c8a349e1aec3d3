"""The storage that the cluster creates for a volume on one node: a file on a loop device, or a logical volume.

Storage gets its final name only when all of it reads as zeros. Two new copies are therefore equal without a
synchronisation. It outlives its resource, and only ``delete`` removes it. See docs/decisions/disks.md.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
import shutil
import struct
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.replicas.mirrors import format_size
from clussvc.resources.types.mirror.values import volume_device
from clussvc.system import cancellation
from clussvc.system.files import replace_file, sync_directory
from clussvc.system.guarded import GuardedPath
from clussvc.system.storage import drbd, loop_devices, mounts, volumes
from clussvc.system.storage.file_systems import size_of
from clussvc.system.storage.free_space import free_space

DIRECTORY = GuardedPath("/var/lib/clussvc-volumes")
"""It is outside the node's data directory, which a cleanup erases."""
FILE_SYSTEMS: Final = ("ext4", "xfs")
"""They overwrite a file in place. On btrfs and ZFS, a write to a preallocated file can fail for lack of space."""
RESERVE_BYTES_MAX: Final = 1 << 30
"""A tenth of the file system stays free, up to this size, because the Raft log may be on it too."""
BLOCK_BYTES: Final = 4096
"""Direct I/O needs at least the block size of the disk, and both nodes must have the same."""
DETACH_S: Final = 10.0
"""How long the kernel may take to detach the loop device of an earlier run."""
ZERO_CHUNK_BYTES: Final = 256 << 20
_BLKZEROOUT: Final = 0x127F
_FILE_NAME: Final = re.compile(r"([0-9a-f]{8})\.img")
_VOLUME_NAME: Final = re.compile(r"clussvc-([0-9a-f]{8})")

Progress = Callable[[int], None]


def storage_of(mirror_id: str, volume_group: str) -> VolumeStorage:
    """Return the storage of a volume, which need not exist."""
    return LogicalVolume(mirror_id, volume_group) if volume_group else LoopFile(mirror_id, "")


def all_storage() -> Iterator[VolumeStorage]:
    """Yield the storage of all volumes on this node, including deleted ones. Raises ClusterError and OSError."""
    for path in sorted(DIRECTORY.iterdir()) if DIRECTORY.is_dir() else ():
        if match := _FILE_NAME.fullmatch(path.name):
            yield LoopFile(match[1], "")
    for group, volume in volumes.volume_sizes() if shutil.which("lvs") else ():
        if match := _VOLUME_NAME.fullmatch(volume):
            yield LogicalVolume(match[1], group)


class VolumeStorage(ABC):
    """One node's copy of a volume. The methods raise ClusterError and OSError."""

    def __init__(self, mirror_id: str, volume_group: str) -> None:
        self.mirror_id = mirror_id.lower()
        self.volume_group = volume_group

    @property
    @abstractmethod
    def location(self) -> str:
        """The path of the file or logical volume."""

    @abstractmethod
    def size_bytes(self) -> int:
        """Return the size, or 0 if the storage does not exist."""

    @abstractmethod
    def require_space(self, needed_bytes: int) -> None:
        """Raise ClusterError unless this node can allocate that much more."""

    @abstractmethod
    def _create(self, size_bytes: int, progress: Progress) -> None: ...

    @abstractmethod
    def _attach(self) -> str:
        """Return the block device."""

    @abstractmethod
    def grow(self, size_bytes: int) -> None:
        """Enlarge the open storage and its device."""

    @abstractmethod
    def _delete(self) -> None: ...

    def reallocate(self) -> None:  # noqa: B027 -- only a file can lose its space
        """Reserve again the space that discards have released."""

    @property
    def _name_file(self) -> GuardedPath:
        return DIRECTORY / f"{self.mirror_id}.name"

    @property
    def name(self) -> str:
        """The name of the replica resource that last used it, or an empty string."""
        return self._name_file.read_text() if self._name_file.exists() else ""

    def create(self, size_bytes: int, progress: Progress) -> None:
        """Create the storage, filled with zeros. The remains of an interrupted attempt are replaced."""
        _make_directory()
        self._create(size_bytes, progress)

    def open(self, name: str) -> None:
        """Provide the storage as the device ``volume_device``, for the replica with this name."""
        _make_directory()
        device = self._attach()
        link = GuardedPath(volume_device(self.mirror_id))
        link.unlink(missing_ok=True)
        link.symlink_to(device)
        if name != self.name:
            with contextlib.suppress(OSError):  # A full file system must not keep the replica from starting.
                replace_file(self._name_file, name.encode(), durable=True)

    def close(self) -> None:
        """Undo ``open``. The device lasts while DRBD uses it."""
        GuardedPath(volume_device(self.mirror_id)).unlink(missing_ok=True)

    def delete(self) -> None:
        """Delete the data permanently. Refused while they are in use."""
        self._delete()
        self._name_file.unlink(missing_ok=True)


def _require_private() -> None:
    if exposure := DIRECTORY.exposure():
        raise ClusterError("bad-disk", f"{DIRECTORY} cannot hold volumes, because {exposure}: let only root change it")


def _make_directory() -> None:
    _require_private()
    if not DIRECTORY.is_dir():
        DIRECTORY.mkdir(0o700, exist_ok=True)
        sync_directory(DIRECTORY.parent)


def _lack_of_space(place: str, free_bytes: int, needed_bytes: int, remedy: str) -> ClusterError:
    problem = f"{place} has room for {format_size(free_bytes)}, but {format_size(needed_bytes)} are needed"
    return ClusterError("disk-full", f"{problem}: {remedy}, or choose a smaller size")


class LoopFile(VolumeStorage):
    """A preallocated file on a loop device with direct I/O."""

    _device = ""
    _holder = -1
    """A descriptor that keeps the loop device attached."""

    @property
    def _path(self) -> GuardedPath:
        return DIRECTORY / f"{self.mirror_id}.img"

    @property
    def location(self) -> str:
        """The path of the file."""
        return str(self._path)

    def size_bytes(self) -> int:
        """Return the size of the file, or 0."""
        return self._path.stat().st_size if self._path.exists() else 0

    def require_space(self, needed_bytes: int) -> None:
        """Raise ClusterError unless the directory's file system is suitable, and keeps its reserve."""
        _require_private()
        existing = str((DIRECTORY if DIRECTORY.is_dir() else DIRECTORY.parent).resolve())
        mount = mounts.mount_over(existing)
        if mount is not None and mount.kind not in FILE_SYSTEMS:
            problem = f"{DIRECTORY} is on {mount.kind}, which cannot reserve the space of a volume"
            raise ClusterError("bad-disk", f"{problem}: mount ext4 or XFS there, or name a volume group")
        space = free_space(existing)
        free_bytes = max(space.free_bytes - min(space.size_bytes // 10, RESERVE_BYTES_MAX), 0)
        if free_bytes < needed_bytes:
            remedy = "free some space, mount a larger file system there"
            raise _lack_of_space(str(DIRECTORY), free_bytes, needed_bytes, remedy)

    def _create(self, size_bytes: int, progress: Progress) -> None:
        new = self._path.with_suffix(".new")
        new.unlink(missing_ok=True)
        self.require_space(size_bytes)
        new.touch(0o600)
        try:
            _extend(new, size_bytes)
        except ClusterError, OSError:
            new.unlink()
            raise
        new.rename(self._path)
        sync_directory(DIRECTORY)

    def _lock(self) -> int:
        deadline_s = time.monotonic() + DETACH_S
        while True:
            try:
                return loop_devices.lock(self.location)
            except ClusterError as error:
                if time.monotonic() > deadline_s:
                    problem = f"{self.location} is in use: stop its replica, or see 'losetup -j {self.location}'"
                    raise ClusterError("bad-disk", problem) from error
            cancellation.sleep(0.1)

    def _attach(self) -> str:
        if self._holder >= 0:
            return self._device
        loop_devices.load()
        with contextlib.ExitStack() as descriptors:
            file = self._lock()
            descriptors.callback(os.close, file)
            device, writable = loop_devices.attach(file, self.location, BLOCK_BYTES)
            descriptors.callback(os.close, writable)
            if not loop_devices.uses_direct_io(device):
                problem = f"the file system of {DIRECTORY} does not support direct I/O"
                raise ClusterError("bad-disk", f"{problem}: mount it without data=journal, or use a volume group")
            # A writable descriptor would count as another user of the disk.
            self._holder = os.open(device, os.O_RDONLY | os.O_CLOEXEC)  # unguarded: a block device
        self._device = device
        return device

    def close(self) -> None:
        """Remove the link, and let the loop device detach."""
        if self._holder >= 0:
            super().close()
            os.close(self._holder)
            self._holder = -1

    def grow(self, size_bytes: int) -> None:
        """Enlarge the file and its loop device."""
        present_bytes = self.size_bytes()
        if size_bytes > present_bytes:
            self.require_space(size_bytes - present_bytes)
            _extend(self._path, size_bytes)
        loop_devices.update_size(self._device)

    def reallocate(self) -> None:
        """Fill the holes that the loop device has punched for discards and zeroed ranges. They still read as zeros."""
        status = self._path.stat()
        if status.st_blocks * 512 < status.st_size:
            _allocate(self._path, status.st_size)

    def _delete(self) -> None:
        self._path.with_suffix(".new").unlink(missing_ok=True)
        if self._path.exists():
            file = self._lock()
            try:
                self._path.unlink()
            finally:
                os.close(file)


def _allocate(path: GuardedPath, size_bytes: int) -> None:
    # Where the file system cannot allocate, posix_fallocate would write zeros, in a race with the loop device.
    status, output = drbd.run(("fallocate", "--keep-size", "--length", str(size_bytes), str(path)))
    if status:
        raise ClusterError("disk-full", f"the space of {path} cannot be reserved ({output}): free some space")


def _extend(path: GuardedPath, size_bytes: int) -> None:
    """Give a file its new size in one step, once the space is reserved."""
    with path.open("r+b") as file:
        former_bytes = os.fstat(file.fileno()).st_size
        try:
            _allocate(path, size_bytes)
        except ClusterError:
            file.truncate(former_bytes)
            raise
        file.truncate(size_bytes)
        os.fsync(file.fileno())


class LogicalVolume(VolumeStorage):
    """A logical volume in a volume group on the node's own disks."""

    @property
    def _volume(self) -> str:
        return f"clussvc-{self.mirror_id}"

    @property
    def location(self) -> str:
        """The device of the logical volume."""
        return f"/dev/{self.volume_group}/{self._volume}"

    def size_bytes(self) -> int:
        """Return the size of the logical volume, or 0."""
        return volumes.volume_sizes(self.volume_group).get((self.volume_group, self._volume), 0)

    def require_space(self, needed_bytes: int) -> None:
        """Raise ClusterError unless the volume group is local, and has that much free."""
        free_bytes = volumes.local_free_bytes(self.volume_group)
        if free_bytes < needed_bytes:
            place = f"the volume group {self.volume_group}"
            raise _lack_of_space(place, free_bytes, needed_bytes, "add a disk with vgextend")

    def _create(self, size_bytes: int, progress: Progress) -> None:
        new = f"{self._volume}-new"
        self._remove(new)
        self.require_space(size_bytes)
        volumes.create(self.volume_group, new, size_bytes)
        try:
            _fill_with_zeros(volumes.device_of(self.volume_group, new), progress)
        except ClusterError, OSError:
            self._remove(new)
            raise
        volumes.rename(self.volume_group, new, self._volume)

    def _attach(self) -> str:
        return volumes.activate(self.volume_group, self._volume)

    def grow(self, size_bytes: int) -> None:
        """Enlarge the logical volume."""
        self.require_space(size_bytes - self.size_bytes())
        volumes.extend(self.volume_group, self._volume, size_bytes)

    def _delete(self) -> None:
        self._remove(f"{self._volume}-new")
        self._remove(self._volume)

    def _remove(self, volume: str) -> None:
        if (self.volume_group, volume) in volumes.volume_sizes(self.volume_group):
            volumes.remove(self.volume_group, volume)


def _fill_with_zeros(device: str, progress: Progress) -> None:
    """Overwrite what earlier logical volumes have left in the extents."""
    size_bytes = size_of(device)
    with open(device, "r+b", buffering=0) as file:  # unguarded: a block device
        for number, offset in enumerate(range(0, size_bytes, ZERO_CHUNK_BYTES), 1):
            cancellation.raise_if_aborted()
            fcntl.ioctl(file, _BLKZEROOUT, struct.pack("=QQ", offset, min(ZERO_CHUNK_BYTES, size_bytes - offset)))
            progress(number)
        os.fsync(file.fileno())
