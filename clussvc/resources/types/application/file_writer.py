"""Writes a program's configuration files on this node.

The program's user may be able to write to their directories. Every step therefore works relative to an open directory,
and follows only the symbolic links of the administrator.

A file that the cluster did not write, or that was edited since, is moved aside and never overwritten. The cluster
recognises its own files by a digest: in an extended attribute, which moves with a shared disk, and in a list on this
node, which also shows the files that are no longer declared.
"""

from __future__ import annotations

import contextlib
import errno
import hashlib
import json
import os
import secrets
import stat
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final
from urllib.parse import quote

from clussvc.linux.archives import KEPT
from clussvc.linux.files import read_record, replace_file
from clussvc.linux.process.run_as import owner_ids
from clussvc.model.errors import ClusterError
from clussvc.model.settings import FILES_BYTES_MAX
from clussvc.model.user_input.config_files import FILES, SECRET_FILES, ConfigFile, files_in
from clussvc.resources.sdk.paths import node_run_directory
from clussvc.resources.types.application.settings import Values, account_of, in_directory
from clussvc.resources.types.base import Resource

DEFAULT_MODES: Final = {FILES: "0644", SECRET_FILES: "0600"}
DIGEST_ATTRIBUTE: Final = "user.clussvc.sha256"
LINKS_MAX: Final = 40
_DIRECTORY: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC


def write_files(resource: Resource, values: Values) -> None:
    """Write the declared files, and remove those that no longer are. Raises ClusterError(``write-failed``)."""
    record = node_run_directory(resource) / "config-files" / quote(resource.base_name, safe="")
    before = read_record(record)
    written = dict(before)
    declared = {in_directory(values, file.path): (name, file) for name, file in files_in(values)}
    user, group = account_of(values)
    try:
        for path, (name, file) in declared.items():
            owner = owner_ids(file.owner, file.group) if file.owner else owner_ids(user, file.group or group)
            kept = _write(path, file, owner, int(file.mode or DEFAULT_MODES[name], 8), before.get(path, ""))
            written[path] = _digest(file.content.encode())
            if kept:
                resource.report_event(f"{path} was not written by the cluster, or was edited. It is now {kept}.")
        for path in before.keys() - declared.keys():
            _remove(path, written.pop(path))
    except OSError as error:
        raise ClusterError("write-failed", f"the file {path} cannot be written: {error.strerror}") from error
    finally:
        if written != before:
            with contextlib.suppress(OSError):
                record.parent.mkdir(mode=0o700, exist_ok=True)
                replace_file(record, json.dumps(written).encode())


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def _write(path: str, file: ConfigFile, owner: tuple[int, int], mode: int, last_digest: str) -> str:
    """Replace a file atomically. Return where the file that was in its way is kept, if there was one."""
    parent, name = os.path.split(path)
    content = file.content.encode()
    with _opened(parent, create=True) as directory:
        status, digest, marked = _examine(directory, name)
        is_same = digest == _digest(content)
        if status and is_same and (status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode)) == (*owner, mode):
            return ""  # A full disk then does not prevent the start.
        if status and not (stat.S_ISREG(status.st_mode) or stat.S_ISLNK(status.st_mode)):
            raise OSError(errno.EISDIR, "a directory or a special file has that name")
        temporary = f".clussvc-new-{secrets.token_hex(8)}"
        try:
            _create(directory, temporary, content, owner, mode)
            is_ours = is_same or (bool(digest) and digest in (marked, last_digest))
            kept = os.path.join(parent, _move_aside(directory, name)) if status and not is_ours else ""
            os.replace(temporary, name, src_dir_fd=directory, dst_dir_fd=directory)
        finally:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(temporary, dir_fd=directory)
    return kept


def _create(directory: int, name: str, content: bytes, owner: tuple[int, int], mode: int) -> None:
    descriptor = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600, dir_fd=directory)
    with open(descriptor, "wb") as file:
        file.write(content)
        file.flush()
        with contextlib.suppress(OSError):
            os.setxattr(descriptor, DIGEST_ATTRIBUTE, _digest(content).encode())
        os.fchown(descriptor, *owner)
        os.fchmod(descriptor, mode)
        os.fsync(descriptor)


def _examine(directory: int, name: str) -> tuple[os.stat_result | None, str, str]:
    """Return the status of a directory entry and, for a file, its digest and the one in its attribute."""
    try:
        status = os.stat(name, dir_fd=directory, follow_symlinks=False)
    except FileNotFoundError:
        return None, "", ""
    if not stat.S_ISREG(status.st_mode) or status.st_size > FILES_BYTES_MAX:
        return status, "", ""
    descriptor = os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC, dir_fd=directory)
    with open(descriptor, "rb") as file:
        digest, marked = _digest(file.read(FILES_BYTES_MAX + 1) or b""), b""
        with contextlib.suppress(OSError):
            marked = os.getxattr(descriptor, DIGEST_ATTRIBUTE)
    return status, digest, marked.decode(errors="replace")


def _move_aside(directory: int, name: str) -> str:
    """Move a file into a hidden directory beside it, as a checkpoint does. Return its new relative path."""
    backups, copy = f".{name}{KEPT}", f"{time.strftime('%Y%m%d-%H%M%S')}-{secrets.token_hex(4)}"
    with contextlib.suppress(FileExistsError):
        os.mkdir(backups, 0o700, dir_fd=directory)
    target = os.open(backups, _DIRECTORY, dir_fd=directory)
    try:
        if os.fstat(target).st_uid != os.geteuid():
            raise OSError(errno.EPERM, f"{backups} beside it was not created by the cluster; move that away")
        os.rename(name, copy, src_dir_fd=directory, dst_dir_fd=target)
    finally:
        os.close(target)
    return f"{backups}/{copy}"


def _remove(path: str, last_digest: str) -> None:
    """Remove a file if it still is as the cluster wrote it."""
    parent, name = os.path.split(path)
    with contextlib.suppress(OSError), _opened(parent, create=False) as directory:
        if _examine(directory, name)[1] == last_digest:
            os.unlink(name, dir_fd=directory)


@contextlib.contextmanager
def _opened(path: str, *, create: bool) -> Iterator[int]:
    """Open a directory, one component at a time. Raises OSError."""
    names, links = list(reversed(Path(path).parts)), 0
    directory = os.open("/", _DIRECTORY)
    try:
        while names:
            name = names.pop()
            if target := _link_target(directory, name):
                links += 1
                if links > LINKS_MAX:
                    raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))
                names += reversed(Path(target).parts)
                continue
            child = _open_child(directory, name, create=create)
            os.close(directory)
            directory = child
        yield directory
    finally:
        os.close(directory)


def _link_target(directory: int, name: str) -> str:
    """Return where a symbolic link points; empty if it is none. Raises OSError for the link of another user."""
    try:
        entry = os.open(name, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=directory)
    except FileNotFoundError:
        return ""
    try:
        status = os.fstat(entry)
        if not stat.S_ISLNK(status.st_mode):
            return ""
        if status.st_uid not in (0, os.geteuid()):
            raise OSError(errno.EPERM, f"{name} in its path is a symbolic link of user {status.st_uid}, not of root")
        return os.readlink("", dir_fd=entry)
    finally:
        os.close(entry)


def _open_child(directory: int, name: str, *, create: bool) -> int:
    try:
        return os.open(name, _DIRECTORY, dir_fd=directory)
    except FileNotFoundError:
        if not create:
            raise
    with contextlib.suppress(FileExistsError):
        os.mkdir(name, 0o755, dir_fd=directory)
    child = os.open(name, _DIRECTORY, dir_fd=directory)
    status = os.fstat(child)
    if status.st_uid == os.geteuid() and not os.listdir(child):
        os.fchmod(child, stat.S_IMODE(status.st_mode) | 0o755)  # Whatever the umask is.
    return child
