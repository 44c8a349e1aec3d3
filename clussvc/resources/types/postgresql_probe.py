"""Finds a PostgreSQL server that runs on a data directory without the cluster."""

from __future__ import annotations

from pathlib import Path

from clussvc.model.probes import Activity
from clussvc.resources.types.foreign_processes import is_foreign
from clussvc.resources.types.postgresql_data import processes_in


def find_server(directory: Path) -> str | Activity:
    """The result of the probe. The cluster never stops or adopts such a server."""
    pids = processes_in(directory) if directory.is_dir() else []
    # Backends overwrite their environment with their title, so only the postmaster is sure to show the cluster's mark.
    if pids and all(is_foreign(pid) or not Path(f"/proc/{pid}").exists() for pid in pids):
        return Activity(text=f"a PostgreSQL server runs on {directory} (process {pids[0]})")
    return ""
