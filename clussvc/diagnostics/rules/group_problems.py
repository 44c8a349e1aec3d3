"""Problems of groups and resources: failures, groups that do not run, warnings, and nodes that are not ready."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from clussvc.api.engine.abandoned_revisions import abandoned_revision
from clussvc.diagnostics.observed import has_ignored_failure, is_current, silent_since_ms, unreachable_nodes
from clussvc.diagnostics.rules.constraint_problems import waiting_problem
from clussvc.diagnostics.rules.databases.replication import stale_replicas
from clussvc.diagnostics.rules.link_problems import link_obstacle, running_outside
from clussvc.diagnostics.rules.overlap_problems import fence_wait_problem
from clussvc.diagnostics.rules.patching import patch_advice
from clussvc.diagnostics.rules.start_advice import after_resume, start_advice
from clussvc.diagnostics.rules.subjects import of_group, of_resource
from clussvc.diagnostics.snapshot import RESTART_PENDING, Snapshot, about_resource, listed_name
from clussvc.diagnostics.status.suspended import describe_suspension
from clussvc.groups.planning.drain import waits_for_resume
from clussvc.groups.planning.failover_delay import describe_wait, remaining_delay_ms
from clussvc.groups.planning.placement import rejection
from clussvc.groups.planning.sites import manual_failover_wait
from clussvc.groups.readiness import unready_nodes
from clussvc.groups.resources import check_policy
from clussvc.groups.switchover import stalled_comparison
from clussvc.model.config import Config
from clussvc.model.facts.resources.details import CrashLoop, PendingCheck, StaysFailed, Waiting
from clussvc.model.facts.resources.failures import FailedOperation, failure_in
from clussvc.model.facts.resources.readiness import SubnetMissing, all_of
from clussvc.model.facts.resources.reports import VERBS
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.operations import Lock, find_holder
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.problems import Health, Level, Problem
from clussvc.model.resources.conditions import CONDITION_CODES, DURABILITY, code_in
from clussvc.model.resources.data.data_risks import DATA_LOST, RISK_CODES
from clussvc.model.resources.data.data_warnings import CANNOT_COMMIT, DATA_CODES
from clussvc.model.resources.failures import IGNORED_FAILURE, NodeFailure
from clussvc.model.service_log.lines import format_duration, format_remaining
from clussvc.model.states import MoveCause, ResourceState
from clussvc.model.suggestions import advice, in_turn
from clussvc.model.user_input.phrases import as_sentence
from clussvc.model.user_input.programs import LIVENESS_CHECK, RELOAD_SIGNAL, RELOADED_ON_REQUEST
from clussvc.nlb.balancers import host_warnings_of
from clussvc.quorum.recovery.fencing import patience_ms
from clussvc.state.constraints.dependencies import closure, named
from clussvc.state.instances import replicas_of
from clussvc.state.paths.implied import (
    with_implied,
)
from clussvc.state.replication.takeover import TAKEOVER_CODES
from clussvc.state.resources.alternatives import is_idle, permits_group, without_spares
from clussvc.state.resources.checkpoints import unsaved_warnings
from clussvc.state.resources.data_risks import recorded_losses
from clussvc.state.resources.dependency import is_blocked_by
from clussvc.state.resources.known_types import find_type, is_type_missing
from clussvc.state.resources.victims import is_victim
from clussvc.state.result import declared_name

_UNPLANNED = (MoveCause.RESOURCE_FAILURE, MoveCause.NETWORK_FAILURE)

_WARNING_CODES = (*CONDITION_CODES, *TAKEOVER_CODES, *DATA_CODES, *RISK_CODES, "disk-space", "disk-paths")
"""The warnings whose key is also the code of their problem."""


def is_serving(resources: Sequence[Resource]) -> bool:
    """Return whether some of these resources should be online, and all of those are."""
    wanted = [each for each in resources if each.persistent_state and not is_idle(each)]
    return bool(wanted) and all(each.state is ResourceState.ONLINE for each in wanted)


def availability_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report recent failures, and why each group that should be online is not."""
    config = snapshot.config
    suspects = (
        each.group
        for each in config.resources.values()
        if each.failures
        or each.state is ResourceState.FAILED
        or (each.persistent_state and each.state is not ResourceState.ONLINE)
    )
    for group in (config.groups[each] for each in dict.fromkeys(suspects)):
        if group.parallel and config.instances_of(group.id):
            continue
        resources = list(config.resources_of(group.id))
        needed = {each.id: each for each in without_spares(resources)}
        found = [
            problem if each.id in needed else problem.degraded()
            for each in resources
            for problem in _failures(snapshot, group, each)
        ]
        down = [each for each in needed.values() if each.persistent_state and each.state is not ResourceState.ONLINE]
        failing = any(each.health is Health.FAILED for each in found)
        if down and (not failing or group.waiting or (group.owned is None and group.move is None)):
            found.append(_not_running(snapshot, group, resources, down))
        siblings = config.instances_of(group.instance_of) if group.instance_of is not None else ()
        if any(is_serving(list(config.resources_of(each.id))) for each in siblings):
            found = [problem.degraded() for problem in found]
        yield from found


def _failures(snapshot: Snapshot, group: Group, resource: Resource) -> Iterator[Problem]:
    """Yield one problem for each node on which the resource has failed, the latest first."""
    config = snapshot.config
    name = declared_name(config, resource)
    problem = of_resource(config, resource)
    if has_ignored_failure(resource):
        failure = failure_in(resource.warnings[IGNORED_FAILURE])
        yield problem(
            code="failed-in-maintenance",
            health=Health.FAILED,
            operation="monitor",
            summary=f"{name} has failed on {config.node_name(group.owned)} in maintenance mode",
            cause=failure.cause,
            error=failure.error,
            output=failure.output,
            result=f"{name} is not restarted until maintenance mode ends.",
            count=1,
            next_step=start_advice("To restart it now:", config, group),
        )
        return
    records = _current_failures(snapshot, group, resource)
    failing = any(not each.recovered for each in records)
    suspect = snapshot.history.suspected_change(resource) if failing else None
    for record in reversed(records):
        failure, node = failure_in(record.detail), config.node_name(record.node)
        operation = failure.operation
        if not failing:
            step = _step_after_recovery(config, group, resource, record)
        elif operation is FailedOperation.STOP:
            step = f"Stop it by hand on {node}, or reboot {node}. The group cannot move until then."
        elif check_policy.is_check(config, resource) and not group.halted:
            step = f"Fix the cause on {node}. The check then recovers by itself."
        else:
            step = _step_while_failing(config, group, resource, record.node)
        cause, error = failure.cause, failure.error
        if suspect is not None and record is records[-1] and operation is not FailedOperation.STOP:
            since = f"It has not started successfully since {suspect.clause}"
            cause, error = f"{as_sentence(cause)} {since}", f"{as_sentence(error)} {since}"
            if suspect.event:
                step = advice(f"Fix the cause on {node}, or undo that change:", "config undo", event=suspect.event)
        yield problem(
            code="resource-failed" if failing else "resource-recovered",
            health=Health.FAILED if failing else Health.DEGRADED,
            node=node,
            operation=operation.value,
            summary=f"{name} {VERBS[operation]}{f' {record.count} times' if record.count > 1 else ''} on {node}",
            cause=cause,
            error=error,
            output=failure.output,
            result=_result(name, group, resource, record) if failing else "",
            since_ms=record.first_ms,
            count=record.count,
            next_step=step,
        )


def _result(name: str, group: Group, resource: Resource, record: NodeFailure) -> str:
    """Return what the owner does about a failure that is not over. One on another node has no result of its own."""
    if record.node != group.owned or group.halted:
        return ""
    if isinstance(resource.detail, CrashLoop):
        return f"{name} is in a crash loop, and is being restarted."
    if resource.state is ResourceState.ONLINE_PENDING:
        return f"{name} is being restarted."
    return failure_in(resource.detail).result


def _step_while_failing(config: Config, group: Group, resource: Resource, failed_on: NodeId) -> str:
    node = config.node_name(failed_on)
    name = config.resources[resource.instance_of].name if resource.instance_of is not None else resource.name
    is_restarting = resource.state is ResourceState.ONLINE_PENDING or isinstance(resource.detail, CrashLoop)
    if is_restarting and not group.halted:
        return advice("To find the cause:", "resource logs", {"node": node}, resource=name)
    start = start_advice(f"Fix the cause on {node}, then run:", config, group, failed_on)
    info = find_type(config, resource.type)
    if info is not None and info.property_named(LIVENESS_CHECK):
        return in_turn(advice("See its output with:", "resource logs", resource=name), start)
    return start


def _step_after_recovery(config: Config, group: Group, resource: Resource, record: NodeFailure) -> str:
    node, name = config.node_name(record.node), listed_name(config, group)
    if record.ran_again:
        return advice(f"It has since recovered on {node}. To dismiss this failure:", "group clear-failures", group=name)
    elsewhere = resource.state is ResourceState.ONLINE and group.owned is not None
    runs = f"It runs on {config.node_name(group.owned)} now, but" if elsewhere else "It"
    return advice(
        f"{runs} may fail on {node} again. Fix the cause there, then run:", "group clear-failures", group=name
    )


def _current_failures(snapshot: Snapshot, group: Group, resource: Resource) -> list[NodeFailure]:
    """Return the failures from which the resource has not recovered, and those within its RestartPeriod.

    The node has the problem for a victim of a monitor's crash, unless the victim stays failed there.
    """
    failed = resource.state is ResourceState.FAILED
    records = [
        each
        for each in resource.failures
        if each.node in snapshot.config.nodes
        and (resource.persistent_state or failed)
        and (not each.recovered or snapshot.now_ms - each.last_ms < resource.restart_period_ms)
    ]
    restarting = resource.state is ResourceState.ONLINE_PENDING and resource.detail and not _is_waiting(resource)
    if (failed or restarting) and group.owner is not None and all(each.recovered for each in records):
        # No record covers the current state, so use the owner's description of it.
        records = [each for each in records if each.node != group.owner]
        records.append(NodeFailure(node=group.owner, detail=resource.detail, first_ms=resource.since_ms, last_ms=0))
    is_stuck = isinstance(resource.detail, StaysFailed) and group.move is None
    stuck_on = group.owned if is_stuck else None
    return [record for record in records if record.node == stuck_on or not is_victim(resource, record.detail)]


def _is_waiting(resource: Resource) -> bool:
    return isinstance(resource.detail, Waiting)


def _state_unknown(snapshot: Snapshot, group: Group, owner: str) -> Problem:
    """Explain why the reports of a group's owner do not arrive."""
    config, view = snapshot.config, snapshot.view
    summary = f"The state of {group.name} is unknown"
    problem = partial(of_group(config, group), code="owner-unreachable", health=Health.UNKNOWN, summary=summary)
    if view.leaderless and group.owned not in unreachable_nodes(config, view):
        return problem(
            cause=f"{config.node_name(view.node)} reaches no coordinator, so it gets no reports from the owner {owner}",
            next_step=f"Fix the failed links, disks or nodes. Until then, the status on {owner} shows its state.",
        )
    since_ms = silent_since_ms(view, group.owned, snapshot.now_ms)
    if group.owned is not None and config.fencing_required and not view.tie and config.fence_devices_of(group.owned):
        patience_s = patience_ms(config, group.owned) // 1_000
        left_s = patience_s - (snapshot.now_ms - since_ms) // 1_000
        if left_s > 0 and patience_s > config.fencing_delay_s:
            return problem(
                cause=f"its owner {owner} is unreachable, and is fenced after the FailoverDelay, "
                f"in about {format_duration(1_000 * left_s)}",
                since_ms=since_ms,
                next_step=advice("To end the wait:", "group move", group=_leader(config, group).name),
            )
    return problem(
        cause=f"its owner {owner} is unreachable",
        since_ms=since_ms,
        next_step=advice("See why:", "explain", name=owner),
    )


def _not_running(snapshot: Snapshot, group: Group, resources: list[Resource], down: list[Resource]) -> Problem:
    """Explain a group that is not online although none of its resources is failing."""
    config = snapshot.config
    name, owner = group.name, "" if group.owned is None else config.node_name(group.owned)
    since_ms = min((each.since_ms for each in down if each.since_ms), default=0)
    problem = partial(of_group(config, group), since_ms=since_ms)
    wait = advice("Wait, or follow its progress:", "events list", {"object": listed_name(config, group)})
    if any(each.state is ResourceState.UNKNOWN for each in down):
        return _state_unknown(snapshot, group, owner)
    if group.owned is not None and (peer := snapshot.view.peers.get(group.owned)) and peer.released:
        links, repair = link_obstacle(config, snapshot.view, group.owned) or ("", "")
        return problem(
            code="owner-inactive",
            health=Health.UNKNOWN,
            summary=f"{declared_name(config, group)} is not running on {owner}",
            cause=f"{owner} is not a member at present, and has suspended or stopped its groups{links and '; '}{links}",
            next_step=f"{repair} {name} runs again when {owner} rejoins or is declared down.".lstrip(),
        )
    if (fence_wait := fence_wait_problem(config, group)) is not None:
        return fence_wait
    if group.owned is None and (blocked := _why_no_owner(snapshot, group, resources)) is not None:
        subject = f"An instance of {declared_name(config, group)}" if group.instance_of else name
        summary, (cause, step) = f"{subject} has no node to run on", blocked
        return problem(code="no-owner", health=Health.FAILED, summary=summary, cause=cause, next_step=step)
    if (stalled := stalled_comparison(config, group)) is not None:
        summary, (cause, step) = f"{name} does not know its newest data", stalled
        return problem(code="data-comparison", health=Health.FAILED, summary=summary, cause=cause, next_step=step)
    if describe_wait(config, group):
        return _awaiting_owner(snapshot, group)
    if (waiting := waiting_problem(snapshot, group)) is not None:
        return waiting
    if group.owned is None or group.move is not None:
        cause = group.move.because if group.move is not None else group.released_because
        unplanned = group.move.cause in _UNPLANNED if group.move else group.released_cause is MoveCause.NODE_DOWN
        health = Health.FAILED if unplanned else Health.UNKNOWN
        return problem(code="group-moving", health=health, summary=f"{name} is moving", cause=cause, next_step=wait)
    if group.halted:
        summary, step = f"{name} is kept offline", start_advice("Fix the cause, then run:", config, group)
        cause = "it failed over too often"
        return problem(code="group-halted", health=Health.FAILED, summary=summary, cause=cause, next_step=step)
    unwanted = {each.id: each.name for each in resources if not each.persistent_state}
    ordered = (with_implied(config, resource) for resource in down)
    if stuck := next((each for each in ordered if is_blocked_by(each, unwanted)), None):
        needed = ", ".join(unwanted[each] for each in stuck.depends_on if each in unwanted)
        summary = f"{stuck.name} cannot start"
        step = after_resume(config, group.owned, advice("To start both:", "resource start", resource=stuck.name))
        cause = f"it depends on {needed}, which is set to offline"
        return problem(code="dependency-offline", health=Health.FAILED, summary=summary, cause=cause, next_step=step)
    busy = [each for each in resources if each.state.pending] or down
    cause = ", ".join(
        f"{declared_name(config, each)} {f'is {each.detail}' if _is_waiting(each) else each.state.phrase}"
        for each in busy[:3]
    )
    summary = f"{declared_name(config, group)} is starting on {owner}"
    if unready := next((each for each in busy if PendingCheck.occurs_in(each.detail)), None):
        intro = "If it should be ready by now, compare the address and port of its check with its output:"
        wait = advice(intro, "resource logs", resource=declared_name(config, unready))
    return problem(code="group-starting", health=Health.UNKNOWN, summary=summary, cause=cause, next_step=wait)


def _why_no_owner(snapshot: Snapshot, group: Group, resources: list[Resource]) -> tuple[str, str] | None:
    """Return why no node takes a released group, with the next step; None if one is about to."""
    config = snapshot.config
    if group.move is None and group.owner is not None and (reason := maintenance_reason(config, group)):
        cause = f"it waits for {config.node_name(group.owner)}, because {reason}"
        return cause, advice("To start it on another node:", "group start", group=group.name)
    taken = {each.owned for each in config.instances_of(group.instance_of)} if group.instance_of is not None else ()
    free = [node for node in config.nodes if node not in taken]
    may_return_to = None if waits_for_resume(config, group, resources) else group.owner
    reasons = [rejection(config, resources, node, allow_paused=node == may_return_to) for node in free]
    if all(reasons):
        known = stale_replicas(snapshot, group)
        for node in free:
            if outside := running_outside(config.nodes[node], snapshot.view):
                known[node] = outside
        causes = [known[node][0] if node in known else reason for node, reason in zip(free, reasons, strict=True)]
        cause = "; ".join(filter(None, causes[:4])) or "every node already has an instance"
        return cause, _step_to_get_owner(snapshot, resources, free)
    able = [node for node, reason in zip(free, reasons, strict=True) if not reason]
    if waiting := manual_failover_wait(config, group, able):
        return waiting
    return None


def _leader(config: Config, group: Group) -> Group:
    """Return the group whose move this one follows, or the group itself."""
    below = closure(group, lambda member: named(config, member.firm_local_dependencies))
    return [group, *(provider for provider in below if not provider.parallel)][-1]


def _awaiting_owner(snapshot: Snapshot, group: Group) -> Problem:
    config = snapshot.config
    assert group.owner is not None
    owner = config.nodes[group.owner]
    left_ms = remaining_delay_ms(config, group, {owner.id: max(0, snapshot.now_ms - owner.down_ms)})
    return of_group(config, group)(
        code="no-owner",
        health=Health.UNKNOWN,
        summary=f"{declared_name(config, group)} waits for {owner.name}",
        cause=f"unless that node returns, it fails over in about {format_remaining(left_ms)} (FailoverDelay)",
        since_ms=owner.down_ms,
        next_step=advice("To start it on another node now:", "group move", group=_leader(config, group).name),
    )


def _step_to_get_owner(snapshot: Snapshot, resources: list[Resource], free: list[NodeId]) -> str:
    """Return how to give the group a node, if every node without an instance of it is rejected."""
    config = snapshot.config
    allowed = [
        config.nodes[node]
        for node in free
        if all(node in (each.in_step or free) for each in resources)
        if all(permits_group(config, each, node) for each in resources)
    ]
    if patching := next(filter(None, (patch_advice(config, node) for node in allowed)), ""):
        return patching
    if paused := next((each for each in allowed if each.up and each.paused), None):
        return advice(f"Resume {paused.name}:", "node resume", node=paused.name)
    down = [each.name for each in allowed if not each.up or each.stopping]
    start = f"Start {' or '.join(down[:4])}"
    for node in allowed:
        if outside := running_outside(node, snapshot.view):
            start = outside[1]
    if down and (primary := next((each for each in resources if each.in_step), None)):
        return advice(
            f"{start}; no other replica is known to have every commit. Only if that is impossible, accept the loss of "
            "commits and promote another one:",
            "resource promote",
            resource=primary.name,
            node="NODE",
        )
    return f"{start}." if down else "Fix that on one of the nodes, or add a possible owner."


def suspension_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the groups that the answering node holds suspended."""
    config, view = snapshot.config, snapshot.view
    for key, suspension in view.suspended.items():
        if (group := config.groups.get(key)) is not None:
            yield of_group(config, group)(
                code="group-suspended",
                health=Health.UNKNOWN,
                node=config.node_name(view.node),
                summary=f"{declared_name(config, group)} is not running on {config.node_name(view.node)}",
                cause=describe_suspension(suspension),
                since_ms=snapshot.now_ms - suspension.duration_ms,
                next_step="It resumes when this node rejoins, unless it has run elsewhere by then.",
            )


def warning_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the warnings of running resources, rejected reloads, and resources in maintenance mode."""
    config = snapshot.config
    for resource in config.resources.values():
        if not (resource.warnings or resource.reload_failure or resource.maintenance):
            continue
        group, name = config.groups[resource.group], resource.name
        owner = "" if group.owned is None else config.node_name(group.owned)
        problem = of_resource(config, resource)
        yield from _loss_problems(config, resource)
        shown = (*host_warnings_of(resource), *recorded_losses(resource).values())  # See also farm_problems.
        for text in (each for each in resource.active_warnings if each not in shown):
            step = advice("The warning ends when its cause is fixed. For details:", "events list", {"object": name})
            summary = f"{declared_name(config, resource)} has a warning on {owner}"
            codes = (code_in(key) for key, raised in resource.warnings.items() if raised == text)
            code = next((code for code in codes if code in _WARNING_CODES), "resource-warning")
            concerns_data = code in (DURABILITY, *TAKEOVER_CODES, *DATA_CODES)
            affected = listed_name(config, _serving_group(config, resource) if concerns_data else group)
            level = Level.FAIL if text in unsaved_warnings(resource).values() else Level.WARNING
            if code == CANNOT_COMMIT:
                summary = f"{affected} cannot commit on {owner}"
                level = Level.FAIL
            cause = text.rstrip(".")
            yield problem(
                code=code, level=level, area="groups", group=affected, summary=summary, cause=cause, next_step=step
            )
        if (failure := resource.reload_failure) is not None:
            yield problem(
                code="reload-failed",
                level=Level.FAIL,
                area="groups",
                node=failure.node,
                operation="reload",
                summary=f"{name} could not reload {', '.join(failure.last_good)} and keeps the previous values",
                cause=failure.reason.rstrip("."),
                next_step=advice("Correct the values, or set them again to retry:", "resource get", resource=name),
            )
        if resource.maintenance and resource.instance_of is None:
            yield problem(
                code="maintenance-mode",
                summary=f"{name} is in maintenance mode",
                cause="its failures cause no restart or failover",
                next_step=advice("When the work is done:", "maintenance off", {"resource": name}),
            )


def _loss_problems(config: Config, resource: Resource) -> Iterator[Problem]:
    """Report the losses of data that no administrator has cleared, whether or not the resource runs."""
    group = listed_name(config, config.groups[resource.group])
    for text in recorded_losses(resource).values():
        yield of_resource(config, resource)(
            code=DATA_LOST,
            level=Level.FAIL,
            area="groups",
            summary=f"{resource.name} has lost data",
            cause=text.rstrip("."),
            next_step=advice("Recover the data or accept the loss, and then:", "group clear-failures", group=group),
        )


def _serving_group(config: Config, resource: Resource) -> Group:
    """Return the group that promotes a replica, or else the resource's own."""
    primaries = (other for other in config.resources.values() if resource in replicas_of(config, other))
    return config.groups[next(primaries, resource).group]


def restart_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the running resources whose changed properties are not in effect yet."""
    config = snapshot.config
    for resource in config.resources.values():
        if resource.pinned:
            yield from _revision_problems(config, resource)
        if resource.warnings and resource.restart_pending:
            yield of_resource(config, resource)(
                code=RESTART_PENDING,
                summary=f"{resource.name} has a restart pending",
                cause=resource.restart_pending + _pending_address(snapshot, resource),
                next_step=_restart_step(config, resource),
            )


def _revision_problems(config: Config, resource: Resource) -> Iterator[Problem]:
    """Report a resource that a finished deployment has left with other values than the configured ones."""
    group = config.groups[resource.group]
    name = listed_name(config, group)
    if resource.persistent_state and find_holder(config.operations, [Lock("group", name)]) is None:
        if abandoned_revision(config, config.groups[group.instance_of or group.id]) is None:
            step = advice("Deploy a release that works, or use the configured one:", "group restart", group=name)
        else:
            step = advice("Deploy a release that works, or return to the previous one:", "deploy rollback", group=name)
        yield of_resource(config, resource)(
            code="other-revision",
            summary=f"{resource.name} runs another revision than the configured one",
            cause=f"a deployment has left it with other values of {', '.join(resource.pinned)}",
            next_step=step,
        )


def _restart_step(config: Config, resource: Resource) -> str:
    """Advise a restart, unless other nodes report that the resource cannot start with its new properties."""
    name = config.resources[resource.instance_of or resource.id].name
    if doubt := next(iter(unready_nodes(config, [resource]).values()), ""):
        return advice(
            f"A restart may fail, because {doubt}. Check first:", "resource restart", {"dry-run": True}, resource=name
        )
    pending = [key for key in resource.private if resource.awaits_restart_for(key)]
    if pending and set(pending) <= set(RELOADED_ON_REQUEST) and resource.private.get(RELOAD_SIGNAL):
        return advice("", "resource reload", resource=name)
    return advice("", "resource restart", resource=name)


def _pending_address(snapshot: Snapshot, resource: Resource) -> str:
    in_use = snapshot.history.value_in_use(resource, "Address") if resource.awaits_restart_for("Address") else None
    return f"; it still uses {in_use} instead of {resource.private.get('Address')}" if in_use else ""


def second_copy_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the resources that are also active outside the cluster. One that a probe confirms fails validation."""
    config = snapshot.config
    problems = {}
    for node in config.nodes.values() if is_current(snapshot.view) else ():
        for key, evidence in node.second_copies.items():
            resource = config.resources.get(key)
            if node.up and resource is not None and config.groups[resource.group].owned != node.id:
                problems[resource.name, node.name] = of_resource(config, resource)(
                    node=node.name,
                    code="second-copy",
                    summary=f"{resource.name} also runs on {node.name}, outside the cluster",
                    cause=evidence.rstrip("."),
                    next_step=f"Stop it on {node.name}, find out what started it, and check its data.",
                )
    for conflict in snapshot.probes.conflicts:
        if conflict.blocks and (resource := config.resource_named(conflict.resource)):
            subject = about_resource(config, resource, "groups", conflict.node)
            probed = subject.failure("second-copy", conflict.summary, conflict.remedy, cause=conflict.cause)
            stored = problems.get((resource.name, conflict.node), probed)
            problems[resource.name, conflict.node] = replace(probed, health=stored.health)
    yield from problems.values()


def readiness_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the nodes that could not take over a resource that should be online, or that a probe finds not ready."""
    config = snapshot.config
    for node in config.nodes.values():
        stored = [config.resources[key] for key in node.unready if key in config.resources]
        needed = [resource for resource in stored if _is_standby(snapshot, node, resource)]
        answer = snapshot.probes.ready.get(node.name, {}).get("problems")
        if answer is None:
            yield from (_not_ready(snapshot, node, resource, [node.unready[resource.id]]) for resource in needed)
            continue
        for name, reasons in answer.items():
            if original := config.resource_named(name):
                instances = [resource for resource in needed if resource.instance_of == original.id]
                yield from (_not_ready(snapshot, node, resource, reasons) for resource in instances or [original])


def _is_standby(snapshot: Snapshot, node: Node, resource: Resource) -> bool:
    """Return whether a resource that should be online may need the node, and has not failed there already."""
    has_failed = any(failure.node == node.id and not failure.recovered for failure in resource.failures)
    is_owner = snapshot.config.groups[resource.group].owned == node.id
    is_reported = has_failed or is_type_missing(snapshot.config, node.id, resource)
    may_own = resource.possible_owners is None or node.id in resource.possible_owners
    is_wanted_there = node.up and may_own and resource.persistent_state
    return is_current(snapshot.view) and is_wanted_there and not (is_owner or is_reported)


def _not_ready(snapshot: Snapshot, node: Node, resource: Resource, reasons: Sequence[str]) -> Problem:
    config = snapshot.config
    name = config.resources[resource.instance_of or resource.id].name
    intro = f"Fix that on {node.name}, or remove it from the possible owners:"
    removal = advice(intro, "resource remove-owner", resource=name, node=node.name)
    check = advice("Then check with:", "validate", group=listed_name(config, config.groups[resource.group]))
    step = in_turn(removal, check)
    if any(map(SubnetMissing.occurs_in, reasons)):
        step = snapshot.probes.subnet_remedies.get(name, step)
    return of_resource(config, resource)(
        node=node.name,
        code="node-not-ready",
        health=Health.DEGRADED if _is_standby(snapshot, node, resource) else Health.OK,
        level=Level.FAIL,
        area="groups",
        summary=f"{name} cannot run on {node.name}",
        cause=all_of(reasons).rstrip("."),
        next_step=step,
    )
