"""What a crash can undo on a write-through share.

Samba flushes the data of files. Only the kernel flushes every change of a directory, on a file system that is mounted
with ``dirsync`` (:mod:`clussvc.groups.owner.write_through`). Elsewhere, as on Btrfs, Samba's module syncops flushes
most directories with the help of a preloaded library. That is no guarantee, so the warning stays: it misses those that
the user may not list, and all subdirectories from Samba 4.22 on.
"""

from __future__ import annotations

from typing import Final

from clussvc.system.storage.mounts import Mount

HONOUR_DIRSYNC: Final = frozenset(("ext2", "ext3", "ext4", "xfs", "f2fs"))
ALWAYS_SYNCHRONOUS: Final = frozenset(("nfs", "nfs4"))


def has_durable_directories(mount: Mount | None) -> bool:
    """Return whether the kernel flushes every change of a directory on a mount."""
    if mount is None:
        return False
    is_synchronous = mount.kind in HONOUR_DIRSYNC and not {"dirsync", "sync"}.isdisjoint(mount.options)
    return is_synchronous or mount.read_only or mount.kind in ALWAYS_SYNCHRONOUS


def directory_risk(mount: Mount | None, *, is_cluster_disk: bool) -> str:
    """Return why changes of directories on a mount are not durable, with the remedy; empty if they are."""
    if mount is None or has_durable_directories(mount):
        return ""
    if mount.kind not in HONOUR_DIRSYNC:
        cause = f"has {mount.kind}, which may ignore dirsync, and Samba cannot flush every directory: use ext4 or XFS"
    elif is_cluster_disk:
        cause = "was mounted before a share needed dirsync: move the group or restart its disk"
    else:
        cause = "is mounted without dirsync: make the share depend on its disk, or mount it with that option"
    return f"a crash can undo a rename or a deletion, because {mount.point} {cause}. WriteThrough=0 accepts the risk"
