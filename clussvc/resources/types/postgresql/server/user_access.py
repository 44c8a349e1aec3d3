"""What root does on behalf of the server's user.

That user, and with it every database superuser, chooses the paths and process ids in links, files and query results.
Root therefore reads and signals only what the user could read and signal itself.
"""

from __future__ import annotations

import contextlib
import errno
import os
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Final

from clussvc.model.errors import ClusterError
from clussvc.system.files import sync_directory
from clussvc.system.guarded import GuardedPath
from clussvc.system.process.run_as import owner_ids
from clussvc.system.syscalls import memfd_create, pidfd_open, pidfd_send_signal

COPY_BYTES_MAX: Final = 1 << 30
"""The size of the largest WAL segment."""
_CHUNK_BYTES: Final = 1 << 20


def runs_as(pid: int, user: str) -> bool:
    """Return whether a process is the user's. If the account has been deleted, every process but root's counts."""
    try:
        status = Path(f"/proc/{pid}/status").read_bytes()
    except OSError:
        return False
    uid = int(re.findall(rb"^Uid:\s+(\d+)", status, re.MULTILINE)[0])
    try:
        return uid == owner_ids(user, "")[0]
    except ClusterError:
        return uid != 0  # A server must be stopped even then.


def signal_process(pid: int, user: str, number: int) -> None:
    """Send a signal to a process, unless it has exited or is not the user's."""
    if not runs_as(pid, user):
        return
    with contextlib.suppress(ProcessLookupError):
        pidfd = pidfd_open(pid)
        try:
            if runs_as(pid, user):  # The id may have been reused before the descriptor was opened.
                pidfd_send_signal(pidfd, number)
        finally:
            os.close(pidfd)


def chunks_of(file: IO[bytes], name: str, bytes_max: int) -> Iterator[bytes]:
    """Yield the rest of a file in pieces. Raises OSError if it is longer than the limit."""
    left = bytes_max
    while chunk := file.read(min(_CHUNK_BYTES, os.fstat(file.fileno()).st_size + 1)):
        left -= len(chunk)
        if left < 0:
            raise OSError(errno.EFBIG, f"the file has more than {bytes_max >> 20} MiB", name)
        yield chunk


def copy_file(source: IO[bytes], target: GuardedPath, temporary: GuardedPath) -> None:
    """Copy an open file atomically and durably, with its owner and permissions. Raises OSError."""
    status = os.fstat(source.fileno())
    temporary.unlink(missing_ok=True)
    descriptor = temporary.open_descriptor(os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        with open(descriptor, "wb") as copy:
            os.fchown(descriptor, status.st_uid, status.st_gid)
            os.fchmod(descriptor, status.st_mode & 0o777)
            copy.writelines(chunks_of(source, target.name, COPY_BYTES_MAX))
            copy.flush()
            os.fsync(descriptor)
        temporary.replace(target)
    except OSError:
        temporary.remove_tree(ignore_errors=True)
        raise
    sync_directory(target.parent)


@contextlib.contextmanager
def copy_in_memory(path: str) -> Iterator[str]:
    """Provide the name of a private copy of a file, for a library that opens files by name. Raises OSError."""
    content = GuardedPath(path).read_bytes()
    descriptor = memfd_create("copy")
    with open(descriptor, "wb") as copy:
        copy.write(content)
        copy.flush()
        yield f"/proc/self/fd/{descriptor}"


@contextlib.contextmanager
def temporary_directory(user: str, prefix: str, parent: str | None = None) -> Iterator[GuardedPath]:
    """Provide a temporary directory that only the user can enter."""
    # unguarded: the parent is the system's directory for temporary or runtime files
    directory = GuardedPath(tempfile.mkdtemp(prefix=prefix, dir=parent))
    try:
        directory.give_to(user)
        yield directory
    finally:
        directory.remove_tree(ignore_errors=True)
