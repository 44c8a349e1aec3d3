"""PostgreSQL Reader resource type: keeps an address for read-only clients on a node with a healthy read replica."""

from __future__ import annotations

from typing import ClassVar

from clussvc.model.errors import ClusterError
from clussvc.model.resources.figures import Figures
from clussvc.model.resources.traits import Capability
from clussvc.plugin.metrics import read_figures
from clussvc.plugin.readers import REPLAY_LIMITS, ReaderType
from clussvc.plugin.types.base import Resource, values_of
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.postgresql.monitoring.figures import figure_file
from clussvc.resources.types.postgresql.monitoring.lag import SERVER_STATE, LagMeter, ServerState
from clussvc.resources.types.postgresql.server.connection import REFUSALS, driver_problems
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.system.syscalls import monotonic_ms


class PostgreSQLReader(ReaderType):
    """A health check of the local replica for read-only clients."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="PostgreSQL Reader",
        description="Keeps an address for readers on a node whose PostgreSQL Replica is streaming or is the primary.",
        private=(
            PropertyInfo(
                name="Folder",
                kind="S",
                required=True,
                doc="The Folder of the replica, which needs Readable=1.",
                reloadable=False,
            ),
            PropertyInfo(
                name="Port",
                kind="D",
                default=5432,
                minimum=1,
                maximum=65_535,
                doc="The Port of the replica.",
                reloadable=False,
            ),
            PropertyInfo(name="User", kind="S", default="postgres", doc="The User of the replica.", reloadable=False),
            PropertyInfo(
                name="MaxReceiveLag",
                kind="D",
                doc="The limit of the receive lag in milliseconds; 0 for none.",
                unit="ms",
            ),
            PropertyInfo(
                name="MaxReceiveLagMB", kind="D", doc="The limit of the receive lag in MB; 0 for none.", unit="MiB"
            ),
            *REPLAY_LIMITS,
        ),
        looks_alive_interval_ms=1_000,
        version=3,
        reloadable=True,
        capabilities=(Capability.READS_REPLICA,),
    )
    processes_only: ClassVar[bool] = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._meter = LagMeter()

    def open(self) -> None:
        """Load the client library before a failover needs it."""
        driver_problems()

    def online(self) -> None:
        """Fail at once on a replica that is delayed or is known to lag, so that the next node is tried."""
        self._meter = LagMeter()
        self.check_lag(self._published())

    def looks_alive(self) -> bool:
        """Check that the local server answers, and is the primary or streams within the limits."""
        # The replica has measured for longer than this resource, and needs no free connection.
        self.check_lag(published := self._published())
        try:
            session = self._layout.connect()
        except ClusterError as error:
            if error.code not in REFUSALS:
                raise
            self.check_streaming(published.get("streaming") != 0)
            return True  # The next node would be just as full or locked. The replica reports it.
        with session:
            state = ServerState.of(session.query(SERVER_STATE)[0])
        self.check_lag(self._meter.measure(state, monotonic_ms()))
        self.check_streaming(state.streaming or not state.in_recovery)
        if state.in_recovery and state.silent:
            raise ClusterError("not-alive", "the WAL receiver on this node has stalled, so readers would see old data")
        return True

    @property
    def _layout(self) -> ReplicaLayout:
        return ReplicaLayout.of(values_of(self.resource))

    def _published(self) -> Figures:
        found = read_figures(figure_file(self.resource.run_folder.parent, self._layout.port))
        return found.figures if found else {}
