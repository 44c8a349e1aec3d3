"""Backups of local files that restoring a checkpoint would destroy and that the cluster has never saved."""

from __future__ import annotations

import hashlib
import json
import os
import subprocess
import tempfile
import threading
import time
from pathlib import Path
from typing import Final

from clussvc.linux import archives
from clussvc.linux.files import read_record, write_atomically
from clussvc.model.errors import ClusterError

COPY_TIMEOUT_S: Final = 60.0


class DisplacedFiles:
    """Tracks, for each checkpoint, the digest of the local files that may be overwritten without a backup.
    Thread-safe.
    """

    def __init__(self, run_dir: Path) -> None:
        self._file = run_dir / "replaceable.json"
        self._lock = threading.Lock()

    def note(self, checkpoint: str, packed: bytes | None) -> None:
        """Record that these packed files were saved or restored and so need no backup. None clears the record."""
        with self._lock:
            known, digest = read_record(self._file), "" if packed is None else hashlib.sha256(packed).hexdigest()
            if known.get(checkpoint, "") != digest:
                write_atomically(self._file, json.dumps({**known, checkpoint: digest}).encode(), mode=0o600)

    def keep(self, checkpoint: str, path: Path, incoming: bytes) -> Path | None:
        """Back up the path before ``incoming`` replaces it, and return the backup; None if nothing would be lost.

        Raises OSError and ClusterError.
        """
        if not os.path.lexists(path) or (path.is_dir() and not path.is_symlink() and not any(path.iterdir())):
            return None
        state = _state_of(path)
        if state == incoming or hashlib.sha256(state).hexdigest() == read_record(self._file).get(checkpoint):
            return None
        copy = _copy(path)
        # If the restore fails and is repeated, the same files are not copied again.
        self.note(checkpoint, _state_of(path))
        return copy


def _state_of(path: Path) -> bytes:
    """Return the packed files, or a unique value if they cannot be packed."""
    try:
        return archives.pack(path)
    except ClusterError:
        return os.urandom(16)


def _copy(path: Path) -> Path:
    """Make the backup. Hard links suffice, because a restore replaces files and never writes into them."""
    backup_dir = path.with_name(f".{path.name}{archives.KEPT}")
    backup_dir.mkdir(mode=0o700, exist_ok=True)
    found = backup_dir.lstat()
    if backup_dir.is_symlink() or found.st_uid != os.geteuid():
        raise ClusterError("cannot-keep", f"{backup_dir} was not created by the cluster; move it away")
    copy = Path(tempfile.mkdtemp(prefix=time.strftime("%Y%m%d-%H%M%S-"), dir=backup_dir), path.name)
    link = ["--link"] if path.lstat().st_dev == found.st_dev and not os.path.ismount(path) else []
    argv = ["cp", "--archive", *link, "--no-target-directory", "--", str(path), str(copy)]
    try:
        subprocess.run(argv, capture_output=True, text=True, check=True, timeout=COPY_TIMEOUT_S)
    except subprocess.SubprocessError as error:
        reason = getattr(error, "stderr", "") or error
        raise ClusterError("cannot-keep", f"its local files could not be copied to {copy}: {reason}") from error
    return copy
