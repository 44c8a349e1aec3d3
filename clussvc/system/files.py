"""Helpers for files, above all atomic writes: a file has either its old or its new contents, even after a crash.

The contents go to a temporary file, which is synced (fsync) and then replaces the target by an atomic rename. Given a
``GuardedPath``, every helper is as safe as its methods.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
from collections.abc import Iterator, Mapping
from pathlib import Path

from clussvc.model.errors import ClusterError
from clussvc.system.guarded import GuardedPath
from clussvc.system.process.run_as import owner_ids
from clussvc.system.space_reserve import with_reserve

CHANGE = ".change"


def write_atomically(path: Path, content: bytes, *, mode: int) -> None:
    """Write a file atomically and durably: temporary file, fsync, rename, fsync of the directory.

    Raises ClusterError(``write-failed``), caused by the OSError.
    """
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        replace_file(path, content, mode=mode, durable=True)
    except OSError as error:
        raise ClusterError("write-failed", f"cannot write {path}: {error.strerror}") from error


def replace_file(
    path: Path,
    content: bytes,
    *,
    mode: int = 0o666,
    durable: bool = False,
    temporary: Path | None = None,
    owner: str = "",
    modified_s: int | None = None,
) -> None:
    """Replace a file in an existing directory atomically, by renaming a temporary file. Raises OSError.

    ``durable`` also syncs the file and its directory. Concurrent writers need different ``temporary`` paths. The
    ``owner`` is set before anything is written, and the modification time before the rename.
    """
    new = temporary or path.with_name(f".{path.name}.new")

    def write() -> None:
        new.unlink(missing_ok=True)  # A leftover file might be readable by others.
        with os.fdopen(_create(new, mode), "wb") as stream:
            if owner:
                os.fchown(stream.fileno(), owner_ids(owner, "")[0], -1)
            stream.write(content)
            stream.flush()
            if modified_s is not None:
                os.utime(stream.fileno(), (modified_s, modified_s))
            if durable:
                os.fsync(stream.fileno())
        new.replace(path)

    try:
        # Each attempt writes a new file, so a failed sync is never repeated on the same data.
        with_reserve(path, write)
    except OSError:
        with contextlib.suppress(OSError):
            new.unlink()
        raise
    if durable:
        sync_directory(path.parent)


def _create(path: Path, mode: int) -> int:
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL
    return path.open_descriptor(flags, mode) if isinstance(path, GuardedPath) else os.open(path, flags, mode)


def _open_directory(directory: Path, flags: int) -> int:
    if not isinstance(directory, GuardedPath):
        return os.open(directory, flags | os.O_DIRECTORY)
    with directory.pinned() as pinned:
        return os.open(pinned, flags | os.O_DIRECTORY)


@contextlib.contextmanager
def locked_directory(directory: Path, how: int = fcntl.LOCK_SH) -> Iterator[None]:
    """Lock a directory, which blocks :func:`replace_together` in every process. Raises OSError."""
    handle = _open_directory(directory, os.O_RDONLY)
    try:
        fcntl.flock(handle, how)
        yield
    finally:
        fcntl.flock(handle, fcntl.LOCK_UN)  # A forked child may share the descriptor.
        os.close(handle)


def replace_together(directory: Path, files: Mapping[str, bytes]) -> None:
    """Replace several files atomically, with mode 0600. Files with empty contents are removed.

    After a crash, call :func:`finish_change`. Raises ClusterError or OSError.
    """
    # Write all new files first, so that a full disk leaves everything unchanged.
    for name, content in files.items():
        if content:
            write_atomically(directory / f"{CHANGE}.{name}", content, mode=0o600)
    write_atomically(
        directory / CHANGE, json.dumps({name: bool(new) for name, new in files.items()}).encode(), mode=0o600
    )
    finish_change(directory)


def finish_change(directory: Path) -> None:
    """Complete a pending :func:`replace_together`, if there is one. Raises OSError."""
    if not (directory / CHANGE).exists():
        return
    with locked_directory(directory, fcntl.LOCK_EX):
        for name, stays in json.loads((directory / CHANGE).read_bytes()).items():
            if not stays:
                (directory / name).unlink(missing_ok=True)
            elif (new := directory / f"{CHANGE}.{name}").exists():
                new.replace(directory / name)
    sync_directory(directory)
    (directory / CHANGE).unlink()
    sync_directory(directory)


def sync_directory(directory: Path) -> None:
    """Make the entries of a directory durable. Raises OSError."""
    handle = _open_directory(directory, os.O_RDONLY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


def remove_path(path: Path) -> None:
    """Remove a file, a link or a whole directory, if it exists. Raises OSError."""
    GuardedPath(path).remove_tree()


def read_or_empty(path: Path) -> str:
    """Return the text of a file without surrounding white space; empty if it cannot be read."""
    try:
        return path.read_text("utf-8", errors="replace").strip()
    except OSError:
        return ""


def read_record(path: Path) -> dict[str, str]:
    """Return the JSON object in a file; empty if the file is missing or damaged."""
    try:
        return dict(json.loads(path.read_bytes()))
    except OSError, ValueError, TypeError:
        return {}


@contextlib.contextmanager
def short_path(directory: Path, name: str) -> Iterator[str]:
    """Provide a path that fits into a socket address, however long that of the directory is. Raises OSError.

    The directory must be root's own. For a socket in another user's directory, see ``GuardedPath.pinned``.
    """
    handle = os.open(directory, os.O_PATH | os.O_DIRECTORY)
    try:
        yield f"/proc/self/fd/{handle}/{name}"
    finally:
        os.close(handle)
