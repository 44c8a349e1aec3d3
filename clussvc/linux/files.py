"""Files that are there whole or not at all, whatever becomes of the machine meanwhile."""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
from collections.abc import Iterator, Mapping
from pathlib import Path

from clussvc.model.errors import ClusterError

CHANGE = ".change"


def write_whole(path: Path, content: bytes, *, mode: int) -> None:
    """Write a file durably: a new file, fsync, rename, fsync of the folder.

    Raises ClusterError(``write-failed``), from the OSError.
    """
    new = path.with_name(f".{path.name}.new")
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        new.unlink(missing_ok=True)  # It might be somebody else's to read.
        handle = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
        with os.fdopen(handle, "wb") as stream:
            stream.write(content)
            stream.flush()
            os.fsync(stream.fileno())
        os.replace(new, path)
        sync_folder(path.parent)
    except OSError as error:
        with contextlib.suppress(OSError):
            new.unlink()
        raise ClusterError("write-failed", f"cannot write {path}: {error.strerror}") from error


@contextlib.contextmanager
def held(folder: Path, how: int = fcntl.LOCK_SH) -> Iterator[None]:
    """Meanwhile :func:`change_together` waits, in every process. Raises OSError."""
    handle = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(handle, how)
        yield
    finally:
        fcntl.flock(handle, fcntl.LOCK_UN)  # A child may have been forked with it.
        os.close(handle)


def change_together(folder: Path, files: Mapping[str, bytes]) -> None:
    """All or none, for their owner alone; empty ones are removed. After a crash :func:`finish_change` is due.

    Raises ClusterError or OSError.
    """
    # All room is taken first, so that a full disk leaves everything as it was.
    for name, content in files.items():
        if content:
            write_whole(folder / f"{CHANGE}.{name}", content, mode=0o600)
    write_whole(folder / CHANGE, json.dumps({name: bool(new) for name, new in files.items()}).encode(), mode=0o600)
    finish_change(folder)


def finish_change(folder: Path) -> None:
    """If one was begun. Raises OSError."""
    if not (folder / CHANGE).exists():
        return
    with held(folder, fcntl.LOCK_EX):
        for name, stays in json.loads((folder / CHANGE).read_bytes()).items():
            if not stays:
                (folder / name).unlink(missing_ok=True)
            elif (new := folder / f"{CHANGE}.{name}").exists():
                os.replace(new, folder / name)
    sync_folder(folder)
    (folder / CHANGE).unlink()
    sync_folder(folder)


def sync_folder(folder: Path) -> None:
    """Make its names durable. Raises OSError."""
    handle = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)
