"""File operations for the Raft journal and snapshots.

Everything that must survive a power loss goes through this interface, so tests can drop unsynced bytes, tear a write or
fail the disk at any point. Only a write that raises NoSpace is repeated. After a failed ``fdatasync`` the kernel may
have dropped the dirty pages, so any other error is fatal for the process (see "fsyncgate" in the PostgreSQL wiki).
"""

from __future__ import annotations

import errno
import os
from contextlib import ExitStack
from pathlib import Path
from typing import Protocol

from clussvc.system.space_reserve import NoSpace, is_no_space, with_reserve


class AppendFile(Protocol):
    """An append-only file."""

    def write(self, data: bytes) -> None:
        """Append all of ``data``. Raises NoSpace, after which the file is as before, or another OSError."""

    def sync(self) -> None:
        """Return when everything written is on stable storage; raises OSError."""

    def close(self) -> None:
        """Close the file without syncing."""


class FileStorage(Protocol):
    """The file operations. Every method raises OSError if the disk fails."""

    def read(self, path: Path) -> bytes | None:
        """Return the whole file, or None if it does not exist."""

    def append_to(self, path: Path, size: int) -> AppendFile:
        """Truncate an existing file to ``size`` bytes, sync it, and open it for appending.

        The sync is needed because an earlier process may have died between a write and its sync.
        """

    def write_synced(self, path: Path, data: bytes) -> None:
        """Overwrite a file in place and sync its content. Its directory entry is not yet durable.

        After NoSpace, the file does not exist.
        """

    def replace(self, path: Path, data: bytes) -> None:
        """Replace the content of ``path`` atomically and durably: write a new file, sync, rename, and sync the
        directory. After NoSpace, the old content remains.
        """

    def sync_file(self, path: Path) -> None:
        """Make the content of an existing file durable."""

    def sync_directory(self, directory: Path) -> None:
        """Make the entries of a directory durable."""


def _write_all(descriptor: int, data: bytes) -> None:
    view = memoryview(data)
    while view:
        view = view[os.write(descriptor, view) :]


class DiskAppendFile:
    """An append-only file on a real disk."""

    def __init__(self, path: Path, size: int) -> None:
        self._path, self._size = path, size
        self._descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CLOEXEC)
        try:
            if os.fstat(self._descriptor).st_size != size:
                os.ftruncate(self._descriptor, size)
            os.fsync(self._descriptor)
        except BaseException:
            os.close(self._descriptor)
            raise

    def write(self, data: bytes) -> None:
        with_reserve(self._path, lambda: self._append(data))
        self._size += len(data)

    def _append(self, data: bytes) -> None:
        try:
            _write_all(self._descriptor, data)
        except OSError as error:
            if is_no_space(error) and os.fstat(self._descriptor).st_size != self._size:
                try:
                    os.ftruncate(self._descriptor, self._size)
                except OSError as failure:
                    raise OSError(errno.EIO, f"a partial write cannot be removed: {failure.strerror}") from failure
            raise

    def sync(self) -> None:
        os.fdatasync(self._descriptor)
        if not os.fstat(self._descriptor).st_nlink:
            raise OSError(errno.ENOENT, "the file was deleted while in use, so anything written to it is lost")

    def close(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1


class DiskStorage:
    """Storage on the real file system."""

    def read(self, path: Path) -> bytes | None:
        try:
            return path.read_bytes()
        except FileNotFoundError:
            return None

    def append_to(self, path: Path, size: int) -> AppendFile:
        return DiskAppendFile(path, size)

    def write_synced(self, path: Path, data: bytes) -> None:
        with ExitStack() as stack:
            try:
                descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
                stack.callback(os.close, descriptor)
                _write_all(descriptor, data)
            except OSError as error:
                if not is_no_space(error):
                    raise
                path.unlink(missing_ok=True)
                raise NoSpace(error.errno, error.strerror, str(path)) from error
            os.fsync(descriptor)

    def replace(self, path: Path, data: bytes) -> None:
        # Sync the directory first as well. The library renames its snapshot without a sync, and that rename must be
        # durable before a file that depends on it.
        self.sync_directory(path.parent)
        fresh = path.with_name(path.name + ".new")
        self.write_synced(fresh, data)
        os.rename(fresh, path)
        self.sync_directory(path.parent)

    def sync_file(self, path: Path) -> None:
        self._sync(path, os.O_RDONLY)

    def sync_directory(self, directory: Path) -> None:
        self._sync(directory, os.O_RDONLY | os.O_DIRECTORY)

    @staticmethod
    def _sync(path: Path, flags: int) -> None:
        descriptor = os.open(path, flags | os.O_CLOEXEC)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
