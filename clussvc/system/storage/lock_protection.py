"""Whether the lock on an image file keeps a paused machine from writing after another has taken the file over.

That holds if the lock stays with the paused machine, or if whoever takes it away also rejects that machine's writes.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final

from clussvc.system.files import read_or_empty
from clussvc.system.storage.mounts import Mount, mount_over

_ONE_KERNEL: Final = frozenset({"btrfs", "ext2", "ext3", "ext4", "f2fs", "overlay", "tmpfs", "xfs", "zfs"})
"""All users of such a file system share a kernel, which keeps the lock until the file is closed."""
_FENCING: Final = frozenset({"ceph", "gfs2", "nfs4"})
"""Ceph blocklists a client that it evicts, and GFS2 frees locks only after fencing. An NFSv4 server rejects the state
of an expired lease, and the client then fails the writes.
"""
_LOCAL_LOCKS: Final = frozenset({"local_lock=all", "local_lock=flock", "local_lock=posix", "localflocks", "nolock"})
_RECOVER_LOST_LOCKS: Final = Path("/sys/module/nfs/parameters/recover_lost_locks")


def lock_protects(path: str) -> bool:
    """Return whether the path is an image file that its lock protects. A missing file is judged by its directory."""
    if os.path.exists(path):
        is_image = os.path.isfile(path)
    else:
        is_image = os.path.isdir(os.path.dirname(path)) and not os.path.realpath(path).startswith("/dev/")
    mount = mount_over(path) if is_image else None
    return mount is not None and enforces_locks(mount, recovers_lost_locks=read_or_empty(_RECOVER_LOST_LOCKS) == "Y")


def enforces_locks(mount: Mount, *, recovers_lost_locks: bool) -> bool:
    """Judge a file system. With ``recovers_lost_locks``, an NFS client goes on writing after it has lost a lock."""
    if not _LOCAL_LOCKS.isdisjoint(mount.options) or (mount.kind == "nfs4" and recovers_lost_locks):
        return False
    return mount.kind in _ONE_KERNEL | _FENCING
