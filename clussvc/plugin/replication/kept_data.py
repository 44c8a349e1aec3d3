"""Kept data: what a rewind, a clone or a rebuild has taken from a replica.

The data that were in ``DIRECTORY`` are kept beside it, in ``DIRECTORY.kept-LABEL``. One rename puts them there.

A set is *expendable* if it is known to have no acknowledged commit that the primary lacks. The newest of those are kept
while there is space. Any other set may be the only copy of commits, and only an administrator deletes it. The free
space bounds these: a replica that has no room to keep its data waits instead of replacing them.
"""

from __future__ import annotations

import contextlib
import itertools
import re
import stat
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.system.files import sync_directory
from clussvc.system.guarded import GuardedPath

DIVERGED: Final = "diverged"
TRANSACTIONS: Final = "transactions"
"""The reasons of whole data and of single transactions that the primary lacks."""
EXPENDABLE_SETS_MAX: Final = 2
RESERVE_BYTES: Final = 64 << 20
"""The space that must stay free after a copy, so that the server can start and write its log."""
_EXPENDABLE: Final = re.compile(r".*-(\d{8}T\d{6})(?:-(\d+))?\.expendable")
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


def new_label(directory: Path, reason: str, *, expendable: bool = False) -> str:
    """Return an unused label that consists of the reason and the time, such as ``diverged-20260131T120000``.

    Pass ``expendable`` only for data without an acknowledged commit that the primary lacks: ``make_room`` deletes them.
    """
    stem = f"{reason}-{time.strftime('%Y%m%dT%H%M%S', time.gmtime())}"
    stems = itertools.chain([stem], (f"{stem}-{number}" for number in itertools.count(2)))
    labels = (f"{stem}.expendable" if expendable else stem for stem in stems)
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


def make_room(
    directory: Path,
    needed_bytes: int = 0,
    *,
    kept: Sequence[KeptData] | None = None,
    delete: Callable[[str], None] | None = None,
) -> list[str]:
    """Delete the oldest expendable sets until two are left and ``needed_bytes`` fit, and return their labels.

    Call it before a copy with the size of that, and without a size after data were set aside. If the copy cannot fit,
    it raises ClusterError(``disk-full``) and deletes nothing. A type with its own layout gives ``kept`` and ``delete``.
    """
    directory = GuardedPath(directory)
    kept = list_kept(directory) if kept is None else kept
    volume = next(path for path in directory.parents if path.exists())
    missing_bytes = needed_bytes + RESERVE_BYTES - volume.free_bytes() if needed_bytes else 0
    expendable = sorted((data for data in kept if is_expendable(data.label)), key=_age_order)
    lacking_bytes = missing_bytes - sum(data.size_bytes for data in expendable)
    if lacking_bytes > 0:
        problem = f"{volume} needs {(lacking_bytes >> 20) + 1:,} MiB more for a copy of {needed_bytes >> 20:,} MiB"
        remedy = "discard kept data (see 'cluster replica kept')" if len(kept) > len(expendable) else "free some space"
        raise ClusterError("disk-full", f"{problem}. Enlarge its disk, or {remedy}")
    deleted = []
    while expendable and (len(expendable) > EXPENDABLE_SETS_MAX or missing_bytes > 0):
        oldest = expendable.pop(0)
        if delete is None:
            delete_kept(directory, oldest.label)
        else:
            delete(oldest.label)
        missing_bytes -= oldest.size_bytes
        deleted.append(oldest.label)
    return deleted


def is_expendable(label: str) -> bool:
    """Return whether the cluster may delete the kept data with this label."""
    return _EXPENDABLE.fullmatch(label) is not None


def has_lost_commits(label: str) -> bool:
    """Return whether the kept data with this label may have acknowledged commits that the primary lacks."""
    return label.startswith((f"{DIVERGED}-", f"{TRANSACTIONS}-")) and not is_expendable(label)


def _age_order(data: KeptData) -> tuple[str, int]:
    match = _EXPENDABLE.fullmatch(data.label)
    assert match is not None
    return match[1], int(match[2] or 1)


def disk_usage_bytes(*roots: Path) -> int:
    """Return the disk space of the files below these directories."""
    total = 0
    for root in roots:
        with contextlib.suppress(OSError):
            for _, status in GuardedPath(root).descendants():
                if not stat.S_ISDIR(status.st_mode):
                    total += status.st_blocks * 512
    return total
