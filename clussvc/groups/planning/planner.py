"""Planner (scheduler): a pure function from a configuration to the next decisions about groups.

The scenarios in tests/scenarios/planner are its specification. It examines every group once:

| group | decision |
|---|---|
| released | AssignGroup, or blocked if no node can take it or it waits for its FailoverDelay or a fence |
| waiting to start | AllowStart once its providers are online and its node has room; or MoveGroup to a better node |
| in the way of a higher priority | MoveGroup without a target |
| keeps a blocked group from running | MoveGroup, if it can run on another node |
| drained from a node since resumed | MoveGroup, once that node can take it |
| soft constraint broken | MoveGroup, after its parallel provider has failed there or a node has returned |
| failover requested | MoveGroup, now or after a delay; or DenyFailover, and its owner retries it |
| client network failed | MoveGroup, if the network works on another node and the threshold allows it |
| cannot promote on its owner | MoveGroup, if the replica on another node can be promoted |
| its promotion is delayed | MoveGroup, if another node is in sync and could serve at once |
| its move's target fails the test | CancelMove |
| its waiting move is obsolete | CancelMove; or MoveGroup, if a drain has lost the target and has another |
| preferred owner is back | MoveGroup, now or when the failback window opens |
| in maintenance mode | moves only by command or back to its owner; SetMaintenanceMode when the period expires |
| halted | OnlineResource after a delay (only a converted configuration has such groups) |

Every decision carries its reason as a fact, which goes through the replicated log into the event history. Once the
decisions are applied, planning again yields nothing new, except for halted and waiting groups.

A parallel group is not planned itself. Its instances are planned like other groups, but never two on one node
(docs/decisions/groups.md).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from itertools import takewhile

from clussvc.groups.live_migration import migrating_resources
from clussvc.groups.networks import doubtful_network_nodes, failed_network_nodes
from clussvc.groups.pacing.review import obsolete_because, review_waiting_move
from clussvc.groups.planning.constraints import soft_moves, starts, unblocking
from clussvc.groups.planning.constraints.colocation import with_followers
from clussvc.groups.planning.draft import Blocked, Draft, PlannedUpdate
from clussvc.groups.planning.drain import return_drained, waits_for_resume
from clussvc.groups.planning.failover_delay import describe_wait, remaining_delay_ms
from clussvc.groups.planning.failover_policy import escapes_monitor, failback, failback_is_pending, failover_allowance
from clussvc.groups.planning.maintenance_timers import due_maintenance_updates
from clussvc.groups.planning.placement import Choice, choose_target, obstacle, ownership_obstacle
from clussvc.groups.promotion import is_leadership, owner_obstacle
from clussvc.groups.takeover import failed_test, promotion_delay, ready_successors
from clussvc.model.config import Config
from clussvc.model.facts.groups.candidates import NoOtherRoom
from clussvc.model.facts.groups.reasons import (
    BeingTried,
    DependentLostNetwork,
    FailoverRefused,
    NoLongerWanted,
    OnlyStopped,
    OwnerWasStopped,
    OwnerWentDown,
    PreviousOwner,
    PromotionWouldWait,
    ResourceGaveUp,
    ReturnsTo,
    TargetLost,
    ThresholdReached,
    WaitedForOwner,
    explained,
)
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.index import index_of
from clussvc.model.objects.groups import Group, Move, failover_delay_ms
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.states import CONSTRAINT_CAUSES, MoveCause, ResourceState, StartWait
from clussvc.model.view import NodeUptime
from clussvc.state.apply.ownership import requested_start_node
from clussvc.state.apply.resources import online_resource
from clussvc.state.constraints.availability import Availability
from clussvc.state.constraints.capacity import demand, needs_permission
from clussvc.state.constraints.dependencies import is_wanted, named
from clussvc.state.constraints.paced_moves import with_move_restored
from clussvc.state.nodes.connectivity import no_problems_reported
from clussvc.state.paths.implied import (
    members_with_implied,
)
from clussvc.state.resources.dependency import graph_of, providers_closure
from clussvc.state.resources.known_types import find_type
from clussvc.state.resources.unprotected_disks import describe_fence_wait
from clussvc.state.result import Accepted, declared_name
from clussvc.state.updates import AssignGroup, CancelMove, DenyFailover, OnlineResource, SetMaintenanceMode

_RETURNING = (MoveCause.NODE_STOPPING, MoveCause.FAILBACK, *CONSTRAINT_CAUSES)
"""The causes after which a group returns to its last owner if it can."""
_FAILURES = (MoveCause.RESOURCE_FAILURE, MoveCause.NETWORK_FAILURE)


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The planner's decisions, in the order in which they were made."""

    updates: tuple[PlannedUpdate, ...]
    blocked: tuple[Blocked, ...] = ()
    waiting: Mapping[GroupId, str] = field(default_factory=dict)
    """The groups that will start once a provider has started or another group has stopped, each with the reason."""
    next_ms: int | None = None
    """Wall-clock time at which to plan again if nothing changes, such as the next failback window or failover."""


def plan(
    config: Config,
    *,
    now_ms: int,
    busy: frozenset[GroupId] = frozenset(),
    unfit: Mapping[NodeId, str] | None = None,
    uptimes: Mapping[NodeId, NodeUptime] | None = None,
    down_ms: Mapping[NodeId, int] | None = None,
    holds_elapsed: Mapping[str, int] | None = None,
    max_decisions: int | None = None,
) -> Plan:
    """Plan every group except those in ``busy``. ``now_ms`` is the wall clock.

    - ``unfit``: nodes that are up but unhealthy, each with the reason. They keep their groups and get no new ones.
    - ``uptimes``: the uptime and recent failures of the nodes that are up. Nodes that are missing count as stable.
    - ``down_ms``: how long each node has been down. Nodes that are missing have only just gone down.
    - ``holds_elapsed``: see :mod:`clussvc.groups.planning.maintenance_timers`.
    - ``max_decisions``: after this many decisions, the remaining groups are left to the next plan.
    """

    def new_draft() -> Draft:
        empty = Draft.of(config, now_ms=now_ms, unfit=unfit)
        return replace(empty, uptimes=uptimes or {}, down_ms=down_ms or {}, max_decisions=max_decisions)

    draft = new_draft()
    networks_work = no_problems_reported(config)
    groups = _candidates(config) if networks_work else [*config.groups.values()]
    groups = [group for group in groups if group.id not in busy and _planned(config, group)]
    # Place the groups that do not run first, because their placement limits where others can fail over to.
    _place_idle(draft, groups)
    if forfeited := draft.outlook.forfeited:
        # Earlier groups may have been denied room that was reserved in vain.
        draft = new_draft()
        draft.outlook.forfeited = forfeited
        _place_idle(draft, groups)
    if draft.blocked and not draft.updates and not busy:
        unblocking.unblock(draft)
    for group in takewhile(lambda _: not draft.full, groups):
        if not group.released and group.id not in draft.moved:
            _review_owned(draft, group, networks_work=networks_work)
    soft_moves.restore_anti_affinity(draft, groups)
    return_drained(draft, busy)
    starts.allow_starts(draft, max_decisions)
    for due in due_maintenance_updates(config, holds_elapsed, now_ms):
        if isinstance(due, SetMaintenanceMode):
            draft.updates.append(due)
        else:
            draft.wake_at(due)
    return Plan(
        updates=tuple(draft.updates), blocked=tuple(draft.blocked), waiting=draft.waiting, next_ms=draft.next_ms
    )


def _place_idle(draft: Draft, groups: list[Group]) -> None:
    """Place released and waiting groups. Among instances, those that can return to their last owner come first."""
    config = draft.config
    idle = [each for each in groups if each.released or (each.waiting and not each.move and is_wanted(config, each))]
    idle.sort(key=lambda each: each.instance_of is not None and not _may_return(draft, each))
    idle.sort(key=draft.outlook.precedence.key)
    for group in takewhile(lambda _: not draft.full, idle):
        if group.released:
            _assign(draft, group)
        elif group.id not in draft.moved:
            starts.review_owner(draft, group)


def _review_owned(draft: Draft, group: Group, *, networks_work: bool) -> None:
    if group.move is not None:
        failure = failed_test(draft.config, group)
        if failure is not None:
            draft.updates.append(CancelMove(group=group.id, epoch=group.epoch, to=group.move.to, because=failure))
        elif group.move.to is None and migrating_resources(draft.config, group, draft.resources[group.id]):
            _choose_migration_target(draft, group, group.move)
        else:
            review_waiting_move(draft, group)
    elif group.failover is not None:
        _answer_failover(draft, group)
    elif maintenance_reason(draft.config, group):
        return
    elif group.halted:
        _retry_halted(draft, group)
    elif not (
        _moves_for_promotion(draft, group)
        or _leaves_delayed_promotion(draft, group)
        or (not networks_work and _moves_for_network(draft, group))
        or soft_moves.follow_soft_provider(draft, group)
    ):
        _consider_failback(draft, group)


def _candidates(config: Config) -> list[Group]:
    """Return the groups that may need a decision while all networks work.

    The planner runs after every log entry. Examining the resources of all groups each time would make the cost of
    moving many groups grow with the square of their number.
    """
    special = {
        name
        for name, example in index_of(config.resources).types.items()
        if is_leadership(config, config.resources[example]) or ((info := find_type(config, name)) and info.travels)
    }
    promote_or_migrate = {each.group for each in config.resources.values() if each.type in special} if special else ()
    parallel = {each.name for each in config.parallel_groups}
    return [
        group
        for group in config.groups.values()
        if group.released
        or group.failover is not None
        or group.halted
        or (group.move is not None and obsolete_because(config, group))
        or group.wait is not StartWait.NONE
        or group.separation_pending
        or not parallel.isdisjoint(group.soft_local_dependencies)
        or (group.auto_failback and failback_is_pending(group))
        or group.id in promote_or_migrate
    ]


def _planned(config: Config, group: Group) -> bool:
    """Return whether a group needs an owner. A parallel group needs none, and neither does a formerly parallel group
    that still has instances.
    """
    return not group.parallel and not (group.released and config.instances_of(group.id))


def _assign(draft: Draft, group: Group) -> None:
    had_room = demand(draft.config, group) and group.id in draft.outlook.reserved.nodes
    choice = (
        _blocked_by_fence(draft, group)
        or _requested_target(draft, group)
        or _previous_owner(draft, group)
        or _blocked_by_maintenance(draft, group)
        or _blocked_by_delay(draft, group)
        or _postponed_target(draft, group)
        or _by_placement_rules(draft, group)
    )
    if choice.node is None:
        starts.block(draft, group, choice)
        if had_room and group.id not in draft.waiting:
            draft.outlook.forfeited.add(group.id)
        if not remaining_delay_ms(draft.config, group, draft.down_ms):
            starts.stop_dependents(draft, group)
        return
    starts.displace(draft, group, choice)
    because = choice.because
    if describe_wait(draft.config, group):
        waited = WaitedForOwner(node=draft.config.node_name(group.owner), delay_ms=failover_delay_ms(group))
        because = explained(because, waited)
    draft.hosting.put(group, choice.node)
    draft.updates.append(
        AssignGroup(
            group=group.id,
            epoch=group.epoch,
            to=choice.node,
            because=because,
            at_ms=draft.now_ms,
            # An assignment never counts as a failover. If the group's own failure caused the move, that was counted
            # when the move was decided.
            counts_as_failover=False,
        )
    )
    if (
        needs_permission(draft.config, group)
        and is_wanted(draft.config, group)
        and requested_start_node(group) != choice.node
    ):
        starts.await_start(draft, group)


def _choose_migration_target(draft: Draft, group: Group, move: Move) -> None:
    """Choose the move target early, because a live migration must know it before the group is released."""
    assert group.owner is not None
    resources, away = draft.resources[group.id], frozenset((group.owner,))
    choice = choose_target(draft.config, group, move.cause, resources=resources, hosting=draft.hosting, exclude=away)
    if choice.node is not None:
        draft.move(group, choice.node, move.cause, explained(move.because, choice.because))


def _requested_target(draft: Draft, group: Group) -> Choice | None:
    """Return the move's target, if it can still take the group and the networks that the group needs work there."""
    move, pinned = group.move, requested_start_node(group) if needs_permission(draft.config, group) else None
    if pinned is not None and not ownership_obstacle(
        draft.config, group, pinned, draft.resources[group.id], draft.hosting
    ):
        # Its constraints are checked while it waits there.
        return Choice(node=pinned, because=group.placed_because if move is None else move.because)
    if move is None or move.to is None or move.to in failed_network_nodes(draft.config, draft.resources[group.id]):
        return None
    if _obstacle(draft, group, move.to) is None:
        return Choice(node=move.to, because=move.because)
    if move.cause not in (MoveCause.ADMIN, MoveCause.NODE_STOPPING):
        return None
    there = draft.choose(group, move.cause, exclude=frozenset(draft.config.nodes.keys() - {move.to}))
    return replace(there, because=move.because) if there.displaced else None


def _postponed_target(draft: Draft, group: Group) -> Choice | None:
    """Return the target of the move for which the group was waiting when it lost its owner."""
    if group.postponed_move is None:
        return None
    return _requested_target(draft, with_move_restored(draft.config, group))


def _previous_owner(draft: Draft, group: Group) -> Choice | None:
    """Return the last owner if the group was released only because that node was unavailable. This minimizes moves."""
    sent_away = group.move is not None and group.move.cause not in _RETURNING
    if sent_away or not _may_return(draft, group) or _provider_is_better_elsewhere(draft, group):
        return None
    assert group.owner is not None
    if group.owner in failed_network_nodes(draft.config, draft.resources[group.id]):
        # The placement rules may find a better node, or choose this one again.
        return None
    name = draft.config.node_name(group.owner)
    because: str = PreviousOwner(node=name)
    if group.move is not None and group.move.cause in CONSTRAINT_CAUSES:
        because = OnlyStopped()
    if group.move is not None and group.move.to not in (None, group.owner):
        because = explained(_lost_target(draft, group, group.move), ReturnsTo(node=name))
    return Choice(node=group.owner, because=because)


def _provider_is_better_elsewhere(draft: Draft, group: Group) -> bool:
    """Return whether a group that was stopped for a firm local provider could start sooner on another node."""
    if group.move is None or not group.firm_local_dependencies:
        return False
    local = (draft.outlook.offers(each) for each in named(draft.config, group.firm_local_dependencies))
    return any(
        each.get(group.owner) is not Availability.ONLINE and Availability.ONLINE in each.values() for each in local
    )


def _blocked_by_maintenance(draft: Draft, group: Group) -> Choice | None:
    """Keep a group in maintenance mode unassigned until its last owner is back, unless the group was moved or that node
    was stopped.
    """
    sent = bool(group.move or group.postponed_move) or group.released_cause is MoveCause.NODE_STOPPING
    reason = "" if sent or group.owner not in draft.config.nodes else maintenance_reason(draft.config, group)
    return Choice(node=None, because=reason) if reason else None


def _blocked_by_fence(draft: Draft, group: Group) -> Choice | None:
    """Keep a group unassigned while its silent owner could still write to a disk that nothing protects."""
    reason = describe_fence_wait(draft.config, group)
    return Choice(node=None, because=reason) if reason else None


def _blocked_by_delay(draft: Draft, group: Group) -> Choice | None:
    """Keep a group unassigned while it waits for its silent owner."""
    remaining_ms = remaining_delay_ms(draft.config, group, draft.down_ms)
    if not remaining_ms:
        return None
    draft.wake_at(draft.now_ms + remaining_ms)
    return Choice(node=None, because=describe_wait(draft.config, group))


def _may_return(draft: Draft, group: Group) -> bool:
    """Return whether the last owner can take the group again. A paused node can, because it keeps its groups."""
    owner = group.owner
    if waits_for_resume(draft.config, group, draft.resources[group.id]):
        return False
    return owner is not None and _obstacle(draft, group, owner, allow_paused=True) is None


def _obstacle(draft: Draft, group: Group, node: NodeId, *, allow_paused: bool = False) -> str | None:
    return obstacle(
        draft.config,
        group,
        node,
        resources=draft.resources[group.id],
        hosting=draft.hosting,
        allow_paused=allow_paused,
    )


def _by_placement_rules(draft: Draft, group: Group) -> Choice:
    """Choose by the placement rules. A group that was moved away avoids its last owner if another node can take it."""
    sent = group.move is not None and group.owner is not None and group.move.cause not in CONSTRAINT_CAUSES
    reason = _unowned_reason(draft, group)
    draft.hosting.remove(group)
    choice = draft.choose(
        group,
        group.move.cause if group.move is not None else group.released_cause,
        exclude=frozenset((group.owner,)) if sent and group.owner is not None else frozenset(),
    )
    away = failed_network_nodes(draft.config, draft.resources[group.id])
    worse = sent and choice.node in away and group.owner not in away
    # Only a failure justifies displacing another group while the last owner has room.
    worse = worse or (bool(choice.displaced) and group.released_cause not in _FAILURES)
    if choice.node is not None and not (worse and _may_return(draft, group)):
        return replace(choice, because=explained(reason, choice.because))
    if _may_return(draft, group):
        # The last owner is better than no owner, or than a node that clients cannot reach.
        others = NoOtherRoom() if choice.displaced else choice.because
        name = draft.config.node_name(group.owner)
        return replace(choice, node=group.owner, displaced=(), because=explained(reason, others, ReturnsTo(node=name)))
    # The last owner may still have room that a group of lower priority has taken meanwhile.
    return draft.choose(group, group.released_cause) if sent and needs_permission(draft.config, group) else choice


def _unowned_reason(draft: Draft, group: Group) -> str:
    """Describe why the group needs an owner. Events that are reported elsewhere, such as node failures, are
    only named.
    """
    if group.move is not None and group.move.to is not None:
        return _lost_target(draft, group, group.move)
    owner = draft.config.nodes.get(group.owner) if group.owner is not None else None
    if owner is not None and not owner.up and group.released_cause is MoveCause.NODE_STOPPING:
        return OwnerWasStopped(node=owner.name)
    if group.move is not None:
        return group.move.because
    if owner is not None and not owner.up:
        return OwnerWentDown(node=owner.name)
    return group.released_because or group.released_cause.value


def _lost_target(draft: Draft, group: Group, move: Move) -> str:
    assert move.to is not None
    resources = draft.resources[group.id]
    reason = _obstacle(draft, group, move.to) or failed_network_nodes(draft.config, resources).get(move.to)
    return TargetLost(because=move.because, obstacle=reason) if reason else move.because


def _answer_failover(draft: Draft, group: Group) -> None:
    request = group.failover
    assert request is not None
    failed = draft.config.resources.get(request.resource)
    if failed is None or failed.group != group.id or not failed.persistent_state:
        _deny(draft, group, NoLongerWanted())
        return
    if reason := maintenance_reason(draft.config, group):
        _deny(draft, group, reason)
        return
    marks = (group.rollout, draft.config.groups[group.instance_of or group.id].rollout)
    if mark := next((mark for mark in draft.config.active_rollouts() if mark in marks), None):
        _deny(draft, group, BeingTried(operation=mark.operation))
        return
    choice = choose_target(
        draft.config,
        group,
        MoveCause.RESOURCE_FAILURE,
        resources=draft.resources[group.id],
        hosting=draft.hosting,
        exclude=frozenset((group.owner,)) if group.owner is not None else frozenset(),
    )
    if choice.node is not None and escapes_monitor(draft.config, group, choice.node, draft.now_ms):
        because = explained(request.because, choice.because)
        draft.move(group, choice.node, MoveCause.RESOURCE_FAILURE, because, uncounted=True)
        return
    allowance = failover_allowance(group, draft.now_ms)
    if allowance.threshold_reached and not (allowance.allows(draft.now_ms) and _is_idle(draft, group, failed)):
        _deny(draft, group, ThresholdReached(threshold=group.failover_threshold, period_h=group.failover_period_h))
        return
    if choice.node is None:
        _deny(draft, group, choice.because)
    elif allowance.due_ms is not None and not allowance.allows(draft.now_ms):
        draft.wake_at(allowance.due_ms)
    else:
        cause = ResourceGaveUp(resource=declared_name(draft.config, failed))
        draft.move(group, choice.node, MoveCause.RESOURCE_FAILURE, explained(cause, request.because, choice.because))


def _is_idle(draft: Draft, group: Group, failed: Resource) -> bool:
    """Return whether only the failed resource's providers are running, so that a failover would interrupt no
    service.
    """
    resources = draft.resources[group.id]
    below = providers_closure(graph_of(members_with_implied(draft.config, group.id)), (failed.id,))
    return all(each.id in below for each in resources if each.state is ResourceState.ONLINE)


def _deny(draft: Draft, group: Group, obstacle: str) -> None:
    assert group.failover is not None
    because = FailoverRefused(request=group.failover.because, obstacle=obstacle)
    draft.updates.append(DenyFailover(group=group.id, epoch=group.epoch, because=because, halt=False))


def _retry_halted(draft: Draft, group: Group) -> None:
    """Bring a halted group online again once a failover would be allowed again."""
    due_ms = failover_allowance(group, draft.now_ms).due_ms or draft.now_ms
    wanted = [resource for resource in draft.resources[group.id] if resource.persistent_state]
    if due_ms > draft.now_ms:
        draft.wake_at(due_ms)
        return
    # One update resumes the whole group. It names the failed resource if there is one.
    for resource in sorted(wanted, key=lambda each: each.state is not ResourceState.FAILED)[:1]:
        update = OnlineResource(resource=resource.id)
        if isinstance(online_resource(draft.config, update), Accepted):
            draft.updates.append(update)


def _moves_for_promotion(draft: Draft, group: Group) -> bool:
    """Move a group whose Leadership resource can promote only on another node. This does not count as a failover."""
    if group.owned is None or group.move is not None:
        return False
    resources, cause = draft.resources[group.id], MoveCause.OWNERS_CHANGED
    reason = owner_obstacle(draft.config, resources, group.owned)
    if reason is None:
        return False
    away = frozenset((group.owned,))
    choice = choose_target(draft.config, group, cause, resources=resources, hosting=draft.hosting, exclude=away)
    if choice.node is not None:
        draft.move(group, choice.node, cause, explained(reason, choice.because))
    return choice.node is not None


def _leaves_delayed_promotion(draft: Draft, group: Group) -> bool:
    """Move a group to a node that could serve sooner. This does not count as a failover."""
    config = draft.config
    primaries = [resource for resource in draft.resources[group.id] if is_leadership(config, resource)]
    delays = [promotion_delay(config, primary) for primary in primaries]
    if not delays or not all(delays):
        return False
    ready = set.intersection(*(ready_successors(config, primary) for primary in primaries))
    choice = draft.choose(group, MoveCause.OWNERS_CHANGED, exclude=frozenset(config.nodes.keys() - ready))
    if choice.node is None:
        return False
    because = PromotionWouldWait(delay=delays[0] or "", node=config.node_name(choice.node))
    draft.move(group, choice.node, MoveCause.OWNERS_CHANGED, because)
    return True


def _moves_for_network(draft: Draft, group: Group) -> bool:
    """Move a group if a client network that it needs has failed on its owner. Return whether it moves, now or later.

    Only resources that are wanted online need their network. The group stays if that network has failed, or does not
    reach all nodes, on every other candidate too, because a move might gain nothing.
    """
    if group.move is not None:
        return False
    wanted = [resource for resource in draft.resources[group.id] if resource.persistent_state]
    lost = failed_network_nodes(draft.config, wanted)
    allowance = failover_allowance(group, draft.now_ms, of_networks=True)
    if group.owner not in lost or allowance.due_ms is None:
        return False
    choice = choose_target(
        draft.config,
        group,
        MoveCause.NETWORK_FAILURE,
        resources=draft.resources[group.id],
        hosting=draft.hosting,
        exclude=doubtful_network_nodes(draft.config, wanted) | {group.owner},
    )
    refuge = unblocking.network_refuge(draft, group) if choice.node is None else None
    if choice.node is None and refuge is None:
        return False
    if not allowance.allows(draft.now_ms):
        draft.wake_at(allowance.due_ms)
    elif refuge is not None:
        because = DependentLostNetwork(loss=lost[group.owner], dependent=group.name)
        draft.move_together(*refuge, MoveCause.NETWORK_FAILURE, because)
    else:
        draft.move(group, choice.node, MoveCause.NETWORK_FAILURE, explained(lost[group.owner], choice.because))
    return True


def _consider_failback(draft: Draft, group: Group) -> None:
    found = failback(
        draft.config,
        group,
        resources=draft.resources[group.id],
        hosting=draft.hosting,
        now_ms=draft.now_ms,
        uptimes=draft.uptimes,
    )
    if found is None:
        return
    if found.opens_ms is not None:
        draft.wake_at(found.opens_ms)
        return
    draft.move_together(with_followers(draft.outlook, group), found.node, MoveCause.FAILBACK, found.because)
