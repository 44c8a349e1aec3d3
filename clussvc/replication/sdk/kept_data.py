"""Kept data: the former data directories of a replica, which only an administrator deletes.

The data that were in ``DIRECTORY`` are kept beside it, in ``DIRECTORY.kept-LABEL``. One rename puts them there.
"""

from __future__ import annotations

import contextlib
import itertools
import re
import stat
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.linux.files import sync_directory
from clussvc.linux.guarded import GuardedPath
from clussvc.model.errors import ClusterError

_MARK: Final = ".kept-"
_LABEL: Final = re.compile(r"[A-Za-z0-9][\w.-]{0,99}", re.ASCII)


@dataclass(frozen=True, slots=True, kw_only=True)
class KeptData:
    """One set of kept data on this node."""

    label: str
    path: str
    size_bytes: int
    version: str = ""
    """The version of the server that wrote the data, if the type reports it."""


def new_label(directory: Path, reason: str) -> str:
    """Return an unused label that consists of the reason and the time, such as ``diverged-20260131T120000``."""
    stem = f"{reason}-{time.strftime('%Y%m%dT%H%M%S', time.gmtime())}"
    labels = itertools.chain([stem], (f"{stem}-{number}" for number in itertools.count(2)))
    return next(label for label in labels if not kept_path(directory, label).exists())


def kept_path(directory: Path, label: str) -> GuardedPath:
    """Return where the data of ``directory`` are kept under this label. Raises ClusterError(``bad-argument``)."""
    if not _LABEL.fullmatch(label):
        raise ClusterError("bad-argument", f"{label!r} is not a label. Use letters, digits, '.', '_' and '-'")
    return GuardedPath(directory).with_name(f"{directory.name}{_MARK}{label}")


def set_aside(directory: Path, label: str) -> Path:
    """Rename a data directory that no server uses, and return its new path. Does nothing if it does not exist."""
    directory = GuardedPath(directory)
    kept = kept_path(directory, label)
    if directory.is_symlink() or directory.is_mount():
        problem = f"{directory} is a mount point or a symbolic link, so its data cannot be set aside"
        raise ClusterError("not-supported", f"{problem}. Make {directory.parent} the mount point or the link instead")
    if directory.exists():
        if kept.exists():
            raise ClusterError("data-exists", f"{kept} exists already. Move it away")
        directory.rename(kept)
        sync_directory(directory.parent)
    return kept


def list_kept(directory: Path) -> list[KeptData]:
    """Return the kept data of a directory, sorted by label."""
    directory = GuardedPath(directory)
    prefix = f"{directory.name}{_MARK}"
    siblings = sorted(directory.parent.iterdir()) if directory.parent.is_dir() else []
    return [
        KeptData(label=path.name.removeprefix(prefix), path=str(path), size_bytes=disk_usage_bytes(path))
        for path in siblings
        if path.name.startswith(prefix) and path.is_dir(follow_symlinks=False)
    ]


def delete_kept(directory: Path, label: str) -> None:
    """Delete kept data permanently, if they exist."""
    kept_path(directory, label).remove_tree()


def disk_usage_bytes(*roots: Path) -> int:
    """Return the disk space of the files below these directories."""
    total = 0
    for root in roots:
        with contextlib.suppress(OSError):
            for _, status in GuardedPath(root).descendants():
                if not stat.S_ISDIR(status.st_mode):
                    total += status.st_blocks * 512
    return total
