"""PostgreSQL Reader resource type: keeps an address for read-only clients on a node with a healthy read replica.

The resource belongs in an ordinary group with the readers' address. The group then leaves a node whose replica has
stopped, or is becoming stale because it receives or replays no WAL. The resource starts nothing.
"""

from __future__ import annotations

from typing import ClassVar, Final

from clussvc.linux.syscalls import monotonic_ms
from clussvc.model.errors import ClusterError
from clussvc.resources.replicas.replica_lag import REPLAY_TIMEOUT_MS, ReplayWatch
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.base import Resource, ResourceType
from clussvc.resources.types.postgresql.server.connection import SERVER_FULL, driver_problems
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.waiting import wait_for

GRACE_MS: Final = 5_000
"""How long a replica may be without a primary. It covers a failover of the primary, during which readers are still
served.
"""
READER_STATE: Final = """
select pg_is_in_recovery(), receiver.status = 'streaming',
       clock_timestamp() - receiver.last_msg_receipt_time > current_setting('wal_receiver_timeout')::interval,
       pg_last_wal_receive_lsn() - '0/0'::pg_lsn, pg_last_wal_replay_lsn() - '0/0'::pg_lsn
from (values (1)) as one left join pg_stat_wal_receiver as receiver on true
"""
"""A WAL receiver that hangs keeps the status "streaming". One that works asks an idle primary for a message after half
of wal_receiver_timeout, so a longer silence is never mere idleness.
"""


class PostgreSQLReader(ResourceType):
    """A health check of the local replica for read-only clients."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="PostgreSQL Reader",
        description="Keeps an address for readers on a node whose PostgreSQL Replica is streaming or is the primary.",
        private=(
            PropertyInfo(
                name="Folder", kind="S", required=True, doc="The Folder of the replica, which needs Readable=1."
            ),
            PropertyInfo(
                name="Port", kind="D", default=5432, minimum=1, maximum=65_535, doc="The Port of the replica."
            ),
            PropertyInfo(name="User", kind="S", default="postgres", doc="The User of the replica."),
        ),
        looks_alive_interval_ms=1_000,
        version=2,
    )
    processes_only: ClassVar[bool] = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._replay = ReplayWatch()

    def open(self) -> None:
        """Load the client library before a failover needs it."""
        driver_problems()

    def online(self) -> None:
        """Do nothing. ``is_alive`` is called next."""

    def offline(self) -> None:
        """Do nothing. The replica keeps running."""

    def looks_alive(self) -> bool:
        """Check that the local server answers, and is the primary or receives and replays its WAL."""
        try:
            session = ReplicaLayout.of(
                {name: self.resource.properties[name] for name in self.resource.properties}
            ).connect()
        except ClusterError as error:
            if error.code != SERVER_FULL:
                raise
            return True  # The readers who use up its connections would do the same on the next node.
        with session:
            ((standby, streaming, silent, received, replayed),) = session.query(READER_STATE)
        if standby != "t":
            return True
        if streaming != "t":
            raise ClusterError("not-alive", "the replica on this node is not replicating from a primary")
        if silent == "t":
            raise ClusterError("not-alive", "the WAL receiver on this node has stalled, so readers would see old data")
        if self._replay.is_late(int(received or 0), int(replayed or 0), monotonic_ms()):
            problem = f"the replica on this node has WAL that it has not replayed for {REPLAY_TIMEOUT_MS // 1000} s"
            raise ClusterError("not-alive", f"{problem}, so readers would see old data")
        return True

    def is_alive(self) -> bool:
        """Retry ``looks_alive`` for a grace period."""
        return wait_for(
            self.resource, self.looks_alive, "the server on this node was not ready for readers", limit_ms=GRACE_MS
        )
