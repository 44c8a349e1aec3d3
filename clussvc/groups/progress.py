"""Progress of administrative operations: whether one has finished. Used by commands, programs and the console.

The result depends only on the configuration and the node's live view, never on earlier queries. Any node that has
applied the change can therefore be queried, at any time and any number of times.

| operation | done when | failed when |
|---|---|---|
| group online, group move | all wanted resources are online on the intended node | it has failed or is blocked |
| group settle | its programs without checks have kept running | one is in a crash loop |
| group offline | all resources are offline | |
| resource online, resource offline | the resource is in that state | it has failed |
| resource reload | its instances have written their changed files | one could not |
| node pause | the node is paused | the node was resumed |
| node drain | it is paused, and no group is still moving off it | the node was resumed, or a stop has failed |
| node resume | no group is moving to it, is about to, or is still starting there | the node is paused or down |
| node stop | the node is down | it is up again, or no stop was requested |
| node evict | the node is no longer in the configuration | it rejoined first |
| quorum change | every node uses only the new quorum configuration | |
| cluster stop | no node that is up owns a group | a node is up and not stopping |

A restart or failover may follow a failure immediately, so a failure counts only after it has lasted for
``FAILURE_STANDS_MS``. The caller measures that time. A start has also failed while it only waits for a retry, because
the retries of a resource that can run nowhere take many minutes.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, unique

from clussvc.groups.owner.deleted import predecessor
from clussvc.groups.pacing.rules import is_in_paced_move
from clussvc.groups.planning.planner import plan
from clussvc.groups.reporting.status import GroupSummary, detail_of, group_summary, resource_summary
from clussvc.groups.reporting.turns import awaited_turn
from clussvc.groups.reporting.waits import is_blocked, is_unplaceable, stranded_reason, wait_of
from clussvc.groups.resources.restart_policy import RESTART_BACKOFF_MS
from clussvc.groups.switchover import stalled_comparison
from clussvc.model.config import Config
from clussvc.model.facts.resources.details import CrashLoop, RestartDue, StopFailed, Waiting
from clussvc.model.facts.resources.failures import cause_of
from clussvc.model.facts.resources.reports import FailureReport, report_of
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.conditions import reload_due_key
from clussvc.model.resources.failures import IGNORED_FAILURE
from clussvc.model.states import GroupState, ResourceState
from clussvc.model.suggestions import command
from clussvc.model.user_input.phrases import abbreviated, joined
from clussvc.model.user_input.programs import (
    LIVENESS_CHECK,
    READINESS_CHECK,
    RELOAD_REQUEST,
    RELOADED_ON_REQUEST,
    reload_warning,
)
from clussvc.model.view import LiveView
from clussvc.state.checks.eligibility import check_can_own
from clussvc.state.constraints.availability import may_be_running, stopping_dependents
from clussvc.state.constraints.dependencies import closure, instances_or_self, is_wanted
from clussvc.state.instances import resource_instances
from clussvc.state.paths.implied import (
    members_with_implied,
)
from clussvc.state.resources.alternatives import is_idle
from clussvc.state.resources.dependency import graph_of, providers_closure
from clussvc.state.resources.known_types import find_type
from clussvc.state.updates import MoveGroup

FIRST_MOMENT_MS = 1_000
"""How long a program without checks is watched after every start."""
FAILURE_STANDS_MS = 1_500
FIRST_RUN_MS = 1_500
"""How long a new program without checks must run for its start to count. After a failure it is watched for longer."""
_QUICK_RESTARTS = sum(delay_ms < FAILURE_STANDS_MS for delay_ms in RESTART_BACKOFF_MS)
"""How many consecutive restarts follow too soon for the failure to count."""


@unique
class Operation(Enum):
    """An operation that a client can wait for: an object kind and an action."""

    GROUP_ONLINE = "group online"
    GROUP_SETTLE = "group settle"
    GROUP_OFFLINE = "group offline"
    GROUP_MOVE = "group move"
    RESOURCE_ONLINE = "resource online"
    RESOURCE_RELOAD = "resource reload"
    RESOURCE_OFFLINE = "resource offline"
    NODE_PAUSE = "node pause"
    NODE_DRAIN = "node drain"
    NODE_RESUME = "node resume"
    NODE_STOP = "node stop"
    NODE_EVICT = "node evict"
    QUORUM_CHANGE = "quorum change"
    CLUSTER_STOP = "cluster stop"

    @property
    def kind(self) -> str:
        """The kind of object: ``group``, ``resource``, ``node``, ``quorum`` or ``cluster``."""
        return self.value.split()[0]


@unique
class Stage(Enum):
    """The stage of an operation."""

    DONE = "done"
    PENDING = "pending"
    """The operation is in progress."""
    FAILED = "failed"
    """The operation will not complete without intervention."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Progress:
    """The progress of an operation on one object."""

    stage: Stage
    why: str
    """A sentence that describes the object's state."""
    waits_for: str = ""
    """The condition that a pending operation is waiting for."""


def of_group(config: Config, view: LiveView, group: Group, operation: Operation, now_ms: int = 0) -> Progress:
    """Return the progress of an operation on a group. ``now_ms`` is the wall-clock time."""
    if operation is Operation.GROUP_SETTLE:
        return _of_settling(config, group, now_ms)
    if (held := _held_by_constraint(config, group, starting=operation is not Operation.GROUP_OFFLINE)) is not None:
        return held
    status = group_summary(config, group)
    if operation is Operation.GROUP_OFFLINE:
        stage = Stage.DONE if status.state is GroupState.OFFLINE else Stage.PENDING
    else:
        stage = _online_stage(config, status)
    subject = f"Group '{group.name}'" if group.parallel else f"Group '{group.name}' on {status.node}"
    if stage is Stage.DONE:
        return Progress(stage=stage, why=f"{subject} is {status.state.value}.")
    reason: str
    if failed := _failed_resources(config, status):
        others = f", and {joined([other.name for other in failed[1:]])} failed too" if failed[1:] else ""
        reason = _report(config, failed[0], detail_of(failed[0], view), f"Group '{group.name}' is not online{others}.")
    elif status.moving:
        target = f" to {config.node_name(group.move.to)}" if group.move and group.move.to is not None else ""
        doing = "waiting to move" if awaited_turn(config, group) else "moving"
        reason = f"Group '{group.name}' is still {doing}{target} ({status.because or 'waiting for its owner'})."
    else:
        # This names no state, because commands print it below a table with a later one.
        doing = "stopping" if operation is Operation.GROUP_OFFLINE else "starting"
        reason = f"{subject} has not finished {doing}."
    return Progress(stage=stage, why=reason, waits_for=_group_waits_for(status) if stage is Stage.PENDING else "")


def _of_settling(config: Config, group: Group, now_ms: int) -> Progress:
    """Return whether the group's programs work that are online merely because they were spawned."""
    members = (
        resource for instance in instances_or_self(config, group) for resource in config.resources_of(instance.id)
    )
    programs = [resource for resource in members if resource.persistent_state and _is_unchecked(config, resource)]
    for program in programs:
        if program.failures and (isinstance(program.detail, CrashLoop) or program.state is ResourceState.FAILED):
            last = program.failures[-1]
            why = _report(config, program, last.detail, f"{program.name} does not keep running.", last.node)
            return Progress(stage=Stage.FAILED, why=why)
    if new := [program.name for program in programs if _is_watched(config, program, now_ms)]:
        reason = f"{new[0]} has no ReadinessCheck, so it must keep running for a moment."
        return Progress(stage=Stage.PENDING, why=reason, waits_for=f"{', '.join(new)} to keep running")
    return Progress(stage=Stage.DONE, why=f"The programs of group '{group.name}' keep running.")


def _is_watched(config: Config, program: Resource, now_ms: int) -> bool:
    """Return whether it is too early to tell that a program keeps running. Even a proven one may exit at once."""
    is_new = bool(program.unproven) and not program.restart_pending
    if is_new and program.failures:
        return True
    if program.state is ResourceState.ONLINE:
        running_ms = abs(now_ms - program.since_ms)  # The time may be that of another node's clock.
        return running_ms < (FIRST_RUN_MS if is_new else FIRST_MOMENT_MS)
    if not is_new:
        return program.state is ResourceState.ONLINE_PENDING
    group = config.groups[program.group]
    return group.instance_of is None or group.owned is not None  # An instance may have no node to run on.


def _is_unchecked(config: Config, resource: Resource) -> bool:
    info = find_type(config, resource.type)
    has_check = resource.private.get(READINESS_CHECK) or resource.private.get(LIVENESS_CHECK)
    return info is not None and info.property_named(LIVENESS_CHECK) is not None and not has_check


def _held_by_constraint(config: Config, group: Group, *, starting: bool) -> Progress | None:
    """Return the progress of a group that waits for other groups or for room, or None if it does not."""
    members = instances_or_self(config, group)
    if not starting:
        running = (each for each in members if may_be_running(config, each))
        first = ", ".join(dict.fromkeys(one.name for each in running for one in stopping_dependents(config, each)))
        why = f"Group '{group.name}' stops after its dependent groups: {first}."
        return Progress(stage=Stage.PENDING, why=why, waits_for=f"{first} to stop") if first else None
    if (stranded := stranded_reason(config, group)) and (group.move is not None or is_wanted(config, group)):
        why = f"Group '{group.name}' has no node to run on: {stranded}. It gets one by itself once that changes."
        return Progress(stage=Stage.FAILED, why=why)
    if stalled := stalled_comparison(config, group):
        return Progress(stage=Stage.FAILED, why=f"Group '{group.name}' cannot start yet: {'. '.join(stalled)}")
    for resource in config.resources_of(group.id) if config.deleted else ():
        is_due = resource.persistent_state and resource.state is ResourceState.OFFLINE
        if is_due and (deleted := predecessor(config, resource)) is not None:
            why = f"Resource '{resource.name}' starts after the deleted resource '{deleted.name}' has stopped."
            return Progress(stage=Stage.PENDING, why=why, waits_for=f"{deleted.name} to stop")
    # There is no clock here, so the wait for a node attribute counts as having just begun.
    found = (wait_of(config, each, each.wait_since_ms if each.node_conditions else 0) for each in members)
    waits = [each for each in found if each is not None]
    if not waits or len(waits) < len(members):
        return None
    if all(each.blocked for each in waits):
        why = f"Group '{group.name}' cannot start: {waits[0].because}. It starts by itself once that changes."
        return Progress(stage=Stage.FAILED, why=why)
    why = f"Group '{group.name}' is waiting: {waits[0].because}."
    return Progress(stage=Stage.PENDING, why=why, waits_for=f"another group ({waits[0].because})")


def _online_stage(config: Config, status: GroupSummary) -> Stage:
    """Return DONE once all wanted resources are online on the intended node, else PENDING or FAILED."""
    due = any(each.restarting or IGNORED_FAILURE in each.warnings for each in status.resources)
    retried = [resource for resource in status.resources if _waits_for_retry(config, resource)]
    if retried and not due and all(resource in retried for resource in status.pending):
        return Stage.FAILED
    if status.moving or status.pending or due:
        return Stage.PENDING
    if status.failed:
        return Stage.FAILED
    return Stage.DONE if status.halted or status.online >= status.wanted else Stage.PENDING


def _waits_for_retry(config: Config, resource: Resource) -> bool:
    """Return whether a resource has failed and waits for a restart, or for a failover to a node where it failed too."""
    if not resource.failures:
        return False
    group = config.groups[resource.group]
    counts = {failure.node: failure.count for failure in resource.failures if not failure.recovered}
    if group.owned is None or group.owned not in counts or group.move is not None:
        return False
    if group.failover is not None:
        untried = (node for node in config.nodes if node not in counts and check_can_own(config, group, node) is None)
        return group.failover.resource == resource.id and next(untried, None) is None
    # An administrator who has raised RestartThreshold expects the slow restarts to be awaited too.
    is_expected = resource.restart_threshold > _QUICK_RESTARTS and counts[group.owned] <= resource.restart_threshold
    return isinstance(resource.detail, RestartDue) and not is_expected


def _failed_resources(config: Config, status: GroupSummary) -> list[Resource]:
    return [*status.failed, *(resource for resource in status.pending if _waits_for_retry(config, resource))]


def _report(config: Config, resource: Resource, detail: str, result: str, node: NodeId | None = None) -> FailureReport:
    """Describe a failure on ``node``, which is by default the resource's owner."""
    group = config.groups[resource.group]
    step = f"For the remedy, run: {command('explain', config.groups[group.instance_of or group.id].name)}"
    name = config.resources[resource.instance_of or resource.id].name
    node_name = config.node_name(group.owner if node is None else node)
    return report_of(detail, resource=name, node=node_name, result=result, next_step=step)


def _failed_start(config: Config, view: LiveView, resource: Resource) -> Progress | None:
    """Return the failure of a start that waits for a retry or for a failed provider, or None."""
    for member in resource_instances(config, resource) or (resource,):
        status = group_summary(config, config.groups[member.group])
        if _waits_for_retry(config, member):
            why = _report(config, member, detail_of(member, view), f"{member.name} is not online.")
            return Progress(stage=Stage.FAILED, why=why)
        if member.state is not ResourceState.OFFLINE or _online_stage(config, status) is not Stage.FAILED:
            continue
        providers = providers_closure(graph_of(members_with_implied(config, member.group)), (member.id,))
        # A start clears the failure records at once, while the state stays Failed until the owner reports.
        recent = (other for other in _failed_resources(config, status) if other.failures)
        failed = [other for other in recent if other.id in providers]
        if failed:
            result = f"{member.name} cannot start, because it depends on {joined([other.name for other in failed])}."
            why = _report(config, failed[0], detail_of(failed[0], view), result)
            return Progress(stage=Stage.FAILED, why=why)
    return None


def _group_waits_for(status: GroupSummary) -> str:
    if status.moving:
        return status.because or "its owner"
    busy = status.pending or [each for each in status.resources if each.state is not ResourceState.OFFLINE]
    return ", ".join(f"{each.name} ({_pending_reason(each)})" for each in busy) or f"its owner {status.node}"


def _pending_reason(resource: Resource) -> str:
    return resource.detail if isinstance(resource.detail, Waiting | CrashLoop) else resource.state.value


def of_resource(config: Config, view: LiveView, resource: Resource, operation: Operation) -> Progress:
    """Return the progress of an operation on a resource."""
    if operation is Operation.RESOURCE_RELOAD:
        return _of_reload(config, resource)
    status = resource_summary(config, resource, view)
    state, phrase = status.state.value, f"is {status.state.value}"
    if status.state is GroupState.PENDING:
        phrase = "is starting" if operation is Operation.RESOURCE_ONLINE else "is stopping"
    elif isinstance(status.state, ResourceState) and status.state.pending:
        phrase = status.state.phrase
    detail = f" ({cause_of(status.detail)})" if status.detail else ""
    reason = f"Resource '{resource.name}' on {status.node} {phrase}{detail}."
    wanted = ResourceState.ONLINE if operation is Operation.RESOURCE_ONLINE else ResourceState.OFFLINE
    if any(IGNORED_FAILURE in each.warnings for each in (resource, *resource_instances(config, resource))):
        return Progress(
            stage=Stage.PENDING,
            why=f"Resource '{resource.name}' has failed in maintenance mode.",
            waits_for=status.node,
        )
    if any(each.restarting for each in (resource, *resource_instances(config, resource))):
        return Progress(stage=Stage.PENDING, why=f"Resource '{resource.name}' is restarting.", waits_for="it to stop")
    if state == wanted.value:
        return Progress(stage=Stage.DONE, why=reason)
    if held := _held_by_constraint(config, config.groups[resource.group], starting=wanted is ResourceState.ONLINE):
        return held
    if resource.state is ResourceState.FAILED and status.detail and not status.moving:
        return Progress(stage=Stage.FAILED, why=_report(config, resource, status.detail, ""))
    if (state == ResourceState.FAILED.value or is_idle(resource)) and not status.moving:
        return Progress(stage=Stage.FAILED, why=reason)
    if wanted is ResourceState.ONLINE and (failure := _failed_start(config, view, resource)):
        return failure
    group = config.groups[resource.group].name
    waits_for = (
        f"group {group} to get an owner" if status.moving else f"{status.node} to report that it is {wanted.value}"
    )
    return Progress(stage=Stage.PENDING, why=reason, waits_for=waits_for)


def _of_reload(config: Config, resource: Resource) -> Progress:
    """Return whether the running instances have written their files and sent the signal."""
    members = resource_instances(config, resource) or (resource,)
    request = resource.private.get(RELOAD_REQUEST)
    key = reload_warning(request)
    for member in members:
        node = config.node_name(config.groups[member.group].owned)
        if key in member.warnings:
            return Progress(stage=Stage.FAILED, why=f"Resource '{member.name}' on {node}: {member.warnings[key]}.")
        is_due = member.state is ResourceState.ONLINE and reload_due_key(request) in member.warnings
        if is_due or any(map(member.awaits_restart_for, RELOADED_ON_REQUEST)):
            return Progress(stage=Stage.PENDING, why=f"Resource '{member.name}' has not reloaded yet.", waits_for=node)
    return Progress(stage=Stage.DONE, why=f"Resource '{resource.name}' has reloaded.")


def of_node(config: Config, name: str, node: Node | None, operation: Operation) -> Progress:
    """Return the progress of an operation on the named node. ``node`` is None if it is not in the configuration."""
    if node is None:
        stage = Stage.FAILED if operation in (Operation.NODE_PAUSE, Operation.NODE_DRAIN) else Stage.DONE
        return Progress(stage=stage, why=f"Node '{name}' is not in the cluster.")
    reason = f"Node '{node.name}' is {node.state.value}."
    match operation:
        case Operation.NODE_DRAIN if node.paused and node.up:
            return _of_drain(config, node, reason)
        case Operation.NODE_PAUSE | Operation.NODE_DRAIN:
            return Progress(stage=Stage.DONE if node.paused else Stage.FAILED, why=reason)
        case Operation.NODE_STOP if node.up and node.stopping:
            left = ", ".join(group.name for group in config.groups_owned_by(node.id))
            waits_for = f"its groups to move: {left}" if left else "its service to stop"
            return Progress(stage=Stage.PENDING, why=reason, waits_for=waits_for)
        case Operation.NODE_STOP:
            return Progress(stage=Stage.FAILED if node.up else Stage.DONE, why=reason)
        case _ if node.evicting:
            waits_for = "the nodes that are up to agree on the voters"
            return Progress(stage=Stage.PENDING, why=reason, waits_for=waits_for)
        case _:
            return Progress(stage=Stage.DONE if node.vacant else Stage.FAILED, why=reason)


def _of_drain(config: Config, node: Node, reason: str) -> Progress:
    owned = (group for group in config.groups.values() if group.owner == node.id)
    moving = (group for group in owned if group.move or group.postponed_move)
    leaving = [group for group in moving if not is_unplaceable(config, group)]
    if not leaving:
        return Progress(stage=Stage.DONE, why=reason)
    names = ", ".join(group.name for group in leaving)
    if all(_stop_failure(config, group) for group in leaving):
        why = f"{names} cannot leave {node.name}: {_stop_failure(config, leaving[0])}. See: cluster status"
        return Progress(stage=Stage.FAILED, why=why)
    return Progress(stage=Stage.PENDING, why=reason, waits_for=f"its groups to move: {names}")


def of_resume(config: Config, view: LiveView, name: str, node: Node | None, now_ms: int) -> Progress:
    """Return whether the groups that return to a resumed node have arrived. ``now_ms`` is the wall clock.

    A group that cannot return yet is not awaited, because its obstacle may last.
    """
    if node is None:
        return Progress(stage=Stage.FAILED, why=f"Node '{name}' is not in the cluster.")
    reason = f"Node '{node.name}' is {node.state.value}."
    if node.paused or not node.up:
        return Progress(stage=Stage.FAILED, why=reason)
    returning = [group for group in config.groups.values() if _is_returning(config, group, node)]
    if not returning:
        decisions = plan(config, now_ms=now_ms, uptimes=view.trials).updates
        moves = (update for update in decisions if isinstance(update, MoveGroup) and update.to == node.id)
        returning = [config.groups[move.group] for move in moves]
    if not returning:
        return Progress(stage=Stage.DONE, why=reason)
    names = abbreviated([group.name for group in returning], 5)
    return Progress(stage=Stage.PENDING, why=f"{reason} Not back yet: {names}.", waits_for=f"{names} to return")


def _is_returning(config: Config, group: Group, node: Node) -> bool:
    """Return whether the group is on its way to the node, or is starting there after a drain or a failback."""
    if move := group.move or group.postponed_move:
        is_expected = node.id in (move.to, group.owner) or group.id in node.drained
        return is_expected and not is_blocked(config, group) and not _stop_failure(config, group)
    return group.owner == node.id and is_in_paced_move(config, group) and not is_blocked(config, group)


def _stop_failure(config: Config, group: Group) -> str | None:
    """Name a resource that has failed to stop, in the group or in a dependent that has to stop first."""
    for member in (group, *closure(group, lambda provider: stopping_dependents(config, provider))):
        for resource in config.resources_of(member.id):
            details = (resource.detail, *(each.detail for each in resource.failures[-1:] if not each.recovered))
            if resource.state is ResourceState.FAILED and any(map(StopFailed.occurs_in, details)):
                return f"{resource.name} has failed to stop"
    return None


def of_quorum(config: Config, view: LiveView) -> Progress:
    """Return the progress of the last quorum change."""
    unsettled = ", ".join(node.name for node in config.nodes.values() if node.unsettled)
    name = config.quorum.kind.value
    if unsettled:
        reason = f"The quorum is a {name}, but {unsettled} may still use the previous quorum."
        return Progress(stage=Stage.PENDING, why=reason, waits_for=f"{unsettled} to switch to the new quorum")
    if not view.holds_quorum:
        reason = f"The quorum is a {name}, and {config.node_name(view.node)} does not hold it."
        return Progress(stage=Stage.PENDING, why=reason, waits_for=view.note or "a lease")
    if view.coordinator is None:
        reason = f"The quorum is a {name}, but there is no coordinator yet."
        return Progress(stage=Stage.PENDING, why=reason, waits_for="a coordinator")
    return Progress(stage=Stage.DONE, why=f"The quorum is a {name}.")


def of_cluster_stop(config: Config) -> Progress:
    """Return how far a stop of the whole cluster has come. The services exit once it is done."""
    if staying := ", ".join(node.name for node in config.nodes.values() if node.up and not node.stopping):
        return Progress(stage=Stage.FAILED, why=f"The cluster service on {staying} is running and not stopping.")
    owned = [group.name for group in config.groups.values() if group.owned is not None]
    if left := owned or sorted({each.group_name for each in config.deleted.values()}):
        names = ", ".join(left[:10])
        return Progress(stage=Stage.PENDING, why=f"These groups are still stopping: {names}.", waits_for=names)
    return Progress(stage=Stage.DONE, why="All groups have stopped.")


def of_all(found: Sequence[Progress]) -> Stage:
    """Return the combined stage of several operations."""
    stages = {one.stage for one in found}
    return next((stage for stage in (Stage.PENDING, Stage.FAILED) if stage in stages), Stage.DONE)
