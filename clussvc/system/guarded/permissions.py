"""A file that is held by a descriptor, and what another user may do with it, judged by its mode and its POSIX ACL."""

from __future__ import annotations

import os
import pwd
import stat
import struct
from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

_ACL_ATTRIBUTE: Final = "system.posix_acl_access"
_ACL_HEADER_BYTES: Final = 4
_ACL_ENTRY: Final = struct.Struct("<HHI")
_NAMED_USER: Final = 0x02
_OWNING_GROUP: Final = 0x04
_NAMED_GROUP: Final = 0x08


@dataclass(frozen=True, slots=True)
class OpenFile:
    """A file of any type, held by a descriptor that cannot read or write (``O_PATH``)."""

    descriptor: int
    status: os.stat_result

    @property
    def pinned(self) -> str:
        """A path that leads to this very file in this process, whatever happens to its name."""
        return f"/proc/self/fd/{self.descriptor}"

    @property
    def is_directory(self) -> bool:
        """Whether this is a directory."""
        return stat.S_ISDIR(self.status.st_mode)

    @property
    def is_shared(self) -> bool:
        """Whether somebody can write to it who is neither its owner nor in this process's group."""
        if self.status.st_mode & stat.S_IWOTH:
            return True
        return bool(self.status.st_mode & stat.S_IWGRP) and (self.status.st_gid != os.getegid() or bool(self._acl()))

    def link_target(self) -> bytes:
        """Return the target of a symbolic link."""
        return os.readlink(b"", dir_fd=self.descriptor)

    def read(self, bytes_max: int) -> bytes:
        """Return the beginning of a regular file."""
        assert stat.S_ISREG(self.status.st_mode)
        with open(os.open(self.pinned, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC), "rb") as file:
            return file.read(bytes_max)

    def permits(self, uid: int, access: int) -> bool:
        """Return whether a user has the ``access``, a combination of ``os.R_OK``, ``os.W_OK`` and ``os.X_OK``."""
        if self.status.st_uid == uid:
            return True  # The owner can change the mode.
        mode = self.status.st_mode
        mask = mode >> 3  # With an ACL, the group's bits limit all of its entries.
        entries = self._acl() or [(_OWNING_GROUP, mask, 0)]
        granted = [bits for tag, bits, number in entries if (tag, number) == (_NAMED_USER, uid)]
        granted = granted or self._granted_to(_groups_of(uid), entries)
        if granted:
            return any(bits & mask & access == access for bits in granted)
        return mode & access == access

    def is_controlled_by(self, uid: int) -> bool:
        """Return whether a user can add, replace and remove every entry of this directory."""
        if self.status.st_uid == uid:
            return True
        return not self.status.st_mode & stat.S_ISVTX and self.permits(uid, os.W_OK | os.X_OK)

    def _granted_to(self, groups: Collection[int], entries: list[tuple[int, int, int]]) -> list[int]:
        granted = []
        for tag, bits, number in entries:
            gid = self.status.st_gid if tag == _OWNING_GROUP else number
            if tag in (_OWNING_GROUP, _NAMED_GROUP) and gid in groups:
                granted.append(bits)
        return granted

    def _acl(self) -> list[tuple[int, int, int]]:
        """Return the tag, the permission bits and the id of each entry."""
        try:
            value = os.getxattr(self.pinned, _ACL_ATTRIBUTE)
        except OSError:
            return []
        return list(_ACL_ENTRY.iter_unpack(value[_ACL_HEADER_BYTES:]))


def _groups_of(uid: int) -> Collection[int]:
    try:
        account = pwd.getpwuid(uid)
    except KeyError:
        return (uid,)  # A program with such an id is started with this group.
    return os.getgrouplist(account.pw_name, account.pw_gid)


def describe_user(uid: int) -> str:
    """Return "the user NAME", or the id if it has no account."""
    try:
        return f"the user {pwd.getpwuid(uid).pw_name}"
    except KeyError:
        return f"the user {uid}"
