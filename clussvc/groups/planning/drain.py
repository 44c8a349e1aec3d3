"""Node drain (evacuation): moves the groups off a node for maintenance, and returns them afterwards.

A group is moved only if another node can take it. Otherwise it would be stopped and restarted on the same node for
nothing. The targets are therefore chosen here, by the placement rules, and named in the moves.

An NLB host is the exception, because the other hosts take over its clients. Without a spare node its instance is
released, and has no owner until the node is resumed.

The node is also paused (cordoned, or put in standby), so that it receives no new groups.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from clussvc.constraints.dependencies import is_wanted
from clussvc.global_update.updates import Batch, MoveGroup, PauseNode, ResumeNode, StopNode
from clussvc.groups.planning.constraints.outlook import Outlook
from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.planning.placement import choose_target, constraint_obstacle
from clussvc.model.config import Config, Group, Node, Resource
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.states import MoveCause
from clussvc.resources.load_balancing import has_balancer, is_last_host


@dataclass(frozen=True, slots=True, kw_only=True)
class Drain:
    """The update that drains a node, and the groups that cannot leave it."""

    update: Batch
    stay: tuple[tuple[GroupId, str], ...]
    """The groups that stay, each with the reason."""


Avoided = Mapping[GroupId, Mapping[NodeId, str]]
"""For some groups, the nodes that must not receive them, each with the reason."""


def drain(config: Config, node: Node, avoid: Avoided | None = None) -> Drain:
    """Return the updates that pause the node and move its groups to other nodes."""
    resources, hosting = config.resources_by_group(), Hosting.of(config)
    moves: list[MoveGroup] = []
    stay: list[tuple[GroupId, str]] = []
    for group in sorted(config.groups_owned_by(node.id), key=hosting.outlook.precedence.key):
        if group.move is not None:
            continue
        hosting.unhealthy = (avoid or {}).get(group.id, {})
        choice = choose_target(
            config,
            group,
            MoveCause.NODE_STOPPING,
            resources=resources[group.id],
            hosting=hosting,
            exclude=frozenset((node.id,)),
        )
        if choice.node is not None:
            hosting.put(group, choice.node)
            for each in choice.displaced:
                hosting.remove(each)
        elif group.instance_of is None or not has_balancer(resources[group.id]):
            stay.append((group.id, _on_every_node(config, group, hosting) or choice.because))
            continue
        elif is_last_host(config, group):
            stay.append((group.id, "it is the last load-balancing host that serves clients"))
            continue
        moves.append(
            MoveGroup(
                group=group.id,
                to=choice.node,
                cause=MoveCause.NODE_STOPPING,
                because=f"{node.name} is being drained for maintenance",
                epoch=group.epoch,
            )
        )
    # Functional level 0 cannot record which groups were drained. They are still moved.
    drained = tuple(move.group for move in moves) if config.level else ()
    return Drain(update=Batch(updates=(PauseNode(node=node.id, drained=drained), *moves)), stay=tuple(stay))


def _on_every_node(config: Config, group: Group, hosting: Hosting) -> str:
    """Return the reason why an instance stays if that is the design of its group, and otherwise nothing."""
    if group.instance_of is None:
        return ""
    parent = config.groups[group.instance_of]
    others = (node for node in config.nodes if node != group.owned)
    if parent.max_instances and not all(hosting.occupied_by(group, node) for node in others):
        return ""
    return f"this is expected, because each node has its own instance of {parent.name}"


def stop(config: Config, node: Node, avoid: Avoided) -> Batch:
    """Return the updates that stop the node. They name the target of each group that has nodes to avoid."""
    moves = [
        replace(each, because=f"{node.name} is being stopped")
        for each in drain(config, node, avoid).update.updates
        if isinstance(each, MoveGroup) and each.group in avoid and each.to is not None
    ]
    return Batch(updates=(*moves, StopNode(node=node.id)))


def waits_for_resume(config: Config, group: Group, resources: Sequence[Resource]) -> bool:
    """Return whether a load-balancing instance was drained from its last owner, which is still paused."""
    drained = group.instance_of is not None and group.move is not None and group.move.cause is MoveCause.NODE_STOPPING
    owner = config.nodes.get(group.owner) if drained and group.owner is not None else None
    return owner is not None and owner.paused and has_balancer(resources)


def resume(config: Config, node: Node) -> Batch:
    """Return the updates that resume the node and move its drained groups back, except those moved manually since."""
    outlook, moves = Outlook(config), []
    because = f"{node.name} owned it before the drain and has been resumed"
    for group in sorted(
        (config.groups[each] for each in node.drained if each in config.groups), key=outlook.precedence.key
    ):
        if group.owned in (None, node.id) or group.move is not None or group.moved_by_hand:
            continue
        if not is_wanted(config, group) or constraint_obstacle(outlook, group, node.id) is None:
            outlook.put(group, node.id)
            moves.append(
                MoveGroup(group=group.id, to=node.id, cause=MoveCause.FAILBACK, because=because, epoch=group.epoch)
            )
    return Batch(updates=(ResumeNode(node=node.id), *moves))
