"""Updates for group ownership: moves, releases, assignments and failovers (rule R1)."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.facts.fact import Text
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.states import MoveCause
from clussvc.model.tags import tagged
from clussvc.state.updates.states import GroupRun


@tagged("MoveGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class MoveGroup:
    """Move a group to another owner. If ``to`` is None, the coordinator picks the best node when the group is released.

    The coordinator sets ``epoch`` as a precondition. Administrators pass None, which matches any epoch.
    """

    group: GroupId
    to: NodeId | None
    cause: MoveCause
    because: Text
    epoch: int | None = None
    at_ms: int = 0
    """The wall-clock time at which a failover is counted if the cause is RESOURCE_FAILURE or NETWORK_FAILURE."""
    uncounted: bool = False
    """The failure is the node's and not the group's, so the move does not count against FailoverThreshold."""


@tagged("AssignGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class AssignGroup:
    """Make ``to`` the owner under ``epoch`` + 1. Accepted only if the group is released (rule R1)."""

    group: GroupId
    epoch: int
    to: NodeId
    because: Text
    at_ms: int = 0
    counts_as_failover: bool = False


@tagged("AllowStart")
@dataclass(frozen=True, slots=True, kw_only=True)
class AllowStart:
    """Let the owner under ``epoch`` start a group that waits for its providers or for room on its node."""

    group: GroupId
    epoch: int


@tagged("GroupReleased")
@dataclass(frozen=True, slots=True, kw_only=True)
class GroupReleased:
    """The owner reports that nothing of the group runs or will be started under ``epoch``."""

    group: GroupId
    epoch: int
    node: NodeId
    because: Text
    runs: tuple[GroupRun, ...] = ()
    """The runs whose start or end the log may lack, because a release can overtake reports. They only date outages."""
    stopped_ago_ms: int = 0
    """How long before the proposal the last resource had stopped. It only dates outages."""


@tagged("RequestFailover")
@dataclass(frozen=True, slots=True, kw_only=True)
class RequestFailover:
    """The owner reports that a resource's restart policy is exhausted. The coordinator decides what follows."""

    group: GroupId
    epoch: int
    resource: ResourceId
    because: Text
    at_ms: int


@tagged("DenyFailover")
@dataclass(frozen=True, slots=True, kw_only=True)
class DenyFailover:
    """Keep the group on its owner for now.

    ``halt`` also keeps it offline. Coordinators of earlier releases set this for a group that failed over too often.
    """

    group: GroupId
    epoch: int
    because: Text
    halt: bool


@tagged("CancelMove")
@dataclass(frozen=True, slots=True, kw_only=True)
class CancelMove:
    """Withdraw the pending move of a group that its owner has not released."""

    group: GroupId
    epoch: int
    to: NodeId | None
    """The target of that move."""
    because: Text
