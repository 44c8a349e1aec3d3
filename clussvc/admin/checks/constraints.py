"""Checks of commands against group dependencies and limits, before they are proposed."""

from __future__ import annotations

from clussvc.groups.planning.constraints.displacement import cheapest_displacements
from clussvc.groups.planning.constraints.outlook import Outlook
from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.planning.placement import constraint_obstacle
from clussvc.model.config import Config
from clussvc.model.facts.groups.candidates import CandidateHasRival
from clussvc.model.ids import NodeId
from clussvc.model.messages import Listed, Message
from clussvc.model.objects.groups import Group
from clussvc.model.reports import Report
from clussvc.model.states import ResourceState
from clussvc.model.win32 import Win32
from clussvc.state.checks.eligibility import check_can_own
from clussvc.state.constraints.capacity import needs_permission
from clussvc.state.constraints.dependencies import all_firm_providers, colocated_dependents, is_wanted, named
from clussvc.state.refusals import replica_out_of_sync
from clussvc.state.replication.sync_set import keeps_up
from clussvc.state.updates import Batch, OnlineGroup, Update


def move_refusal(config: Config, group: Group, target: NodeId | None) -> Report | None:
    """Refuse a move after which the group could not start on the target, or without a target on any other node."""
    if target is None and (refusal := _no_successor(config, group)) is not None:
        return refusal
    if group.parallel or not needs_permission(config, group) or not is_wanted(config, group):
        return None
    outlook = Outlook(config)
    nodes = (each for each in (config.nodes if target is None else [target]) if each != group.owned)
    reasons = [constraint_obstacle(outlook, group, each) for each in nodes if not check_can_own(config, group, each)]
    if not reasons or not all(reasons):
        return None
    if (
        target is not None
        and not outlook.local_obstacle(group, target)
        and cheapest_displacements(outlook, group, [target])
    ):
        return None
    where = "another node" if target is None else config.node_name(target)
    leader = next((each for each in named(config, group.firm_local_dependencies) if not each.parallel), None)
    remedy = f"'cluster explain \"{group.name}\"' lists the nodes that can take it."
    if leader is not None:
        remedy = f"Move {leader.name} instead, and {group.name} follows."
    message = Message(
        "Group {group!r} cannot move to {where}: {reasons}. {remedy}",
        group=group.name,
        where=where,
        reasons=Listed(map(str, dict.fromkeys(reasons)), "; "),
        remedy=remedy,
    )
    return Report(code="constraint-not-met", status=Win32.NODE_CANT_HOST_RESOURCE, message=message)


def anti_affinity_notes(config: Config, group: Group, target: NodeId) -> list[str]:
    """Return a note if an administrator sends the group to a node that its soft anti-affinity would avoid."""
    if not group.anti_affinity or config.enforced_anti_affinity or target == group.owned:
        return []
    rival = Hosting.of(config).anti_affinity_conflict(group, target, started_only=True)
    if rival is None:
        return []
    conflict = CandidateHasRival(node=config.node_name(target), rival=config.groups[rival].name, group=group.name)
    return [f"{conflict}. A named node overrides AntiAffinityClassNames, so both groups would fail together."]


def _no_successor(config: Config, group: Group) -> Report | None:
    """Refuse to stop a running primary if no other replica keeps up."""
    others = [node for node in config.nodes if node != group.owned]
    for resource in config.resources_of(group.id):
        is_primary = resource.in_step and resource.state is ResourceState.ONLINE
        if is_primary and not any(keeps_up(config, resource, node) for node in others):
            return replica_out_of_sync(group.name, "another node", "no other replica is in sync")
    return None


def online_on_node(config: Config, group: Group, node: NodeId) -> Update:
    """Return the update that starts the group on the node, together with offline providers that must be there too."""
    idle = (each for each in all_firm_providers(config, group) if not each.parallel and not is_wanted(config, each))
    bound = [each for each in idle if group in colocated_dependents(config, each)]
    updates = tuple(OnlineGroup(group=each.id, to=node) for each in (*reversed(bound), group))
    return Batch(updates=updates, whole=True) if bound else updates[0]
