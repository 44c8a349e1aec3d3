"""Node replacement: an eviction that leaves a vacant node with the same name and settings, for a new machine to join.

The vacant node has a new number. The old machine's certificate, votes, replicas and checkpoints belong to the old
number, so the old machine cannot return, and the new one is never taken to have its data.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.ids import NODE_ID_MAX, NodeId
from clussvc.model.objects.nodes import Node
from clussvc.model.outages.maintenance_mode import maintenance_key
from clussvc.model.quorum import NODE_NUMBER_MAX
from clussvc.model.reports import Report, limit_reached
from clussvc.state.result import with_groups, with_node, with_resources


def vacancy_named(config: Config, name: str) -> Node | None:
    """Return the node with that name if a new machine may join as it."""
    node = config.node_named(name)
    if node is None or node.name.casefold() != name.casefold():
        return None
    return node if node.vacant and not node.evicting else None


def check_number_left(config: Config) -> Report | None:
    """Check that there is a node number for a replacement."""
    limit = NODE_NUMBER_MAX if config.quorum.on_disk else NODE_ID_MAX
    return limit_reached("node numbers", limit) if config.next_node_id > limit else None


def with_successor(config: Config, old: Node) -> Config:
    """Add the vacant node, and give it everything that administrators have configured for the old one."""
    new = Node(
        id=NodeId(config.next_node_id),
        vacant=True,
        name=old.name,
        addresses=old.addresses,
        port=old.port,
        admin_port=old.admin_port,
        paused=old.paused and not old.paused_by_patch,
        drained=() if old.paused_by_patch else old.drained,
        description=old.description,
        private=old.private,
        secret_properties=old.secret_properties,
        limits=old.limits,
        attributes=old.attributes,
        site=old.site,
        weight=old.weight,
    )

    def renumbered(owners: tuple[NodeId, ...]) -> tuple[NodeId, ...]:
        return tuple(new.id if owner == old.id else owner for owner in owners)

    groups = [
        replace(group, preferred_owners=renumbered(group.preferred_owners))
        for group in config.groups.values()
        if old.id in group.preferred_owners
    ]
    resources = [
        replace(resource, possible_owners=renumbered(resource.possible_owners))
        for resource in config.resources.values()
        if resource.possible_owners and old.id in resource.possible_owners
    ]
    devices = {
        key: replace(device, node=new.id) if device.node == old.id else device
        for key, device in config.fence_devices.items()
    }
    hold_keys = {maintenance_key(old): maintenance_key(new)}
    config = with_groups(config, groups)
    config = with_resources(config, resources)
    return replace(
        with_node(config, new),
        next_node_id=new.id + 1,
        fence_devices=devices,
        holds={hold_keys.get(key, key): end_ms for key, end_ms in config.holds.items()},
        holds_left={hold_keys.get(key, key): left_ms for key, left_ms in config.holds_left.items()},
    )
