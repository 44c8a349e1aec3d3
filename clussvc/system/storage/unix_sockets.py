"""Finds the Unix sockets that are bound to a file of a given file system, with sock_diag(7).

Such a socket keeps its mount busy, although the links in ``/proc/PID/fd`` show no path for it. The kernel lists sockets
for one network namespace at a time.
"""

from __future__ import annotations

import contextlib
import os
import socket
import struct
import threading
from collections.abc import Collection, Iterator
from typing import Final

from clussvc.system.process.procfs import link_target, other_processes
from clussvc.system.syscalls import LIBC

_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_DUMP_REQUEST: Final = 0x301
_ALL_STATES: Final = 0xFFFFFFFF
_UDIAG_SHOW_VFS: Final = 2
_UNIX_DIAG_VFS: Final = 1
_CLONE_NEWNET: Final = 0x40000000
_MINOR_BITS: Final = 20
_HEADER: Final = struct.Struct("=IHH8x")
"""struct nlmsghdr: length, type and flags."""
_REQUEST: Final = struct.Struct("=B3xI4xI8x")
"""struct unix_diag_req: family, states and the attributes to show."""
_SOCKET: Final = struct.Struct("=4xI8x")
"""struct unix_diag_msg: the inode of the socket."""
_VFS: Final = struct.Struct("=2xH4xI")
"""The first attribute: its type, and the device of struct unix_diag_vfs."""


def bound_on(devices: Collection[int]) -> set[str]:
    """Return the sockets on file systems with these device numbers, as the links in ``/proc/PID/fd`` name them."""
    handles = (f"/proc/{pid}/ns/net" for pid in (*other_processes(), "self"))
    namespaces = {link_target(handle): handle for handle in handles}
    found: set[str] = set()

    def search() -> None:
        for handle in namespaces.values():
            with contextlib.suppress(OSError):
                _enter(handle)
                found.update(f"socket:[{inode}]" for inode, device in _bound() if device in devices)

    # The namespace of the calling thread must not change.
    thread = threading.Thread(target=search, name="unix-sockets", daemon=True)
    thread.start()
    thread.join()
    return found


def _enter(handle: str) -> None:
    """Move this thread into a network namespace. After a failure, its current one is merely searched again."""
    with open(handle, "rb") as file:
        LIBC.setns(file.fileno(), _CLONE_NEWNET)


def _bound() -> Iterator[tuple[int, int]]:
    """Yield the inode of each socket that has a file, and the device of that file. Raises OSError."""
    request = _REQUEST.pack(socket.AF_UNIX, _ALL_STATES, _UDIAG_SHOW_VFS)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG) as kernel:
        kernel.settimeout(1)
        kernel.send(_HEADER.pack(_HEADER.size + len(request), _SOCK_DIAG_BY_FAMILY, _DUMP_REQUEST) + request)
        while data := kernel.recv(1 << 16):
            at = 0
            while at < len(data):
                length, kind, _ = _HEADER.unpack_from(data, at)
                if kind != _SOCK_DIAG_BY_FAMILY:
                    return  # The end of the list, or an error.
                if length >= _HEADER.size + _SOCKET.size + _VFS.size:
                    (inode,) = _SOCKET.unpack_from(data, at + _HEADER.size)
                    attribute, device = _VFS.unpack_from(data, at + _HEADER.size + _SOCKET.size)
                    if attribute == _UNIX_DIAG_VFS:
                        yield inode, os.makedev(*divmod(device, 1 << _MINOR_BITS))
                at += (length + 3) & ~3
