"""Handlers for group ownership: moves, releases, assignments and failovers (rule R1).

A group is assigned only when it is released, and every assignment increments its epoch. So at most one node owns it at
any index of the replicated log. Each of these updates that was decided elsewhere carries the epoch it was based on.

An administrator's manual move is also called a switchover or manual failover.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.groups.events import (
    FailoverDenied,
    FailoverWanted,
    GroupMoved,
    GroupMoving,
    GroupPlaced,
    OwnershipReleased,
)
from clussvc.model.facts.groups.reasons import FailoverRefused, MoveCancelled, main_reason
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.levels import PACING_LEVEL
from clussvc.model.messages import Message
from clussvc.model.objects.groups import FailoverRequest, Group, Move, failovers_in_period
from clussvc.model.records import Record
from clussvc.model.reports import Report, Severity, stale
from clussvc.model.settings import FAILOVER_HISTORY_MAX
from clussvc.model.sites import nodes_preferred_to
from clussvc.model.states import CONSTRAINT_CAUSES, PACED_CAUSES, MoveCause, ResourceState, StartWait
from clussvc.state.apply.constraints import stopping_event
from clussvc.state.apply.replicas.data_risks import record_losses, with_checked_target
from clussvc.state.checks.eligibility import check_can_own
from clussvc.state.constraints.capacity import needs_permission
from clussvc.state.constraints.dependencies import named
from clussvc.state.constraints.paced_moves import move_in_the_way
from clussvc.state.refusals import instance_required
from clussvc.state.resources.alternatives import without_spares
from clussvc.state.resources.known_types import find_type
from clussvc.state.result import (
    Accepted,
    Result,
    all_offline,
    event_records,
    find_group,
    find_resource,
    parent_name,
    with_groups,
    with_node,
)
from clussvc.state.updates import (
    AssignGroup,
    CancelMove,
    DenyFailover,
    GroupReleased,
    MoveGroup,
    RequestFailover,
)

DEPENDENCY_MOVES_MAX = 10
"""The number of entries that ``Group.dependency_moves`` keeps."""
_FAILURES = (MoveCause.NODE_DOWN, MoveCause.RESOURCE_FAILURE, MoveCause.NETWORK_FAILURE)


def with_pending_move(
    group: Group, to: NodeId | None, cause: MoveCause, because: str, *, bring_online: bool = False
) -> Group:
    """Return the group with a pending move. Its owner will release it; without an owner, the move guides the next
    assignment.
    """
    return replace(
        group,
        move=Move(to=to, cause=cause, because=because, bring_online=bring_online),
        failover=None,
        moved_by_hand=cause is MoveCause.ADMIN,
    )


def move_group(config: Config, update: MoveGroup, at_ms: int) -> Result:
    """Start a move. The owner then stops all resources and releases the group."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    if update.epoch is not None and update.epoch != group.epoch:
        return stale(f"group {group.name!r} has epoch {group.epoch}, not {update.epoch}")
    if group.parallel:
        return instance_required("group", group.name, _instance_locations(config, group))
    if update.to is not None:
        bad = check_can_own(config, group, update.to, allow_paused=update.to == group.owned)
        if bad is not None:
            return bad
    if group.owned is None and update.cause is not MoveCause.ADMIN:
        return stale(f"group {group.name!r} has no owner, so it is assigned, not moved")
    pending = group.move if group.owned is not None else None
    if pending is not None and not _replaces(pending, update) and not _redirects(config, group, pending, update):
        return move_in_the_way(config, group)
    if update.to is not None and update.to == group.owned:
        return Accepted(config=config)
    moving = with_pending_move(group, update.to, update.cause, update.because)
    if update.cause is MoveCause.NETWORK_FAILURE:
        noted = (*moving.network_failovers, update.at_ms or at_ms)[-FAILOVER_HISTORY_MAX:]
        moving = replace(moving, network_failovers=noted)
    elif update.cause is MoveCause.RESOURCE_FAILURE and not update.uncounted:
        moving = _count_failover(moving, update.at_ms or at_ms)
    if update.cause in CONSTRAINT_CAUSES and update.to is None:
        return Accepted(config=with_groups(config, [moving]), records=stopping_event(config, group, update.because))
    is_withheld = group.owned is not None and group.id in config.nodes[group.owned].withheld
    message = GroupMoving(
        group=group.name,
        instance_of=parent_name(config, group),
        source=config.node_name(group.owned) if group.owned is not None else "",
        target=config.node_name(update.to) if update.to is not None else "",
        because=main_reason(update.because),
        is_failover=update.cause in _FAILURES,
        only_stops=update.to is None and is_withheld,
    )
    return Accepted(
        config=with_groups(config, [moving]),
        records=event_records(
            "group.moving",
            message,
            kind="group",
            subject=group.name,
            because=update.because,
            node=message.source,
        ),
    )


def cancel_move(config: Config, update: CancelMove) -> Result:
    """Keep a group on its owner. An owner that has already stopped everything still releases it (rule R1)."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    move = group.move
    if group.owned is None or group.epoch != update.epoch or move is None or move.to != update.to:
        return stale(f"that move of group {group.name!r} is over")
    node = config.nodes[group.owned]
    is_drained = config.level >= PACING_LEVEL and move.cause is MoveCause.NODE_STOPPING and move.to is not None
    if node.stopping or not (is_drained or move.cause in (MoveCause.ADMIN, MoveCause.FAILBACK)):
        return stale(f"group {group.name!r} has to move")
    if check_can_own(config, group, group.owned, allow_paused=True) is not None:
        leaving = with_pending_move(group, None, MoveCause.OWNERS_CHANGED, update.because)
        return Accepted(config=with_groups(config, [leaving]))
    if is_drained:
        config = with_node(config, replace(node, drained=tuple(key for key in node.drained if key != group.id)))
    owner = node.name
    because = MoveCancelled(because=update.because)
    return Accepted(
        config=with_groups(config, [replace(group, move=None, moved_by_hand=False, placed_because=because)]),
        records=event_records(
            "group.placed",
            GroupPlaced(
                group=group.name, instance_of=parent_name(config, group), node=owner, because=because, stays=True
            ),
            kind="group",
            subject=group.name,
            because=update.because,
            node=owner,
        ),
    )


def _replaces(move: Move, update: MoveGroup) -> bool:
    """Return whether the update may replace a pending move that has no target.

    The coordinator may choose that target, and anybody may move a group that is only stopping for a constraint.
    """
    if move.to is None and move.cause in CONSTRAINT_CAUSES:
        return True
    return move.to is None and update.cause is move.cause and update.epoch is not None


def _redirects(config: Config, group: Group, move: Move, update: MoveGroup) -> bool:
    """Return whether the update may replace a paced move for which the owner has stopped nothing yet.

    An administrator may, and the coordinator if it keeps the cause. A live migration keeps its target, because it may
    be under way before the log shows that.
    """
    if config.level < PACING_LEVEL or move.cause not in PACED_CAUSES or update.to == group.owned:
        return False
    is_new_target = update.cause is move.cause and update.epoch is not None and update.to not in (None, move.to)
    if update.cause is not MoveCause.ADMIN and not is_new_target:
        return False
    wanted = [resource for resource in without_spares(config.resources_of(group.id)) if resource.persistent_state]
    types = (find_type(config, resource.type) for resource in wanted)
    if update.to != move.to and any(info is not None and info.travels for info in types):
        return False
    return bool(wanted) and all(resource.state is ResourceState.ONLINE for resource in wanted)


def _instance_locations(config: Config, group: Group) -> list[str]:
    return [f"{each.name} on {config.node_name(each.owned)}" for each in config.instances_of(group.id)]


def _count_failover(group: Group, at_ms: int) -> Group:
    return replace(group, failovers=(*group.failovers, at_ms)[-FAILOVER_HISTORY_MAX:])


def without_failures(group: Group) -> Group:
    """Return the group with its fail counts, failover request and halted flag cleared."""
    return replace(group, failovers=(), network_failovers=(), dependency_moves=(), failover=None, halted=False)


def with_new_tenure(config: Config, group: GroupId) -> Config:
    """Return the configuration in which no node can resume what it holds suspended of this group (rule R1)."""
    config = replace(config, tenures=config.tenures + 1)
    return with_groups(config, [replace(config.groups[group], tenure=config.tenures)])


def assign_group(config: Config, update: AssignGroup, at_ms: int) -> Result:
    """Assign a released group to an eligible node under the next epoch."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    if not group.released:
        return stale(f"group {group.name!r} is owned by {config.node_name(group.owner)}")
    if update.epoch != group.epoch:
        return stale(f"group {group.name!r} has epoch {group.epoch}, not {update.epoch}")
    if group.parallel or config.instances_of(group.id):
        return stale(
            Message(
                "group {group!r} is parallel, so only its instances have owners",
                group=group.name,
            )
        )
    bad = check_can_own(config, group, update.to, allow_paused=update.to == group.owner)
    if bad is not None:
        return bad
    by_hand = group.move is not None and group.move.cause is MoveCause.ADMIN
    # A pending failback survives a restart of the owner.
    stays = group.move is None and update.to == group.owner
    assigned = replace(
        group,
        owner=update.to,
        epoch=group.epoch + 1,
        autonomous=group.instance_of is not None and config.groups[group.instance_of].autonomous,
        released=False,
        released_because="",
        awaits_owner=False,
        awaits_fence=False,
        measured_wait_ms=0,
        move=None,
        postponed_move=group.postponed_move if stays else None,
        failover=None,
        placed_because=update.because,
        homecoming=group.homecoming and stays,
        moved_by_hand=group.moved_by_hand and (by_hand or update.to == group.owner),
    )
    if update.counts_as_failover:
        assigned = _count_failover(assigned, update.at_ms or at_ms)
    config = with_groups(config, _with_constraint_state(config, group, assigned, update.at_ms or at_ms))
    config = _without_ended_returns(config, group, assigned)
    if update.to != group.owner or not group.epoch or assigned.autonomous != group.autonomous:
        config = with_new_tenure(config, group.id)
    losses = record_losses(config, group, update.to)
    records = _assignment_event(config, group, update)
    return Accepted(config=all_offline(losses.config, [group.id]), records=records + losses.records)


def _assignment_event(config: Config, group: Group, update: AssignGroup) -> tuple[Record, ...]:
    """Return the event of an assignment. ``group`` is the group as it was before."""
    parent = parent_name(config, group)
    node = config.node_name(update.to)
    because = main_reason(update.because)
    message: GroupPlaced | GroupMoved
    if group.owner is None:
        message = GroupPlaced(group=group.name, instance_of=parent, node=node, because=because)
    elif group.owner == update.to:
        # The details say why it has not moved.
        message = GroupPlaced(group=group.name, instance_of=parent, node=node, because=update.because, stays=True)
    else:
        cause = group.move.cause if group.move is not None else group.released_cause
        source = config.node_name(group.owner)
        message = GroupMoved(
            group=group.name,
            instance_of=parent,
            source=source,
            target=node,
            because=because,
            is_failover=cause in _FAILURES,
        )
    event_id = 1641 if isinstance(message, GroupMoved) else 0
    return event_records(
        message.code, message, kind="group", subject=group.name, because=update.because, event_id=event_id, node=node
    )


def _without_ended_returns(config: Config, before: Group, assigned: Group) -> Config:
    """End the pending returns of a group that is back, or that has moved on since the drain."""
    for node in config.nodes.values():
        if node.paused or before.id not in node.drained:
            continue
        if assigned.owner == node.id or assigned.moved_by_hand or before.owner not in (node.id, assigned.owner):
            config = with_node(config, replace(node, drained=tuple(key for key in node.drained if key != before.id)))
    return config


def _with_constraint_state(config: Config, before: Group, assigned: Group, at_ms: int) -> list[Group]:
    """Return a newly assigned group with the state that its constraints need, and the group that it has followed."""
    move, stays = before.move, assigned.owner == before.owner
    cause = move.cause if move is not None else before.released_cause
    wait = StartWait.NONE
    if needs_permission(config, assigned):
        wait = StartWait.PINNED if requested_start_node(before) == assigned.owner else StartWait.PLACED
    # A constraint may have kept it off a preferred owner, and its end is no event that would trigger the failback.
    diverted = wait is StartWait.PLACED and cause not in (MoveCause.RESOURCE_FAILURE, MoveCause.NETWORK_FAILURE)
    diverted = diverted and assigned.auto_failback and bool(nodes_preferred_to(config, assigned, assigned.owner))
    tracks = before.firm_local_dependencies or before.soft_local_dependencies or before.node_conditions
    counted = tracks and not stays and cause in (MoveCause.DEPENDENCY, MoveCause.FAILBACK)
    moves = (*before.dependency_moves, at_ms) if counted else before.dependency_moves
    followed = [each for each in named(config, [assigned.failover_follows]) if each.owned == assigned.owner]
    assigned = replace(
        assigned,
        wait=wait,
        wait_since_ms=0 if wait is StartWait.NONE else at_ms,
        may_resume=before.may_resume and stays and move is None,
        homecoming=assigned.homecoming or (diverted and (before.homecoming or not stays)),
        dependency_moves=moves[-DEPENDENCY_MOVES_MAX:],
        separation_pending=bool(followed) or (before.separation_pending and stays),
    )
    return [assigned, *(replace(each, separation_pending=True) for each in followed)]


def requested_start_node(group: Group) -> NodeId | None:
    """Return the node that an administrator has named for a start that has not happened yet."""
    if group.move is not None:
        return group.move.to if group.move.bring_online else None
    return group.owner if group.wait is StartWait.PINNED else None


def group_released(config: Config, update: GroupReleased) -> Result:
    """Record the owner's report that nothing of the group runs. A pending move is kept for the next assignment."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    if group.owned != update.node or group.epoch != update.epoch:
        return stale(f"{config.node_name(update.node)} does not own group {group.name!r} under epoch {update.epoch}")
    stopping = config.nodes[update.node].stopping
    unplanned = MoveCause.NODE_STOPPING if stopping else MoveCause.OWNERS_CHANGED
    released = replace(
        group,
        released=True,
        released_because=update.because,
        released_cause=group.move.cause if group.move is not None else unplanned,
        failover=None,
    )
    name = config.node_name(update.node)
    return Accepted(
        config=all_offline(with_checked_target(with_groups(config, [released]), released), [group.id]),
        records=event_records(
            "group.released",
            OwnershipReleased(
                group=group.name, instance_of=parent_name(config, group), node=name, because=main_reason(update.because)
            ),
            kind="group",
            subject=group.name,
            because=update.because,
            node=name,
        ),
    )


def request_failover(config: Config, update: RequestFailover, at_ms: int) -> Result:
    """Store the owner's failover request until the coordinator answers it with a move or a denial."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    if group.released or group.epoch != update.epoch or resource.group != group.id:
        return stale(f"group {group.name!r} is not owned under epoch {update.epoch} any more")
    if group.move is not None:
        return stale(f"group {group.name!r} is moving already")
    request = FailoverRequest(resource=resource.id, because=update.because, at_ms=update.at_ms or at_ms)
    owner = config.node_name(group.owner)
    return Accepted(
        config=with_groups(config, [replace(group, failover=request)]),
        records=event_records(
            "group.failover_wanted",
            FailoverWanted(
                group=group.name,
                instance_of=parent_name(config, group),
                node=owner,
                resource=resource.name,
            ),
            kind="group",
            subject=group.name,
            because=update.because,
            severity=Severity.WARNING,
            node=owner,
        ),
    )


def deny_failover(config: Config, update: DenyFailover, at_ms: int) -> Result:
    """Deny a failover request. ``halt`` also keeps the group offline until it is brought online."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    if group.released or group.epoch != update.epoch or group.failover is None:
        return stale(
            Message(
                "no failover was requested for group {group!r} under epoch {epoch}",
                group=group.name,
                epoch=update.epoch,
            )
        )
    owner = config.node_name(group.owner)
    obstacle = update.because.obstacle if isinstance(update.because, FailoverRefused) else update.because
    used_up = len(failovers_in_period(group, at_ms)) >= group.failover_threshold
    return Accepted(
        config=with_groups(config, [replace(group, failover=None, halted=group.halted or update.halt)]),
        records=event_records(
            "group.failover_denied",
            FailoverDenied(
                group=group.name,
                instance_of=parent_name(config, group),
                node=owner,
                because=obstacle,
                is_halted=update.halt,
            ),
            kind="group",
            subject=group.name,
            because=update.because,
            event_id=1254 if update.halt or used_up else 0,
            severity=Severity.ERROR,
            node=owner,
        ),
    )
