"""The file by which ``cluster replica rebuild`` permits one start without data on another volume than before."""

from __future__ import annotations

from pathlib import Path

from clussvc.system.guarded import GuardedPath


def rebuild_mark(directory: Path | str) -> GuardedPath:
    """Return the file, which is beside the data directory, and so on the volume that it permits."""
    data = GuardedPath(directory)
    return data.with_name(f".rebuild-{data.name}")
