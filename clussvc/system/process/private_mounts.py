"""Bind mounts that only this process and its children see. The process must have a single thread."""

from __future__ import annotations

import ctypes
import functools
import os
from typing import Final

from clussvc.system.syscalls import LIBC

_CLONE_NEWNS: Final = 0x20000
_MS_BIND: Final = 0x1000
_MS_REC: Final = 0x4000
_MS_SLAVE: Final = 0x80000
_MNT_DETACH: Final = 2
_UMOUNT_NOFOLLOW: Final = 8


@functools.cache
def enter_namespace() -> None:
    """Enter a new mount namespace, once. It still follows the node's mounts and unmounts. Raises OSError."""
    _check(LIBC.unshare(_CLONE_NEWNS))
    _check(LIBC.mount(None, b"/", None, ctypes.c_ulong(_MS_REC | _MS_SLAVE), None))


def bind(source: str, target: str) -> None:
    """Cover a file with another. Raises OSError."""
    _check(LIBC.mount(os.fsencode(source), os.fsencode(target), None, ctypes.c_ulong(_MS_BIND), None))


def detach(directory: int, name: str) -> None:
    """Uncover an entry of an open directory, if it is still covered."""
    LIBC.umount2(os.fsencode(f"/proc/self/fd/{directory}/{name}"), _MNT_DETACH | _UMOUNT_NOFOLLOW)


def _check(result: int) -> None:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
