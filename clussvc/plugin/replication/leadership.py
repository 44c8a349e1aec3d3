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

For a :class:`.ReplicaType`, the resource also keeps the synchronous set. It begins a term, promotes the replica while
that acknowledges no commit, records this node as the last primary, and then makes commits wait for the set.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import dataclass
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.data.durability import Durability
from clussvc.model.resources.switchover import POSITION_LENGTH_MAX, PrimaryRecord, PrimaryView
from clussvc.model.resources.traits import Capability
from clussvc.plugin.replication.local_keeper import LocalKeeper
from clussvc.plugin.replication.replay_wait import await_replay
from clussvc.plugin.replication.replica_type import ReplicaType
from clussvc.plugin.replication.switchover import (
    Demotion,
    SwitchoverLink,
    await_comparison,
    begin_term,
    refused_promotion,
    require_current_data,
)
from clussvc.plugin.sdk.progress import reporting_progress
from clussvc.plugin.types.base import STILL_RUNNING, Copies, LocalCopy, Resource, ResourceType, text_property
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.state.replication.durability import CommitRule
from clussvc.state.replication.modes import MODE_PROPERTIES, mode_problems

POLL_INTERVAL_MS: Final = 20
CANDIDATE_POLL_MS: Final = 1_000
"""The pause between queries to a replica that is not a candidate. Each query runs its health check."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Promotion:
    """The circumstances of a promotion."""

    first: bool
    """No synchronous set is recorded. This node has the newest data, or no node has any, or it was forced."""
    forced: bool
    """An administrator has chosen this node, and accepts the loss of commits."""


class Leadership(ResourceType):
    """The primary role of a replica set. A subclass may have its own name and further properties."""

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
            *MODE_PROPERTIES,
        ),
        looks_alive_interval_ms=250,
        leads="Of",
        version=4,
        capabilities=(Capability.QUICK_RELEASE,),
    )
    processes_only = True
    suspension_limits = "It is suspended only together with the replica that it has promoted."

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._replica: LocalCopy | None = None
        self._keeper: LocalKeeper | None = None
        self._term = 0

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Refuse durability modes that contradict each other."""
        return mode_problems(values)

    def prepare_promotion(self, promotion: Promotion) -> None:
        """Prepare this node before the resource waits for its replica, for example by creating the first data."""

    def online(self) -> None:
        """Promote the replica in a new term, by which the other replicas learn that there is a new primary."""
        name = text_property(self.resource, self.info.leads)
        limit_s = int(text_property(self.resource, "CopyTimeout") or 30)
        view = await_comparison(self.resource)
        self.prepare_promotion(Promotion(first=not (view and view.has_sync_set), forced=bool(view and view.forced)))
        replica = self._wait_for(lambda: self.resource.local_copy(name), limit_s, POLL_INTERVAL_MS)
        view = require_current_data(self.resource, limit_s * 1000)
        if not (view and view.forced):
            checked, replica = replica, self._wait_for(lambda: self._candidate(name), limit_s, CANDIDATE_POLL_MS)
            if not checked.runs:
                require_current_data(self.resource, limit_s * 1000)
        server = self._server_of(replica, view)
        await_replay(self.resource, replica.hasten_replay)
        copies = self.resource.tell_copies(None) if server is None else begin_term(self.resource)
        self._term = copies.term
        if server is not None:
            self._lead(replica, server, copies, view)
            return
        if copies.nodes:
            self.resource.tell_copies((), term=copies.term)  # A forced promotion is permitted only once.
        self._promote(replica)

    def _server_of(self, replica: LocalCopy, view: PrimaryView | None) -> ReplicaType | None:
        """Return the replica if it implements the contract. Without that, refuse what only the contract provides."""
        server, name = replica.instance, text_property(self.resource, self.info.leads)
        if isinstance(server, ReplicaType) and server.keeps_sync_set:
            return server
        if Durability.of(self.resource.properties).strict or (view and view.has_sync_set):
            raise ClusterError(
                "cannot-lead",
                f"the replica of {name!r} on {self.resource.node_name} cannot make commits wait. Give it"
                f" observe_replicas and set_commit_rule, or create {self.resource.name!r} again without Strict",
            )
        return None

    def _promote(self, replica: LocalCopy) -> None:
        self.stop_during_start = "finish"
        self._replica = replica
        self.resource.remember(replica.remains)
        with self._waiting_for(replica):
            replica.promote()
        self.resource.remember(replica.remains)

    def _lead(self, replica: LocalCopy, server: ReplicaType, copies: Copies, view: PrimaryView | None) -> None:
        """Promote a replica with a synchronous set, in an order that loses no acknowledged commit."""
        me, limit = self.resource.node_name, server.acknowledgers_max
        if not copies.nodes:
            copies = self.resource.tell_copies({me}, term=copies.term)
        if me not in copies.nodes:
            raise refused_promotion(self.resource, f"the replica on {me} is out of sync and may lack commits")

        def write_record(record: PrimaryRecord) -> None:
            if view is not None:
                SwitchoverLink(self.resource, PrimaryView).write_primary_record(view, record)

        self._replica = replica
        server.set_commit_rule(CommitRule(count=1))
        self._promote(replica)
        # Until now a crash could have cost this replica what it had received, so the others had to stay in the set.
        others = sorted(copies.nodes - copies.down - {me, *self.resource.excluded_nodes})[: limit or None]
        position = replica.replication_position()
        if position is None or len(position) > POSITION_LENGTH_MAX:
            problem = f"replication_position must return text of at most {POSITION_LENGTH_MAX} characters"
            raise ClusterError("cannot-lead", problem)
        acknowledgers = tuple(others or self._needed_spares(view))[:limit] if limit else ()
        record = PrimaryRecord(term=copies.term, position=position, limit=limit, acknowledgers=acknowledgers)
        write_record(record)
        if copies.nodes != {me, *others} or (view and view.forced):
            copies = self.resource.tell_copies({me, *others}, term=copies.term)
        self._keeper = keeper = LocalKeeper(self.resource, copies, self._on_deposed, server, record, write_record)
        keeper.apply_first_rule()
        keeper.start()

    def _needed_spares(self, view: PrimaryView | None) -> list[str]:
        """In strict mode, return the spares that may connect as acknowledgers at once, which saves a reconnection."""
        if view is None or not Durability.of(self.resource.properties).strict:
            return []
        return [name for name in view.spares if name not in self.resource.excluded_nodes]

    def _on_deposed(self, reason: str) -> None:
        """Terminate the replica, because the replicated log allows another one to be promoted."""
        try:
            if (replica := self._replica) is not None:
                replica.terminate()
        finally:
            self.resource.failed(f"this node is no longer the primary: {reason}")

    def _waiting_for(self, replica: LocalCopy) -> AbstractContextManager[None]:
        """Suspend the pending timeout for a replica whose actions have timeouts of their own."""
        has_timeouts = replica.runs and getattr(replica.instance, "limits_promotions", False)
        return reporting_progress(self.resource) if has_timeouts else nullcontext()

    def _candidate(self, name: str) -> LocalCopy:
        """Return the local replica if it may be promoted. Raises ClusterError: ``no-copy``, ``not-a-candidate``."""
        replica = self.resource.local_copy(name)
        unproven = "it was restarted, and may lack commits that it had acknowledged" if replica.is_unproven else ""
        if obstacle := unproven or replica.promotion_obstacle():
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
        demotion, keeper = Demotion(self.resource), self._keeper
        if (replica := self._replica) is not None:
            with self._waiting_for(replica):
                if self._position(replica) is not None:
                    demotion.begin()
                replica.demote()  # The keeper still runs, because the last commits may wait for a lost replica.
                if keeper is not None:
                    keeper.release_server()
                demotion.record(self._position(replica) or "")
        self._replica = self._keeper = None
        self.resource.forget()
        view = demotion.await_replicas()
        if keeper is not None and view is not None and view.successor:
            with suppress(ClusterError):  # The group then moves to a node that is in sync.
                self.resource.tell_copies({*keeper.in_sync, view.successor}, term=self._term)

    def _position(self, replica: LocalCopy) -> str | None:
        """Return the replica's position: None if it offers none, and an empty string if the query fails."""
        try:
            return replica.replication_position()
        except (ClusterError, OSError) as error:
            self.resource.log_warning(f"the position of the primary is unknown: {error_text(error)}")
            return ""

    def terminate(self) -> None:
        """Terminate the replica."""
        keeper, self._keeper = self._keeper, None
        if keeper is not None:
            keeper.stop()
        if (replica := self._replica) is not None:
            try:
                replica.terminate()
            except Exception as error:
                raise ClusterError(STILL_RUNNING, f"the primary cannot be terminated: {error}") from error
        self._replica = None
        self.resource.forget()

    def suspend(self) -> None:
        """Make the keeper distrust the answer to a request that is in progress."""
        if self._keeper is not None:
            self._keeper.note_suspension()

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
    def inner_record(cls, record: Mapping[str, Any]) -> tuple[str, Mapping[str, Any]] | None:
        """Have the replica's changes undone after the monitor has died. No other replica may be promoted before."""
        return (record["type"], record["made"]) if "made" in record else None
