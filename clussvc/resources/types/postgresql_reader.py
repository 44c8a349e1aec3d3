"""PostgreSQL Reader: online where the copy on its node serves clients that only read.

It belongs into an ordinary group with their address, which then leaves a node whose copy has stopped, or has lost its
leader and grows stale. It starts nothing.
"""

from __future__ import annotations

from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.base import ResourceType
from clussvc.resources.types.postgresql_home import Home
from clussvc.resources.types.postgresql_talk import SERVER_FULL
from clussvc.resources.types.postgresql_waiting import wait_for

PATIENCE_MS: Final = 5_000
"""Longer than a change of the leader, during which readers are served all the same."""
CURRENT: Final = (
    "select not pg_is_in_recovery() or exists (select from pg_stat_wal_receiver where status = 'streaming')"
)


class PostgreSQLReader(ResourceType):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="PostgreSQL Reader",
        description="Keeps an address for readers on a node whose PostgreSQL Copy follows the leader, or leads.",
        private=(
            PropertyInfo(name="Folder", kind="S", required=True, doc="That of the copy, which needs Readable=1."),
            PropertyInfo(name="Port", kind="D", default=5432, minimum=1, maximum=65_535, doc="That of the copy."),
            PropertyInfo(name="User", kind="S", default="postgres", doc="That of the copy."),
        ),
        looks_alive_interval_ms=1_000,
    )

    def online(self) -> None:
        """Nothing is to be done; ``is_alive`` follows."""

    def offline(self) -> None:
        """The copy runs on."""

    def looks_alive(self) -> bool:
        """Whether the copy answers, and gets what is written."""
        try:
            talk = Home.of({name: self.resource.properties[name] for name in self.resource.properties}).talk()
        except ClusterError as error:
            if error.code != SERVER_FULL:
                raise
            return True  # The readers who use up its connections would do the same on the next node.
        with talk:
            if talk.ask(CURRENT) != [("t",)]:
                raise ClusterError("not-alive", "the copy on this node follows no leader")
        return True

    def is_alive(self) -> bool:
        """The same, with patience."""
        return wait_for(
            self.resource, self.looks_alive, "the server on this node was not ready for readers", limit_ms=PATIENCE_MS
        )
