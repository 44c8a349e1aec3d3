"""Probe for a PostgreSQL server that runs on a data directory outside the cluster."""

from __future__ import annotations

from pathlib import Path

from clussvc.model.resources.probes import Activity
from clussvc.plugin.sdk.foreign_processes import is_foreign
from clussvc.resources.types.postgresql.server.data_directory import processes_in
from clussvc.system.guarded import GuardedPath


def find_server(directory: GuardedPath) -> str | Activity:
    """Return the result of the probe. The cluster never stops or adopts such a server."""
    pids = processes_in(directory)
    # Backends overwrite their environment with their process title, so only the postmaster reliably has the variable
    # that marks a resource's processes.
    if pids and all(is_foreign(pid) or not Path(f"/proc/{pid}").exists() for pid in pids):
        return Activity(text=f"a PostgreSQL server runs on {directory} (process {pids[0]})")
    return ""
