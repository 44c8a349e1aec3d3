"""Sequencer: the start order and stop order of one group's resources on its owner.

The coordinator decides *where* a group runs. The owner alone decides *how and when*. Each call of
:meth:`Sequencer.step` examines the whole group and returns what can be done now. A resource starts as soon as all its
providers are online, and stops as soon as all its dependents are stopped, so independent branches proceed in parallel.
No plan is stored that could become stale: the next step is recomputed after every event. When a resource fails, its
dependents are stopped from the top down before it is restarted.

When the group has to leave this node (a move was decided, or the node is stopping), all resources are stopped and the
group is *released*. A released sequencer never starts anything again (rule R1). The node can own the group again only
under a higher epoch, with a new sequencer.

The result is a topological order of the dependency graph (dependency order), with the shutdown order as its reverse. A
dependency is thus the equivalent of Pacemaker's ordering constraint.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from clussvc.groups.change_reasons import start_reason, stop_reason
from clussvc.groups.owner import unproven
from clussvc.groups.owner.deleted import NO_DELETIONS, Deletions
from clussvc.groups.owner.path_bindings import PathBindings
from clussvc.groups.owner.unproven import Capabilities
from clussvc.groups.resources import check_policy
from clussvc.groups.resources.monitor_pool import is_separate
from clussvc.groups.resources.restart_policy import DO_NOT_RESTART, RESTART_AND_FAIL_OVER, RestartBackoff
from clussvc.groups.resources.state_machine import LocalResource
from clussvc.model.facts.resources.causes import CheckTimedOut, CheckUnanswered, ForcedFailure
from clussvc.model.facts.resources.failures import cause_of
from clussvc.model.facts.resources.readiness import SubnetMissing
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.monitor_messages import BringOnline, ResourceReported, TakeOffline, TerminateResource
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.programs.task_runs import TaskRecord, is_task
from clussvc.model.resources.failures import IGNORED_FAILURE
from clussvc.model.states import MoveCause, ResourceState, StateChangeReason
from clussvc.nlb.balancers import drains_connections
from clussvc.state.resources.alternatives import dispensable, not_allowed_on
from clussvc.state.resources.dependency import blocked_by, is_blocked_by

COMMANDS_PER_STEP_MAX = 250
"""Maximum number of monitor commands in one step. The rest follow in the next step, which is due immediately. The node
checks its lease in between.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class FailoverTrigger:
    """A resource whose restart policy is exhausted, so that its group should fail over."""

    resource: ResourceId
    because: str


@dataclass(slots=True)
class Step:
    """The result of one sequencer step."""

    commands: list[BringOnline | TakeOffline | TerminateResource] = field(default_factory=list)
    failover_requests: list[FailoverTrigger] = field(default_factory=list)
    stable: dict[ResourceId, int] = field(default_factory=dict)
    """Resources that have now run successfully with changed properties, each with the number of the change."""
    released: bool = False
    """Whether all resources are stopped, so that the group may be assigned to another node."""
    next_ms: int | None = None
    """When to step again if nothing happens: the end of a restart delay, or the next retry of a failed resource."""
    report_due: bool = False
    """A reported state has changed with time alone, without a command or a monitor's report."""

    def wake_at(self, at_ms: int) -> None:
        """Request another step no later than ``at_ms``."""
        self.next_ms = at_ms if self.next_ms is None else min(self.next_ms, at_ms)


@dataclass(frozen=True, slots=True, kw_only=True)
class _ProviderStatus:
    """Whether the providers of a resource were last reported online, and whether the resource may start now."""

    online: bool
    is_certain: bool


class Sequencer:
    """Starts and stops the resources of one group, in one ownership epoch, on its owner."""

    def __init__(
        self,
        *,
        group: GroupId,
        epoch: int,
        streaks: Mapping[ResourceId, RestartBackoff] | None = None,
        capabilities: Capabilities = lambda _: (),
        start_causes: Mapping[ResourceId, StateChangeReason] | None = None,
    ) -> None:
        """Create the sequencer. ``streaks`` holds the consecutive failures that this node saw in earlier epochs, and
        ``start_causes`` the known reasons of the starts that are due.
        """
        self._start_causes = start_causes if start_causes is not None else {}
        self.paths = PathBindings()
        self.group = group
        self.epoch = epoch
        self._capabilities = capabilities
        self.released = False
        self.released_ms: int | None = None
        self._arrived = False
        self.locals: dict[ResourceId, LocalResource] = {}
        self._streaks = streaks if streaks is not None else {}
        self._last_definitions: dict[ResourceId, Resource] = {}
        self._choosing: Sequence[Resource] = ()
        """The group's resources if alternatives among them may be idle or spare, and otherwise nothing."""
        self._not_allowed: set[ResourceId] = set()

    @property
    def has_alternatives(self) -> bool:
        """Whether some resources may be idle or spare."""
        return bool(self._choosing)

    def rebind(
        self,
        streaks: Mapping[ResourceId, RestartBackoff],
        capabilities: Capabilities,
        start_causes: Mapping[ResourceId, StateChangeReason],
    ) -> None:
        """Continue in another table of groups."""
        self._start_causes = start_causes
        self._streaks = streaks
        self._capabilities = capabilities

    def handle_report(
        self,
        report: ResourceReported,
        resource: Resource | None,
        now_ms: int,
        is_program: Callable[[Resource], bool] = lambda _: False,
    ) -> None:
        """Handle a monitor's report about a resource. ``resource`` is None if it has been deleted."""
        local = self.locals.get(report.resource)
        if local is None:
            return
        if resource is None:
            # A deleted resource is tracked only until it has stopped.
            if report.state is ResourceState.OFFLINE or report.terminated:
                del self.locals[report.resource]
            elif report.state is ResourceState.FAILED and local.terminating:
                local.termination_failed(report.detail, now_ms)
            elif report.state is ResourceState.FAILED:
                local.state, local.dirty = ResourceState.FAILED, True
            return
        ends_start = local.state is ResourceState.ONLINE_PENDING and not report.state.pending
        if self._choosing and ends_start and report.epoch == local.epoch:
            failed = report.state is ResourceState.FAILED
            local.lacks_subnet = failed and SubnetMissing.occurs_in(report.detail)
            if failed and resource.id in self._idle():
                local.abandon_start(terminated=report.terminated)
                return
        alone = report.state is ResourceState.FAILED and self._fails_alone(resource)
        was_online = local.state is ResourceState.ONLINE
        is_check = self._is_check(resource)
        local.handle_report(report, resource, now_ms, alone=alone, spare=self._is_spare(resource), is_check=is_check)
        if not was_online or report.state is not ResourceState.FAILED or local.state is ResourceState.ONLINE:
            return
        if not is_check:
            local.note_exit(resource, exited=report.exited)
        elif CheckTimedOut.occurs_in(report.detail):
            providers = filter(None, map(self._last_definitions.get, resource.depends_on))
            self._restart_hung(resource, list(filter(is_program, providers)), cause_of(report.detail), now_ms)

    def fail(self, resource: Resource, detail: str, now_ms: int, *, alone: bool = False) -> None:
        """Record the failure of a resource that has yet to be terminated."""
        local, spare, is_check = self.locals[resource.id], self._is_spare(resource), self._is_check(resource)
        local.fail(detail, resource, now_ms, terminated=False, alone=alone, spare=spare, is_check=is_check)
        local.note_stop(now_ms)

    def _is_check(self, resource: Resource) -> bool:
        return check_policy.applies_to(resource, self._capabilities(resource))

    def _restart_hung(self, check: Resource, programs: Sequence[Resource], failure: str, now_ms: int) -> None:
        """Fail the programs that no longer answer a check. Their restart policy then decides about a failover."""
        for program in programs:
            local = self.locals.get(program.id)
            if local is None or local.state is not ResourceState.ONLINE:
                continue
            if program.restart_action == DO_NOT_RESTART or program.maintenance:
                continue
            detail = CheckUnanswered(check=check.name, error=failure)
            self.fail(program, detail, now_ms)
            self.locals[check.id].await_restarted_program(may_fail_over=program.restart_action != RESTART_AND_FAIL_OVER)

    def _idle(self) -> set[ResourceId]:
        """Return the alternatives that this node does not use. If it lacks all their subnets, they fail as usual."""
        lacking = {key for key, local in self.locals.items() if local.lacks_subnet}
        return self._dispensable(lacking | self._not_allowed) | self._not_allowed

    def _dispensable(self, missing: set[ResourceId]) -> set[ResourceId]:
        """Return the missing alternatives that the group can do without. A stopped resource does not require one."""
        return dispensable(missing, [each for each in self._choosing if each.persistent_state or each.alternatives])

    def _lost(self) -> set[ResourceId]:
        """Return the resources that cannot replace a failed alternative."""
        lost = {key for key, local in self.locals.items() if local.idle or local.stays_failed or local.escalated}
        return lost | {each.id for each in self._choosing if not each.persistent_state}

    def _is_spare(self, resource: Resource) -> bool:
        """Return whether another alternative would replace this resource if it failed."""
        return bool(self._choosing) and resource.id in self._dispensable(self._lost() | {resource.id})

    def _fails_alone(self, resource: Resource) -> bool:
        members = [each for each in self._last_definitions.values() if each.id in self.locals]
        is_unproven = self.locals[resource.id].unproven
        return is_unproven and unproven.failover_would_interrupt(resource, members, self.locals, self._capabilities)

    def monitor_died(self, resource: Resource, reason: str, now_ms: int, *, crashes: int = 1) -> None:
        """Mark a running resource as failed because its monitor died. The next monitor terminates it automatically.

        ``crashes`` is the number of that monitor's recent crashes. Only a resource that was alone in it is to blame.
        """
        local = self.locals.get(resource.id)
        if local is None or local.stopped:
            return
        if local.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING):
            alone = local.state is ResourceState.ONLINE_PENDING and self._fails_alone(resource)
            if is_separate(local.monitor, resource.id) or local.check_failure is not None:
                self.fail(resource, reason, now_ms, alone=alone)
            else:
                local.fail_as_victim(reason, resource, now_ms, crashes=crashes, alone=alone)
        local.begin_terminate(local.epoch)

    def monitor_fails_to_start(self, resource: Resource, reason: str, now_ms: int, *, crashes: int) -> None:
        """Give up on a resource that waits for such a monitor, so that its group can start on another node."""
        local = self.locals[resource.id]
        is_waiting = local.state is ResourceState.OFFLINE and resource.persistent_state and not local.idle
        # Without restarts, it would stay failed for good although it has never run.
        if is_waiting and resource.restart_action != DO_NOT_RESTART:
            local.fail_as_victim(reason, resource, now_ms, crashes=crashes, alone=self._fails_alone(resource))

    def step(
        self,
        group: Group,
        resources: Sequence[Resource],
        now_ms: int,
        *,
        ready: Callable[[ResourceId], bool],
        keep_online: bool = False,
        deletions: Deletions = NO_DELETIONS,
        leaves_for: StateChangeReason | None = None,
    ) -> Step:
        """Return what can be done now.

        ``ready`` reports whether a resource's monitor accepts commands. ``keep_online`` postpones the stop of healthy
        resources, because dependent groups have to stop first or the move waits for its turn. ``leaves_for`` is the
        reason of a move, where its cause alone does not tell.
        """
        assert (group.id, group.epoch) == (self.group, self.epoch), (group.id, group.epoch, self.epoch)
        step = Step()
        if self.released:
            step.released = True
            return step
        self._sync_resources(group, resources, now_ms, step)
        self._choose_alternatives(group, resources, step)
        self._track_unproven(group, resources, now_ms, step)
        wanted = self._wanted(group, resources)
        offline = {resource.id for resource in resources if self.locals[resource.id].state is not ResourceState.ONLINE}
        unready = {resource.id for resource in resources if not ready(resource.id)}
        stopping = offline | {resource.id for resource in resources if resource.id not in wanted}
        unsupported = blocked_by(stopping, resources)
        # A resource whose monitor died may no longer be running, but its failure is reported only after the next
        # monitor has cleaned up. Do not start its dependents. Dependents that are already running wait for that report.
        uncertain = blocked_by(stopping | unready, resources) if unready else unsupported
        if self._awaits_retired(group, resources):
            uncertain = wanted
        starting, dependents = wanted & offline, _dependents(resources, wanted - unsupported)
        self._add_deleted_dependents(dependents, deletions)
        restarting = blocked_by({resource.id for resource in resources if resource.restarting}, resources)
        stop_order = self._stop_order(resources, wanted, dependents)
        for resource in resources:
            if resource.id in unready or (resource.id in deletions.successors and self.locals[resource.id].stopped):
                continue
            if len(step.commands) >= COMMANDS_PER_STEP_MAX:
                step.wake_at(now_ms)
                break
            local = self.locals[resource.id]
            if resource.id in wanted:
                is_certain = resource.id not in uncertain and not self._awaits_alternatives(resource, starting)
                support = _ProviderStatus(online=resource.id not in unsupported, is_certain=is_certain)
                self._step_online(resource, local, now_ms, step, dependents, support)
            elif not (keep_online and local.state is ResourceState.ONLINE):
                reason = leaves_for or stop_reason(group, resource, local, restarts=resource.id in restarting)
                self._step_offline(resource, local, step, stop_order, reason)
        self.stop_deleted(resources, now_ms, step, ready, deletions)
        if group.move is not None and all(local.stopped for local in self.locals.values()):
            self.released = step.released = True
            self.released_ms = now_ms
        return step

    # --- parts of a step --------------------------------------------------------------------------------------------

    def _sync_resources(self, group: Group, resources: Sequence[Resource], now_ms: int, step: Step) -> None:
        """Register new resources, and process expired delays and new administrator requests to start or fail a
        resource. A changed ticket number signals such a request.
        """
        changed = self._changed(resources)
        arrives, self._arrived = not self._arrived, True
        default_reason = start_reason(group) if arrives else StateChangeReason.ADMINISTRATOR
        for resource in resources:
            local = self.locals.get(resource.id)
            if local is None:
                local = self.locals[resource.id] = LocalResource(
                    epoch=self.epoch,
                    online_ticket=resource.online_ticket,
                    fail_ticket=resource.fail_ticket,
                    streak=self._streaks.get(resource.id) or RestartBackoff(),
                    start_reason=self._start_causes.get(resource.id, default_reason),
                    unproven=not arrives,
                )
                local.inherit_crash_loop(resource)
            if local.online_ticket != resource.online_ticket:
                local.online_ticket = resource.online_ticket
                # Repeating the request during a failover must not hide the crash from a resource that has yet to start.
                local.start_reason = self._start_causes.get(resource.id, StateChangeReason.ADMINISTRATOR)
                local.lacks_subnet = local.lacks_subnet and not local.stopped
                local.reset_failures()
                if IGNORED_FAILURE in resource.warnings:
                    local.restart_after_ignored_failure(resource.warnings[IGNORED_FAILURE])
            if local.fail_ticket != resource.fail_ticket:
                local.fail_ticket = resource.fail_ticket
                if local.state is ResourceState.ONLINE:
                    self.fail(resource, ForcedFailure(), now_ms)
            if (local.stays_failed or local.start_at_ms is not None) and not resource.persistent_state:
                # The resource is no longer wanted online, so clear its failure. It becomes Offline and stays so.
                local.reset_failures()
            if not resource.persistent_state:
                local.probation_ms = 0
            if changed:
                local.lacks_subnet = local.lacks_subnet and not local.stopped
                local.shorten_retry()
            self._await_retry(group, local, now_ms, step)
            _await_termination(local, now_ms, step)
            _await_probation(local, now_ms, step)
            if local.wants_failover:
                step.failover_requests.append(FailoverTrigger(resource=resource.id, because=local.wants_failover))

    def _choose_alternatives(self, group: Group, resources: Sequence[Resource], step: Step) -> None:
        """Mark the idle alternatives, and withhold the failover requests of those that another one replaces."""
        chose, self._choosing = self._choosing, resources if any(each.alternatives for each in resources) else ()
        if not chose and not self._choosing:
            return
        self._not_allowed = not_allowed_on(group.owner, self._choosing)
        idle = self._idle()
        for key, local in self.locals.items():
            local.idle = key in idle
            if local.idle:
                local.reset_failures()
        spare = self._dispensable(self._lost()) | idle
        step.failover_requests = [each for each in step.failover_requests if each.resource not in spare]

    def _track_unproven(self, group: Group, resources: Sequence[Resource], now_ms: int, step: Step) -> None:
        """Track the resources that have not yet run with their current properties (see :mod:`.unproven`), and report
        those that now have.
        """
        runs = any(local.state is ResourceState.ONLINE for local in self.locals.values())
        # A resource that started successfully and is now stopped deliberately has proven its values. That does not
        # apply to a failover after a resource failure, which may interrupt the group's first start.
        planned = group.move is not None and group.move.cause is not MoveCause.RESOURCE_FAILURE
        for resource in resources:
            local = self.locals[resource.id]
            if (due_ms := unproven.track(resource, local, now_ms, group_runs=runs)) is not None:
                if planned or not resource.persistent_state:
                    local.mark_stable()
                else:
                    step.wake_at(due_ms)
            if resource.unproven and not local.unproven and local.change_told != local.change:
                step.stable[resource.id] = local.change_told = local.change

    def _changed(self, resources: Sequence[Resource]) -> bool:
        """Return whether a setting that affects starting has changed on any resource since the last step."""
        changed = False
        for resource in resources:
            before = self._last_definitions.get(resource.id)
            if before is not resource:
                changed = changed or (before is not None and _start_settings(before) != _start_settings(resource))
                self._last_definitions[resource.id] = resource
        return changed

    def _await_retry(self, group: Group, local: LocalResource, now_ms: int, step: Step) -> None:
        """Retry a failed resource once its retry delay is over, unless its group is about to move or is halted."""
        if local.retry_at_ms is None or local.wants_failover or group.failover is not None or group.halted:
            return
        if now_ms >= local.retry_at_ms:
            local.allow_restart()
            local.start_reason = StateChangeReason.RESTART
        else:
            step.wake_at(local.retry_at_ms)

    def _wanted(self, group: Group, resources: Sequence[Resource]) -> set[ResourceId]:
        """Return the resources that should be online here: those that are set to be online, need not stop for a
        requested restart, and whose restart policy has not given up. Their providers must meet the same conditions.
        """
        if group.move is not None or group.halted or group.waiting:
            return set()
        wanted = {
            resource.id
            for resource in resources
            if resource.persistent_state and not resource.restarting
            if not (self.locals[resource.id].stays_failed or self.locals[resource.id].idle)
        }
        return wanted - blocked_by({resource.id for resource in resources} - wanted, resources)

    def _awaits_retired(self, group: Group, resources: Sequence[Resource]) -> bool:
        """Return whether a rollout is stopping a resource for good. Its successor may need the same port or lock."""
        if group.rollout is None:
            return False
        return any(not resource.persistent_state and not self.locals[resource.id].stopped for resource in resources)

    def _stop_order(
        self, resources: Sequence[Resource], wanted: set[ResourceId], dependents: dict[ResourceId, list[ResourceId]]
    ) -> dict[ResourceId, list[ResourceId]]:
        """Return what has to stop before each resource, with draining load-balancing hosts ahead of all others.

        Open connections need their server until the host has drained, whichever of the two depends on the other.
        Those that outlast the drain need the host until their server has closed them, so the two then stop together.
        """
        draining = [
            each.id
            for each in resources
            if each.id not in wanted
            and drains_connections(each)
            and self.locals[each.id].state in (ResourceState.ONLINE, ResourceState.OFFLINE_PENDING)
        ]
        if not draining:
            return dependents if wanted else self._with_runs_first(resources, dependents)
        drained = {host for host in draining if self.locals[host].has_drained}
        order = dict(dependents)
        for resource in resources:
            if self.locals[resource.id].state is ResourceState.ONLINE:
                ahead = () if resource.id in draining else (*dependents.get(resource.id, ()), *draining)
                order[resource.id] = [other for other in ahead if other not in drained]
        return order

    def _with_runs_first(
        self, resources: Sequence[Resource], dependents: dict[ResourceId, list[ResourceId]]
    ) -> dict[ResourceId, list[ResourceId]]:
        """Return the stop order of a whole group, whose other resources serve while its tasks finish their runs."""
        tasks = [resource for resource in resources if is_task(resource)]
        running = [task.id for task in tasks if TaskRecord.of(task.private).unfinished]
        if not running:
            return dependents
        first = [task.id for task in tasks]
        for provider in first:
            first += [dependent for dependent in dependents.get(provider, ()) if dependent not in first]
        order = dict(dependents)
        for resource in resources:
            if resource.id not in first and self.locals[resource.id].state is ResourceState.ONLINE:
                order[resource.id] = [*dependents.get(resource.id, ()), *running]
        return order

    def _awaits_alternatives(self, resource: Resource, starting: set[ResourceId]) -> bool:
        """Return whether one of the resource's alternative providers (an OR dependency) is still on its first start
        attempt.

        The resource waits for that provider, because a resource may read its providers' properties only once, when it
        starts.
        """
        return any(
            one in starting and not self.locals[one].last_failure for each in resource.alternatives for one in each
        )

    def _step_online(
        self,
        resource: Resource,
        local: LocalResource,
        now_ms: int,
        step: Step,
        dependents: dict[ResourceId, list[ResourceId]],
        support: _ProviderStatus,
    ) -> None:
        if local.state is ResourceState.OFFLINE and local.start_at_ms is not None and now_ms < local.start_at_ms:
            step.wake_at(local.start_at_ms)
        elif local.state is ResourceState.OFFLINE:
            # Before a failed resource restarts, the dependents that were running at the failure must have stopped.
            if support.is_certain and self._dependents_stopped(resource, dependents):
                local.begin_online(self.epoch)
                step.commands.append(BringOnline(resource=resource.id, epoch=self.epoch, reason=local.start_reason))
        elif local.state is ResourceState.FAILED or not support.online:
            # The resource or one of its providers failed. It must be stopped before it can restart.
            if local.can_stop_cleanly:
                local.start_reason = StateChangeReason.DEPENDENCY
            self._terminate(resource, local, step, dependents, local.start_reason)

    def _step_offline(
        self,
        resource: Resource,
        local: LocalResource,
        step: Step,
        dependents: dict[ResourceId, list[ResourceId]],
        reason: StateChangeReason,
    ) -> None:
        local.start_at_ms = None
        # A resource that only waits keeps the reason for which it was due to start.
        if local.can_stop_cleanly or resource.restarting or not resource.persistent_state:
            local.start_reason = reason
        if local.state is ResourceState.ONLINE or (local.state is ResourceState.ONLINE_PENDING and reason.is_planned):
            below = {one: self.locals[one] for one in resource.depends_on}
            failed = [one for one, each in below.items() if each.state is ResourceState.FAILED]
            if failed and is_blocked_by(resource, [*failed, *(one for one, each in below.items() if each.idle)]):
                self._terminate(resource, local, step, dependents, reason)
            elif self._dependents_stopped(resource, dependents):
                local.begin_offline(self.epoch)
                step.commands.append(TakeOffline(resource=resource.id, epoch=self.epoch, reason=reason))
        elif local.state in (ResourceState.ONLINE_PENDING, ResourceState.FAILED):
            self._terminate(resource, local, step, dependents, reason)

    def _terminate(
        self,
        resource: Resource,
        local: LocalResource,
        step: Step,
        dependents: dict[ResourceId, list[ResourceId]],
        reason: StateChangeReason,
    ) -> None:
        if local.stopped or local.terminating or local.state is ResourceState.OFFLINE_PENDING:
            return
        if local.terminate_again_ms is not None:
            return
        if self._dependents_stopped(resource, dependents):
            local.begin_terminate(self.epoch)
            step.commands.append(TerminateResource(resource=resource.id, epoch=self.epoch, reason=reason))

    def _dependents_stopped(self, resource: Resource, dependents: dict[ResourceId, list[ResourceId]]) -> bool:
        return all(self.locals[dependent].stopped for dependent in dependents.get(resource.id, ()))

    def _add_deleted_dependents(self, dependents: dict[ResourceId, list[ResourceId]], deletions: Deletions) -> None:
        for deleted in deletions.tombstones.keys() & self.locals.keys():
            for provider in self._last_definitions.get(deleted, deletions.tombstones[deleted]).depends_on:
                dependents.setdefault(provider, []).append(deleted)

    def stop_deleted(
        self,
        resources: Sequence[Resource],
        now_ms: int,
        step: Step,
        ready: Callable[[ResourceId], bool],
        deletions: Deletions,
    ) -> None:
        """Stop the resources that were deleted while running, and forget those that are gone.

        Without a tombstone nothing keeps a successor from starting, so such a resource is terminated at once.
        """
        known = {resource.id for resource in resources}
        gone = [resource for resource in self.locals if resource not in known]
        # A tombstone lacks the implied dependencies.
        running = (self._last_definitions.get(key) for key in gone if not self.locals[key].stopped)
        needed = deletions.needed.union(*(resource.depends_on for resource in running if resource is not None))
        for deleted in gone:
            local = self.locals[deleted]
            _await_termination(local, now_ms, step)
            if local.stopped:
                del self.locals[deleted]
            elif len(step.commands) >= COMMANDS_PER_STEP_MAX:
                step.wake_at(now_ms)
            elif deleted in deletions.tombstones and (
                deleted in needed or local.state is ResourceState.OFFLINE_PENDING
            ):
                continue
            elif deleted in deletions.tombstones and local.can_stop_cleanly and ready(deleted):
                local.begin_offline(self.epoch)
                step.commands.append(
                    TakeOffline(resource=deleted, epoch=self.epoch, reason=StateChangeReason.ADMINISTRATOR)
                )
            elif not local.terminating and local.terminate_again_ms is None and ready(deleted):
                local.begin_terminate(self.epoch)
                step.commands.append(
                    TerminateResource(resource=deleted, epoch=self.epoch, reason=StateChangeReason.ADMINISTRATOR)
                )


def _await_probation(local: LocalResource, now_ms: int, step: Step) -> None:
    """End a crash loop once the run has lasted long enough."""
    if not local.probation_ms:
        return
    if (proven_ms := local.probation_end_ms(now_ms)) is not None:
        step.wake_at(proven_ms)
    step.report_due |= not local.probation_ms


def _await_termination(local: LocalResource, now_ms: int, step: Step) -> None:
    """Wait for the delay after a stop failure, then allow the next termination attempt."""
    if local.terminate_again_ms is None:
        return
    if now_ms >= local.terminate_again_ms:
        local.terminate_again_ms = None
    else:
        step.wake_at(local.terminate_again_ms)


def _start_settings(resource: Resource) -> tuple[object, ...]:
    """Return the settings of a resource that determine whether it can start."""
    return resource.private, resource.depends_on, resource.pending_timeout_ms, resource.required_mounts


def _dependents(resources: Sequence[Resource], supported: set[ResourceId]) -> dict[ResourceId, list[ResourceId]]:
    """Return, for each resource, the dependents that must stop before it.

    ``supported`` are the resources that should be online and still have enough running providers. Those with
    alternative providers need not stop.
    """
    found: dict[ResourceId, list[ResourceId]] = {}
    for resource in resources:
        for provider in resource.depends_on:
            if not (resource.alternatives and resource.id in supported):
                found.setdefault(provider, []).append(resource.id)
    return found
