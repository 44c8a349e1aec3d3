"""The interface through which a resource handle reaches its monitor."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Protocol

from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import (
    LogLevel,
    PropertyValue,
    ResourceNotice,
    ServingChanged,
)
from clussvc.model.resources.replicas import ReplicaStatus, WalPosition
from clussvc.model.resources.server_tls import ServerIdentity
from clussvc.model.waits import Waits
from clussvc.plugin.types.base import Copies, LocalCopy
from clussvc.plugin.types.certificates import ServerCertificate


class HandleSink(Protocol):
    """The monitor as a handle sees it. Methods may be called from any thread, and do not block unless noted."""

    def logged(self, resource: ResourceId, level: LogLevel, text: str) -> None:
        """Write to the service log."""

    def noticed(self, notice: ResourceNotice | ServingChanged) -> None:
        """Report a warning, an event, a failed reload, or whether the resource serves."""

    def other_group_of(self, resource: ResourceId, pid: int) -> str:
        """See ``Resource.other_group_of``."""

    def lease_runs(self) -> bool:
        """Return whether the node holds its lease."""

    def common_time_ms(self) -> int:
        """See ``Resource.common_time_ms``."""

    def lease_overdue_ms(self) -> int:
        """Return how long ago the lease expired; 0 while it runs."""

    def release_budget_ms(self) -> int:
        """Return the release budget of the current timing profile."""

    def waits(self) -> Waits:
        """Return the timeouts that follow from the current timing profile."""

    def progressed(self, resource: ResourceId, detail: str) -> None:
        """Report progress of a pending resource."""

    def failed(self, resource: ResourceId, run: int, why: str) -> None:
        """Report a failure during the run with this number."""

    def property_changed(self, resource: ResourceId, name: str, value: PropertyValue | None) -> None:
        """Report that a private property was set or removed."""

    def request_sync_set(
        self, resource: ResourceId, term: int, nodes: Iterable[str] | None, timeline: int = 0, read_quorum: int = 0
    ) -> Copies:
        """See ``Resource.tell_copies``. Blocks."""

    def report_replica_status(
        self,
        resource: ResourceId,
        standings: tuple[ReplicaStatus, ...],
        position: WalPosition | None = None,
        term: int = 0,
    ) -> None:
        """See ``Resource.tell_standings``."""

    def local_copy(self, name: str) -> LocalCopy:
        """See ``Resource.local_copy``."""

    def server_certificate(self, identity: ServerIdentity) -> ServerCertificate | None:
        """See ``Resource.server_certificate``. Reads the node's keys."""

    def watch(self, resource: ResourceId, fd: int, handler: Callable[[], None] | None) -> None:
        """Call ``handler`` when ``fd`` is readable. None removes the watch, and blocks until the main loop
        has done so.
        """
