"""A node that is emptied for maintenance, and gets back afterwards what was taken from it.

Only what another node can take is moved: a group that would come back for want of a place would have been down for
nothing. So the targets are chosen here, by the rules of placement, and named in the moves.

A load-balancing host is the exception, because the other hosts take its clients. Without a spare node its instance is
released, and has no owner until the pause ends.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from clussvc.global_update.update import Batch, MoveGroup, PauseNode, ResumeNode
from clussvc.groups.placement import Hosting, choose_target
from clussvc.model.config import Config, Group, Node, Resource
from clussvc.model.ids import GroupId
from clussvc.model.states import MoveCause
from clussvc.resources.balancing import has_balancer, is_last_host


@dataclass(frozen=True, slots=True, kw_only=True)
class Drain:
    """What empties a node, and what cannot leave it."""

    update: Batch
    stay: tuple[tuple[GroupId, str], ...]
    """Each with the reason."""


def drain(config: Config, node: Node) -> Drain:
    """Pause the node and move its groups to others."""
    resources, hosting = config.resources_by_group(), Hosting.of(config)
    moves: list[MoveGroup] = []
    stay: list[tuple[GroupId, str]] = []
    for group in config.groups_owned_by(node.id):
        if group.move is not None:
            continue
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
        elif group.instance_of is None or not has_balancer(resources[group.id]):
            stay.append((group.id, choice.because))
            continue
        elif is_last_host(config, group):
            stay.append((group.id, "it is the last load-balancing host that serves clients"))
            continue
        moves.append(
            MoveGroup(
                group=group.id,
                to=choice.node,
                cause=MoveCause.NODE_STOPPING,
                because=f"{node.name} is emptied for maintenance",
                epoch=group.epoch,
            )
        )
    # Before the level that keeps the memory the groups are moved all the same.
    drained = tuple(move.group for move in moves) if config.level else ()
    return Drain(update=Batch(updates=(PauseNode(node=node.id, drained=drained), *moves)), stay=tuple(stay))


def waits_for_resume(config: Config, group: Group, resources: Sequence[Resource]) -> bool:
    """Return whether a load-balancing instance was drained from its last owner, which is still paused."""
    drained = group.instance_of is not None and group.move is not None and group.move.cause is MoveCause.NODE_STOPPING
    owner = config.nodes.get(group.owner) if drained and group.owner is not None else None
    return owner is not None and owner.paused and has_balancer(resources)


def resume(config: Config, node: Node) -> Batch:
    """End the pause, and bring back what the drain took, unless somebody has moved it since."""
    back = [
        MoveGroup(
            group=group.id,
            to=node.id,
            cause=MoveCause.FAILBACK,
            because=f"the maintenance of {node.name} is over, which had it before",
            epoch=group.epoch,
        )
        for each in node.drained
        if (group := config.groups.get(each)) is not None
        and group.owned not in (None, node.id)
        and group.move is None
        and not group.moved_by_hand
    ]
    return Batch(updates=(ResumeNode(node=node.id), *back))
