"""Leadership resource type: promotes the replica on this node.

It corresponds to the promoted role of Pacemaker's promotable clone (formerly multi-state or master/slave resource).

The replicas are the instances of a resource in a parallel group whose type, script or agent has ``promote`` and
``demote``. A Leadership belongs in an ordinary group, as a dependency of the address and anything else that needs the
primary. That group has one owner at a time, so there is at most one primary.

A replica stops being the primary when its ``demote`` has succeeded or when it is gone. If there is no time to demote
it, or the demotion fails, it is terminated. It then counts as failed and is restarted like any replica.

A replica is a *candidate* unless its ``promotion_obstacle`` reports a reason such as stale data. Other replicas are
promoted only after ``/forceleader``. The planner avoids them, but the promotion scores in the Raft log are a few
seconds old, so the replica is queried again immediately before its promotion. The rules of
:mod:`clussvc.groups.switchover` apply as well.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.ocf_agents import OCF_TYPE
from clussvc.model.resources.traits import Capability
from clussvc.resources.sdk.switchover import Demotion, refused_promotion, require_current_data
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.base import STILL_RUNNING, LocalCopy, Resource, ResourceType, text_property
from clussvc.resources.types.catalogue import TypeCatalogue
from clussvc.resources.types.ocf.actions import reporting_progress

POLL_INTERVAL_MS: Final = 20
CANDIDATE_POLL_MS: Final = 1_000
"""The pause between queries to a replica that is not a candidate. Each query runs its health check."""


class Leadership(ResourceType):
    """The primary role of a replica set."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Leadership",
        description="Promotes the replica on its node: a script, an OCF agent or a type that runs in a parallel group.",
        private=(
            PropertyInfo(name="Of", kind="S", required=True, doc="The name of the resource whose replica is promoted."),
            PropertyInfo(
                name="CopyTimeout",
                kind="D",
                default=30,
                minimum=1,
                doc="Seconds to wait for the replica on this node to come online.",
                unit="s",
            ),
        ),
        looks_alive_interval_ms=250,
        leads="Of",
        version=2,
        capabilities=(Capability.QUICK_RELEASE,),
    )
    processes_only = True
    suspension_limits = "It is suspended only together with the replica that it has promoted."

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._replica: LocalCopy | None = None

    def online(self) -> None:
        """Promote the replica in a new term, by which the other replicas learn that there is a new primary."""
        name, limit_s = text_property(self.resource, "Of"), int(text_property(self.resource, "CopyTimeout") or 30)
        replica = self._wait_for(lambda: self.resource.local_copy(name), limit_s, POLL_INTERVAL_MS)
        require_current_data(self.resource, limit_s * 1000)
        copies = self.resource.tell_copies(None)
        if self.resource.node_name in copies.nodes:
            # An administrator chose this node with /forceleader. That permits only one promotion, so clear it first.
            self.resource.tell_copies((), term=copies.term)
        else:
            checked, replica = replica, self._wait_for(lambda: self._candidate(name), limit_s, CANDIDATE_POLL_MS)
            if not checked.runs:
                require_current_data(self.resource, limit_s * 1000)
        self.stop_during_start = "finish"
        self._replica = replica
        self.resource.remember(replica.remains)
        with self._waiting_for(replica):
            replica.promote()
        self.resource.remember(replica.remains)

    def _waiting_for(self, replica: LocalCopy) -> AbstractContextManager[None]:
        """Suspend the pending timeout for an OCF agent, whose actions have timeouts of their own."""
        return reporting_progress(self.resource) if replica.remains.get("type") == OCF_TYPE else nullcontext()

    def _candidate(self, name: str) -> LocalCopy:
        """Return the local replica if it may be promoted. Raises ClusterError: ``no-copy``, ``not-a-candidate``."""
        replica = self.resource.local_copy(name)
        if obstacle := replica.promotion_obstacle():
            node = self.resource.node_name
            reason = f"the replica of {name!r} on {node} is not a candidate for promotion: {obstacle}"
            raise refused_promotion(self.resource, reason)
        return replica

    def _wait_for(self, find: Callable[[], LocalCopy], limit_s: int, every_ms: int) -> LocalCopy:
        """Retry ``find`` until it succeeds. On timeout, raise its own error instead of a timeout error."""
        try:
            return self.resource.wait_until(find, limit_ms=limit_s * 1000, every_ms=every_ms)
        except ClusterError as error:
            if error.code != "not-in-time":
                raise
        return find()

    def offline(self) -> None:
        """Demote the replica, and let the others compare their data with its final position."""
        demotion = Demotion(self.resource)
        if (replica := self._replica) is not None:
            with self._waiting_for(replica):
                if self._position(replica) is not None:
                    demotion.begin()
                replica.demote()
                demotion.record(self._position(replica) or "")
        self._replica = None
        self.resource.forget()
        demotion.await_replicas()

    def _position(self, replica: LocalCopy) -> str | None:
        """Return the replica's position: None if it offers none, and an empty string if the query fails."""
        try:
            return replica.replication_position()
        except (ClusterError, OSError) as error:
            self.resource.log_warning(f"the position of the primary is unknown: {error}")
            return ""

    def terminate(self) -> None:
        """Terminate the replica."""
        if (replica := self._replica) is not None:
            try:
                replica.terminate()
            except Exception as error:
                raise ClusterError(STILL_RUNNING, f"the primary cannot be terminated: {error}") from error
        self._replica = None
        self.resource.forget()

    def resume(self) -> None:
        """Check that the promoted replica has survived the suspension."""
        self.is_alive()

    def looks_alive(self) -> bool:
        """Check that the promoted replica is online. Its own health checks cover the rest."""
        return self._replica is not None and self._replica.runs

    def is_alive(self) -> bool:
        """Check as ``looks_alive`` does, and raise an error with the reason."""
        if not self.looks_alive():
            raise ClusterError("no-copy", "the promoted replica has failed or was stopped")
        return True

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Undo the replica's changes after the monitor has died. No other replica may be promoted before that."""
        if record:
            TypeCatalogue().clean(record["type"], record["made"])
