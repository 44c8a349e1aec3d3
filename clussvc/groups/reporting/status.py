"""Status summaries of groups and resources for administrators, combined across the instances of parallel groups.

The state of a parallel group is derived from the resources of all instances that have an owner, by the same rule as for
a single group. An instance that no node can take is ignored here and is reported separately.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from clussvc.groups.planning.failover_delay import describe_wait
from clussvc.groups.reporting.turns import awaited_turn
from clussvc.groups.reporting.waits import is_blocked, wait_of
from clussvc.model.config import Config
from clussvc.model.facts.groups.reasons import explained
from clussvc.model.facts.groups.waits import AwaitsDependentStops, AwaitsOwner, AwaitsResourceStops, RunsInInstances
from clussvc.model.ids import GroupId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.states import GroupState, ResourceState
from clussvc.model.view import LiveView
from clussvc.state.checks.eligibility import check_can_own
from clussvc.state.constraints.availability import stopping_dependents
from clussvc.state.instances import resource_instances
from clussvc.state.resources.alternatives import without_spares
from clussvc.state.resources.group_state import group_state
from clussvc.state.resources.unprotected_disks import describe_fence_wait
from clussvc.state.result import declared_name

PARALLEL = "(parallel)"
"""Shown instead of a node name for a group or resource that runs on several nodes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupSummary:
    """The status of a group and its resources."""

    state: GroupState
    node: str
    """The name of the owner."""
    moving: bool
    """Whether the group is about to change its owner."""
    halted: bool
    because: str
    """The reason for the group's placement, or what its move is waiting for."""
    resources: tuple[Resource, ...]
    """The resources that determine the state."""

    @property
    def wanted(self) -> int:
        """The number of resources that are wanted online."""
        return sum(resource.persistent_state for resource in self.resources)

    @property
    def online(self) -> int:
        """The number of resources that are online."""
        return sum(resource.state is ResourceState.ONLINE for resource in self.resources)

    @property
    def failed(self) -> list[Resource]:
        """The failed resources."""
        return [resource for resource in self.resources if resource.state is ResourceState.FAILED]

    @property
    def pending(self) -> list[Resource]:
        """The resources that are starting or stopping."""
        return [resource for resource in self.resources if resource.state.pending]


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceSummary:
    """The status of a resource, combined across the instances of a parallel group."""

    state: GroupState | ResourceState
    node: str
    moving: bool
    detail: str


def has_instances(config: Config, group: Group) -> bool:
    """Return whether the group is parallel, or was until recently and still has instances."""
    return group.parallel or bool(config.instances_of(group.id))


def is_unused_default_group(config: Config, group: GroupId) -> bool:
    """Return whether this is the built-in group and it has no resources, so that its owner does not matter."""
    return group == config.default_group and not any(config.resources_of(group))


def group_summary(config: Config, group: Group) -> GroupSummary:
    """Return the status of any group."""
    if has_instances(config, group):
        return parallel_group_summary(config, group)
    return single_group_summary(config, group, config.resources_of(group.id))


def single_group_summary(config: Config, group: Group, resources: Iterable[Resource]) -> GroupSummary:
    """Return the status of a non-parallel group with the given resources."""
    members = tuple(without_spares(resources))
    return GroupSummary(
        state=group_state(members),
        node=config.node_name(group.owned),
        moving=_leaving(group) and not is_blocked(config, group),
        halted=group.halted,
        because=_placement_reason(config, group, members),
        resources=members,
    )


def parallel_group_summary(config: Config, group: Group) -> GroupSummary:
    """Return the combined status of a group that runs in instances."""
    instances = config.instances_of(group.id)
    placed = (one for one in instances if one.owned is not None and not is_blocked(config, one))
    members = tuple(each for one in placed for each in without_spares(config.resources_of(one.id)))
    return GroupSummary(
        state=group_state(members),
        node=PARALLEL,
        moving=not group.released or any(_moving(config, each) for each in instances),
        halted=any(each.halted for each in instances),
        because=RunsInInstances(instances=len(instances)),
        resources=members,
    )


def resource_summary(config: Config, resource: Resource, view: LiveView) -> ResourceSummary:
    """Return the status of any resource."""
    group, copies = config.groups[resource.group], resource_instances(config, resource)
    if not group.parallel and not copies:
        return ResourceSummary(
            state=resource.state,
            node=config.node_name(group.owned),
            moving=_leaving(group),
            detail=detail_of(resource, view),
        )
    return ResourceSummary(
        state=group_state(copy for copy in copies if config.groups[copy.group].owned is not None),
        node=PARALLEL,
        moving=any(_moving(config, each) for each in config.instances_of(resource.group)),
        detail="; ".join(filter(None, (detail_of(copy, view) for copy in copies))),
    )


def detail_of(resource: Resource, view: LiveView) -> str:
    """Return the owner's detail text for a resource, or its last failure if this node is the owner."""
    local = view.resources.get(resource.id)
    return resource.detail or (local.last_failure if local else "")


def _leaving(group: Group) -> bool:
    return bool(group.move or group.postponed_move or group.failover) or group.released


def _moving(config: Config, instance: Group) -> bool:
    """Return whether an instance is moving. One that no node can take is waiting, not moving."""
    if instance.owned is not None:
        return instance.move is not None or instance.failover is not None
    may_own = any(check_can_own(config, instance, node) is None for node in config.nodes)
    return may_own and not is_blocked(config, instance)


def _placement_reason(config: Config, group: Group, resources: Iterable[Resource]) -> str:
    if (waiting := wait_of(config, group)) is not None:
        return waiting.because
    if fence_wait := describe_fence_wait(config, group):
        return explained(group.released_because, fence_wait)
    if group.released:
        wait = describe_wait(config, group)
        if isinstance(wait, AwaitsOwner) and any(check_can_own(config, group, node) is None for node in config.nodes):
            return explained(group.released_because, wait.with_fields(can_be_moved=True))
        return group.released_because
    if group.move is None and group.failover is None:
        return group.placed_because
    reason = group.move.because if group.move is not None else group.failover.because if group.failover else ""
    if turn := awaited_turn(config, group):
        return explained(reason, turn)
    if dependents := tuple(dependent.name for dependent in stopping_dependents(config, group)):
        return explained(reason, AwaitsDependentStops(groups=dependents))
    left = tuple(
        declared_name(config, resource) for resource in resources if resource.state is not ResourceState.OFFLINE
    )
    return explained(reason, AwaitsResourceStops(node=config.node_name(group.owned), resources=left) if left else "")
