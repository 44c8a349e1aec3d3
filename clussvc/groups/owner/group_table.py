"""The groups that this node owns and their sequencers, with lookups by resource."""

from __future__ import annotations

from clussvc.groups.owner.sequencer import Sequencer
from clussvc.groups.resources.state_machine import LocalResource
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.traits import Capability
from clussvc.model.states import ResourceState
from clussvc.state.resources.known_types import type_of


class GroupTable:
    """What one incarnation of a node owns. Only ``OwnedGroups`` changes the table; its helpers read it."""

    def __init__(self, node: NodeId) -> None:
        self.node = node
        self.config: Config | None = None
        self.by_group: dict[GroupId, list[Resource]] = {}
        """The resources of every group in ``config``."""
        self.owned: dict[GroupId, Group] = {}
        self.sequencers: dict[GroupId, Sequencer] = {}
        """One for each owned group, and for each deleted group whose resources are still stopping."""

    def resource(self, resource_id: ResourceId) -> Resource | None:
        """Return the definition of a resource, or None if it is not in the configuration."""
        return self.config.resources.get(resource_id) if self.config else None

    def members(self, group: GroupId) -> list[Resource]:
        """Return the resources of a group."""
        return self.by_group.get(group, [])

    def capabilities(self, resource: Resource) -> tuple[Capability, ...]:
        """Return the capabilities of the resource's type."""
        assert self.config is not None
        return type_of(self.config, resource).capabilities

    def sequencer_of(self, resource_id: ResourceId) -> Sequencer | None:
        """Return the sequencer that has the state of a resource, also if that was deleted or has changed its group."""
        resource = self.resource(resource_id)
        if resource is not None:
            sequencer = self.sequencers.get(resource.group)
            if sequencer is not None and resource_id in sequencer.locals:
                return sequencer
        for sequencer in self.sequencers.values():
            if resource_id in sequencer.locals:
                return sequencer
        return None

    def local(self, resource_id: ResourceId) -> LocalResource | None:
        """Return the state of a resource on this node, if it has one."""
        sequencer = self.sequencer_of(resource_id)
        return sequencer.locals[resource_id] if sequencer is not None else None

    def is_online(self, resource_id: ResourceId) -> bool:
        """Return whether the resource is online on this node."""
        local = self.local(resource_id)
        return local is not None and local.state is ResourceState.ONLINE
