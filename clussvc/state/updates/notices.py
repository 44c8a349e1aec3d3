"""Updates for notices from running resources: warnings, events, failed reloads, and stable runs with new values."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.facts.fact import Text
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.tags import tagged


@tagged("SetResourceWarning")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetResourceWarning:
    """The owner raises a warning for a resource. An empty text clears it; if the key is empty too, all are cleared."""

    resource: ResourceId
    node: NodeId
    key: str
    text: Text


@tagged("ReportResourceEvent")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportResourceEvent:
    """Text from a running resource, for the event history only."""

    resource: ResourceId
    node: NodeId
    text: Text
    error: bool = False


@tagged("ReportStops")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportStops:
    """Resources that were ``killed`` during a planned stop, with reasons, and deleted ones that are ``gone``."""

    node: NodeId
    killed: Mapping[ResourceId, str] = field(default_factory=dict)
    gone: tuple[ResourceId, ...] = ()


@tagged("ReportReloadFailure")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportReloadFailure:
    """A running resource has rejected these values and keeps the last good ones. A value of None means not set."""

    resource: ResourceId
    node: NodeId
    reason: Text
    rejected: Mapping[str, PropertyValue | None]
    last_good: Mapping[str, PropertyValue | None]


@tagged("ResourcesProven")
@dataclass(frozen=True, slots=True, kw_only=True)
class ResourcesStable:
    """These resources have run with the values of the given change numbers; see ``Resource.unproven``."""

    changes: Mapping[ResourceId, int]


@tagged("ReportAutonomousRun")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportAutonomousRun:
    """A node reports that an instance was online there before it got it back; with ``throughout``, all the time."""

    group: GroupId
    node: NodeId
    throughout: bool
    online_ms: int = 0
