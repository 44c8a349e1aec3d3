"""Updates for a resource's dependencies, possible owners and group."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.tags import tagged


@tagged("AddDependency")
@dataclass(frozen=True, slots=True, kw_only=True)
class AddDependency:
    """Make ``resource`` depend on ``provider``. Both must be in the same group, and cycles are refused."""

    resource: ResourceId
    provider: ResourceId


@tagged("RemoveDependency")
@dataclass(frozen=True, slots=True, kw_only=True)
class RemoveDependency:
    """Remove the dependency of ``resource`` on ``provider``."""

    resource: ResourceId
    provider: ResourceId


@tagged("SetAlternatives")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetAlternatives:
    """Set the provider sets of which one must be online. Without any, all providers are required."""

    resource: ResourceId
    sets: tuple[tuple[ResourceId, ...], ...]


@tagged("AddPossibleOwner")
@dataclass(frozen=True, slots=True, kw_only=True)
class AddPossibleOwner:
    """Allow the resource to run on one more node."""

    resource: ResourceId
    node: NodeId


@tagged("RemovePossibleOwner")
@dataclass(frozen=True, slots=True, kw_only=True)
class RemovePossibleOwner:
    """Forbid the resource to run on a node."""

    resource: ResourceId
    node: NodeId


@tagged("SetAllOwners")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetAllOwners:
    """Allow the resource to run on every node. With ``listed``, that excludes nodes that are added later."""

    resource: ResourceId
    listed: bool = False


@tagged("MoveResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class MoveResource:
    """Move a resource, and everything connected to it by dependencies, into another group with the same owner."""

    resource: ResourceId
    group: GroupId
