"""Keeps a copy of local files that the restore of a checkpoint would destroy, unless the cluster has had them."""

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
from clussvc.linux.files import write_whole
from clussvc.model.errors import ClusterError

COPY_LIMIT_S: Final = 60.0


class DisplacedFiles:
    """Remembers, for each checkpoint, the one local state that may be overwritten. Thread-safe."""

    def __init__(self, run_folder: Path) -> None:
        self._file = run_folder / "replaceable.json"
        self._lock = threading.Lock()

    def note(self, checkpoint: str, packed: bytes | None) -> None:
        """These local files have been saved or restored. None: no local state is known to exist elsewhere."""
        with self._lock:
            known, digest = self._read(), "" if packed is None else hashlib.sha256(packed).hexdigest()
            if known.get(checkpoint, "") != digest:
                write_whole(self._file, json.dumps({**known, checkpoint: digest}).encode(), mode=0o600)

    def keep(self, checkpoint: str, path: Path, incoming: bytes) -> Path | None:
        """Copy the path unless nothing would be lost; returns the copy. Raises OSError and ClusterError."""
        if not os.path.lexists(path) or (path.is_dir() and not path.is_symlink() and not any(path.iterdir())):
            return None
        state = _state_of(path)
        if state == incoming or hashlib.sha256(state).hexdigest() == self._read().get(checkpoint):
            return None
        copy = _copy(path)
        # If the restore fails and is repeated, the same files are not copied again.
        self.note(checkpoint, _state_of(path))
        return copy

    def _read(self) -> dict[str, str]:
        try:
            return dict(json.loads(self._file.read_text()))
        except (OSError, ValueError, TypeError):
            return {}


def _state_of(path: Path) -> bytes:
    """The packed files; for what cannot be packed, a value that equals no other."""
    try:
        return archives.pack(path)
    except ClusterError:
        return os.urandom(16)


def _copy(path: Path) -> Path:
    """Hard links are enough, because a restore replaces files and never writes into them."""
    home = path.with_name(f".{path.name}{archives.KEPT}")
    home.mkdir(mode=0o700, exist_ok=True)
    found = home.lstat()
    if home.is_symlink() or found.st_uid != os.geteuid():
        raise ClusterError("cannot-keep", f"{home} was not created by the cluster; move it away")
    copy = Path(tempfile.mkdtemp(prefix=time.strftime("%Y%m%d-%H%M%S-"), dir=home), path.name)
    link = ["--link"] if path.lstat().st_dev == found.st_dev and not os.path.ismount(path) else []
    words = ["cp", "--archive", *link, "--no-target-directory", "--", str(path), str(copy)]
    try:
        subprocess.run(words, capture_output=True, text=True, check=True, timeout=COPY_LIMIT_S)
    except subprocess.SubprocessError as error:
        why = getattr(error, "stderr", "") or error
        raise ClusterError("cannot-keep", f"its local files could not be copied to {copy}: {why}") from error
    return copy
