"""The local disk of a mirror: whether it may be used, and whether it is the one that was in sync.

DRBD's metadata have a 64-bit *label*. Its upper half is the mirror's id, and its lower half tells the disks of one
mirror apart. The node keeps the label of the disk that was last in sync, and a marker of I/O errors, in a file.
"""

from __future__ import annotations

import os
import secrets
import stat
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.replicas.mirrors import format_size
from clussvc.model.resources.probes import Activity
from clussvc.resources.types.disk.layers import find_use
from clussvc.resources.types.mirror.rules import Trust
from clussvc.resources.types.mirror.values import DISK_BYTES_MIN, usable_bytes
from clussvc.system.files import replace_file
from clussvc.system.guarded import GuardedPath
from clussvc.system.storage import drbd
from clussvc.system.storage.drbd import read_superblock
from clussvc.system.storage.file_systems import is_write_protected, size_of

BLANK_BYTES: Final = 1 << 20
"""A disk is blank if it has no known signature and begins with this many zeros."""
FILE_SYSTEMS: Final = frozenset({"ext4", "xfs"})


def read_label(disk: str, end_bytes: int = 0) -> int | None:
    """Return the label, or None if there are no DRBD metadata at the end, or before ``end_bytes``. Raises OSError."""
    block = read_superblock(disk, end_bytes)
    return block.label if block else None


def has_grown(disk: str, former_bytes: int, mirror_id: str, signature: str) -> bool:
    """Return whether this is a disk of the mirror whose metadata are still at its former end.

    ``signature`` is the UUID of the mirror's file system. Raises OSError and ClusterError.
    """
    if GuardedPath(disk).redirection():
        return False
    # unguarded: its links have just been checked
    if not os.path.exists(disk) or not 0 < former_bytes < size_of(disk) or read_label(disk) is not None:
        return False
    label = read_label(disk, former_bytes)
    if label is None or label >> 32 != int(mirror_id, 16):
        return False
    return bool(signature) and file_system_uuid(disk) == signature and not find_use(disk)


def new_label(mirror_id: str) -> int:
    """Return a label for a new disk of the mirror."""
    return int(mirror_id, 16) << 32 | secrets.randbits(32)


def problem_with(disk: str, mirror_id: str, needed_bytes: int) -> str:
    """Return why the disk cannot be part of the mirror, with the remedy, or an empty string. Changes nothing.

    ``needed_bytes`` is the size of the mirrored device, or 0 for a new one.
    """
    try:
        if not stat.S_ISBLK(GuardedPath(disk).checked_target().lstat().st_mode):
            return f"{disk} is not a block device: name a disk, a partition or a logical volume"
        if use := find_use(disk):
            return f"{use.text if isinstance(use, Activity) else use}: choose an unused disk"
        if is_write_protected(disk):
            return f"{disk} is write-protected: choose another disk"
        size = size_of(disk)
        if size < DISK_BYTES_MIN or usable_bytes(size) < needed_bytes:
            needed = max(DISK_BYTES_MIN, needed_bytes + size - usable_bytes(size))
            return f"{disk} is too small: it has {size} bytes, and the mirror needs {needed} ({format_size(needed)})"
        return _foreign_content(disk, mirror_id)
    except OSError as error:
        return f"{disk} cannot be read: {error.strerror}"


def _foreign_content(disk: str, mirror_id: str) -> str:
    label, erase = read_label(disk), erase_advice(disk)
    if label is not None and (found := f"{label >> 32:08x}") != mirror_id.lower():
        return f"{disk} belongs to another DRBD mirror (id {found}). {erase}"
    try:
        kinds = _signatures(disk)
    except ClusterError as error:
        return error.message
    if label is not None:
        # Tools such as mkswap and pvcreate leave the label at the end of the disk.
        kinds.pop("drbd", None)
        if not kinds or kinds.keys() & FILE_SYSTEMS:
            return ""
    if kinds:
        return f"{disk} holds data ({', '.join(kinds)}). {erase}"
    return "" if begins_blank(disk) else f"{disk} holds data of an unknown kind. {erase}"


def _signatures(disk: str) -> dict[str, str]:
    """Return the type of each signature on the disk, with its UUID. Raises ClusterError."""
    status, output = drbd.run(("wipefs", "--no-act", "--noheadings", "--output", "TYPE,UUID", disk))
    if status:
        raise ClusterError("bad-disk", f"{disk} cannot be examined: {output}")
    return {kind: uuid.strip() for kind, _, uuid in (each.strip().partition(" ") for each in output.splitlines())}


def file_system_uuid(disk: str) -> str:
    """Return the UUID of the ext4 or XFS file system on the disk, or an empty string. Raises ClusterError."""
    return next((uuid for kind, uuid in _signatures(disk).items() if kind in FILE_SYSTEMS), "")


def begins_blank(disk: str) -> bool:
    """Return whether the disk begins with BLANK_BYTES zeros. Raises OSError."""
    with open(disk, "rb") as file:  # unguarded: a block device
        return not any(file.read(BLANK_BYTES))


def erase_advice(disk: str) -> str:
    """Return the remedy for a disk that holds data."""
    return f"Choose another disk, or erase it if its data are not needed: {erase_command(disk)}"


def erase_command(disk: str) -> str:
    """Return the command that makes a disk blank."""
    return f"wipefs -a {disk} && blkdiscard -fz -l 1M {disk}"


class DiskRecord:
    """What this node has recorded about its disk of one mirror. The methods raise OSError."""

    def __init__(self, mirror_id: str, directory: Path = drbd.STATE_DIRECTORY) -> None:
        self._label_file = directory / f"clussvc-{mirror_id.lower()}.disk"
        self.failure_file = self._label_file.with_suffix(".failed")
        """It exists after an I/O error. DRBD's handler creates it as well, even if the cluster service is gone."""
        self._alone_file = self._label_file.with_suffix(".alone")

    @property
    def exists(self) -> bool:
        """Whether this node has had a disk of the mirror in sync."""
        return self._label_file.exists()

    def forget(self) -> None:
        """Delete the record, because the disk has been deleted."""
        for path in (self._alone_file, self.failure_file, self._label_file):
            path.unlink(missing_ok=True)

    def trust(self, label: int) -> Trust:
        """Judge the disk with this label."""
        if self._label_file.exists() and self._label_file.read_text().strip() != f"{label:016x}":
            return Trust.REPLACED
        return Trust.FAILED if self.failure_file.exists() else Trust.TRUSTED

    def note_in_sync(self, label: int) -> None:
        """Record that the disk with this label has all writes."""
        self._write(self._label_file, f"{label:016x}\n")
        self.failure_file.unlink(missing_ok=True)

    def wrote_alone(self, label: int) -> bool:
        """Return whether the disk with this label may have acknowledged writes that the other one lacks."""
        return self._alone_file.exists() and self._alone_file.read_text().strip() == f"{label:016x}"

    def note_alone(self, label: int, *, is_alone: bool) -> None:
        """Record the answer of ``wrote_alone``."""
        if is_alone != self.wrote_alone(label):
            self._write(self._alone_file, f"{label:016x}\n" if is_alone else "")

    def note_failure(self) -> None:
        """Record that the disk has missed writes."""
        self._write(self.failure_file, "")

    @staticmethod
    def _write(path: Path, text: str) -> None:
        path.parent.mkdir(exist_ok=True)
        replace_file(path, text.encode(), durable=True)
