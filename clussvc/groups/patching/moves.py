"""The order in which nodes are patched, and the updates that empty a node and bring its instances back.

A node is emptied in two phases. First its failover groups move and its load-balancing hosts drain, while the instances
that they rely on still run. Then those instances stop. They return in the opposite order. Groups that have moved are
not recorded as drained, so they stay where they are when the node is resumed.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace

from clussvc.groups.planning.drain import Avoided, drain
from clussvc.groups.promotion import is_leadership
from clussvc.groups.reporting.what_if import Changed, project
from clussvc.model.config import Config
from clussvc.model.facts.groups.candidates import CandidateIsUnpatched
from clussvc.model.facts.groups.reasons import BeingPatched
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.patching.runs import failed_before
from clussvc.model.resources.clone_state import member_attribute
from clussvc.model.states import MoveCause, ResourceState
from clussvc.nlb.balancers import has_balancer
from clussvc.state.apply.replicas.forced_promotion import uses_scores
from clussvc.state.constraints.dependencies import is_wanted, named
from clussvc.state.instances import replicas_of
from clussvc.state.replication.exclusions import exclusions
from clussvc.state.replication.sync_set import keeps_up
from clussvc.state.result import with_node, with_resources
from clussvc.state.updates import Batch, MoveGroup, ResumeNode, Update, WithholdGroups


def patch_order(config: Config, nodes: Iterable[Node], coordinator: NodeId | None) -> list[Node]:
    """Sort the nodes so that primaries move least: nodes without one come first, and can then take the others' groups.

    A node that an earlier run has left out of service precedes all, because no other can be spared until it is back.
    If a group stopped that run, the nodes where it failed follow, for they may get a fix. Then comes its owner, so that
    it is tried there again before the update spreads.
    """
    failed = failed_before(config)
    failed_on = {node for _, node in failed}
    failed_groups = [config.group_named(name) for name, _ in failed]
    owners = {group.owned for group in failed_groups if group and group.instance_of is None}

    def rank(node: Node) -> tuple[int, ...]:
        groups = [group for group in wanted_groups(config, node) if group.instance_of is None]
        resources = (resource for group in groups for resource in config.resources_of(group.id))
        primaries = sum(is_leadership(config, resource) for resource in resources)
        retry = not is_left_over(node), node.name not in failed_on, node.id not in owners
        return *retry, not node.paused, primaries, len(groups), node.id == coordinator, node.id

    return sorted(nodes, key=rank)


def is_left_over(node: Node) -> bool:
    """Return whether a run has taken the node out of service and not brought it back."""
    return node.paused_by_patch or bool(node.withheld)


def wanted_groups(config: Config, node: Node) -> list[Group]:
    """Return the groups and instances on the node that should be online."""
    return [group for group in config.groups_owned_by(node.id) if is_wanted(config, group)]


def hand_over(config: Config, node: Node, unready: Avoided, later: Collection[NodeId]) -> Batch:
    """Return the first phase. Groups avoid the nodes that are patched ``later``, unless they have no other target."""
    moves = _moves(config, node, unready, later)
    return _withholding(node, [move for move in moves if _leaves_first(config, config.groups[move.group])])


def stop_rest(
    config: Config, node: Node, unready: Avoided, later: Collection[NodeId], stop: Collection[GroupId]
) -> Batch:
    """Return the second phase: the remaining instances leave or stop, and so do the failover groups in ``stop``."""
    moves = {move.group: move for move in _moves(config, node, unready, later)}
    staying = (group for group in config.groups_owned_by(node.id) if group.move is None)
    leaving = [group.id for group in staying if group.instance_of is not None or group.id in stop]
    return _withholding(node, [moves.get(group) or _stop(node, group) for group in leaving])


def bring_back(config: Config, node: Node, *, hosts: bool) -> WithholdGroups:
    """Return the update that lets the stopped groups start again: with ``hosts`` also those that attract clients."""
    kept = () if hosts else (key for key in node.withheld if key in config.groups)
    return WithholdGroups(
        node=node.id, groups=tuple(key for key in kept if _attracts_clients(config, config.groups[key]))
    )


def rehearse(config: Config, order: Sequence[Node], now_ms: int) -> Iterator[tuple[Config, Config]]:
    """Yield for each node the configuration before its turn and after it, which includes any failback."""
    for position, planned in enumerate(order):
        before = config
        later = [node.id for node in order[position + 1 :]]
        config = _after(config, hand_over(config, config.nodes[planned.id], {}, later).updates, now_ms)
        config = _after(config, stop_rest(config, config.nodes[planned.id], {}, later, ()).updates, now_ms)
        node = config.nodes[planned.id]
        resume = [ResumeNode(node=node.id)] if node.paused_by_patch else []
        emptied = config
        config = _after(config, [bring_back(config, node, hosts=True), *resume], now_ms)
        config = _caught_up(config, node.id)
        yield before, emptied
    yield config, config


def _caught_up(config: Config, node: NodeId) -> Config:
    """Assume that the node's replicas are online and in sync, because its turn does not end before that."""
    running = {group.id for group in wanted_groups(config, config.nodes[node]) if not group.waiting}
    for primary in [resource for resource in config.resources.values() if is_leadership(config, resource)]:
        started = [
            replace(replica, state=ResourceState.ONLINE)
            for replica in replicas_of(config, primary)
            if replica.persistent_state and replica.group in running
        ]
        if not started:
            continue
        config = with_resources(config, started)
        attributes = dict(config.nodes[node].transient_attributes)
        attributes.pop(member_attribute(primary.id), None)  # The replica's report from before its turn.
        config = with_node(config, replace(config.nodes[node], transient_attributes=attributes))
        has_sync_set = bool(primary.in_step) and not uses_scores(config, primary)
        if has_sync_set and not keeps_up(config, primary, node) and node not in exclusions(config, primary):
            config = with_resources(config, [replace(primary, in_step=tuple(sorted((*primary.in_step, node))))])
    return config


def _after(config: Config, updates: Iterable[Update], now_ms: int) -> Config:
    # Every simulation uses the same request ids, which the next one would take for repetitions.
    return project(replace(config, recent={}), Changed(updates=tuple(updates)), now_ms=now_ms).config


def _moves(config: Config, node: Node, unready: Avoided, later: Collection[NodeId]) -> list[MoveGroup]:
    unpatched = {other: CandidateIsUnpatched(node=config.node_name(other)) for other in later}
    preferring = {group.id: {**unpatched, **unready.get(group.id, {})} for group in config.groups_owned_by(node.id)}
    if not preferring:
        return []
    moves = _moves_of(drain(config, node, preferring).update)
    placed = {move.group for move in moves if move.to is not None}
    unplaced = [key for key in preferring if key not in placed and config.groups[key].move is None]
    if later and unplaced:
        avoid = preferring | {group: unready.get(group, {}) for group in unplaced}
        moves = _moves_of(drain(config, node, avoid).update)
    return [replace(move, because=_reason(node)) for move in moves]


def _moves_of(batch: Batch) -> list[MoveGroup]:
    return [update for update in batch.updates if isinstance(update, MoveGroup)]


def _stop(node: Node, group: GroupId) -> MoveGroup:
    return MoveGroup(group=group, to=None, cause=MoveCause.NODE_STOPPING, because=_reason(node))


def _reason(node: Node) -> str:
    return BeingPatched(node=node.name)


def _withholding(node: Node, moves: Sequence[MoveGroup]) -> Batch:
    """Add the pause. A group with a target is not withheld: it must return if its switchover is cancelled."""
    stopped = (move.group for move in moves if move.to is None)
    withheld = tuple(dict.fromkeys((*node.withheld, *stopped)))
    return Batch(updates=(WithholdGroups(node=node.id, groups=withheld), *moves))


def _leaves_first(config: Config, group: Group) -> bool:
    return group.instance_of is None or has_balancer(config.resources_of(group.id))


def _attracts_clients(config: Config, group: Group) -> bool:
    """Return whether the group is a load-balancing host, or cannot start without one."""
    providers = named(config, group.firm_dependencies + group.firm_local_dependencies)
    return any(has_balancer(config.resources_of(member.id)) for member in (group, *providers))
