"""Backups of local files that restoring a checkpoint would destroy and that the cluster has never saved."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import threading
from collections.abc import Container, Mapping
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.system import archives
from clussvc.system.files import read_record, write_atomically
from clussvc.system.guarded import GuardedPath, trees

RECORD_NAME: Final = "replaceable.json"
ENTRIES_MAX: Final = 2_000
"""For a record by checkpoint. A monitor does not learn which checkpoints were deleted."""


def with_entry(record: Mapping[str, object], key: str, value: str, in_use: Container[str] = ()) -> dict[str, object]:
    """Return a record with this as its newest entry, and without the oldest unused ones beyond the limit."""
    entries = {name: known for name, known in record.items() if name != key}
    unused = [name for name in entries if name not in in_use]
    excess = max(len(entries) + 1 - ENTRIES_MAX, 0)
    for name in unused[:excess]:
        del entries[name]
    return {**entries, key: value}


class DisplacedFiles:
    """Tracks, for each checkpoint, the digest of the local files that may be overwritten without a backup.
    Thread-safe.
    """

    def __init__(self, run_dir: Path) -> None:
        self._file = run_dir / RECORD_NAME
        self._lock = threading.Lock()

    def note(self, checkpoint: str, packed: bytes | None) -> None:
        """Record that these packed files were saved or restored and so need no backup. None clears the digest."""
        with self._lock:
            known, digest = read_record(self._file), "" if packed is None else hashlib.sha256(packed).hexdigest()
            if known.get(checkpoint) != digest:
                write_atomically(self._file, json.dumps(with_entry(known, checkpoint, digest)).encode(), mode=0o600)

    def keep(self, checkpoint: str, path: GuardedPath, incoming: bytes) -> Path | None:
        """Back up the path before ``incoming`` replaces it, and return the backup; None if nothing would be lost.

        Raises OSError and ClusterError.
        """
        if not path.exists(follow_symlinks=False) or (path.is_dir(follow_symlinks=False) and not any(path.iterdir())):
            return None
        state = _state_of(path)
        if state == incoming or hashlib.sha256(state).hexdigest() == read_record(self._file).get(checkpoint):
            return None
        copy = _copy(path)
        # If the restore fails and is repeated, the same files are not copied again.
        self.note(checkpoint, _state_of(path))
        return copy


def former_checkpoints(run: Path, ids: Mapping[str, str]) -> dict[str, int]:
    """Return the time of the last change of each path that a monitor in ``run`` has had as a checkpoint.

    ``ids`` has the new checkpoint id by path. Its end is the same for every resource.
    """
    known = {key.rpartition(":")[2] for record in run.glob(f"*/{RECORD_NAME}") for key in read_record(record)}
    changes = {}
    for path, checkpoint in ids.items():
        if checkpoint.rpartition(":")[2] in known:
            with contextlib.suppress(OSError, ClusterError):
                changes[path] = archives.last_change_ns(GuardedPath(path))
    return changes


def _state_of(path: Path) -> bytes:
    """Return the packed files, or a unique value if they cannot be packed."""
    try:
        return archives.pack(path)
    except ClusterError:
        return os.urandom(16)


def _copy(path: GuardedPath) -> Path:
    """Make the backup. Hard links suffice, because a restore replaces files and never writes into them."""
    try:
        with path.in_parent() as (parent, name), trees.backups_of(parent, name) as (backups, backup):
            label = os.path.basename(backup)
            os.mkdir(label, 0o700, dir_fd=backups)
            with trees.subdirectory(backups, label) as target:
                trees.copy(parent, name, target)
    except OSError as error:
        raise ClusterError("cannot-keep", f"its local files could not be kept: {error.strerror}") from error
    return path.parent / backup / name
