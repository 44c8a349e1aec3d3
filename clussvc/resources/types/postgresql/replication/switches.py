"""Properties of the replica resource that the primary resource must follow while it runs.

A resource sees the properties of its providers only as of its own start, so these are passed as marker files.
"""

from __future__ import annotations

from enum import Enum

from clussvc.resources.types.postgresql.server.layout import ReplicaLayout


class Switch(Enum):
    """A marker file in the replica's directory."""

    REMOTE_APPLY = "remote-apply"
    LOGICAL_SLOTS = "logical-slots"

    def is_on(self, layout: ReplicaLayout) -> bool:
        """Return whether the file exists."""
        return (layout.directory / self.value).exists()

    def turn(self, layout: ReplicaLayout, *, on: bool) -> None:
        """Create or remove the file."""
        if on:
            layout.write(self.value, "")
        else:
            (layout.directory / self.value).unlink(missing_ok=True)
