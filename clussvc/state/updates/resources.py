"""Updates for resources: create, delete, properties, online, offline and fail."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.facts.fact import Text
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.tags import tagged


@tagged("CreateResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class CreateResource:
    """Create an offline resource."""

    resource: ResourceId
    name: str
    type: str
    group: GroupId
    separate_monitor: bool = False
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("DeleteResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class DeleteResource:
    """Delete a resource. Refused while others depend on it. The owner terminates it if it is running."""

    resource: ResourceId


@tagged("SetResourceProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetResourceProperties:
    """Set common and private properties; None removes or resets. Private ones take effect at the next online."""

    resource: ResourceId
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    because: Text = ""
    """Who set the properties and why; empty if an administrator did."""
    expected_private: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    """Compare-and-set: the update is refused unless each listed property has that value when it is applied. None means
    not set.
    """


@tagged("OnlineResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class OnlineResource:
    """Bring the resource and its dependencies online."""

    resource: ResourceId
    resumes: bool = False
    """An operation has stopped it for a moment, so it also starts on a node that was paused meanwhile."""


@tagged("OfflineResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class OfflineResource:
    """Take the resource and its dependents offline."""

    resource: ResourceId


@tagged("RestartResources")
@dataclass(frozen=True, slots=True, kw_only=True)
class RestartResources:
    """Stop resources cleanly and start them again on the same node. No failure is counted."""

    group: GroupId
    resource: ResourceId | None = None
    """The resource to restart with its dependents; None for all resources of the group that are set to be online."""


@tagged("FailResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class FailResource:
    """Treat an online resource as failed, to test its restart policy."""

    resource: ResourceId
