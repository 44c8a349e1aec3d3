"""Moves of running groups that let a blocked group run: of its local providers, or of a group that is in its way.

Every group that moves runs again on its target, so each such move gains a running group and they come to an end. A plan
makes at most one, and only if it has no group to place. Instances of parallel groups are not moved for others.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import chain

from clussvc.groups.networks import doubtful_network_nodes, failed_network_nodes
from clussvc.groups.planning.constraints.colocation import colocated_set, is_held, joint_obstacle, local_providers
from clussvc.groups.planning.constraints.displacement import cheapest_displacements
from clussvc.groups.planning.constraints.outlook import Outlook
from clussvc.groups.planning.constraints.starts import LOCAL_START_WAIT_MS
from clussvc.groups.planning.draft import Draft
from clussvc.groups.planning.failover_delay import remaining_delay_ms
from clussvc.groups.planning.optional_moves import Purpose
from clussvc.groups.readiness import unready_nodes
from clussvc.model.facts.groups.candidates import MoveWouldHelp, with_advice
from clussvc.model.facts.groups.constraints import DependentCannotRun, MakesRoom
from clussvc.model.facts.groups.waits import AwaitsMove
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.states import MoveCause, StartWait
from clussvc.state.apply.ownership import requested_start_node
from clussvc.state.constraints.availability import Availability
from clussvc.state.constraints.capacity import Usage, demand, needs_permission
from clussvc.state.constraints.conditions import missing_attribute
from clussvc.state.constraints.dependencies import all_firm_providers, closure, firm_providers, is_wanted
from clussvc.state.resources.unprotected_disks import resources_awaiting_fence


@dataclass(frozen=True, slots=True)
class _Remedy:
    """A move of groups, providers first, after which a blocked group can start."""

    members: list[Group]
    target: NodeId
    because: str
    start_node: NodeId
    """Where the blocked group will start."""


def unblock(draft: Draft) -> None:
    """Make a move for the first blocked group that has one. A move that would undo a manual one is only proposed."""
    config, room = draft.config, _RoomSearch(draft)
    for blocked in list(draft.blocked):
        group = config.groups[blocked.group]
        if not _lacks_only_a_node(draft, group):
            continue
        proposed = None
        for remedy in chain(_provider_moves(draft, group), room.moves(group), _provider_moves(draft, group, room)):
            if any(_was_stopped_by_move_of(draft, group, member) for member in remedy.members):
                proposed = proposed or remedy
                continue
            draft.blocked.remove(blocked)
            draft.waiting[group.id] = AwaitsMove(group=remedy.members[0].name, node=config.node_name(remedy.target))
            if _is_premature(draft, group, remedy):
                break
            draft.move_together(remedy.members, remedy.target, MoveCause.FAILBACK, remedy.because)
            draft.outlook.reserved.add(group, remedy.start_node)
            return
        else:
            if proposed is not None:
                target = config.node_name(proposed.target)
                advice = MoveWouldHelp(group=proposed.members[0].name, node=target, undoes_manual_move=True)
                because = with_advice(blocked.because, advice)
                draft.blocked[draft.blocked.index(blocked)] = replace(blocked, because=because)


def _lacks_only_a_node(draft: Draft, group: Group) -> bool:
    config = draft.config
    if not needs_permission(config, group) or not is_wanted(config, group) or resources_awaiting_fence(config, group):
        return False
    if maintenance_reason(config, group) or remaining_delay_ms(config, group, draft.down_ms):
        return False
    return all(draft.outlook.best_offer(each) >= Availability.STARTING for each in firm_providers(config, group))


def _was_stopped_by_move_of(draft: Draft, group: Group, other: Group) -> bool:
    """Return whether an administrator has moved the other group away from this one, or into its room."""
    if not other.moved_by_hand or other.tenure < group.tenure:
        return False
    if group.move is None and (group.released or group.wait is not StartWait.PLACED):
        return False
    if other in _all_local_providers(draft, group):
        return other.owner != group.owner
    displaced = group.move is not None and group.move.cause is MoveCause.DISPLACED
    return other.owner == group.owner and (displaced or other in all_firm_providers(draft.config, group))


def _is_premature(draft: Draft, group: Group, remedy: _Remedy) -> bool:
    """Return whether a start has to finish first, or an agent may be about to set the attribute that is missing."""
    involved = (*remedy.members, *firm_providers(draft.config, group))
    if any(draft.outlook.best_offer(each) is Availability.STARTING or each.may_resume for each in involved):
        return True
    source = remedy.members[0].owner
    assert source is not None
    is_missing = group.waiting and missing_attribute(group, draft.config.nodes[source])
    return bool(is_missing) and draft.waits(group.wait_since_ms, LOCAL_START_WAIT_MS)


def _all_local_providers(draft: Draft, group: Group) -> list[Group]:
    return closure(group, lambda member: local_providers(draft.config, member))


def _can_start(draft: Draft, group: Group, node: NodeId, arriving: list[Group]) -> bool:
    """Return whether the group, given room, is likely to work on the node once the arriving groups are there."""
    config, resources = draft.config, draft.resources[group.id]
    if requested_start_node(group) not in (None, node) or joint_obstacle(draft.hosting, [group, *arriving], node):
        return False
    return node not in failed_network_nodes(config, resources) and node not in unready_nodes(config, resources)


def _provider_moves(draft: Draft, group: Group, evict: _RoomSearch | None = None) -> Iterator[_Remedy]:
    """Yield the moves that bring the group's local providers to a node where it can start, the best first.

    With ``evict``, the group would have to displace groups of lower priority there.
    """
    outlook = draft.outlook
    providers = local_providers(draft.config, group)
    tied = {member.id: member for provider in providers for member in colocated_set(outlook, provider)}
    if not tied or (group.instance_of and any(each.instance_of == group.instance_of for each in tied.values())):
        return
    ordered = sorted(tied.values(), key=outlook.precedence.key)
    options: dict[NodeId, list[Group]] = {}
    for node in draft.config.nodes:
        members = [member for member in ordered if outlook.node_of(member) != node]
        if not members or outlook.reserved.excess(node, *members, *(() if evict else (group,))):
            continue
        if evict and not evict.may_displace(group, members, node):
            continue
        if any(is_held(outlook, member) for member in members) or not _can_start(draft, group, node, members):
            continue
        if (not evict or _can_displace(outlook, group, members, node)) and draft.allows(members, node, Purpose.UNBLOCK):
            options[node] = members
    while options:
        cheapest = min(options.values(), key=len)
        target = draft.best_of(cheapest[0], [node for node, members in options.items() if members == cheapest])
        because = DependentCannotRun(dependent=group.name, node=draft.config.node_name(cheapest[0].owner))
        yield _Remedy(options.pop(target), target, because, target)


def _can_displace(outlook: Outlook, group: Group, members: list[Group], node: NodeId) -> bool:
    for member in members:
        outlook.reserved.add(member, node)
    victims = cheapest_displacements(outlook, group, [node]).get(node, [])
    for member in members:
        assert member.owner is not None
        outlook.reserved.add(member, member.owner)
    return bool(victims) and not any(victim in members for victim in victims)


class _RoomSearch:
    """Finds a group whose move makes room for another. Results are shared, because many groups may be blocked."""

    def __init__(self, draft: Draft) -> None:
        self._draft = draft
        self._empty = Usage(draft.config)
        self._nodes_with_room: dict[tuple[tuple[str, int], ...], list[NodeId]] = {}
        self._sets: dict[NodeId, list[list[Group]]] = {}
        self._found: dict[tuple[NodeId, tuple[tuple[str, int], ...]], list[list[Group]]] = {}
        self._targets: dict[GroupId, NodeId | None] = {}
        self._displaceable: dict[tuple[NodeId, int], Counter[str]] = {}

    def may_displace(self, group: Group, members: list[Group], node: NodeId) -> bool:
        """Return whether lower priorities use enough of the node for the group and these members. This is fast."""
        outlook, groups = self._draft.outlook, self._draft.config.groups
        priority = outlook.precedence.priority(group)
        if (node, priority) not in self._displaceable:
            total = self._displaceable[node, priority] = Counter()
            for user, used in outlook.reserved.users[node].items():
                if outlook.precedence.priority(groups[user]) < priority:
                    total.update(used)
        excess = outlook.reserved.excess(node, group, *members)
        return bool(excess) and all(self._displaceable[node, priority][name] >= over for name, over in excess.items())

    def moves(self, group: Group) -> Iterator[_Remedy]:
        """Yield the moves that make room for the group: of the lowest priority first, then of the fewest groups."""
        draft, options = self._draft, []
        for node in draft.config.nodes if demand(draft.config, group) else ():
            if not self._empty.excess(node, group) and _can_start(draft, group, node, []):
                options += self._sets_in_the_way(group, node)
        options.sort(key=lambda members: (draft.outlook.precedence.priority(members[0]), len(members)))
        for members in options:
            parents = (draft.config.groups[member.instance_of or member.id] for member in members)
            if any(parent.name in group.firm_local_dependencies for parent in parents):
                continue
            leader = members[0]
            assert leader.owner is not None
            if leader.id not in self._targets:
                self._targets[leader.id] = draft.optional_target(members, draft.config.nodes, Purpose.UNBLOCK)
            if (target := self._targets[leader.id]) is not None:
                because = MakesRoom(group=group.name, node=draft.config.node_name(leader.owner))
                yield _Remedy(members, target, because, leader.owner)

    def _sets_in_the_way(self, group: Group, node: NodeId) -> list[list[Group]]:
        """Return the colocated sets without any one of which the group would fit on the node."""
        reserved = self._draft.outlook.reserved
        if node not in self._sets:
            self._sets[node] = list(self._movable_sets(node))
        excess = tuple(reserved.excess(node, group).items()) if self._sets[node] else ()
        if excess and (node, excess) not in self._found:
            used = reserved.users[node]
            self._found[node, excess] = [
                members
                for members in self._sets[node]
                if all(sum(used.get(each.id, {}).get(name, 0) for each in members) >= over for name, over in excess)
            ]
        return [members for members in self._found.get((node, excess), ()) if self._targets.get(members[0].id, node)]

    def _movable_sets(self, node: NodeId) -> Iterator[list[Group]]:
        config, outlook = self._draft.config, self._draft.outlook
        seen: set[GroupId] = set()
        for user, used in outlook.reserved.users[node].items():
            group, size = config.groups[user], tuple(used.items())
            if size not in self._nodes_with_room:
                uncounted = replace(group, id=GroupId(""))
                available = (each.id for each in config.nodes.values() if each.up and not each.paused)
                self._nodes_with_room[size] = [
                    each for each in available if not outlook.reserved.excess(each, uncounted)
                ]
            if user in seen or self._nodes_with_room[size] in ([], [node]):
                continue
            members = colocated_set(outlook, group)
            seen.update(member.id for member in members)
            if members[0].instance_of is None and not any(is_held(outlook, member) for member in members):
                yield members


def network_refuge(draft: Draft, group: Group) -> tuple[list[Group], NodeId] | None:
    """Return the colocated set of a dependent that has lost a client network, and a node on which all of it can run."""
    if group.instance_of is not None or not local_providers(draft.config, group):
        return None
    members = colocated_set(draft.outlook, group)
    if any(is_held(draft.outlook, member) for member in members):
        return None
    nodes = draft.config.nodes.keys() - doubtful_network_nodes(draft.config, draft.resources[group.id])
    target = draft.optional_target(members, nodes, Purpose.UNBLOCK)
    return None if target is None else (members, target)
