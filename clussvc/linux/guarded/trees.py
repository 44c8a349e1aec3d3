"""Operations below an open directory. They never follow a symbolic link."""

from __future__ import annotations

import contextlib
import errno
import os
import secrets
import stat
from collections.abc import Iterator
from typing import Final

DEPTH_MAX: Final = 200
"""Each level needs a descriptor and a stack frame."""
NEW: Final = ".clussvc-new"
"""Suffix of a file or directory that is being written."""


@contextlib.contextmanager
def subdirectory(parent: int, name: str) -> Iterator[int]:
    """Open a directory that is not a link, for listing. Raises OSError."""
    descriptor = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=parent)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def remove(parent: int, name: str, *, ignore_errors: bool = False, depth: int = 0) -> None:
    """Remove a file, a link or a whole directory, if it exists. Raises OSError."""
    with contextlib.suppress(OSError if ignore_errors else FileNotFoundError):
        if not stat.S_ISDIR(os.lstat(name, dir_fd=parent).st_mode):
            os.unlink(name, dir_fd=parent)
            return
        require_depth(depth)
        with subdirectory(parent, name) as directory:
            for child in os.listdir(directory):
                remove(directory, child, ignore_errors=ignore_errors, depth=depth + 1)
        os.rmdir(name, dir_fd=parent)


def descend(directory: int, prefix: str = "", depth: int = 0) -> Iterator[tuple[str, os.stat_result]]:
    """Yield the relative path and the status of everything below a directory, parents first. Raises OSError."""
    require_depth(depth)
    for name in sorted(os.listdir(directory)):
        with contextlib.suppress(FileNotFoundError):
            status = os.lstat(name, dir_fd=directory)
            yield prefix + name, status
            if stat.S_ISDIR(status.st_mode):
                with subdirectory(directory, name) as child:
                    yield from descend(child, f"{prefix}{name}/", depth + 1)


def create_link(parent: int, name: str, target: str, owner: tuple[int, int]) -> None:
    """Create a symbolic link with this owner. It is never root's while another user can reach it. Raises OSError."""
    with private_directory(parent) as staging:
        os.symlink(target, "link", dir_fd=staging)
        os.chown("link", *owner, dir_fd=staging, follow_symlinks=False)
        os.link("link", name, src_dir_fd=staging, dst_dir_fd=parent, follow_symlinks=False)


@contextlib.contextmanager
def private_directory(parent: int) -> Iterator[int]:
    """Provide a temporary directory that no other user can enter. Raises OSError."""
    name = f".{secrets.token_hex(8)}{NEW}"
    os.mkdir(name, 0o700, dir_fd=parent)
    try:
        with subdirectory(parent, name) as directory:
            status = os.fstat(directory)
            if status.st_uid != os.geteuid() or status.st_mode & 0o077:
                raise OSError(errno.EPERM, "another user has replaced a temporary directory")
            yield directory
    finally:
        remove(parent, name, ignore_errors=True)


def require_depth(depth: int) -> None:
    """Raise OSError if directories are nested too deeply."""
    if depth >= DEPTH_MAX:
        raise OSError(errno.ELOOP, f"directories are nested more than {DEPTH_MAX} deep")
