"""How a group or a resource stands, as administrators see it: one answer, also for what runs in several instances.

The state of a parallel group is derived from the resources of all its instances that have a node, by the rule that
holds for the resources of one group. An instance that no node can take does not count: that it waits is told by itself.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from clussvc.global_update.eligibility import why_not
from clussvc.global_update.instances import copies_of
from clussvc.model.config import Config, Group, Resource
from clussvc.model.states import GroupState, ResourceState
from clussvc.model.view import LiveView
from clussvc.resources.aggregate import group_state

PARALLEL = "(parallel)"
"""Stands in the place of a node for what is on several of them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupStanding:
    """A group with everything that belongs to it."""

    state: GroupState
    node: str
    """Who has it, by name."""
    moving: bool
    """Something is about to become of its place."""
    halted: bool
    because: str
    """Why it is where it is, or what keeps it from where it is to be."""
    resources: tuple[Resource, ...]
    """Those that count."""

    @property
    def wanted(self) -> int:
        """How many resources are wanted online."""
        return sum(resource.persistent_state for resource in self.resources)

    @property
    def online(self) -> int:
        """How many are."""
        return sum(resource.state is ResourceState.ONLINE for resource in self.resources)

    @property
    def failed(self) -> list[Resource]:
        """Which have failed."""
        return [resource for resource in self.resources if resource.state is ResourceState.FAILED]

    @property
    def pending(self) -> list[Resource]:
        """Which are on their way."""
        return [resource for resource in self.resources if resource.state.pending]


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceStanding:
    """A resource, with its copies in the instances of a parallel group."""

    state: GroupState | ResourceState
    node: str
    moving: bool
    detail: str


def in_instances(config: Config, group: Group) -> bool:
    """Whether the group is parallel, or has not been otherwise for long enough to have no instances."""
    return group.parallel or bool(config.instances_of(group.id))


def group_standing(config: Config, group: Group) -> GroupStanding:
    """Of any group."""
    if in_instances(config, group):
        return together(config, group)
    return alone(config, group, config.resources_of(group.id))


def alone(config: Config, group: Group, resources: Iterable[Resource]) -> GroupStanding:
    """Of a group that one node has; ``resources`` are its own."""
    held = tuple(resources)
    return GroupStanding(
        state=group_state(held),
        node=config.node_name(group.owned),
        moving=_leaving(group),
        halted=group.halted,
        because=_why_there(config, group, held),
        resources=held,
    )


def together(config: Config, group: Group) -> GroupStanding:
    """Of a group that runs in instances."""
    instances = config.instances_of(group.id)
    held = tuple(each for one in instances if one.owned is not None for each in config.resources_of(one.id))
    return GroupStanding(
        state=group_state(held),
        node=PARALLEL,
        moving=not group.released or any(_moving(config, each) for each in instances),
        halted=any(each.halted for each in instances),
        because=f"it runs in {len(instances)} instances",
        resources=held,
    )


def resource_standing(config: Config, resource: Resource, view: LiveView) -> ResourceStanding:
    """Of any resource."""
    group, copies = config.groups[resource.group], copies_of(config, resource)
    if not group.parallel and not copies:
        return ResourceStanding(
            state=resource.state,
            node=config.node_name(group.owned),
            moving=_leaving(group),
            detail=detail_of(resource, view),
        )
    return ResourceStanding(
        state=group_state(copy for copy in copies if config.groups[copy.group].owned is not None),
        node=PARALLEL,
        moving=any(_moving(config, each) for each in config.instances_of(resource.group)),
        detail="; ".join(filter(None, (detail_of(copy, view) for copy in copies))),
    )


def detail_of(resource: Resource, view: LiveView) -> str:
    """What its owner says of its state, or of its last failure if this node is the owner."""
    local = view.resources.get(resource.id)
    return resource.detail or (local.last_failure if local else "")


def _leaving(group: Group) -> bool:
    return group.move is not None or group.failover is not None or group.released


def _moving(config: Config, instance: Group) -> bool:
    """One that no node can take waits, and does not move."""
    if instance.owned is not None:
        return instance.move is not None or instance.failover is not None
    return any(why_not(config, instance, node) is None for node in config.nodes)


def _why_there(config: Config, group: Group, resources: Iterable[Resource]) -> str:
    if group.released:
        return group.released_because
    if group.move is None and group.failover is None:
        return group.placed_because
    why = group.move.because if group.move is not None else group.failover.because if group.failover else ""
    left = [resource.name for resource in resources if resource.state is not ResourceState.OFFLINE]
    waits = f"{config.node_name(group.owned)} has to take {', '.join(left)} offline first" if left else ""
    return "; ".join(filter(None, (why, waits)))
