"""Enforcement of group dependencies and limits in the replicated log (docs/decisions/groups.md).

A constrained group starts only after AllowStart, which is refused unless its requirements are met at that index of the
log. The update that ends a firm requirement also stops the dependents, by giving them a pending move. No node can
therefore miss a short failure of a provider, and the planner need not examine running groups.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Set
from dataclasses import replace
from typing import Any

from clussvc.model.config import Config
from clussvc.model.facts.groups.events import GroupStopping
from clussvc.model.ids import GroupId
from clussvc.model.index import changed_keys, index_of
from clussvc.model.objects.groups import Group, Move
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.records import Record
from clussvc.model.reports import Report, Severity, stale
from clussvc.model.states import MoveCause, ResourceState, StartWait
from clussvc.state.constraints.availability import Availability, essential_resources, may_be_running, unmet_requirement
from clussvc.state.constraints.capacity import Usage, demand, needs_permission
from clussvc.state.constraints.dependencies import (
    KINDS,
    all_firm_providers,
    colocated_dependents,
    dependents,
    is_wanted,
)
from clussvc.state.constraints.paced_moves import restored_moves
from clussvc.state.instances import with_replica_groups
from clussvc.state.result import Accepted, Result, event_records, find_group, parent_name, with_groups
from clussvc.state.updates import (
    AllowStart,
    CreateResource,
    MoveGroup,
    OfflineGroup,
    OfflineResource,
    OnlineGroup,
    OnlineResource,
    ReportStates,
    ReportSuspensions,
    RestartResources,
    SetGroupProperties,
    SetResourceProperties,
    StopNode,
    Update,
)


def allow_start(config: Config, update: AllowStart) -> Result:
    """Let the owner start a waiting group, if its providers are online and its node has room."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    if group.owned is None or group.epoch != update.epoch or not group.waiting or group.move is not None:
        return stale(f"group {group.name!r} does not wait to start under epoch {update.epoch}")
    reason = start_obstacle(config, group)
    if reason is None and demand(config, group):
        reason = Usage.running(config, group.owned).shortage(group, group.owned)
    if reason is not None:
        return stale(f"group {group.name!r} cannot start: {reason}")
    return Accepted(config=with_groups(config, [replace(group, wait=StartWait.NONE, wait_since_ms=0)]))


def start_obstacle(config: Config, group: Group) -> str | None:
    """Describe the firm dependency or node condition for which the group still waits, or return None."""
    return unmet_requirement(config, without_resume_partners(config, group), Availability.ONLINE)


def without_resume_partners(config: Config, group: Group) -> Group:
    """Drop a suspended primary's dependencies on its own replicas, which resume only together with it."""
    if not group.may_resume or not any(each.term for each in config.resources_of(group.id)):
        return group
    partners = {config.groups[each].name for each in with_replica_groups(config, [group.id])}
    kept: dict[str, Any] = {
        kind.field: tuple(name for name in getattr(group, kind.field) if name not in partners) for kind in KINDS
    }
    return replace(group, **kept)


def enforce_constraints(before: Config, result: Accepted, update: Update, at_ms: int) -> Accepted:
    """Complete an accepted update: make newly wanted groups wait, and stop those that have lost a requirement."""
    config = result.config
    if isinstance(update, OnlineGroup | OnlineResource | CreateResource | SetResourceProperties):
        config = with_groups(config, _new_waits(before, config, update, at_ms))
    failed: set[GroupId] = set()
    suspects: list[GroupId] = []
    if index_of(before.groups).dependents and not index_of(config.groups).dependents:
        config = with_groups(
            config, (replace(each, may_resume=False) for each in config.groups.values() if each.may_resume)
        )
    changed = _changed_groups(before, config)
    if index_of(config.groups).dependents:
        failed = set(_interrupted(before, config, update, changed))
        config = with_groups(config, _ended_suspensions(config, [*changed, *sorted(failed)], failed))
        config = with_groups(config, _ended_manual_placements(config, sorted(failed)))
        suspects = [*changed, *_firm_dependents(config, [*changed, *sorted(failed)])]
    if restored := _restored_moves(before, config, update, changed):
        config = with_groups(config, restored)
        suspects += _firm_dependents(config, (group.id for group in restored))
    if isinstance(update, SetGroupProperties):
        suspects += [update.group, *(each.id for each in config.instances_of(update.group))]
    if before.holds.keys() != config.holds.keys():
        suspects += config.groups
    elif before.nodes is not config.nodes:
        suspects += [each.id for each in config.groups.values() if each.node_conditions]
    config, records = _stop_unsupported(config, suspects, failed, planned=_is_planned(update))
    return result if config is result.config else Accepted(config=config, records=(*result.records, *records))


def _restored_moves(before: Config, after: Config, update: Update, changed: list[GroupId]) -> list[Group]:
    """Return the groups whose postponed moves have waited for this update: for their own resume, or a dependent's."""
    terminated = []
    if isinstance(update, ReportSuspensions):
        reported = (after.groups.get(ended.group) for ended in update.suspensions if ended.terminated_because)
        terminated = [group.id for group in reported if group is not None and group.owner == update.node]
    candidates = dict.fromkeys((*changed, *terminated))
    for group_id in [*candidates]:
        if group_id in before.groups and before.groups[group_id].may_resume:
            candidates |= dict.fromkeys(provider.id for provider in all_firm_providers(after, after.groups[group_id]))
    return [*restored_moves(after, candidates, set(terminated))]


def _is_planned(update: Update) -> bool:
    """Return whether the stops that an update causes are intended, rather than the result of a failure."""
    if isinstance(update, MoveGroup):
        return update.cause in (MoveCause.ADMIN, MoveCause.FAILBACK, MoveCause.NODE_STOPPING)
    return isinstance(
        update,
        OfflineGroup | OfflineResource | RestartResources | StopNode | SetGroupProperties | SetResourceProperties,
    )


def _changed_groups(before: Config, after: Config) -> list[GroupId]:
    """Return the groups that have changed or whose resources have. A removed instance counts for its parent."""
    resources = changed_keys(before.resources, after.resources)
    found = [one.resources[each].group for each in resources for one in (before, after) if each in one.resources]
    for each in changed_keys(before.groups, after.groups):
        found.append(each if each in after.groups else before.groups[each].instance_of or each)
    return [each for each in dict.fromkeys(found) if each in after.groups]


def _new_waits(before: Config, after: Config, update: Update, at_ms: int) -> Iterator[Group]:
    """Yield the constrained groups that the update brings online, as waiting groups."""
    node = update.to if isinstance(update, OnlineGroup) else None
    for group in (after.groups[each] for each in _changed_groups(before, after)):
        if group.owned is None or not is_wanted(after, group):
            continue
        if not (needs_permission(after, group) or group.anti_affinity or colocated_dependents(after, group)):
            continue
        former = before.groups[group.id]
        asked_again = isinstance(update, OnlineGroup) and update.group == group.id
        if not may_be_running(before, former) and (asked_again or not is_wanted(before, former)):
            wait = StartWait.PINNED if node == group.owned and asked_again else StartWait.ANY_NODE
            yield replace(group, wait=wait, wait_since_ms=at_ms)


def _interrupted(before: Config, after: Config, update: Update, changed: Iterable[GroupId]) -> Iterator[GroupId]:
    """Yield the groups whose service was interrupted according to this report, even if it has been restored."""
    if isinstance(update, ReportSuspensions):
        terminated = (after.groups.get(each.group) for each in update.suspensions if each.terminated_because)
        yield from (each.id for each in terminated if each and each.may_resume and each.owner == update.node)
    if isinstance(update, ReportStates):
        down = {each.resource for each in update.lines if each.state is not ResourceState.ONLINE}
        for group in (before.groups[each] for each in changed):
            members = essential_resources(before, group) if group.owned == update.node else ()
            if any(each.id in down and (group.may_resume or each.state is ResourceState.ONLINE) for each in members):
                yield group.id


def _ended_suspensions(config: Config, changed: Iterable[GroupId], failed: Set[GroupId]) -> Iterator[Group]:
    """Yield the groups that have resumed or never will, with ``may_resume`` cleared."""
    for group in (config.groups[each] for each in changed):
        if group.may_resume:
            wanted = (each for each in essential_resources(config, group) if each.persistent_state)
            if group.id in failed or all(each.state is ResourceState.ONLINE for each in wanted):
                yield replace(group, may_resume=False)


def _ended_manual_placements(config: Config, failed: Iterable[GroupId]) -> Iterator[Group]:
    """Yield the soft local dependents of failed groups, free to leave a node that an administrator chose."""
    for provider in (config.groups[each] for each in failed):
        for each, kind in dependents(config, provider):
            if kind.local and not kind.firm and each.moved_by_hand and each.owned == provider.owned:
                yield replace(each, moved_by_hand=False)


def _firm_dependents(config: Config, groups: Iterable[GroupId]) -> list[GroupId]:
    return [each.id for group in groups for each, kind in dependents(config, config.groups[group]) if kind.firm]


def _stop_unsupported(
    config: Config, suspects: list[GroupId], failed: Set[GroupId], *, planned: bool
) -> tuple[Config, list[Record]]:
    """Stop those of the suspects that lack a requirement, and then their own firm dependents."""
    records: list[Record] = []
    while suspects:
        stopping = []
        for group in (config.groups[each] for each in dict.fromkeys(suspects)):
            if reason := is_stoppable(config, group) and unmet_requirement(
                config, group, Availability.UNSETTLED, failed=failed
            ):
                move = Move(to=None, cause=MoveCause.DEPENDENCY, because=reason)
                stopping.append(replace(group, move=move, failover=None))
                records += stopping_event(config, group, reason, planned=planned)
        config = with_groups(config, stopping)
        suspects = _firm_dependents(config, (each.id for each in stopping))
    return config, records


def is_stoppable(config: Config, group: Group) -> bool:
    """Return whether the group has firm requirements, and would have to be stopped if it lost one."""
    if not (group.firm_dependencies or group.firm_local_dependencies or group.node_conditions):
        return False
    if group.released or group.move is not None or maintenance_reason(config, group):
        return False
    return group.may_resume or may_be_running(config, group)


def stopping_event(config: Config, group: Group, reason: str, *, planned: bool = False) -> tuple[Record, ...]:
    """Return the event for a group that stops because of a requirement, or to make room."""
    node = config.node_name(group.owned)
    return event_records(
        "group.stopping",
        GroupStopping(group=group.name, instance_of=parent_name(config, group), node=node, because=reason),
        kind="group",
        subject=group.name,
        because=reason,
        severity=Severity.INFORMATION if planned else Severity.WARNING,
        node=node,
    )
