"""Starts a program at a cost that hardly depends on how many descriptors the caller has open.

Portable builds of Python, such as the one in our packages, lack close_range(2). Their ``subprocess`` lists
/proc/self/fd in each child instead, which took half of the processor time of a node with 1,700 programs.
"""

from __future__ import annotations

import ctypes
import os
from collections.abc import Iterable
from typing import Final

from clussvc.system.process.launch import Launch
from clussvc.system.syscalls import LIBC

_POSIX_SPAWN_SETSIGDEF: Final = 0x04
_POSIX_SPAWN_SETSID: Final = 0x80
_STRUCTURE_WORDS: Final = 128
"""Room for either of the C library's two opaque structures."""
_ALL_SIGNALS: Final = b"\xff" * 128


def spawn(launch: Launch, output: int) -> int:
    """Start a program in a new session, with default signal handling, and return its pid. Raises OSError, ValueError.

    It reads from /dev/null, writes to ``output``, and inherits no other descriptor. The calling thread is its parent.
    """
    if any(not name or "=" in name for name in launch.environment):
        raise ValueError("illegal environment variable name")
    argv = _strings(launch.argv)
    environment = _strings(f"{name}={value}" for name, value in launch.environment.items())
    actions = (ctypes.c_long * _STRUCTURE_WORDS)()
    attributes = (ctypes.c_long * _STRUCTURE_WORDS)()
    pid = ctypes.c_int()
    _check(LIBC.posix_spawn_file_actions_init(actions))
    try:
        _check(LIBC.posix_spawn_file_actions_adddup2(actions, output, 1))
        _check(LIBC.posix_spawn_file_actions_adddup2(actions, output, 2))
        _check(LIBC.posix_spawn_file_actions_addopen(actions, 0, b"/dev/null", os.O_RDWR, 0))
        _check(LIBC.posix_spawn_file_actions_addchdir_np(actions, _encoded(launch.directory)))
        _check(LIBC.posix_spawn_file_actions_addclosefrom_np(actions, 3))
        _check(LIBC.posix_spawnattr_init(attributes))
        _check(LIBC.posix_spawnattr_setsigdefault(attributes, _ALL_SIGNALS))
        _check(LIBC.posix_spawnattr_setflags(attributes, _POSIX_SPAWN_SETSIGDEF | _POSIX_SPAWN_SETSID))
        _check(LIBC.posix_spawnp(ctypes.byref(pid), argv[0], actions, attributes, argv, environment))
    finally:
        LIBC.posix_spawn_file_actions_destroy(actions)
    return pid.value


def _strings(texts: Iterable[str]) -> ctypes.Array[ctypes.c_char_p]:
    encoded = [_encoded(text) for text in texts]
    return (ctypes.c_char_p * (len(encoded) + 1))(*encoded)


def _encoded(text: str) -> bytes:
    encoded = os.fsencode(text)
    if b"\0" in encoded:
        raise ValueError("embedded null byte")
    return encoded


def _check(number: int) -> None:
    if number:
        raise OSError(number, os.strerror(number))
