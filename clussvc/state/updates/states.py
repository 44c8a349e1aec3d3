"""Updates for the owners' reports of resource states and failures."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.facts.fact import Text
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.resources.starts import StartRecord
from clussvc.model.states import ResourceState
from clussvc.model.tags import tagged


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceStatus:
    """The state of one resource in a ReportStates."""

    resource: ResourceId
    state: ResourceState
    detail: Text = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceFailure:
    """The failures of one resource that have not been reported yet. A restart may have fixed them already."""

    resource: ResourceId
    detail: Text
    """The description of the latest failure."""
    because: Text = ""
    """The decision of the restart policy."""
    count: int = 1
    ago_ms: int = 0
    """How long before the proposal the first of them happened, which is when the outage began."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupRun:
    """A period in which all wanted resources of a group were online. Ages count back from the proposal."""

    group: GroupId
    began_ago_ms: int | None
    """None if the log has its start."""
    ended_ago_ms: int | None = None
    """None while it lasts."""
    resource: ResourceId | None = None
    """The resource that stopped or failed first; None if the group was no longer wanted."""
    has_failed: bool = False


@tagged("ReportStates")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportStates:
    """The owner reports resource states in a batch. States of groups that it no longer owns are ignored.

    ``failures`` only produce events, and do so even if the group has since left the node.
    """

    node: NodeId
    incarnation: int
    lines: tuple[ResourceStatus, ...]
    failures: tuple[ResourceFailure, ...] = ()
    starts: Mapping[ResourceId, StartRecord] = field(default_factory=dict)
    ages_ms: Mapping[ResourceId, int] = field(default_factory=dict)
    """How long before the proposal the resources of ``lines`` came online or ceased to be. It only dates outages."""
    runs: tuple[GroupRun, ...] = ()
    """The runs that the reported states do not show, oldest first for each group. They only date outages too."""
