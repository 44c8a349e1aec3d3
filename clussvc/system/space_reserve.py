"""Reserved disk space: a ballast file that lets a node fail groups over after its data directory has filled up.

A small, essential write that finds no space shrinks the file and is repeated. Space is released in pieces and only on
demand, because the program that filled the disk would take all that is free. The health probe restores the file.
"""

from __future__ import annotations

import contextlib
import errno
import os
from collections.abc import Callable
from pathlib import Path
from typing import Final

from clussvc.system.guarded import GuardedPath

RESERVE_NAME: Final = "clussvc.reserve"
"""The file's name in ``run`` below the data directory."""
RESERVE_BYTES: Final = 4 * 1024 * 1024
PIECE_BYTES: Final = 32 * 1024
SPARE_BYTES: Final = 1024 * 1024
"""The space that must remain free after the reserve has been restored."""


class NoSpace(OSError):
    """A write that found no space and can be repeated. A failed sync is never one, whatever its error number."""


def is_no_space(error: OSError) -> bool:
    """Return whether the error number means a full file system or an exhausted quota."""
    return error.errno in (errno.ENOSPC, errno.EDQUOT)


def with_reserve[T](path: Path, write: Callable[[], T]) -> T:
    """Call ``write``, and repeat it with reserved space if ``path`` is in a full data directory. Raises NoSpace."""
    piece_bytes = PIECE_BYTES
    while True:
        try:
            return write()
        except OSError as error:
            if not is_no_space(error):
                raise
            if piece_bytes > RESERVE_BYTES or not _release(path, piece_bytes):
                raise NoSpace(error.errno, error.strerror, str(path)) from error
        piece_bytes *= 2


def _release(path: Path, count: int) -> bool:
    for directory in path.parents:
        with contextlib.suppress(OSError):
            descriptor = GuardedPath(directory, "run", RESERVE_NAME).open_descriptor(os.O_WRONLY | os.O_NOFOLLOW)
            try:
                status = os.fstat(descriptor)
                if status.st_size and status.st_nlink == 1:
                    os.ftruncate(descriptor, max(0, status.st_size - count))
                    return True
            finally:
                os.close(descriptor)
    return False


def restore_reserve(run_dir: Path) -> None:
    """Create or refill the reserve if there is room. Raises OSError if it has been used and cannot be refilled."""
    path = run_dir / RESERVE_NAME
    exists = path.exists()
    missing_bytes = RESERVE_BYTES - (path.stat().st_size if exists else 0)
    if missing_bytes <= 0:
        return
    space = os.statvfs(run_dir)
    free_blocks = space.f_bfree if os.geteuid() == 0 else space.f_bavail
    if free_blocks * space.f_frsize >= missing_bytes + SPARE_BYTES:
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            os.posix_fallocate(descriptor, 0, RESERVE_BYTES)
        finally:
            os.close(descriptor)
    elif exists:
        raise NoSpace(errno.ENOSPC, os.strerror(errno.ENOSPC))
