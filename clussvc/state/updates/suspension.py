"""Updates for the history of suspensions and overlaps, and for the start time that ``FailoverDelay=auto`` uses."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.facts.fact import Text
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.tags import tagged


@dataclass(frozen=True, slots=True, kw_only=True)
class EndedSuspension:
    """One suspension of a group, which has ended in a resume or in termination."""

    group: GroupId
    cause: Text
    """Why the node had to release the group."""
    duration_ms: int
    """How long the group was suspended; 0 if it was terminated instead."""
    terminated_because: Text = ""
    """Empty if the group was resumed."""
    stall_ms: int = 0
    """How long the node had been stalled when the suspension began, for example by a pause of its machine."""


@tagged("ReportSuspensions")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportSuspensions:
    """A node reports suspensions that have ended. This only adds events."""

    node: NodeId
    suspensions: tuple[EndedSuspension, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Overlap:
    """A time in which a group may have run on the reporting node and on another one."""

    group: GroupId
    cause: Text
    duration_ms: int
    at_most: bool = True
    """False if the start is unknown, so that the duration counts from when the node noticed."""


@tagged("ReportOverlaps")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportOverlaps:
    """A node reports groups that it has released too late."""

    node: NodeId
    overlaps: tuple[Overlap, ...]


@tagged("ReportStartTime")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportStartTime:
    """The owner reports how long the group took from the start of its first resource until all were online."""

    group: GroupId
    start_ms: int
