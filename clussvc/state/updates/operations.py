"""Updates for operations (:mod:`clussvc.model.operations`)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.operations import Operation, Progress
from clussvc.model.resources.deployments import Revision, RolloutMark
from clussvc.model.tags import tagged


@tagged("StartOperation")
@dataclass(frozen=True, slots=True, kw_only=True)
class StartOperation:
    """Give a planned operation its number and its locks."""

    operation: Operation


@tagged("SaveOperation")
@dataclass(frozen=True, slots=True, kw_only=True)
class SaveOperation:
    """Save the progress, if the record still has this version. In an atomic batch, that fences the other updates."""

    number: int
    version: int
    progress: Progress


@tagged("CancelOperation")
@dataclass(frozen=True, slots=True, kw_only=True)
class CancelOperation:
    """Make a running operation roll back or stop waiting for a node, or dismiss what a finished one has left behind."""

    number: int
    who: str


@tagged("PinValues")
@dataclass(frozen=True, slots=True, kw_only=True)
class PinValues:
    """Let resources run with these private values instead of the configured ones. None means not set.

    A digest stands for a file of one of the group's revisions.
    """

    resources: tuple[ResourceId, ...]
    values: Mapping[str, PropertyValue | None] = field(default_factory=dict, repr=False)


@tagged("MarkRollout")
@dataclass(frozen=True, slots=True, kw_only=True)
class MarkRollout:
    """Set or clear the mark of a group or an instance that an operation restarts."""

    group: GroupId
    mark: RolloutMark | None


@tagged("RecordRevision")
@dataclass(frozen=True, slots=True, kw_only=True)
class RecordRevision:
    """Add a revision to the history of a group, or replace the latest. Its files are taken from the resources."""

    group: GroupId
    revision: Revision
