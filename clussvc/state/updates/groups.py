"""Updates for groups: create, delete, properties, online and offline."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.ids import GroupId, NodeId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.tags import tagged


@tagged("CreateGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class CreateGroup:
    """Create an empty group. The coordinator assigns an owner, preferring ``on`` if that node is eligible."""

    group: GroupId
    name: str
    on: NodeId | None = None


@tagged("DeleteGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class DeleteGroup:
    """Delete a group. Refused while it has resources."""

    group: GroupId


@tagged("SetGroupProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetGroupProperties:
    """Set common properties (named as in :mod:`clussvc.model.properties`) and private ones. None removes or resets.

    ``expected_common`` and ``expected_private`` make it a compare-and-set: the update is refused unless each listed
    property has that value when the update is applied. None expects the default, or that the property is not set.
    """

    group: GroupId
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    expected_common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    expected_private: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    instances: bool = False
    """Allows setting GroupType and MaxInstances. Entries from earlier releases lack this flag, and those releases
    refused both.
    """


@tagged("SetPreferredOwners")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetPreferredOwners:
    """Replace the ordered list of preferred owners. An empty list clears it."""

    group: GroupId
    nodes: tuple[NodeId, ...]


@tagged("OnlineGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class OnlineGroup:
    """Bring all resources of the group online, on ``to`` if given."""

    group: GroupId
    to: NodeId | None = None


@tagged("OfflineGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class OfflineGroup:
    """Take all resources of the group offline."""

    group: GroupId


@tagged("ClearFailures")
@dataclass(frozen=True, slots=True, kw_only=True)
class ClearFailures:
    """Reset the fail counts of the group and its resources, and retry resources that have given up."""

    group: GroupId
    overlaps: bool = False
    """Also forget its possible overlaps, which an administrator has checked."""
