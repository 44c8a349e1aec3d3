"""The server settings of the durability modes."""

from __future__ import annotations

from clussvc.resources.types.postgresql.server.worker import Worker


class DurabilityWorker(Worker):
    """The server settings of the durability modes."""

    def settings(self) -> dict[str, str]:
        """Make commits wait for the synchronous replicas."""
        return {"synchronous_commit": "on"}
