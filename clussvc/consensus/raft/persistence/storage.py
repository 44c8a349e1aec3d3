"""File operations for the Raft journal and snapshots.

Everything that must survive a power loss goes through this interface, so tests can drop unsynced bytes, tear a write or
fail the disk at any point. Nothing is retried: after a failed ``fdatasync`` the kernel may have dropped the dirty
pages, so an error is fatal for the process (see "fsyncgate" in the PostgreSQL wiki).
"""

from __future__ import annotations

import errno
import os
from pathlib import Path
from typing import Protocol


class AppendFile(Protocol):
    """An append-only file."""

    def write(self, data: bytes) -> None:
        """Append all of ``data``; raises OSError."""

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
        """Overwrite a file in place and sync its content. Its directory entry is not yet durable."""

    def replace(self, path: Path, data: bytes) -> None:
        """Replace the content of ``path`` atomically and durably: write a new file, sync, rename, and sync the
        directory.
        """

    def sync_file(self, path: Path) -> None:
        """Make the content of an existing file durable."""

    def sync_directory(self, directory: Path) -> None:
        """Make the entries of a directory durable."""


class DiskAppendFile:
    """An append-only file on a real disk."""

    def __init__(self, path: Path, size: int) -> None:
        self._descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CLOEXEC)
        try:
            if os.fstat(self._descriptor).st_size != size:
                os.ftruncate(self._descriptor, size)
            os.fsync(self._descriptor)
        except BaseException:
            os.close(self._descriptor)
            raise

    def write(self, data: bytes) -> None:
        view = memoryview(data)
        while view:
            view = view[os.write(self._descriptor, view) :]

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
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
        try:
            view = memoryview(data)
            while view:
                view = view[os.write(descriptor, view) :]
            os.fsync(descriptor)
        finally:
            os.close(descriptor)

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
