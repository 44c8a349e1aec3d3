"""The planner: a configuration in, the next decisions about groups out. Pure; specified by the planner's scenarios.

It looks at every group once and answers six questions: who gets a group that is released, what becomes of a wish for
failover, which group has lost its clients, which group goes home, which one is let go on, and what could not be done
and why. Every decision carries its reason in words, which travels through the log into the event history. After its
decisions have been applied, planning again yields nothing new, but for a group that was halted. A parallel group is not
planned itself: its instances are, like all other groups, but never two of them on one node
(docs/decisions/parallel-groups.md).

```
  released            -> AssignGroup, or blocked: nobody can take it
  failover wished     -> MoveGroup, now or a little later, or DenyFailover: it stays and is tried again there
  network failed      -> MoveGroup, if it works on another node and the threshold allows it
  cannot promote here -> MoveGroup, if the copy on another node can be promoted
  better node is back -> MoveGroup, now or when the failback window opens
  held                -> none of these but by command, or back to its owner; SetHold when the time is over
  halted              -> OnlineResource after a while; earlier releases kept a group offline that failed too often
```
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from itertools import takewhile

from clussvc.global_update.apply_resource import online_resource
from clussvc.global_update.outcome import Done
from clussvc.global_update.update import AssignGroup, DenyFailover, MoveGroup, OnlineResource, SetHold
from clussvc.groups.draining import waits_for_resume
from clussvc.groups.failover_policy import failback, may_fail_over
from clussvc.groups.hold_timers import due_holds
from clussvc.groups.journeys import travellers
from clussvc.groups.leadership import owner_obstacle
from clussvc.groups.networks import cut_off, doubtful
from clussvc.groups.placement import Choice, Hosting, choose_target, obstacle
from clussvc.membership.connectivity import nothing_wrong
from clussvc.model.config import Config, Group, Move, Resource
from clussvc.model.holds import held
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.states import MoveCause, ResourceState
from clussvc.model.view import Trial
from clussvc.resources.dependency import graph_of, providers_closure

PlannedUpdate = AssignGroup | MoveGroup | DenyFailover | OnlineResource | SetHold


@dataclass(frozen=True, slots=True, kw_only=True)
class Blocked:
    """A group that nobody can take now."""

    group: GroupId
    because: str
    rejected: tuple[tuple[NodeId, str], ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The decisions, in the order in which they were taken."""

    updates: tuple[PlannedUpdate, ...]
    blocked: tuple[Blocked, ...] = ()
    next_ms: int | None = None
    """When to plan again although nothing has changed (wall clock): the next failback window, or failover."""


@dataclass(slots=True)
class _Draft:
    config: Config
    now_ms: int
    resources: dict[GroupId, list[Resource]]
    hosting: Hosting
    trials: Mapping[NodeId, Trial]
    updates: list[PlannedUpdate] = field(default_factory=list)
    blocked: list[Blocked] = field(default_factory=list)
    next_ms: int | None = None

    def look_again(self, at_ms: int) -> None:
        """At that moment at the latest."""
        self.next_ms = at_ms if self.next_ms is None else min(self.next_ms, at_ms)


def plan(
    config: Config,
    *,
    now_ms: int,
    busy: frozenset[GroupId] = frozenset(),
    unfit: Mapping[NodeId, str] | None = None,
    trials: Mapping[NodeId, Trial] | None = None,
    holds_elapsed: Mapping[str, int] | None = None,
    most: int | None = None,
) -> Plan:
    """Decide about every group except those in ``busy``; ``now_ms`` is the wall clock. ``unfit``: the nodes that are up
    but cannot act now, each with the reason; they keep what they have and get nothing. ``trials`` is how those
    that are up have fared; of the others nothing bad is known. After ``most`` decisions about groups the others are
    left to the next plan. For ``holds_elapsed`` see :mod:`clussvc.groups.hold_timers`."""
    hosting = Hosting.of(config, unfit)
    draft = _Draft(
        config=config, now_ms=now_ms, resources=config.resources_by_group(), hosting=hosting, trials=trials or {}
    )
    groups = [group for group in config.groups.values() if group.id not in busy and _planned(config, group)]
    # Groups without an owner come first: their place decides where others may fail over to. Of the instances of a
    # parallel group those that can go back where they were come before those that look for a place.
    released = [group for group in groups if group.released]
    released.sort(key=lambda each: each.instance_of is not None and not _may_return(draft, each))
    for group in takewhile(lambda _: len(draft.updates) != most, released):
        _assign(draft, group)
    networks_work = nothing_wrong(config)
    for group in takewhile(lambda _: len(draft.updates) != most, groups):
        if not group.released and group.failover is not None and group.move is None:
            _answer_failover(draft, group)
        elif group.move is None and held(config, group):
            continue
        elif not group.released and group.halted and group.move is None:
            _let_go_on(draft, group)
        elif group.move is not None and group.move.to is None and travellers(config, group, draft.resources[group.id]):
            _name_target(draft, group, group.move)
        elif _leaves_for_a_candidate(draft, group):
            continue
        elif not group.released and (networks_work or not _leaves_failed_network(draft, group)):
            _consider_failback(draft, group)
    for due in due_holds(config, holds_elapsed, now_ms):
        if isinstance(due, SetHold):
            draft.updates.append(due)
        else:
            draft.look_again(due)
    return Plan(updates=tuple(draft.updates), blocked=tuple(draft.blocked), next_ms=draft.next_ms)


def _planned(config: Config, group: Group) -> bool:
    """A parallel group is owned by nobody, nor is a former one as long as instances of it are left."""
    return not group.parallel and not (group.released and config.instances_of(group.id))


def _assign(draft: _Draft, group: Group) -> None:
    choice = _wished(draft, group) or _in_place(draft, group) or _kept_back(draft, group) or _anew(draft, group)
    if choice.node is None:
        draft.blocked.append(Blocked(group=group.id, because=choice.because, rejected=choice.rejected))
        return
    draft.hosting.put(group, choice.node)
    draft.updates.append(
        AssignGroup(
            group=group.id,
            epoch=group.epoch,
            to=choice.node,
            because=choice.because,
            at_ms=draft.now_ms,
            # The group cannot help it. What it can was counted when its move was decided.
            counts_as_failover=False,
        )
    )


def _name_target(draft: _Draft, group: Group, move: Move) -> None:
    """What is to keep running must know where it goes before it is released."""
    assert group.owner is not None
    resources, away = draft.resources[group.id], frozenset((group.owner,))
    choice = choose_target(draft.config, group, move.cause, resources=resources, hosting=draft.hosting, exclude=away)
    if choice.node is not None:
        _move(draft, group, choice.node, move.cause, f"{move.because}; {choice.because}")


def _wished(draft: _Draft, group: Group) -> Choice | None:
    """The target that was decided when the move was, if it can still take the group, and has the networks for it."""
    move = group.move
    if move is None or move.to is None or _obstacle(draft, group, move.to) is not None:
        return None
    if move.to in cut_off(draft.config, draft.resources[group.id]):
        return None
    return Choice(node=move.to, because=move.because)


def _in_place(draft: _Draft, group: Group) -> Choice | None:
    """Back to the node that had it, when nothing but that node's absence took it away: least is moved."""
    sent_away = group.move is not None and group.move.cause not in (MoveCause.NODE_STOPPING, MoveCause.FAILBACK)
    if sent_away or not _may_return(draft, group):
        return None
    assert group.owner is not None
    if group.owner in cut_off(draft.config, draft.resources[group.id]):
        # The rules of placement may find a better one, or come back to this.
        return None
    name = draft.config.node_name(group.owner)
    because = f"{name} had it before and can take it again"
    if group.move is not None and group.move.cause is MoveCause.FAILBACK and group.move.to is not None:
        because = f"{_lost_target(draft, group, group.move)}; it returns to {name}"
    return Choice(node=group.owner, because=because)


def _kept_back(draft: _Draft, group: Group) -> Choice | None:
    """What is held waits for its owner, unless somebody has sent it away."""
    sent = group.move is not None or group.released_cause is MoveCause.NODE_STOPPING
    why = "" if sent or group.owner not in draft.config.nodes else held(draft.config, group)
    return Choice(node=None, because=f"the {why}") if why else None


def _may_return(draft: _Draft, group: Group) -> bool:
    """Whether the last owner could have it again; a pause does not matter, since it keeps what it had."""
    owner = group.owner
    if waits_for_resume(draft.config, group, draft.resources[group.id]):
        return False
    return owner is not None and _obstacle(draft, group, owner, although_paused=True) is None


def _obstacle(draft: _Draft, group: Group, node: NodeId, *, although_paused: bool = False) -> str | None:
    return obstacle(
        draft.config,
        group,
        node,
        resources=draft.resources[group.id],
        hosting=draft.hosting,
        although_paused=although_paused,
    )


def _anew(draft: _Draft, group: Group) -> Choice:
    """Choose by the rules of placement. A group that was sent away goes elsewhere if any other node can take it."""
    sent = group.move is not None and group.owner is not None
    why = _why(draft, group)
    draft.hosting.remove(group)
    choice = choose_target(
        draft.config,
        group,
        group.move.cause if group.move is not None else group.released_cause,
        resources=draft.resources[group.id],
        hosting=draft.hosting,
        exclude=frozenset((group.owner,)) if sent and group.owner is not None else frozenset(),
    )
    away = cut_off(draft.config, draft.resources[group.id])
    worse = sent and choice.node in away and group.owner not in away
    if choice.node is not None and not (worse and _may_return(draft, group)):
        return replace(choice, because=f"{why}; {choice.because}")
    if _may_return(draft, group):
        # Better back where it was than nowhere, or where its clients do not reach it.
        name = draft.config.node_name(group.owner)
        return replace(choice, node=group.owner, because=f"{why}; {choice.because}; it returns to {name}")
    return choice


def _why(draft: _Draft, group: Group) -> str:
    """Why the group needs an owner. What is told elsewhere at length, such as a node's death, is only named."""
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
    reason = _obstacle(draft, group, move.to) or cut_off(draft.config, resources).get(move.to)
    return f"{move.because}, but {reason}" if reason else move.because


def _answer_failover(draft: _Draft, group: Group) -> None:
    wish = group.failover
    assert wish is not None
    failed = draft.config.resources.get(wish.resource)
    if failed is None or failed.group != group.id or not failed.persistent_state:
        _deny(draft, group, f"{wish.because}; but it is not wanted online any more")
        return
    if why := held(draft.config, group):
        _deny(draft, group, f"{wish.because}; but the {why}")
        return
    ruling = may_fail_over(group, draft.now_ms)
    if ruling.used_up and not (ruling.allows(draft.now_ms) and _is_idle(draft, group, failed)):
        _deny(draft, group, f"{wish.because}; but {ruling.because}; it is tried again there")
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
        _deny(draft, group, f"{wish.because}; but {choice.because}")
    elif ruling.due_ms is not None and not ruling.allows(draft.now_ms):
        draft.look_again(ruling.due_ms)
    else:
        _move(draft, group, choice.node, MoveCause.RESOURCE_FAILURE, f"{wish.because}; {choice.because}")


def _is_idle(draft: _Draft, group: Group, failed: Resource) -> bool:
    """Whether nothing of the group runs but what the failed resource stands on, so that nobody would miss anything."""
    resources = draft.resources[group.id]
    below = providers_closure(graph_of(resources), (failed.id,))
    return all(each.id in below for each in resources if each.state is ResourceState.ONLINE)


def _deny(draft: _Draft, group: Group, because: str) -> None:
    draft.updates.append(DenyFailover(group=group.id, epoch=group.epoch, because=because, halt=False))


def _let_go_on(draft: _Draft, group: Group) -> None:
    """A group that is kept offline gets another try, when a failover would be in its place again."""
    due_ms = may_fail_over(group, draft.now_ms).due_ms or draft.now_ms
    wanted = [resource for resource in draft.resources[group.id] if resource.persistent_state]
    if due_ms > draft.now_ms:
        draft.look_again(due_ms)
        return
    # One is enough to let all of them go on; the one that failed is not tried by an owner of an earlier release else.
    for resource in sorted(wanted, key=lambda each: each.state is not ResourceState.FAILED)[:1]:
        update = OnlineResource(resource=resource.id)
        if isinstance(online_resource(draft.config, update), Done):
            draft.updates.append(update)


def _move(draft: _Draft, group: Group, to: NodeId, cause: MoveCause, because: str) -> None:
    draft.hosting.put(group, to)
    draft.updates.append(
        MoveGroup(group=group.id, to=to, cause=cause, because=because, epoch=group.epoch, at_ms=draft.now_ms)
    )


def _leaves_for_a_candidate(draft: _Draft, group: Group) -> bool:
    """Move a group whose Leadership cannot promote on its owner, if it can elsewhere. This is not a failover."""
    if group.owned is None or group.move is not None:
        return False
    resources, cause = draft.resources[group.id], MoveCause.OWNERS_CHANGED
    why = owner_obstacle(draft.config, resources, group.owned)
    if why is None:
        return False
    away = frozenset((group.owned,))
    choice = choose_target(draft.config, group, cause, resources=resources, hosting=draft.hosting, exclude=away)
    if choice.node is not None:
        _move(draft, group, choice.node, cause, f"{why}; {choice.because}")
    return choice.node is not None


def _leaves_failed_network(draft: _Draft, group: Group) -> bool:
    """Whether a client network that the group needs has failed on its owner, and it goes where that works.

    Only what is wanted online needs its clients. A group that could only go where the network is doubtful stays: it
    would gain nothing, and the others may know no better.
    """
    if group.move is not None:
        return False
    wanted = [resource for resource in draft.resources[group.id] if resource.persistent_state]
    lost = cut_off(draft.config, wanted)
    ruling = may_fail_over(group, draft.now_ms, of_networks=draft.config.level >= 1)
    if group.owner not in lost or ruling.due_ms is None:
        return False
    choice = choose_target(
        draft.config,
        group,
        MoveCause.NETWORK_FAILURE,
        resources=draft.resources[group.id],
        hosting=draft.hosting,
        exclude=doubtful(draft.config, wanted) | {group.owner},
    )
    if choice.node is None:
        return False
    if ruling.allows(draft.now_ms):
        _move(draft, group, choice.node, MoveCause.NETWORK_FAILURE, f"{lost[group.owner]}; {choice.because}")
    else:
        draft.look_again(ruling.due_ms)
    return True


def _consider_failback(draft: _Draft, group: Group) -> None:
    found = failback(
        draft.config,
        group,
        resources=draft.resources[group.id],
        hosting=draft.hosting,
        now_ms=draft.now_ms,
        trials=draft.trials,
    )
    if found is None:
        return
    if found.opens_ms is not None:
        draft.look_again(found.opens_ms)
        return
    _move(draft, group, found.node, MoveCause.FAILBACK, found.because)
