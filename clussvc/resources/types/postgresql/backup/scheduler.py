"""Scheduled backups."""

from __future__ import annotations

from clussvc.resources.types.postgresql.server.worker import Worker


class BackupWorker(Worker):
    """Scheduled backups."""
