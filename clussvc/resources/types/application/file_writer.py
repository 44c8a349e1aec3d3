"""Writes a program's configuration files on this node.

The program's user may be able to write to their directories. Every step therefore works relative to a directory that
``GuardedPath`` has opened.

A path belongs to the node, and several resources may declare it (:mod:`.path_records`). A file keeps its edits for as
long as it is declared as it was when it was written. That *origin* is in an extended attribute of its directory, which
moves with a shared disk and survives a program that replaces the file, and also in the node's record of the path.

Any other file is moved aside and never overwritten, unless the cluster wrote it and it is unchanged. That shows in its
digest: in an extended attribute of the file, and in each resource's list, which also has the files that it no longer
declares.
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
from clussvc.resources.types.application.path_records import PathRecord
from clussvc.resources.types.application.settings import Values, account_of, in_directory
from clussvc.resources.types.application.user_directory import in_parent_as
from clussvc.system.files import read_record, replace_file
from clussvc.system.guarded import GuardedPath, trees
from clussvc.system.process.run_as import owner_ids

DIGEST_ATTRIBUTE: Final = "user.clussvc.sha256"
_ORIGIN_PREFIX: Final = "trusted.clussvc."
"""Only root can read this namespace. The fingerprint of a secret file would let others confirm a guess."""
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
    create_only: bool = False
    user: int = 0
    """The program's user."""

    @property
    def fingerprint(self) -> str:
        """A digest of the content, the owner and the mode."""
        return _digest(f"{self.owner} {self.mode} ".encode() + self.content)[:32]

    def remember(self, run: Path, resource_id: str) -> None:
        """Before a secret file is written, record it in the node's run directory for its later removal."""
        if self.is_secret:
            remember_file(run, resource_id, self.path, _digest(self.content))

    def in_parent(self, *, create: bool = False) -> contextlib.AbstractContextManager[tuple[int, str]]:
        """Provide a descriptor of its directory, and its name. Raises OSError."""
        if self.writer is not None:
            return in_parent_as(self.path, self.writer, create=create)
        return GuardedPath(self.path).in_parent(parents_mode=0o755 if create else None)

    def exists(self) -> bool:
        """Return whether there is a file at the path. Raises OSError."""
        with contextlib.suppress(FileNotFoundError), self.in_parent() as (directory, name):
            status, _, _ = _examine(directory, name)
            return status is not None and stat.S_ISREG(status.st_mode)
        return False

    def is_current(self, recorded_origin: str = "") -> bool:
        """Return whether a start would leave the file as it is. Raises OSError."""
        with contextlib.suppress(FileNotFoundError), self.in_parent() as (directory, name):
            status, digest, _ = _examine(directory, name)
            if status and digest == _digest(self.content) and _has_permissions(self, status):
                return True
        return self.keeps_edits(recorded_origin)

    def keeps_edits(self, recorded_origin: str) -> bool:
        """Return whether the file stays although it may differ from its declaration. Raises OSError."""
        with contextlib.suppress(FileNotFoundError), self.in_parent() as (directory, name):
            status, digest, marked = _examine(directory, name)
            if status is None or not _may_be_edited(self, status):
                return False
            declared = _digest(self.content)
            if self.create_only:
                return digest != declared or not _has_permissions(self, status)
            if digest == declared or marked not in ("", declared) or not self.mode & 0o222:
                return False
            if origin := _origin(directory, name) or recorded_origin:
                return origin == self.fingerprint
            return marked == declared and _has_permissions(self, status)
        return False

    def write(self, last_digest: str = "") -> str:
        """Write the file, and return where the one in its way is kept, if any. Raises OSError."""
        return _write(self, last_digest)

    def mark_origin(self) -> None:
        """Record in the directory, if its file system allows that, that the file is as declared."""
        with contextlib.suppress(OSError), self.in_parent() as (directory, name):
            if _origin(directory, name) != self.fingerprint:
                os.setxattr(f"/proc/self/fd/{directory}", _origin_attribute(name), self.fingerprint.encode())


def declared_files(values: Values) -> Iterator[DeclaredFile]:
    """Yield the files of a program. Raises ClusterError(``user-not-found``)."""
    user, group = account_of(values)
    for name, file in files_in(values):
        owner = owner_ids(file.owner, file.group) if file.owner else owner_ids(user, file.group or group)
        mode = int(file.mode or DEFAULT_MODES[name], 8)
        path = in_directory(values, file.path)
        writer = owner_ids(user, group) if is_in_user_directory(values, path) else None
        yield DeclaredFile(
            path,
            file.content.encode(),
            owner,
            mode,
            writer,
            is_secret=name == SECRET_FILES,
            create_only=file.create_only,
            user=owner_ids(user, "")[0],
        )


def write_files(resource: Resource, values: Values, *, is_online: bool = False) -> None:
    """Write the declared files, and remove those that no longer are. Raises ClusterError(``write-failed``).

    ``is_online`` is for the run of a task, which does not undo what another resource has written since its start.
    """
    run = node_run_directory(resource)
    record = run / "config-files" / quote(resource.base_name, safe="")
    stored = read_record(record)
    before = dict(stored)
    resource_id = resource.id.partition(INSTANCE_SIGN)[0]
    former_id = before.pop(_RESOURCE_KEY, "")
    is_own_record = former_id == resource_id
    written = dict(stored) if is_own_record else dict(before)
    declared = {file.path: file for file in declared_files(values)}
    try:
        for path, file in declared.items():
            file.remember(run, resource.id)
            kept = _provide(file, PathRecord(run, path), resource_id, before.get(path, ""), is_online=is_online)
            written[path] = _digest(file.content)
            if kept:
                resource.report_event(f"{path} was not written by the cluster, or was edited. It is now {kept}.")
        for path in before.keys() - declared.keys():
            # An earlier resource with this name may have had more rights.
            uid = 0 if is_own_record else owner_ids(*account_of(values))[0]
            if _release(path, PathRecord(run, path), (resource_id, former_id), written.pop(path), uid):
                forget_file(run, resource_id, path)
        if written:
            written[_RESOURCE_KEY] = resource_id
    except OSError as error:
        raise ClusterError("write-failed", f"the file {path} cannot be written: {error.strerror}") from error
    finally:
        if written != stored:
            with contextlib.suppress(OSError):
                record.parent.mkdir(mode=0o700, exist_ok=True)
                replace_file(record, json.dumps(written).encode())


def _provide(file: DeclaredFile, record: PathRecord, resource_id: str, last_digest: str, *, is_online: bool) -> str:
    """Write a file unless it may stay. Return where the file that was in its way is kept, if there was one."""
    with record.locked():
        is_unchanged = record.declared_by(resource_id) == file.fingerprint
        record.add(resource_id, file.fingerprint)
        origin = record.origin()
        if is_online and is_unchanged and origin != file.fingerprint:
            # During a deployment, the resources that share the file change one after another.
            is_in_use = any(record.declared_by(other) == origin for other in record.resources())
            if is_in_use and file.exists():
                return ""
        if file.keeps_edits(origin):
            return ""
        kept = file.write(last_digest)
        file.mark_origin()
        record.set_origin(file.fingerprint)
        return kept


def _release(path: str, record: PathRecord, resources: tuple[str, ...], last_digest: str, uid: int) -> bool:
    """End the use of a path by these resources. Return whether no other uses it, so that it could be removed."""
    with record.locked():
        for resource in filter(None, resources):
            record.discard(resource)
        if record.resources():
            return False
        _remove(path, last_digest, uid)
        return True


def _has_permissions(file: DeclaredFile, status: os.stat_result) -> bool:
    return (status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode)) == (*file.owner, file.mode)


def _may_be_edited(file: DeclaredFile, status: os.stat_result) -> bool:
    """Rule out what another user has put there, and the empty file that a crash during an edit can leave."""
    editors = (0, file.owner[0], file.user if file.mode & 0o022 else 0)
    return stat.S_ISREG(status.st_mode) and status.st_size > 0 and status.st_uid in editors


def _origin_attribute(name: str) -> str:
    return _ORIGIN_PREFIX + _digest(os.fsencode(name))[:16]


def _origin(directory: int, name: str) -> str:
    with contextlib.suppress(OSError):
        return os.getxattr(f"/proc/self/fd/{directory}", _origin_attribute(name)).decode(errors="replace")
    return ""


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
        if status and is_same and _has_permissions(file, status):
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
            os.removexattr(f"/proc/self/fd/{directory}", _origin_attribute(name))
