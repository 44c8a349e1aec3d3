"""Validation of mount options by the kernel without mounting, with fsopen(2) and fsconfig(2)."""

from __future__ import annotations

import ctypes
import errno
import os
import re
from typing import Final

from clussvc.system.syscalls import LIBC

_FSOPEN: Final = 430
_FSCONFIG: Final = 431
_FSOPEN_CLOEXEC: Final = 1
_SET_FLAG: Final = 0
_SET_STRING: Final = 1
_OPTION: Final = re.compile(r'(?:[^,"]|"[^"]*"?)+')
_GENERIC: Final = re.compile(
    r"(no)?(atime|diratime|relatime|strictatime|lazytime|dev|exec|suid|auto|users?|owner|group|mand|iversion|symfollow)"
    r"|defaults|ro|rw|a?sync|dirsync|silent|loud|nofail|_netdev|comment|loop|offset|sizelimit|encryption|u?helper"
    r"|r?(private|shared|slave|unbindable|bind)|remount|move|(fs|def|root)?context|seclabel|[xX]-.*|verity\..*"
)
"""The options that mount(8) handles itself or turns into flags, so that the file system never sees them."""


def rejected(kind: str, options: str) -> list[str]:
    """Return the options that the file system's driver rejects. Older kernels accept everything until the mount."""
    context = LIBC.syscall(_FSOPEN, kind.encode(), _FSOPEN_CLOEXEC)
    if context < 0:
        return []
    try:
        specific = (each for each in _OPTION.findall(options) if not _GENERIC.fullmatch(each.partition("=")[0]))
        return [each for each in specific if _is_invalid(context, each)]
    finally:
        os.close(context)


def _is_invalid(context: int, option: str) -> bool:
    name, assigns, value = os.fsencode(option).partition(b"=")
    if len(value) > 255 or b'"' in value:
        return False  # Only mount(8) knows how to pass these.
    command, argument = (_SET_STRING, value) if assigns else (_SET_FLAG, None)
    return bool(LIBC.syscall(_FSCONFIG, context, command, name, argument, 0)) and ctypes.get_errno() == errno.EINVAL
