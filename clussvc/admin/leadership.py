"""Checks and choices made before a command about a group with a Leadership is proposed."""

from __future__ import annotations

from dataclasses import replace

from clussvc.global_update.forced_promotion import uses_scores
from clussvc.global_update.instances import copies_led_by, possible_nodes
from clussvc.global_update.update import Batch, MoveGroup, Update
from clussvc.groups.leadership import is_leader, leader_obstacle, less_fit
from clussvc.groups.placement import Hosting, choose_target
from clussvc.model.config import Config, Group, Resource
from clussvc.model.holds import held
from clussvc.model.ids import NodeId
from clussvc.model.reports import Report, bad_argument
from clussvc.model.states import MoveCause, ResourceState


def possible_owners(config: Config, resource: Resource) -> list[NodeId]:
    """The possible owners of a resource; for a leader, only those that may also run its copies."""
    nodes = sorted(config.nodes) if resource.possible_owners is None else list(resource.possible_owners)
    for copy in copies_led_by(config, resource)[:1]:
        return [node for node in nodes if node in possible_nodes(config, copy.group)]
    return nodes


def force_refusal(config: Config, leader: Resource) -> Report | None:
    """Below functional level 2 the Raft log cannot record that a promotion score is to be ignored."""
    if config.level >= 2 or not uses_scores(config, leader):
        return None
    return bad_argument(
        f"Forcing {leader.name!r} past the promotion score of its agent needs functional level 2."
        " Upgrade all nodes and run 'cluster /upgrade', or repair the data so that the agent sets a score."
    )


def target_refusal(config: Config, group: Group, node: NodeId, *, online: bool = False) -> Report | None:
    """Refuse to send a group to a node where its leader cannot promote a copy; the move would only demote the primary.

    ``online``: the same command brings the group online.
    """
    for resource in config.resources_of(group.id):
        wanted = replace(resource, persistent_state=True) if online else resource
        if (why := leader_obstacle(config, wanted, node)) is not None:
            message = (
                f"Group {group.name!r} cannot go to {config.node_name(node)}: {why}."
                f" 'cluster explain \"{group.name}\"' lists the nodes that can take it."
            )
            return Report(code="not-a-candidate", status=5071, message=message)
    return None


def placed_anew(config: Config, group: Group, online: Update) -> Update:
    """The update ``online``, preceded by a move if the group is idle and another node has a better copy.

    An idle group was placed before anything was known of the copies. One that an administrator moved stays there.
    """
    resources = list(config.resources_of(group.id))
    idle = all(each.state is ResourceState.OFFLINE and not each.persistent_state for each in resources)
    free = group.move is None and not group.moved_by_hand and not held(config, group)
    if group.owned is None or not idle or not free:
        return online
    if not any(is_leader(config, each) and not each.in_step for each in resources):
        return online
    wanted = [replace(each, persistent_state=True) for each in resources]
    cause = MoveCause.FIRST_PLACEMENT
    choice = choose_target(config, group, cause, resources=wanted, hosting=Hosting.of(config))
    if choice.node is None or choice.node == group.owned:
        return online
    why = less_fit(config, wanted, {group.owned, choice.node}).get(group.owned)
    if why is None:
        return online
    move = MoveGroup(group=group.id, to=choice.node, cause=cause, because=f"{why}; {choice.because}")
    return Batch(updates=(move, online), whole=True)
