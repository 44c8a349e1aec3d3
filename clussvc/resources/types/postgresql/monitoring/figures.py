"""Reports the measurements of the local server."""

from __future__ import annotations

from clussvc.resources.types.postgresql.server.worker import Worker


class FigureWorker(Worker):
    """Reports the measurements of the local server."""
