"""Quorum disk in a regular file on shared storage. It has no reservations, so the slots alone decide ownership.

The storage must show each node the others' writes immediately, as a cluster file system, NFS or (in tests) one
machine's disk does. I/O bypasses the page cache (``O_DIRECT``) where possible, and a shared file system that cannot do
that is refused. A write is durable when it returns (``O_DSYNC``).

An open file outlives its name, so the path is looked up again after every request. If it leads to another file or to
none, other nodes would not see this node's writes, and the request fails with ``device-replaced``.
"""

from __future__ import annotations

import errno
import mmap
import os
import stat

from clussvc.consensus.devices.discovery import file_system_of
from clussvc.model.errors import ClusterError
from clussvc.model.ports.devices import Registrants
from clussvc.quorum.disk.layout import SECTOR_BYTES

BUFFER_BYTES = 1024 * 1024


def device_error(name: str, error: OSError) -> ClusterError:
    """Convert the error of a failed system call to a ClusterError."""
    if error.errno in (errno.EACCES, errno.EPERM, errno.EROFS):
        return ClusterError(
            "device-unsuitable",
            f"this node may not write to the quorum disk {name}: {error.strerror}; grant write access, or choose "
            "another disk",
        )
    return ClusterError(
        "device-lost",
        f"quorum disk {name} does not respond: {error.strerror}; check that this node can reach the storage",
    )


def _identity(status: os.stat_result) -> tuple[int, int]:
    """Return the identity of a file or block device. A device keeps it when udev recreates its node."""
    return (-1, status.st_rdev) if stat.S_ISBLK(status.st_mode) else (status.st_dev, status.st_ino)


class SharedFile:
    """A :class:`clussvc.model.ports.devices.QuorumDevice` in a regular file."""

    reservations = False

    def __init__(self, path: str, more_flags: int = 0) -> None:
        """``more_flags`` are passed to open(2). Raises ClusterError: ``device-lost``, ``device-unsuitable``."""
        self._path = path
        flags = os.O_RDWR | os.O_DSYNC | os.O_CLOEXEC | more_flags
        self._file = -1
        try:
            try:
                self._file = os.open(path, flags | os.O_DIRECT)
            except OSError as error:
                if error.errno != errno.EINVAL:
                    raise
                self._file = os.open(path, flags)
                self._without_direct_access()
            self._identity = _identity(os.fstat(self._file))
            self.sectors = os.lseek(self._file, 0, os.SEEK_END) // SECTOR_BYTES
        except OSError as error:
            self._close_after_error()
            raise device_error(path, error) from error
        except ClusterError:
            self._close_after_error()
            raise
        # O_DIRECT requires page-aligned memory.
        self._buffer = mmap.mmap(-1, BUFFER_BYTES)

    def _without_direct_access(self) -> None:
        """Refuse a shared file system without O_DIRECT. On a local one, such as tmpfs, the cache is harmless."""
        system = file_system_of(self._path)
        if system.shared:
            raise ClusterError(
                "device-unsuitable",
                f"{self._path} is on a file system ({system.kind}) without direct I/O (O_DIRECT), so this node would "
                "read stale data from its cache. Choose a block device or another share",
            )

    def _close_after_error(self) -> None:
        if self._file >= 0:
            os.close(self._file)

    def read(self, sector: int, count: int) -> bytes:
        parts = []
        at, left = sector * SECTOR_BYTES, count * SECTOR_BYTES
        try:
            while left:
                size = min(left, BUFFER_BYTES)
                with memoryview(self._buffer) as view, view[:size] as piece:
                    done = os.preadv(self._file, [piece], at)
                if done == 0 or done % SECTOR_BYTES:
                    raise OSError(errno.EIO, f"it ends after {at + done} bytes")
                parts.append(self._buffer[:done])
                at, left = at + done, left - done
            self._check_name()
        except OSError as error:
            raise self._failure(error) from error
        return b"".join(parts)

    def write(self, sector: int, data: bytes) -> None:
        assert len(data) % SECTOR_BYTES == 0, len(data)
        if sector * SECTOR_BYTES + len(data) > self.sectors * SECTOR_BYTES:
            raise ClusterError("device-lost", f"quorum disk {self._path} has shrunk")
        at, sent = sector * SECTOR_BYTES, 0
        try:
            while sent < len(data):
                piece = data[sent : sent + BUFFER_BYTES]
                self._buffer[: len(piece)] = piece
                with memoryview(self._buffer) as view, view[: len(piece)] as ready:
                    done = self._put(ready, at + sent)
                if done == 0 or done % SECTOR_BYTES:
                    raise OSError(errno.EIO, "only part of a sector was written")
                sent += done
            self._check_name()
        except OSError as error:
            if error.errno == errno.EBADE:
                # The kernel reports a reservation conflict as EBADE.
                raise ClusterError(
                    "reservation-conflict",
                    f"quorum disk {self._path} does not allow this node to write: another node has reserved it",
                ) from error
            raise self._failure(error) from error

    def _check_name(self) -> None:
        """Raise OSError unless the path still leads to the open file."""
        if _identity(os.stat(self._path)) != self._identity:
            raise OSError(errno.ESTALE, os.strerror(errno.ESTALE))

    def _failure(self, error: OSError) -> ClusterError:
        # NFS reports ESTALE itself for a file that another client has deleted or replaced.
        if error.errno not in (errno.ENOENT, errno.ENOTDIR, errno.ESTALE):
            return device_error(self._path, error)
        return ClusterError(
            "device-replaced",
            f"quorum disk {self._path} was deleted, replaced or unmounted while in use; leave it in place while the"
            " cluster runs",
        )

    def _put(self, piece: memoryview, at: int) -> int:
        return os.pwritev(self._file, [piece], at)

    def register(self, key: int) -> None:
        """Never called: there are no reservations."""
        raise AssertionError(key)

    reserve = release = clear = unregister = resume = register

    def preempt(self, key: int, victim: int) -> None:
        """Never called: there are no reservations."""
        raise AssertionError((key, victim))

    def registrants(self) -> Registrants | None:
        return None

    def close(self) -> None:
        os.close(self._file)
        self._buffer.close()


def create_file(path: str, size_bytes: int) -> None:
    """Create the file and fill it with zeros. Raises ClusterError(``device-unsuitable``).

    Its space then cannot run out later, and writes need no allocation. On ext4, the first write to space that was only
    preallocated took 50 % longer.
    """
    try:
        file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        try:
            left = size_bytes
            while left:
                left -= os.write(file, bytes(min(left, BUFFER_BYTES)))
            os.fsync(file)
        finally:
            os.close(file)
    except OSError as error:
        raise ClusterError("device-unsuitable", f"cannot create {path}: {error.strerror}") from error
