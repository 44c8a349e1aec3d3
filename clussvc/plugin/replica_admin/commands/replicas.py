"""A replicated service for the commands that make a single change."""

from __future__ import annotations

from typing import Final

from clussvc.plugin.commands.session import Session
from clussvc.plugin.replica_admin.operations.replica_set import ReplicaSet, Values

POLL_INTERVAL_S: Final = 0.1


class Replicas(ReplicaSet):
    """The service of one group."""

    def __init__(self, session: Session, group: str) -> None:
        self.session = session
        super().__init__(session.cluster, group)

    def set(self, values: Values, resource: str = "") -> None:
        """Set private properties of a resource, by default of the replica. None removes one."""
        self.session.change(self.change_of(values, resource))
