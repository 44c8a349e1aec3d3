"""Impact assessment: compares what runs now with what would run after an operation.

An operation is *risky* if it causes an outage that the command does not name: quorum is lost, something that runs is
deleted, a group that is still wanted online stops, or a running group is sent to a node that is not ready for it. A
document (apply, restore, undo) names nothing, so there every stop is risky.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Set
from dataclasses import dataclass
from functools import partial

from clussvc.groups.impact import losses
from clussvc.groups.impact.failback import failback_cautions
from clussvc.groups.impact.forecast import Forecast, forecast, is_running
from clussvc.groups.impact.load_balancing import unserved_farms
from clussvc.groups.impact.values import Affected, Caution, Deletion, Impact, Relocation
from clussvc.groups.readiness import unready_nodes
from clussvc.groups.reporting.what_if import Projection, kept_without_quorum
from clussvc.groups.resources.restart_policy import RestartVerdict, decide
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.data.data_risks import DATA_LOST
from clussvc.state.constraints.capacity import Usage, needs_permission
from clussvc.state.constraints.dependencies import is_wanted
from clussvc.state.constraints.feasibility import infeasibility
from clussvc.state.paths.implied import (
    members_with_implied,
)
from clussvc.state.paths.local_data import unaccepted_directories
from clussvc.state.resources.data_risks import move_risks, stop_risks
from clussvc.state.resources.dependency import blocked_by


@dataclass(frozen=True, slots=True, kw_only=True)
class Comparison:
    """The cluster before and after an operation."""

    before: Config
    projection: Projection
    now: Forecast
    then: Forecast
    quorum_lost_anyway: bool = False
    """Quorum is lost already, or will be lost without the operation."""

    @classmethod
    def of(cls, before: Config, projection: Projection) -> Comparison:
        """Forecast both configurations. Without quorum only autonomous instances run."""
        after = projection.config
        then = forecast(after, before.resources)
        if not projection.what_if.holds:
            kept = kept_without_quorum(after)
            then = Forecast(
                owners={group: node for group, node in then.owners.items() if group in kept},
                running={key for key in then.running if after.resources[key].group in kept},
            )
        return cls(before=before, projection=projection, now=forecast(before, before.resources), then=then)

    @property
    def after(self) -> Config:
        """The configuration after the operation and the moves that follow from it."""
        return self.projection.config

    def arrivals(self) -> dict[GroupId, NodeId]:
        """Return the existing groups that would run on another node than now, each with that node."""
        running = {self.after.resources[each].group for each in self.then.running}
        return {
            group: node
            for group, node in self.then.owners.items()
            if group in running and group in self.before.groups and node != self.now.owners.get(group)
        }


def assess(compared: Comparison, *, of_document: bool = False, more: Iterable[Caution] = ()) -> Impact:
    """Return the impact. ``more`` are further warnings that only the caller knows."""
    before, after, now, then = compared.before, compared.after, compared.now, compared.then
    ran = {each.id for each in before.resources.values() if is_running(each)}
    stopped = (ran & now.running) - then.running
    arrivals = compared.arrivals()
    started_again = {each.id for group in compared.projection.started for each in after.resources_of(group)}
    interrupted = (_restarted(before, after) | started_again) & ran & then.running
    restarted = {each for each in interrupted if after.resources[each].group not in arrivals}
    idle = then.running - ran
    started = {each for each in idle if each not in now.running or after.resources[each].group in arrivals}
    deletes = tuple(_deletions(before, after))
    cautions = [
        *_outages(compared, stopped, of_document=of_document),
        *_deleted_while_running(deletes),
        *_unmet_constraints(compared),
        *_unready_targets(compared, arrivals, ran),
        *(Caution(code="target-failed-before", text=each) for each in compared.projection.what_if.failed_before),
        *_requested_failures(before, after),
        *(unserved_farms(before, after) if compared.projection.what_if.holds else ()),
        *more,
        *(failback_cautions(before, after) if compared.projection.what_if.holds else ()),
        *_unsaved_data(compared, stopped | restarted),
        *losses.lost_data(before, after),
        *losses.doubtful_switchovers(before, arrivals),
        *(losses.lost_redundancy(before, after, now, then) if compared.projection.what_if.holds else ()),
    ]
    return Impact(
        stops=_by_group(before, now.owners, stopped | restarted),
        starts=_by_group(after, then.owners, started | restarted),
        moves=tuple(_moves(compared, {before.resources[each].group for each in ran - stopped})),
        deletes=deletes,
        warnings=tuple(sorted(cautions, key=lambda each: not each.risky)),
        quorum_lost=not compared.projection.what_if.holds and not compared.quorum_lost_anyway,
        risky=any(each.risky for each in cautions),
    )


def _by_group(config: Config, owners: Mapping[GroupId, NodeId], chosen: Set[ResourceId]) -> tuple[Affected, ...]:
    found: dict[GroupId, list[str]] = {}
    for resource in config.resources.values():
        if resource.id in chosen:
            found.setdefault(resource.group, []).append(resource.name)
    return tuple(
        Affected(
            group=config.groups[group].name,
            node=config.node_name(owners.get(group)),
            resources=tuple(names),
            instance=config.groups[group].instance,
        )
        for group, names in found.items()
    )


def _moves(compared: Comparison, running: Set[GroupId]) -> Iterator[Relocation]:
    for group, source in compared.now.owners.items():
        target = compared.then.owners.get(group, source)
        if target != source:
            yield Relocation(
                group=compared.after.groups[group].name,
                source=compared.before.node_name(source),
                target=compared.after.node_name(target),
                running=group in running,
            )


def _restarted(before: Config, after: Config) -> set[ResourceId]:
    """Return the resources that the operation interrupts, with their dependents."""
    found: set[ResourceId] = set()
    marked = [
        each
        for each in after.resources.values()
        if each.restarting and not before.resources.get(each.id, each).restarting
    ]
    for resource in (*marked, *_told_to_fail(before, after)):
        found |= {resource.id, *blocked_by({resource.id}, members_with_implied(after, resource.group))}
    return found


def _told_to_fail(before: Config, after: Config) -> Iterator[Resource]:
    return (
        each for each in after.resources.values() if each.fail_ticket != before.resources.get(each.id, each).fail_ticket
    )


def _requested_failures(before: Config, after: Config) -> Iterator[Caution]:
    """Warn about ``/fail`` if the outcome depends on the restarts so far, which only the owner counts."""
    for each in _told_to_fail(before, after):
        policy = partial(decide, action=each.restart_action, threshold=each.restart_threshold, period_ms=1, now_ms=0)
        first, last = policy(restarts_ms=()), policy(restarts_ms=[0] * each.restart_threshold)
        if first.verdict is RestartVerdict.RESTART:
            group = after.groups[each.group].name
            ending = f"{group} fails over" if last.verdict is RestartVerdict.FAIL_OVER else "it stays failed"
            text = f"If {each.name} has already used its {each.restart_threshold} restarts, {ending} instead."
            yield Caution(code="restart-limit", text=text)


def _deletions(before: Config, after: Config) -> Iterator[Deletion]:
    running = [each for each in before.resources.values() if is_running(each)]
    groups = {before.groups[each.group].instance_of or each.group for each in running}
    resources = {each.instance_of or each.id for each in running}
    for group in before.groups.values():
        if group.instance_of is None and group.id not in after.groups:
            yield Deletion(kind="group", name=group.name, running=group.id in groups)
    for resource in before.resources.values():
        if resource.instance_of is None and resource.id not in after.resources:
            yield Deletion(kind="resource", name=resource.name, running=resource.id in resources)
    yield from (Deletion(kind="node", name=each.name) for each in before.nodes.values() if each.id not in after.nodes)
    devices = (each for each in before.fence_devices.values() if each.id not in after.fence_devices)
    yield from (Deletion(kind="fence", name=each.name) for each in devices)
    types = (each for key, each in before.types.items() if key not in after.types)
    yield from (Deletion(kind="resourcetype", name=each.name) for each in types)


def _deleted_while_running(deletes: Iterable[Deletion]) -> Iterator[Caution]:
    for each in deletes:
        if each.running:
            text = f"{each.kind.capitalize()} {each.name} is running and would be stopped and deleted."
            yield Caution(code="deletes-running", text=text, risky=True)


def _outages(compared: Comparison, stopped: Set[ResourceId], *, of_document: bool) -> Iterator[Caution]:
    """Yield a warning for each group that stops although the command does not ask for that."""
    before, after, then = compared.before, compared.after, compared.then
    if compared.quorum_lost_anyway:
        text = "The cluster has lost quorum or is about to, whether or not this change is made."
        yield Caution(code="no-quorum", text=f"{text} Without quorum, groups stop and changes are refused.")
        return
    if not any(each.up for each in after.nodes.values()):
        yield Caution(code="quorum-lost", text="No node would be left running, so all groups would stop.", risky=True)
        return
    if not compared.projection.what_if.holds:
        yield Caution(
            code="quorum-lost", text=f"Quorum would be lost: {compared.projection.what_if.quorum}", risky=True
        )
        return
    serving = {after.groups[after.resources[each].group].instance_of for each in then.running}
    kept = [each for each in after.resources.values() if each.id in stopped]
    for group in (after.groups[each] for each in dict.fromkeys(one.group for one in kept)):
        members = [each for each in kept if each.group == group.id]
        wanted = [each.name for each in members if each.persistent_state]
        if group.id in then.deprived:
            text = f"Group {group.name} would fail, because it needs group {then.deprived[group.id]}."
            yield Caution(code="dependent-stops", text=text, risky=True)
        elif wanted and (group.id not in then.owners or group.waiting):
            if group.instance_of is None or group.instance_of not in serving:
                reason = compared.projection.blocked.get(group.id, "it would have no owner")
                code = "dependent-stops" if group.id in then.owners else "cannot-move"
                yield Caution(code=code, text=f"Group {group.name} would stop, because {reason}.", risky=True)
        elif wanted or of_document:
            node = before.node_name(compared.now.owners.get(group.id, group.owned))
            names = losses.listed(each.name for each in members)
            text = f"Group {group.name} is running on {node}, and {names} would stop."
            yield Caution(code="stops-running", text=text, risky=of_document)


def _unsaved_data(compared: Comparison, interrupted: Set[ResourceId]) -> Iterator[Caution]:
    """Yield a warning for each resource that reports data which its move or its stop would lose."""
    before = compared.before
    for resource in before.resources.values():
        group = before.groups[resource.group]
        if not resource.warnings or (group.move is not None and not group.released):
            continue  # A move that is under way is no consequence of this operation.
        target = compared.then.owners.get(group.id, group.owner)
        if group.owner is not None and target != group.owner:
            action = f"Moving {resource.name} to {compared.after.node_name(target)}"
            risks = move_risks(before, resource)
            if directories := unaccepted_directories(before, resource):
                yield Caution(
                    code=DATA_LOST, text=f"{action} would leave its files in {', '.join(directories)} behind."
                )
        else:
            action = f"Stopping {resource.name}"
            risks = stop_risks(resource) if resource.id in interrupted else {}
        for text in risks.values():
            yield Caution(code=DATA_LOST, text=f"{action} would lose data: {text.rstrip('.')}.", risky=True)


def _unmet_constraints(compared: Comparison) -> Iterator[Caution]:
    """Warn about constraints that the operation makes unsatisfiable, and about a start that would have to wait."""
    before, after = compared.before, compared.after
    empty_before, empty_after = Usage(before), Usage(after)
    for group in after.groups.values():
        former = before.groups.get(group.id)
        if group.instance_of is not None or not needs_permission(after, group):
            continue
        reason = infeasibility(after, group, empty_after)
        if reason and not (former and infeasibility(before, former, empty_before)):
            text = f"Group {group.name} could not start on any node: {reason}."
            yield Caution(code="constraints-unsatisfiable", text=text)
        elif group.id in compared.projection.blocked and not (former and is_wanted(before, former)):
            text = f"Group {group.name} would not start yet, because {compared.projection.blocked[group.id]}."
            yield Caution(code="cannot-start", text=text)


def _unready_targets(
    compared: Comparison, arrivals: Mapping[GroupId, NodeId], ran: Set[ResourceId]
) -> Iterator[Caution]:
    after = compared.after
    for group, node in arrivals.items():
        wanted = [each for each in after.resources_of(group) if each.id in compared.then.running]
        if (reason := unready_nodes(after, wanted).get(node)) is not None:
            text = f"Group {after.groups[group].name} would probably fail after the move: {reason}."
            yield Caution(code="target-not-ready", text=text, risky=any(each.id in ran for each in wanted))
