"""Replication slots that follow the primary."""

from __future__ import annotations

from clussvc.resources.types.postgresql.server.worker import Worker


class SlotWorker(Worker):
    """Replication slots that follow the primary."""
