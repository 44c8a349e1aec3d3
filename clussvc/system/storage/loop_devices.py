"""Loop devices (loop(4)) that lock their backing file and detach when their last user closes them.

The backing file is locked with flock(2), and the loop device keeps that open file, and so the lock. The lock therefore
exists exactly as long as anything can still be written, even if the process that took it is killed, and it is released
if the machine goes down. Cluster file systems and NFS make it visible to other machines. Only a suspension releases
the lock earlier, after it has put up a write barrier (:mod:`.write_barriers`).
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import shutil
import struct
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.system.cancellation import raise_if_aborted
from clussvc.system.files import read_or_empty
from clussvc.system.process.programs import run_tool

_CONTROL: Final = "/dev/loop-control"
_GET_FREE: Final = 0x4C82
_CONFIGURE: Final = 0x4C0A
_SET_CAPACITY: Final = 0x4C07
_AUTOCLEAR: Final = 4
_DIRECT: Final = 16
_NUMBERS: Final = struct.Struct("=II5Q4I64s64s32s2Q64x")
"""struct loop_config of linux/loop.h: the file, the block size, struct loop_info64, and reserved space."""
_ATTEMPTS: Final = 20
_SET_STATUS, _GET_STATUS = 0x4C04, 0x4C05
_STATUS_BYTES, _SIZE_LIMIT_AT = 232, 32
_SIZE_LIMIT: Final = struct.Struct("=Q")
BARRIER_BYTES: Final = 512
"""The size of a device behind a write barrier. Older kernels do not check requests against a size of zero."""


def lock(path: str) -> int:
    """Open and lock a file. Raises ClusterError(``owned-elsewhere``) if it is already locked, and OSError."""
    file = os.open(path, os.O_RDWR | os.O_CLOEXEC)
    try:
        take_lock(file, path)
    except BaseException:
        os.close(file)
        raise
    return file


def take_lock(file: int, path: str) -> None:
    """Lock the open file of that path. Raises the errors of ``lock``."""
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        if error.errno not in (errno.EWOULDBLOCK, errno.EACCES):
            raise
        raise ClusterError(
            "owned-elsewhere",
            f"{path} is locked by another node, or by another program on this one",
            retryable=True,
        ) from error


def attach(file: int, path: str, block_bytes: int = 0) -> tuple[str, int]:
    """Attach a file from ``lock`` to a loop device. Returns the device name, and a descriptor that keeps it attached
    while it is open. With ``block_bytes`` 0, the kernel chooses the block size.

    Raises ClusterError(``no-loop-device``).
    """
    raise_if_aborted()
    for _ in range(_ATTEMPTS):
        with contextlib.suppress(OSError):
            device = _free_device()
            found = os.open(device, os.O_RDWR | os.O_CLOEXEC)
            try:
                info = (0, 0, 0, 0, 0, 0, 0, 0, _AUTOCLEAR | _DIRECT, os.fsencode(path)[-63:], b"", b"", 0, 0)
                fcntl.ioctl(found, _CONFIGURE, _NUMBERS.pack(file, block_bytes, *info))
            except OSError:
                os.close(found)  # Another process took the device first.
                raise
            return device, found
    raise ClusterError(
        "no-loop-device",
        f"this node has no free loop device for {path}: load the kernel module loop, or detach others",
    )


def missing_module() -> str:
    """Return why this node has no loop devices, with the remedy, or an empty string."""
    if os.path.exists(_CONTROL) or (shutil.which("modprobe") and not run_tool(("modprobe", "-n", "loop"), 30)[0]):
        return ""
    return f"the kernel {os.uname().release} has no module loop: install it, or use a volume group"


def load() -> None:
    """Load the kernel module where no udev does that on demand. A failure shows in ``attach``."""
    if not os.path.exists(_CONTROL) and shutil.which("modprobe"):
        run_tool(("modprobe", "loop"), 30)


def _free_device() -> str:
    control = os.open(_CONTROL, os.O_RDWR | os.O_CLOEXEC)
    try:
        return f"/dev/loop{fcntl.ioctl(control, _GET_FREE)}"
    finally:
        os.close(control)


def devices_of(file: str) -> list[str]:
    """Return the loop devices that are backed by a file."""
    found = []
    for backing_file in Path("/sys/block").glob("loop*/loop/backing_file"):
        with contextlib.suppress(OSError):
            if os.path.realpath(backing_file.read_text().rstrip("\n")) == os.path.realpath(file):
                found.append(f"/dev/{backing_file.parent.parent.name}")
    return found


def writers_of(file: str) -> list[str]:
    """Like ``devices_of``, but without the devices that are behind a write barrier."""
    return [device for device in devices_of(file) if not has_barrier(device)]


def has_barrier(device: str) -> bool:
    """Return whether a loop device is limited to BARRIER_BYTES."""
    return read_or_empty(Path("/sys/block", os.path.basename(device), "loop/sizelimit")) == str(BARRIER_BYTES)


def uses_direct_io(device: str) -> bool:
    """Return whether a loop device bypasses the page cache. The kernel silently falls back if the file cannot."""
    return read_or_empty(Path("/sys/block", os.path.basename(device), "loop/dio")) == "1"


def limit_size(device: str, limit_bytes: int) -> None:
    """Limit a loop device to the beginning of its file; 0 removes the limit. Raises OSError."""
    raise_if_aborted()
    found = os.open(device, os.O_RDONLY | os.O_CLOEXEC)
    try:
        status = bytearray(_STATUS_BYTES)
        fcntl.ioctl(found, _GET_STATUS, status)
        if _SIZE_LIMIT.unpack_from(status, _SIZE_LIMIT_AT) != (limit_bytes,):
            _SIZE_LIMIT.pack_into(status, _SIZE_LIMIT_AT, limit_bytes)
            fcntl.ioctl(found, _SET_STATUS, status)
    finally:
        os.close(found)


def attachment(device: str) -> str:
    """Return a value that changes whenever a loop device is attached or detached; empty before Linux 5.15."""
    return read_or_empty(Path("/sys/block", os.path.basename(device), "diskseq"))


def is_attached(device: str, file: str, known: str) -> bool:
    """Return whether a loop device is still backed by the file. ``known`` is its earlier ``attachment``, or empty."""
    if known:
        return attachment(device) == known
    with contextlib.suppress(OSError):
        shown = Path("/sys/block", os.path.basename(device), "loop/backing_file").read_text().rstrip("\n")
        return os.path.realpath(shown.removesuffix(" (deleted)")) == os.path.realpath(file)
    return False


def update_size(device: str) -> None:
    """Update the size of a loop device after its file has grown. Raises OSError."""
    raise_if_aborted()
    found = os.open(device, os.O_RDONLY | os.O_CLOEXEC)
    try:
        fcntl.ioctl(found, _SET_CAPACITY, 0)
    finally:
        os.close(found)
