"""Planner (scheduler): a pure function from a configuration to the next decisions about groups.

The scenarios in tests/scenarios/planner are its specification. It examines every group once:

| group | decision |
|---|---|
| released | AssignGroup, or blocked if no node can take it or it waits for its FailoverDelay |
| failover requested | MoveGroup, now or after a delay; or DenyFailover, and its owner retries it |
| client network failed | MoveGroup, if the network works on another node and the threshold allows it |
| cannot promote on its owner | MoveGroup, if the replica on another node can be promoted |
| preferred owner is back | MoveGroup, now or when the failback window opens |
| in maintenance mode | moves only by command or back to its owner; SetMaintenanceMode when the period expires |
| halted | OnlineResource after a delay (earlier releases halted a group that failed too often) |

Every decision carries its reason as text, which goes through the replicated log into the event history. Once the
decisions are applied, planning again yields nothing new, except for a halted group. A parallel group is not planned
itself. Its instances are planned like other groups, but never two on one node (docs/decisions/parallel-groups.md).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from itertools import takewhile

from clussvc.global_update.apply.resources import online_resource
from clussvc.global_update.result import Accepted
from clussvc.global_update.updates import AssignGroup, DenyFailover, MoveGroup, OnlineResource, SetMaintenanceMode
from clussvc.groups.live_migration import migrating_resources
from clussvc.groups.networks import doubtful_network_nodes, failed_network_nodes
from clussvc.groups.planning.drain import waits_for_resume
from clussvc.groups.planning.failover_delay import describe_delay, describe_wait, remaining_delay_ms
from clussvc.groups.planning.failover_policy import failback, failover_allowance
from clussvc.groups.planning.maintenance_timers import due_maintenance_updates
from clussvc.groups.planning.placement import Choice, Hosting, choose_target, obstacle
from clussvc.groups.promotion import is_leadership, owner_obstacle
from clussvc.membership.connectivity import no_problems_reported
from clussvc.model.config import Config, Group, Move, Resource
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.index import index_of
from clussvc.model.maintenance_mode import maintenance_reason
from clussvc.model.states import MoveCause, ResourceState
from clussvc.model.view import NodeUptime
from clussvc.resources.dependency import graph_of, providers_closure
from clussvc.resources.known_types import find_type

PlannedUpdate = AssignGroup | MoveGroup | DenyFailover | OnlineResource | SetMaintenanceMode


@dataclass(frozen=True, slots=True, kw_only=True)
class Blocked:
    """A group that no node can take now."""

    group: GroupId
    because: str
    rejected: tuple[tuple[NodeId, str], ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The planner's decisions, in the order in which they were made."""

    updates: tuple[PlannedUpdate, ...]
    blocked: tuple[Blocked, ...] = ()
    next_ms: int | None = None
    """Wall-clock time at which to plan again if nothing changes, such as the next failback window or failover."""


class _ResourcesByGroup(dict[GroupId, list[Resource]]):
    """The resources of each group, looked up on first use. A plan needs them for only a few groups."""

    def __init__(self, config: Config) -> None:
        self._config = config

    def __missing__(self, group: GroupId) -> list[Resource]:
        found = self[group] = list(self._config.resources_of(group))
        return found


@dataclass(slots=True)
class _Draft:
    config: Config
    now_ms: int
    resources: dict[GroupId, list[Resource]]
    hosting: Hosting
    uptimes: Mapping[NodeId, NodeUptime]
    down_ms: Mapping[NodeId, int]
    updates: list[PlannedUpdate] = field(default_factory=list)
    blocked: list[Blocked] = field(default_factory=list)
    next_ms: int | None = None

    def wake_at(self, at_ms: int) -> None:
        """Request another plan no later than ``at_ms``."""
        self.next_ms = at_ms if self.next_ms is None else min(self.next_ms, at_ms)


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
    hosting = Hosting.of(config, unfit)
    draft = _Draft(
        config=config,
        now_ms=now_ms,
        resources=_ResourcesByGroup(config),
        hosting=hosting,
        uptimes=uptimes or {},
        down_ms=down_ms or {},
    )
    networks_work = no_problems_reported(config)
    groups = _candidates(config) if networks_work else [*config.groups.values()]
    groups = [group for group in groups if group.id not in busy and _planned(config, group)]
    # Place unowned groups first, because their placement limits where others can fail over to. Among the instances of a
    # parallel group, those that can return to their last owner come first.
    released = [group for group in groups if group.released]
    released.sort(key=lambda each: each.instance_of is not None and not _may_return(draft, each))
    for group in takewhile(lambda _: len(draft.updates) != max_decisions, released):
        _assign(draft, group)
    for group in takewhile(lambda _: len(draft.updates) != max_decisions, groups):
        if not group.released and group.failover is not None and group.move is None:
            _answer_failover(draft, group)
        elif group.move is None and maintenance_reason(config, group):
            continue
        elif not group.released and group.halted and group.move is None:
            _retry_halted(draft, group)
        elif (
            group.move is not None
            and group.move.to is None
            and migrating_resources(config, group, draft.resources[group.id])
        ):
            _choose_migration_target(draft, group, group.move)
        elif _moves_for_promotion(draft, group):
            continue
        elif not group.released and (networks_work or not _moves_for_network(draft, group)):
            _consider_failback(draft, group)
    for due in due_maintenance_updates(config, holds_elapsed, now_ms):
        if isinstance(due, SetMaintenanceMode):
            draft.updates.append(due)
        else:
            draft.wake_at(due)
    return Plan(updates=tuple(draft.updates), blocked=tuple(draft.blocked), next_ms=draft.next_ms)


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
    return [
        group
        for group in config.groups.values()
        if group.released
        or group.failover is not None
        or group.halted
        or (group.auto_failback and group.homecoming)
        or group.id in promote_or_migrate
    ]


def _planned(config: Config, group: Group) -> bool:
    """Return whether a group needs an owner. A parallel group needs none, and neither does a formerly parallel group
    that still has instances.
    """
    return not group.parallel and not (group.released and config.instances_of(group.id))


def _assign(draft: _Draft, group: Group) -> None:
    choice = (
        _requested_target(draft, group)
        or _previous_owner(draft, group)
        or _blocked_by_maintenance(draft, group)
        or _blocked_by_delay(draft, group)
        or _by_placement_rules(draft, group)
    )
    if choice.node is None:
        draft.blocked.append(Blocked(group=group.id, because=choice.because, rejected=choice.rejected))
        return
    because = choice.because
    if describe_wait(draft.config, group):
        because += f"; it has waited {describe_delay(group)} for {draft.config.node_name(group.owner)} (FailoverDelay)"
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


def _choose_migration_target(draft: _Draft, group: Group, move: Move) -> None:
    """Choose the move target early, because a live migration must know it before the group is released."""
    assert group.owner is not None
    resources, away = draft.resources[group.id], frozenset((group.owner,))
    choice = choose_target(draft.config, group, move.cause, resources=resources, hosting=draft.hosting, exclude=away)
    if choice.node is not None:
        _move(draft, group, choice.node, move.cause, f"{move.because}; {choice.because}")


def _requested_target(draft: _Draft, group: Group) -> Choice | None:
    """Return the move's target, if it can still take the group and the networks that the group needs work there."""
    move = group.move
    if move is None or move.to is None or _obstacle(draft, group, move.to) is not None:
        return None
    if move.to in failed_network_nodes(draft.config, draft.resources[group.id]):
        return None
    return Choice(node=move.to, because=move.because)


def _previous_owner(draft: _Draft, group: Group) -> Choice | None:
    """Return the last owner if the group was released only because that node was unavailable. This minimizes moves."""
    sent_away = group.move is not None and group.move.cause not in (MoveCause.NODE_STOPPING, MoveCause.FAILBACK)
    if sent_away or not _may_return(draft, group):
        return None
    assert group.owner is not None
    if group.owner in failed_network_nodes(draft.config, draft.resources[group.id]):
        # The placement rules may find a better node, or choose this one again.
        return None
    name = draft.config.node_name(group.owner)
    because = f"{name} was also its previous owner"
    if group.move is not None and group.move.cause is MoveCause.FAILBACK and group.move.to is not None:
        because = f"{_lost_target(draft, group, group.move)}; it returns to {name}"
    return Choice(node=group.owner, because=because)


def _blocked_by_maintenance(draft: _Draft, group: Group) -> Choice | None:
    """Keep a group in maintenance mode unassigned until its last owner is back, unless the group was moved or that node
    was stopped.
    """
    sent = group.move is not None or group.released_cause is MoveCause.NODE_STOPPING
    reason = "" if sent or group.owner not in draft.config.nodes else maintenance_reason(draft.config, group)
    return Choice(node=None, because=f"the {reason}") if reason else None


def _blocked_by_delay(draft: _Draft, group: Group) -> Choice | None:
    """Keep a group unassigned while it waits for its silent owner."""
    remaining_ms = remaining_delay_ms(draft.config, group, draft.down_ms)
    if not remaining_ms:
        return None
    draft.wake_at(draft.now_ms + remaining_ms)
    return Choice(node=None, because=describe_wait(draft.config, group))


def _may_return(draft: _Draft, group: Group) -> bool:
    """Return whether the last owner can take the group again. A paused node can, because it keeps its groups."""
    owner = group.owner
    if waits_for_resume(draft.config, group, draft.resources[group.id]):
        return False
    return owner is not None and _obstacle(draft, group, owner, allow_paused=True) is None


def _obstacle(draft: _Draft, group: Group, node: NodeId, *, allow_paused: bool = False) -> str | None:
    return obstacle(
        draft.config,
        group,
        node,
        resources=draft.resources[group.id],
        hosting=draft.hosting,
        allow_paused=allow_paused,
    )


def _by_placement_rules(draft: _Draft, group: Group) -> Choice:
    """Choose by the placement rules. A group that was moved away avoids its last owner if another node can take it."""
    sent = group.move is not None and group.owner is not None
    reason = _unowned_reason(draft, group)
    draft.hosting.remove(group)
    choice = choose_target(
        draft.config,
        group,
        group.move.cause if group.move is not None else group.released_cause,
        resources=draft.resources[group.id],
        hosting=draft.hosting,
        exclude=frozenset((group.owner,)) if sent and group.owner is not None else frozenset(),
    )
    away = failed_network_nodes(draft.config, draft.resources[group.id])
    worse = sent and choice.node in away and group.owner not in away
    if choice.node is not None and not (worse and _may_return(draft, group)):
        return replace(choice, because=f"{reason}; {choice.because}")
    if _may_return(draft, group):
        # The last owner is better than no owner, or than a node that clients cannot reach.
        name = draft.config.node_name(group.owner)
        return replace(choice, node=group.owner, because=f"{reason}; {choice.because}; it returns to {name}")
    return choice


def _unowned_reason(draft: _Draft, group: Group) -> str:
    """Describe why the group needs an owner. Events that are reported elsewhere, such as node failures, are
    only named.
    """
    if group.move is not None and group.move.to is not None:
        return _lost_target(draft, group, group.move)
    owner = draft.config.nodes.get(group.owner) if group.owner is not None else None
    if owner is not None and not owner.up and group.released_cause is MoveCause.NODE_STOPPING:
        return f"{owner.name} was stopped"
    if group.move is not None:
        return group.move.because
    if owner is not None and not owner.up:
        return f"{owner.name} went down"
    return group.released_because or group.released_cause.value


def _lost_target(draft: _Draft, group: Group, move: Move) -> str:
    assert move.to is not None
    resources = draft.resources[group.id]
    reason = _obstacle(draft, group, move.to) or failed_network_nodes(draft.config, resources).get(move.to)
    return f"{move.because}, but {reason}" if reason else move.because


def _answer_failover(draft: _Draft, group: Group) -> None:
    request = group.failover
    assert request is not None
    failed = draft.config.resources.get(request.resource)
    if failed is None or failed.group != group.id or not failed.persistent_state:
        _deny(draft, group, f"{request.because}; but it is no longer wanted online")
        return
    if reason := maintenance_reason(draft.config, group):
        _deny(draft, group, f"{request.because}; but the {reason}")
        return
    allowance = failover_allowance(group, draft.now_ms)
    if allowance.threshold_reached and not (allowance.allows(draft.now_ms) and _is_idle(draft, group, failed)):
        _deny(draft, group, f"{request.because}; but {allowance.because}; it will be retried there")
        return
    choice = choose_target(
        draft.config,
        group,
        MoveCause.RESOURCE_FAILURE,
        resources=draft.resources[group.id],
        hosting=draft.hosting,
        exclude=frozenset((group.owner,)) if group.owner is not None else frozenset(),
    )
    if choice.node is None:
        _deny(draft, group, f"{request.because}; but {choice.because}")
    elif allowance.due_ms is not None and not allowance.allows(draft.now_ms):
        draft.wake_at(allowance.due_ms)
    else:
        _move(draft, group, choice.node, MoveCause.RESOURCE_FAILURE, f"{request.because}; {choice.because}")


def _is_idle(draft: _Draft, group: Group, failed: Resource) -> bool:
    """Return whether only the failed resource's providers are running, so that a failover would interrupt no
    service.
    """
    resources = draft.resources[group.id]
    below = providers_closure(graph_of(resources), (failed.id,))
    return all(each.id in below for each in resources if each.state is ResourceState.ONLINE)


def _deny(draft: _Draft, group: Group, because: str) -> None:
    draft.updates.append(DenyFailover(group=group.id, epoch=group.epoch, because=because, halt=False))


def _retry_halted(draft: _Draft, group: Group) -> None:
    """Bring a halted group online again once a failover would be allowed again."""
    due_ms = failover_allowance(group, draft.now_ms).due_ms or draft.now_ms
    wanted = [resource for resource in draft.resources[group.id] if resource.persistent_state]
    if due_ms > draft.now_ms:
        draft.wake_at(due_ms)
        return
    # One update resumes the whole group. Name the failed resource if there is one, because an owner that runs an
    # earlier release would not retry it otherwise.
    for resource in sorted(wanted, key=lambda each: each.state is not ResourceState.FAILED)[:1]:
        update = OnlineResource(resource=resource.id)
        if isinstance(online_resource(draft.config, update), Accepted):
            draft.updates.append(update)


def _move(draft: _Draft, group: Group, to: NodeId, cause: MoveCause, because: str) -> None:
    draft.hosting.put(group, to)
    draft.updates.append(
        MoveGroup(group=group.id, to=to, cause=cause, because=because, epoch=group.epoch, at_ms=draft.now_ms)
    )


def _moves_for_promotion(draft: _Draft, group: Group) -> bool:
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
        _move(draft, group, choice.node, cause, f"{reason}; {choice.because}")
    return choice.node is not None


def _moves_for_network(draft: _Draft, group: Group) -> bool:
    """Move a group if a client network that it needs has failed on its owner. Return whether it moves, now or later.

    Only resources that are wanted online need their network. The group stays if that network has failed, or does not
    reach all nodes, on every other candidate too, because a move might gain nothing.
    """
    if group.move is not None:
        return False
    wanted = [resource for resource in draft.resources[group.id] if resource.persistent_state]
    lost = failed_network_nodes(draft.config, wanted)
    allowance = failover_allowance(group, draft.now_ms, of_networks=draft.config.level >= 1)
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
    if choice.node is None:
        return False
    if allowance.allows(draft.now_ms):
        _move(draft, group, choice.node, MoveCause.NETWORK_FAILURE, f"{lost[group.owner]}; {choice.because}")
    else:
        draft.wake_at(allowance.due_ms)
    return True


def _consider_failback(draft: _Draft, group: Group) -> None:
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
    _move(draft, group, found.node, MoveCause.FAILBACK, found.because)
