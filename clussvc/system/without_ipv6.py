"""Runs a program with IPv6 sockets disabled by seccomp: ``python without_ipv6.py PROGRAM ARGUMENT ...``.

NFS-Ganesha binds to its configured address only if IPv6 is unavailable. Otherwise it takes its port on all addresses,
and a second server cannot start. On unknown CPU architectures the program runs unchanged.
"""

from __future__ import annotations

import ctypes
import errno
import os
import platform
import socket
import struct
import sys
from typing import Final

SOCKET_CALLS: Final = {"x86_64": 41, "aarch64": 198, "riscv64": 198}
"""The system call number of socket(2), by architecture."""
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, SECCOMP_MODE_FILTER = 22, 38, 2
LOAD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
AT_NUMBER, AT_FIRST_ARGUMENT = 0, 16
ALLOW, REFUSE = 0x7FFF0000, 0x00050000


class _Program(ctypes.Structure):
    _fields_ = (("length", ctypes.c_ushort), ("code", ctypes.c_void_p))


def refuse_ipv6(call: int) -> None:
    """Make the creation of IPv6 sockets fail in this process from now on. Raises OSError."""
    steps = (
        (LOAD, 0, 0, AT_NUMBER),
        (JUMP_IF_EQUAL, 0, 3, call),
        (LOAD, 0, 0, AT_FIRST_ARGUMENT),
        (JUMP_IF_EQUAL, 0, 1, socket.AF_INET6),
        (RETURN, 0, 0, REFUSE | errno.EAFNOSUPPORT),
        (RETURN, 0, 0, ALLOW),
    )
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = _Program(len(steps), ctypes.addressof(code))
    system = ctypes.CDLL(None, use_errno=True)
    if system.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or system.prctl(
        PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.byref(program), 0, 0
    ):
        raise OSError(ctypes.get_errno(), "the kernel refused the seccomp filter")


if __name__ == "__main__":
    if platform.machine() in SOCKET_CALLS:
        refuse_ipv6(SOCKET_CALLS[platform.machine()])
    os.execvp(sys.argv[1], sys.argv[1:])  # noqa: S606 -- no shell is wanted
