"""Files as block devices: loop devices (loop(4)) that go away with their last user, and whose file is locked meanwhile.

The lock is the kernel's, and held by the loop device itself: the device keeps the very open file on which the lock was
taken. So the lock is there exactly as long as anything can still be written, also when the process that made it was
killed, and it ends with the machine. Cluster file systems and NFS tell other machines of it.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import struct
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError

_CONTROL: Final = "/dev/loop-control"
_GET_FREE: Final = 0x4C82
_CONFIGURE: Final = 0x4C0A
_SET_CAPACITY: Final = 0x4C07
_AUTOCLEAR: Final = 4
_DIRECT: Final = 16
_NUMBERS: Final = struct.Struct("=II5Q4I64s64s32s2Q64x")
"""struct loop_config of linux/loop.h: the file and the size of a block, struct loop_info64, and room for later."""
_ATTEMPTS: Final = 20


def lock(path: str) -> int:
    """Open and lock a file; raises ClusterError(``owned-elsewhere``) when somebody else has locked it, and OSError."""
    file = os.open(path, os.O_RDWR | os.O_CLOEXEC)
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        os.close(file)
        if error.errno not in (errno.EWOULDBLOCK, errno.EACCES):
            raise
        raise ClusterError(
            "owned-elsewhere",
            f"{path} is locked: another node still has it, or another program of this one",
            retryable=True,
        ) from error
    return file


def attach(path: str) -> tuple[str, int]:
    """Show a file as a device; the name of the device, and a descriptor of it that keeps it until it is used.

    Raises what ``lock`` raises, and ClusterError(``no-loop-device``).
    """
    file = lock(path)
    try:
        for _ in range(_ATTEMPTS):
            with contextlib.suppress(OSError):
                device = _free_device()
                found = os.open(device, os.O_RDWR | os.O_CLOEXEC)
                try:
                    info = (0, 0, 0, 0, 0, 0, 0, 0, _AUTOCLEAR | _DIRECT, os.fsencode(path)[-63:], b"", b"", 0, 0)
                    fcntl.ioctl(found, _CONFIGURE, _NUMBERS.pack(file, 0, *info))
                except OSError:
                    os.close(found)  # Somebody else was quicker.
                    raise
                return device, found
        raise ClusterError(
            "no-loop-device",
            f"this node has no free loop device for {path}: load the kernel module loop, or end others",
        )
    finally:
        os.close(file)


def _free_device() -> str:
    control = os.open(_CONTROL, os.O_RDWR | os.O_CLOEXEC)
    try:
        return f"/dev/loop{fcntl.ioctl(control, _GET_FREE)}"
    finally:
        os.close(control)


def devices_of(file: str) -> list[str]:
    """The loop devices that show a file."""
    found = []
    for told in Path("/sys/block").glob("loop*/loop/backing_file"):
        with contextlib.suppress(OSError):
            if os.path.realpath(told.read_text().rstrip("\n")) == os.path.realpath(file):
                found.append(f"/dev/{told.parent.parent.name}")
    return found


def attachment(device: str) -> str:
    """A value that changes whenever a loop device is attached or detached; empty before Linux 5.15."""
    with contextlib.suppress(OSError):
        return Path("/sys/block", os.path.basename(device), "diskseq").read_text().strip()
    return ""


def is_attached(device: str, file: str, known: str) -> bool:
    """Whether a loop device still shows the file. ``known`` is its earlier ``attachment``, or empty if unknown."""
    if known:
        return attachment(device) == known
    with contextlib.suppress(OSError):
        shown = Path("/sys/block", os.path.basename(device), "loop/backing_file").read_text().rstrip("\n")
        return os.path.realpath(shown.removesuffix(" (deleted)")) == os.path.realpath(file)
    return False


def follow_size(device: str) -> None:
    """Have a loop device take notice that its file has grown. Raises OSError."""
    found = os.open(device, os.O_RDONLY | os.O_CLOEXEC)
    try:
        fcntl.ioctl(found, _SET_CAPACITY, 0)
    finally:
        os.close(found)
