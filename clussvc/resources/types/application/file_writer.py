"""Writes a program's configuration files on this node.

The program's user may be able to write to their directories. Every step therefore works relative to a directory that
``GuardedPath`` has opened.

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
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final
from urllib.parse import quote

from clussvc.model.errors import ClusterError
from clussvc.model.objects.groups import INSTANCE_SIGN
from clussvc.model.settings import FILES_BYTES_MAX
from clussvc.model.user_input.config_files import SECRET_FILES, files_in
from clussvc.model.user_input.program_values import DEFAULT_MODES as DEFAULT_MODES
from clussvc.model.user_input.program_values import is_in_user_directory
from clussvc.plugin.paths import forget_file, remember_file
from clussvc.plugin.sdk.paths import node_run_directory
from clussvc.plugin.types.base import Resource
from clussvc.resources.types.application.settings import Values, account_of, in_directory
from clussvc.resources.types.application.user_directory import in_parent_as
from clussvc.system.files import read_record, replace_file
from clussvc.system.guarded import GuardedPath, trees
from clussvc.system.process.run_as import owner_ids

DIGEST_ATTRIBUTE: Final = "user.clussvc.sha256"
_RESOURCE_KEY: Final = ""
"""Among the paths in the list, the key of the id of the resource that wrote all of them."""


@dataclass(frozen=True, slots=True)
class DeclaredFile:
    """A configuration file with its absolute path, and the defaults of its owner and mode."""

    path: str
    content: bytes
    owner: tuple[int, int]
    mode: int
    writer: tuple[int, int] | None = None
    """An account that must be able to write there."""
    is_secret: bool = False

    def remember(self, run: Path, resource_id: str) -> None:
        """Before a secret file is written, record it in the node's run directory for its later removal."""
        if self.is_secret:
            remember_file(run, resource_id, self.path, _digest(self.content))

    def in_parent(self, *, create: bool = False) -> contextlib.AbstractContextManager[tuple[int, str]]:
        """Provide a descriptor of its directory, and its name. Raises OSError."""
        if self.writer is not None:
            return in_parent_as(self.path, self.writer, create=create)
        return GuardedPath(self.path).in_parent(parents_mode=0o755 if create else None)

    def is_current(self) -> bool:
        """Return whether the file is on this node as declared. Raises OSError."""
        with contextlib.suppress(FileNotFoundError), self.in_parent() as (directory, name):
            status, digest, _ = _examine(directory, name)
            if status and digest == _digest(self.content):
                return (status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode)) == (*self.owner, self.mode)
        return False

    def write(self, last_digest: str = "") -> str:
        """Write the file, and return where the one in its way is kept, if any. Raises OSError."""
        return _write(self, last_digest)


def declared_files(values: Values) -> Iterator[DeclaredFile]:
    """Yield the files of a program. Raises ClusterError(``user-not-found``)."""
    user, group = account_of(values)
    for name, file in files_in(values):
        owner = owner_ids(file.owner, file.group) if file.owner else owner_ids(user, file.group or group)
        mode = int(file.mode or DEFAULT_MODES[name], 8)
        path = in_directory(values, file.path)
        writer = owner_ids(user, group) if is_in_user_directory(values, path) else None
        yield DeclaredFile(path, file.content.encode(), owner, mode, writer, is_secret=name == SECRET_FILES)


def write_files(resource: Resource, values: Values) -> None:
    """Write the declared files, and remove those that no longer are. Raises ClusterError(``write-failed``)."""
    record = node_run_directory(resource) / "config-files" / quote(resource.base_name, safe="")
    stored = read_record(record)
    before = dict(stored)
    resource_id = resource.id.partition(INSTANCE_SIGN)[0]
    is_own_record = before.pop(_RESOURCE_KEY, "") == resource_id
    written = dict(stored) if is_own_record else dict(before)
    declared = {file.path: file for file in declared_files(values)}
    try:
        for path, file in declared.items():
            file.remember(node_run_directory(resource), resource.id)
            kept = file.write(before.get(path, ""))
            written[path] = _digest(file.content)
            if kept:
                resource.report_event(f"{path} was not written by the cluster, or was edited. It is now {kept}.")
        for path in before.keys() - declared.keys():
            # An earlier resource with this name may have had more rights.
            _remove(path, written.pop(path), 0 if is_own_record else owner_ids(*account_of(values))[0])
            forget_file(node_run_directory(resource), resource_id, path)
        if written:
            written[_RESOURCE_KEY] = resource_id
    except OSError as error:
        raise ClusterError("write-failed", f"the file {path} cannot be written: {error.strerror}") from error
    finally:
        if written != stored:
            with contextlib.suppress(OSError):
                record.parent.mkdir(mode=0o700, exist_ok=True)
                replace_file(record, json.dumps(written).encode())


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def _write(file: DeclaredFile, last_digest: str) -> str:
    """Replace a file atomically. Return where the file that was in its way is kept, if there was one."""
    target = GuardedPath(file.path)
    content = file.content
    owner = file.owner
    mode = file.mode
    with file.in_parent(create=True) as (directory, name):
        status, digest, marked = _examine(directory, name)
        is_same = digest == _digest(content)
        if status and is_same and (status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode)) == (*owner, mode):
            return ""  # A full disk then does not prevent the start.
        if status and not (stat.S_ISREG(status.st_mode) or stat.S_ISLNK(status.st_mode)):
            raise OSError(errno.EISDIR, "a directory, FIFO or device has that name. Remove it")
        temporary = f".clussvc-new-{secrets.token_hex(8)}"
        try:
            trees.create_file(directory, temporary, content, owner, mode, (DIGEST_ATTRIBUTE, _digest(content).encode()))
            is_ours = is_same or (bool(digest) and digest in (marked, last_digest))
            kept = str(target.parent / _move_aside(directory, name)) if status and not is_ours else ""
            os.replace(temporary, name, src_dir_fd=directory, dst_dir_fd=directory)
        finally:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(temporary, dir_fd=directory)
    return kept


def _examine(directory: int, name: str) -> tuple[os.stat_result | None, str, str]:
    """Return the status of a directory entry and, for a file, its digest and the one in its attribute."""
    with contextlib.suppress(FileNotFoundError), trees.entry(directory, name) as file:
        if not stat.S_ISREG(file.status.st_mode) or file.status.st_size > FILES_BYTES_MAX:
            return file.status, "", ""
        marked = b""
        with contextlib.suppress(OSError):
            marked = os.getxattr(file.pinned, DIGEST_ATTRIBUTE)
        return file.status, _digest(file.read(FILES_BYTES_MAX + 1)), marked.decode(errors="replace")
    return None, "", ""


def _move_aside(directory: int, name: str) -> str:
    """Move a file into a hidden directory beside it, as a checkpoint does. Return its new relative path."""
    with trees.backups_of(directory, name) as (backups, backup):
        os.rename(name, os.path.basename(backup), src_dir_fd=directory, dst_dir_fd=backups)
    return backup


def _remove(path: str, last_digest: str, uid: int) -> None:
    """Remove a file if it still is as the cluster wrote it, and if ``uid`` is root or its owner."""
    with contextlib.suppress(OSError), GuardedPath(path).in_parent() as (directory, name):
        status, digest, _ = _examine(directory, name)
        if status and digest == last_digest and uid in (0, status.st_uid):
            os.unlink(name, dir_fd=directory)
