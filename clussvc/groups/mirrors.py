"""What the resources of a mirrored disk need to know from the Raft log."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.replicas import MirrorView
from clussvc.model.resources.traits import Capability
from clussvc.model.states import ResourceState
from clussvc.state.instances import primary_resource_of, replicas_of
from clussvc.state.resources.known_types import has_capability

_RUNNING = (ResourceState.ONLINE, ResourceState.ONLINE_PENDING)


def mirror_view(config: Config, resource: Resource) -> MirrorView | None:
    """Return the view for a replica whose primary compares its copies itself, and None for any other resource."""
    disk = primary_resource_of(config, resource)
    if disk is None or not has_capability(config, disk, Capability.COMPARES_COPIES):
        return None
    owner = config.groups[disk.group].owned if disk.state is ResourceState.ONLINE else None
    running = (config.groups[each.group].owned for each in replicas_of(config, disk) if each.state in _RUNNING)
    return MirrorView(
        in_sync=tuple(map(config.node_name, disk.in_step)),
        owner="" if owner is None else config.node_name(owner),
        available=tuple(sorted(config.node_name(each) for each in running if each and config.nodes[each].up)),
        size_bytes=mirror_size(disk),
        signature=str(disk.private.get("Signature", "")),
        has_default_timeout="PeerTimeout" not in resource.effective_private,
    )


def mirror_size(disk: Resource) -> int:
    """Return the size in bytes that the owner of a Mirrored Disk last reported, or 0."""
    return max([0, *(each.fitness for each in disk.standings)])
