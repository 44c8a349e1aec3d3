"""Checks and placement for commands on a group with a Leadership resource (a primary), before they are proposed."""

from __future__ import annotations

from dataclasses import replace

from clussvc.groups.data_comparison import needs_comparison
from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.planning.placement import choose_target
from clussvc.groups.promotion import is_leadership, promotion_obstacle, worse_candidates
from clussvc.groups.switchover import forced_position, running_reports
from clussvc.model.config import Config
from clussvc.model.facts.groups.reasons import explained
from clussvc.model.ids import NodeId
from clussvc.model.messages import Message
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.reports import Report, bad_argument
from clussvc.model.states import MoveCause, ResourceState
from clussvc.model.win32 import Win32
from clussvc.state.apply.replicas.forced_promotion import uses_scores
from clussvc.state.replication.exclusions import node_options
from clussvc.state.updates import Batch, ForcePrimary, MoveGroup, Update


def force_update(config: Config, primary: Resource, node: NodeId) -> Update:
    """Return the update for a forced promotion. ForcePrimary applies only to synchronous sets and OCF agents."""
    is_script = not primary.in_step and not uses_scores(config, primary)
    waits = (primary.term or primary.persistent_state) and primary.state is not ResourceState.ONLINE
    is_compared = primary.state is not ResourceState.ONLINE and needs_comparison(config, primary)
    if is_compared or (is_script and waits and node in running_reports(config, primary)):
        return forced_position(config, primary, node)
    return ForcePrimary(resource=primary.id, node=node)


def ban_refusal(config: Config, primary: Resource, node: NodeId) -> Report | None:
    """Refuse to force a node that is never promoted, which would leave the group without any eligible node."""
    options = node_options(config, primary, node)
    if not (ban := options.promotion_ban):
        return None
    name, group = config.node_name(node), config.groups[primary.group].name
    return bad_argument(
        'The replica on {name} {ban}. Allow its promotion first: cluster replica configure-node "{group}" {name}'
        " --promotable{delay}",
        name=name,
        ban=ban,
        delay=" --delay 0" if options.delay_s else "",
        group=group,
    )


def target_refusal(config: Config, group: Group, node: NodeId, *, online: bool = False) -> Report | None:
    """Refuse to move a group to a node whose replica cannot be promoted: the move would only demote the primary.

    ``online`` is true if the same command brings the group online.
    """
    for resource in config.resources_of(group.id):
        wanted = replace(resource, persistent_state=True) if online else resource
        if (reason := promotion_obstacle(config, wanted, node)) is not None:
            message = Message(
                "Group {group!r} cannot move to {node}: {reason}. 'cluster explain \"{group}\"' lists the nodes that"
                " can take it.",
                group=group.name,
                node=config.node_name(node),
                reason=reason,
            )
            return Report(code="not-a-candidate", status=Win32.NODE_CANT_HOST_RESOURCE, message=message)
    return None


def with_best_placement(config: Config, group: Group, online: Update) -> Update:
    """Return the update ``online``, preceded by a move if the group is offline and another node has a better replica.

    Such a group got its owner before the replicas reported their status. A group that an administrator moved stays.
    """
    resources = list(config.resources_of(group.id))
    idle = all(each.state is ResourceState.OFFLINE and not each.persistent_state for each in resources)
    free = group.move is None and not group.moved_by_hand and not maintenance_reason(config, group)
    if group.owned is None or not idle or not free:
        return online
    if not any(is_leadership(config, each) and not each.in_step for each in resources):
        return online
    wanted = [replace(each, persistent_state=True) for each in resources]
    cause = MoveCause.FIRST_PLACEMENT
    choice = choose_target(config, group, cause, resources=wanted, hosting=Hosting.of(config))
    if choice.node is None or choice.node == group.owned:
        return online
    reason = worse_candidates(config, wanted, {group.owned, choice.node}).get(group.owned)
    if reason is None:
        return online
    move = MoveGroup(group=group.id, to=choice.node, cause=cause, because=explained(reason, choice.because))
    return Batch(updates=(move, online), whole=True)
