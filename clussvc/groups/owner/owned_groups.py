"""The groups that this node owns, with one sequencer each. This is the owner's half of rule R1.

A sequencer exists only for a group that the replicated log assigns to this node in its current epoch, and only while
the node is a member. The sequencers' results are turned into commands for resource monitors and updates for the log.
Autonomous instances are the exception; see :mod:`clussvc.groups.autonomy.held`.

The epoch acts as a fencing token: the log refuses ownership updates that carry an earlier one.

This module creates, steps and drops the sequencers in a ``GroupTable``. ``StepSchedule`` knows which are due,
``MoveQueue`` which keep serving until their turn to move, ``MonitorRoutes`` where their commands go, and
``StateReports`` what the log lacks. The package ``specs`` keeps the monitors' specifications up to date.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field

from clussvc.groups.change_reasons import move_reason
from clussvc.groups.owner.deleted import NO_DELETIONS, deletions_in
from clussvc.groups.owner.failure_queue import FailureQueue
from clussvc.groups.owner.group_changes import update_groups
from clussvc.groups.owner.group_table import GroupTable
from clussvc.groups.owner.handover import outlasts_primary
from clussvc.groups.owner.monitor_routes import MonitorRoutes
from clussvc.groups.owner.runs import Stop
from clussvc.groups.owner.sequencer import COMMANDS_PER_STEP_MAX, FailoverTrigger, Sequencer, Step
from clussvc.groups.owner.serving import follows_group
from clussvc.groups.owner.specs.builder import SpecBuilder
from clussvc.groups.owner.specs.changes import SpecChanges
from clussvc.groups.owner.specs.live_migrations import LiveMigrations
from clussvc.groups.owner.start_records import automatic_delay_report, begin_start, record_start
from clussvc.groups.owner.state_reports import StateReports
from clussvc.groups.owner.step_schedule import StepSchedule
from clussvc.groups.owner.suspended_groups import SuspendedGroups
from clussvc.groups.owner.suspension import Suspension, begin_suspension
from clussvc.groups.pacing.queue import MoveQueue
from clussvc.groups.resources.monitor_pool import is_autonomous
from clussvc.groups.resources.monitor_session import MonitorCrash
from clussvc.groups.resources.state_machine import LocalResource
from clussvc.groups.start_causes import StartCauses
from clussvc.groups.switchover import awaits_demotion
from clussvc.groups.takeover import awaits_test
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.levels import FACTS_LEVEL
from clussvc.model.monitor_messages import (
    BringOnline,
    MonitorCommandRefused,
    ResourceReported,
    ResourceSpec,
    TakeOffline,
    TerminateResource,
)
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.states import ResourceState
from clussvc.model.user_input.programs import LIVENESS_CHECK
from clussvc.model.view import LocalResourceView
from clussvc.state.constraints.availability import stopping_dependents
from clussvc.state.resources.known_types import find_type, type_of
from clussvc.state.updates import (
    GroupReleased,
    ReportStartTime,
    ReportStates,
    RequestFailover,
)

RESOURCES_PER_STEP_MAX = 500
"""Limit on the resources that one step examines, counted by whole groups. The other groups follow in the next step,
which is due immediately. With thousands of resources, one step would otherwise outlast the lease.
"""

MonitorReady = Callable[[ResourceId], bool]


@dataclass(slots=True)
class StepResult:
    """The combined result of stepping the sequencers."""

    commands: list[BringOnline | TakeOffline | TerminateResource] = field(default_factory=list)
    failovers: list[RequestFailover] = field(default_factory=list)
    releases: list[GroupReleased] = field(default_factory=list)
    start_times: list[ReportStartTime] = field(default_factory=list)
    stable: dict[ResourceId, int] = field(default_factory=dict)
    respecified: list[ResourceId] = field(default_factory=list)
    """Resources whose specification changed, because they moved to another group or were reconfigured while running.
    Their monitors must receive the new specification before any command.
    """
    migrating: list[ResourceId] = field(default_factory=list)
    """Resources whose live migration has started, changed or ended. Their monitors must receive the new specification
    too.
    """
    report_due: bool = False
    """A reported state has changed with time alone."""


class OwnedGroups:
    """All groups that one member owns. Each incarnation of the node creates a new table, but reuses the queue
    ``failures``.
    """

    def __init__(self, node: NodeId, failures: FailureQueue, suspended: SuspendedGroups | None = None) -> None:
        self._node = node
        self._failures = failures
        self._suspended = suspended if suspended is not None else SuspendedGroups(node)
        self.detached: frozenset[GroupId] = frozenset()
        """The autonomous instances that run without an assignment. Nothing is proposed about them."""
        self._table = GroupTable(node)
        self._schedule = StepSchedule()
        self._moves = MoveQueue()
        self._routes = MonitorRoutes(self._table)
        self._reports = StateReports(self._table, failures)
        self._migrations = LiveMigrations(self._table)
        self._specs = SpecBuilder(self._table, self._migrations)
        self._spec_changes = SpecChanges(self._table, self._schedule)
        self._start_causes = StartCauses(self._table.by_group)
        self._last_definitions: dict[GroupId, tuple[Group, list[Resource]]] = {}
        self._deletions = NO_DELETIONS
        self._eligible_nodes: frozenset[NodeId] = frozenset()
        """The nodes that accept groups, according to the newest configuration."""

    # --- inputs -----------------------------------------------------------------------------------------------------

    def update_config(self, config: Config) -> None:
        """Process a new configuration: new groups, new epochs and changed resources."""
        before = self._table.config
        if config is before:
            return
        self._table.config = config
        touched = update_groups(self._table.by_group, before, config)
        self._start_causes.follow(before or config, config, touched)
        self._schedule.config_changed()
        self._moves.follow(config, touched)
        self._reports.forget_deleted(config)
        self._note_deletions(config)
        self._follow_assignments(config, touched)
        self._spec_changes.follow(before, config, touched)
        self._migrations.follow(before, config, touched)
        able = frozenset(node.id for node in config.nodes.values() if node.up and not (node.paused or node.stopping))
        if able - self._eligible_nodes:
            self._request_failovers_again()
        self._eligible_nodes = able

    def _follow_assignments(self, config: Config, touched: Iterable[GroupId]) -> None:
        """Keep one sequencer for each group that the log assigns to this node, in the epoch of that assignment."""
        owned = self._table.owned
        regrouped = False
        for group_id in touched:
            group = config.groups.get(group_id)
            is_leased = group_id in owned and not owned[group_id].autonomous
            if group is None and config.deleted and is_leased:
                del owned[group_id]
                # Its sequencer stays until the deleted resources have stopped.
                self._schedule.mark_dirty(group_id)
                continue
            is_assigned = group is not None and group.owned == self._node
            if group_id in self._table.sequencers and not (is_assigned and group_id in owned):
                owned.pop(group_id, None)
                self._drop(group_id)
            if group is None or not is_assigned:
                continue
            owned[group_id] = group
            sequencer = self._table.sequencers.get(group.id)
            if sequencer is not None and group.autonomous and self._continues(sequencer):
                sequencer.epoch = group.epoch
            elif sequencer is None or sequencer.epoch != group.epoch:
                self._table.sequencers[group.id] = self._new_sequencer(group)
                regrouped = True
            regrouped = self._note_changes(group) or regrouped
        if regrouped:
            self._hand_over_moved()

    def _new_sequencer(self, group: Group) -> Sequencer:
        return Sequencer(
            group=group.id,
            epoch=group.epoch,
            streaks=self._reports.streaks,
            capabilities=self._table.capabilities,
            start_causes=self._start_causes.pending,
        )

    def _continues(self, sequencer: Sequencer) -> bool:
        """Return whether the sequencer runs an autonomous instance, which keeps its state under a new epoch."""
        return not sequencer.released and self._last_definitions[sequencer.group][0].autonomous

    def successor(self) -> OwnedGroups:
        """Return the table for the next incarnation, or the time before it. It has only the autonomous instances."""
        successor = OwnedGroups(self._node, self._failures, self._suspended)
        table = successor._table
        kept: set[ResourceId] = set()
        for key, group in self._table.owned.items():
            if group.autonomous:
                sequencer = self._table.sequencers[key]
                table.owned[key] = group
                table.sequencers[key] = sequencer
                successor._last_definitions[key] = self._last_definitions[key]
                sequencer.rebind(successor._reports.streaks, table.capabilities, successor._start_causes.pending)
                kept.update(sequencer.locals)
        successor._reports.inherit(self._reports, kept)
        successor._spec_changes.inherit(self._spec_changes, kept)
        successor._routes.inherit(self._routes)
        successor.mark_all_dirty()
        return successor

    def unsettled_stops(self, now_ms: int) -> list[Stop]:
        """Return the stops that the log may lack, except those of the groups that another node may have started."""
        kept = {key for key, sequencer in self._table.sequencers.items() if not sequencer.released}
        return [stop for stop in self._reports.runs.unsettled_stops(now_ms) if stop.group in kept]

    def has_released(self, group: GroupId) -> bool:
        """Return whether the group has stopped for a move."""
        return self._table.sequencers[group].released

    @property
    def has_orphans(self) -> bool:
        """Whether autonomous resources of groups that no longer exist are being terminated."""
        return any(map(is_autonomous, self._routes.orphan_monitors))

    def _note_deletions(self, config: Config) -> None:
        if (deletions := deletions_in(config)) != self._deletions:
            self._deletions = deletions
            self.mark_all_dirty()

    def export_state(self) -> dict[GroupId, dict[ResourceId, LocalResource]] | None:
        """Return the state for an in-place restart, or None while work is pending that the state would not capture."""
        moves = any(group.move or group.failover for group, _ in self._last_definitions.values())
        unsent = self._has_unsent() or self._routes.orphan_monitors or self._migrations.current
        released = any(sequencer.released for sequencer in self._table.sequencers.values())
        if self.detached:
            return None
        if moves or unsent or released or self._schedule.dirty or self._suspended or self._deletions.tombstones:
            return None
        return {group: sequencer.locals for group, sequencer in self._table.sequencers.items()}

    def import_state(self, saved: Mapping[GroupId, Mapping[ResourceId, LocalResource]]) -> None:
        """Restore the result of :meth:`export_state`. First load the configuration that was current at the export."""
        for group, resources in saved.items():
            self._table.sequencers[group].locals.update(resources)
        self._reports.restore(saved.values())

    def suspensions(self, cause: str, now_ms: int) -> list[Suspension]:
        """Return a suspension for each group of which anything runs. This table must not be used afterwards."""
        config = self._table.config
        if config is None:
            return []
        suspensions = (
            begin_suspension(
                config,
                config.groups[group],
                sequencer.locals,
                cause=cause,
                now_ms=now_ms,
                awaits_turn=group in self._moves,
            )
            for group, sequencer in self._table.sequencers.items()
            if group in self._table.owned and not self._table.owned[group].autonomous
        )
        return [suspension for suspension in suspensions if suspension is not None]

    def adopt(self, group: GroupId, resumed: Mapping[ResourceId, LocalResource], now_ms: int) -> None:
        """Continue a group that has resumed, with the state that it had when it was suspended."""
        assert self._table.config is not None
        for local in resumed.values():
            local.epoch = self._table.sequencers[group].epoch
            local.request_failover_again()
        self.import_state({group: resumed})
        self._reports.note_run(self._table.sequencers[group], now_ms, has_started=True)
        self._spec_changes.resend_group(group)

    def unblock(self) -> None:
        """Examine the groups that were waiting for a suspension in the next step."""
        self._schedule.unblock()

    def _request_failovers_again(self) -> None:
        """Repeat the failover requests of resources that exhausted their restarts, because another node is eligible."""
        for sequencer in self._table.sequencers.values():
            for local in sequencer.locals.values():
                if local.escalated:
                    local.request_failover_again()
                    self._schedule.mark_dirty(sequencer.group)

    def _drop(self, group: GroupId) -> None:
        """Forget a group that this node no longer owns. Deleted resources that are still stopping are terminated."""
        sequencer = self._table.sequencers.pop(group)
        self._last_definitions.pop(group, None)
        self._reports.runs.drop(group)
        self._schedule.set_timer(group, None)
        self._routes.add_orphans(sequencer)

    def _note_changes(self, group: Group) -> bool:
        """Record changes to a group. Return whether it is new on this node or its list of resources has changed."""
        resources = self._table.members(group.id)
        before = self._last_definitions.get(group.id)
        same = (
            before is not None
            and before[0] is group
            and len(before[1]) == len(resources)
            and all(old is new for old, new in zip(before[1], resources, strict=True))
        )
        if same:
            return False
        self._schedule.mark_dirty(group.id)
        self._last_definitions[group.id] = (group, resources)
        if before is not None:
            self._spec_changes.follow_members(before[1], resources)
        return before is None or [old.id for old in before[1]] != [new.id for new in resources]

    def _hand_over_moved(self) -> None:
        """Transfer the local state of resources that were moved to another group on this node."""
        assert self._table.config is not None
        for sequencer in self._table.sequencers.values():
            for resource_id in list(sequencer.locals):
                resource = self._table.config.resources.get(resource_id)
                if resource is None or resource.group == sequencer.group:
                    continue
                target = self._table.sequencers.get(resource.group)
                if target is not None:
                    target.locals[resource_id] = sequencer.locals.pop(resource_id)
                    self._spec_changes.resend(resource_id)
                    self._schedule.mark_dirty(sequencer.group, target.group)

    def handle_report(self, report: ResourceReported, now_ms: int) -> None:
        """Handle a monitor's report about a resource."""
        if report.state is ResourceState.OFFLINE or report.terminated:
            self._routes.resource_stopped(report.resource)
        sequencer = self._table.sequencer_of(report.resource)
        if sequencer is not None and self._table.config is not None:
            resource = self._table.config.resources.get(report.resource)
            local = sequencer.locals[report.resource]
            was_starting = local.state is ResourceState.ONLINE_PENDING
            sequencer.handle_report(report, resource, now_ms, self._is_program)
            if resource is not None and was_starting and local.state is ResourceState.ONLINE:
                local.start_record = record_start(self._table.config, resource, local, self.local)
                local.start_began_ms = None
                if sequencer.group not in self.detached:
                    self._reports.note_run(sequencer, local.started_ms or now_ms, has_started=True)
            self._reports.note_failures(sequencer, (report.resource, *(resource.depends_on if resource else ())))
            self._schedule.mark_dirty(sequencer.group)

    def local(self, resource: ResourceId) -> LocalResource | None:
        """Return the state of a resource on this node, if it has one."""
        return self._table.local(resource)

    def _is_program(self, resource: Resource) -> bool:
        """Return whether the resource's type runs a program of the user."""
        info = find_type(self._table.config, resource.type) if self._table.config else None
        return info is not None and info.property_named(LIVENESS_CHECK) is not None

    def handle_refusal(self, refused: MonitorCommandRefused, now_ms: int) -> None:
        """Handle a command that a monitor refused. A refused start is a failure; a refused stop leads to
        termination.
        """
        sequencer = self._table.sequencer_of(refused.resource)
        resource = self._table.resource(refused.resource)
        if sequencer is None:
            return
        local = sequencer.locals[refused.resource]
        if refused.epoch != local.epoch:
            return
        if local.state is ResourceState.ONLINE_PENDING and not local.terminating and resource is not None:
            sequencer.fail(resource, refused.why, now_ms)
        elif local.state is ResourceState.OFFLINE_PENDING and not local.terminating:
            local.state, local.detail, local.dirty = ResourceState.FAILED, refused.why, True
        self._reports.note_failures(sequencer, (refused.resource,))
        self._schedule.mark_dirty(sequencer.group)

    def monitor_died(self, monitor: str, crash: MonitorCrash, now_ms: int, since_ms: int) -> None:
        """Mark all resources of a dead monitor as failed. They may keep running until the next monitor
        terminates them. ``since_ms`` is the earliest time of the death, which only dates the outage.
        """
        for sequencer in self._table.sequencers.values():
            for resource_id, local in sequencer.locals.items():
                resource = self._table.resource(resource_id)
                if resource is None:
                    continue
                if crash.fails_to_start and self._routes.monitor_of(resource_id) == monitor and local.stopped:
                    sequencer.monitor_fails_to_start(resource, crash.reason, now_ms, crashes=crash.crashes)
                    self._schedule.mark_dirty(sequencer.group)
                elif local.monitor == monitor:
                    sequencer.monitor_died(resource, crash.reason, now_ms, crashes=crash.crashes)
                    local.date_failure(now_ms, max(since_ms, local.started_ms or 0))
                    self._schedule.mark_dirty(sequencer.group)
            self._reports.note_failures(sequencer, sequencer.locals)

    def monitor_cleaned(self, monitor: str, undoing: Collection[ResourceId], now_ms: int) -> None:
        """Record that the monitor that replaced a dead one has terminated all its resources, except those in
        ``undoing``, whose cleanup is still in progress.
        """
        self._routes.monitor_cleaned(monitor, undoing)
        for sequencer in self._table.sequencers.values():
            for resource, local in list(sequencer.locals.items()):
                if local.monitor == monitor and not local.stopped and resource not in undoing:
                    self.cleanup_finished(resource, "", now_ms)

    def cleanup_finished(self, resource: ResourceId, error: str, now_ms: int) -> None:
        """Record the result of cleaning up a resource after its monitor died. ``error`` is empty on success."""
        sequencer = self._table.sequencer_of(resource)
        epoch = sequencer.locals[resource].epoch if sequencer is not None else 0
        if sequencer is not None and not error and self._needs_own_terminate(resource):
            self._routes.terminate_again(resource, epoch)
            return
        state = ResourceState.FAILED if error else ResourceState.OFFLINE
        self.handle_report(ResourceReported(resource=resource, epoch=epoch, state=state, detail=error), now_ms)

    def _needs_own_terminate(self, resource_id: ResourceId) -> bool:
        """Return whether the resource runs its user's code, whose changes to the system no undo record need list."""
        config, local = self._table.config, self._table.local(resource_id)
        resource = self._table.resource(resource_id)
        if config is None or resource is None or local is None or local.stopped:
            return False
        declaration = type_of(config, resource)
        return bool(declaration.package or declaration.extensible)

    def report_recorded(self, report: ReportStates) -> None:
        """Note that the log has accepted a report of states."""
        self._reports.recorded(report)

    def mark_all_dirty(self) -> None:
        """Make the next step examine every group, because a monitor has become ready."""
        self._schedule.mark_dirty(*self._table.sequencers)

    # --- outputs ----------------------------------------------------------------------------------------------------

    def has_work(self, now_ms: int) -> bool:
        """Return whether :meth:`step` has anything to do now."""
        return self._has_unsent() or self._schedule.is_due(now_ms) or self._moves.is_due(now_ms)

    def _has_unsent(self) -> bool:
        """Return whether monitors are due to receive something, even if no group needs a step."""
        return self._routes.has_terminations or self._spec_changes.has_pending or self._migrations.has_unannounced

    def step(self, now_ms: int, *, ready: MonitorReady) -> StepResult:
        """Step the groups that have changed or whose timers are due, and return what to do."""
        wanted = StepResult()
        config = self._table.config
        if config is None:
            return wanted
        wanted.commands += self._routes.take_terminations()
        wanted.respecified = self._spec_changes.take()
        wanted.migrating = self._migrations.take_unannounced(
            lambda resource: ready(resource) and resource not in self._suspended
        )
        self._schedule.mark_dirty(*(group for group in self._moves.step(now_ms) if group in self._table.sequencers))
        blocked = self._suspended.blocked(config) if self._suspended else set()
        examined = 0
        for group_id in self._schedule.begin_step(now_ms, blocked):
            sequencer = self._table.sequencers.get(group_id)
            group = config.groups.get(group_id)
            if sequencer is not None and group is None:
                wanted.commands += self._step_deleted_group(sequencer, now_ms, ready).commands
            if sequencer is None or group is None:
                continue
            if examined >= RESOURCES_PER_STEP_MAX or len(wanted.commands) >= COMMANDS_PER_STEP_MAX:
                self._schedule.defer(group_id)
                continue
            members = self._table.members(group_id)
            # Released groups only wait for the log. If they counted, many of them would keep a step due at all times.
            examined += 0 if sequencer.released else 1 + len(members)
            self._reports.note_step(group_id)
            step = self._step_group(config, group, now_ms, ready)
            self._reports.note_failures(sequencer, sequencer.locals)
            for command in step.commands:
                if isinstance(command, BringOnline):
                    sequencer.locals[command.resource].monitor = self.configured_monitor(command.resource)
                    begin_start(config, config.resources[command.resource], self.local, now_ms)
                elif isinstance(command, (TakeOffline, TerminateResource)) and command.resource in sequencer.locals:
                    sequencer.locals[command.resource].note_stop(now_ms)
            if group_id not in self.detached:
                self._reports.note_run(sequencer, now_ms)
            # An unchanged specification is not sent again.
            for resource in members:
                if follows_group(config, resource) and ready(resource.id):
                    wanted.respecified.append(resource.id)
            wanted.commands += step.commands
            wanted.stable |= step.stable
            wanted.report_due |= step.report_due
            self._schedule.set_timer(group_id, step.next_ms)
            self._collect_proposals(config, group, step, wanted, now_ms)
        return wanted

    def _collect_proposals(self, config: Config, group: Group, step: Step, wanted: StepResult, now_ms: int) -> None:
        sequencer = self._table.sequencers[group.id]
        if step.released or step.failover_requests:
            # A proposal may be lost, so keep stepping this group until the log has answered.
            self._schedule.mark_dirty(group.id)
        if group.id in self.detached:
            # Nobody can grant a failover, so the resources are retried here.
            for trigger in step.failover_requests:
                sequencer.locals[trigger.resource].wants_failover = ""
            return
        if start_time := automatic_delay_report(config, group, sequencer.locals):
            wanted.start_times.append(start_time)
            self._schedule.mark_dirty(group.id)
        wanted.failovers += _failover_requests(group, sequencer, step.failover_requests)
        if step.released:
            wanted.releases.append(self._release(config, group, now_ms))

    def _step_group(self, config: Config, group: Group, now_ms: int, ready: MonitorReady) -> Step:
        outlasts = bool(stopping_dependents(config, group)) or awaits_demotion(config, group)
        outlasts = outlasts or awaits_test(config, group) or outlasts_primary(config, group)
        outlasts = outlasts and group.id not in self.detached
        if outlasts:
            self._schedule.await_config(group.id)
        sequencer = self._table.sequencers[group.id]
        return sequencer.step(
            group,
            sequencer.paths.bind(config, self._table.members(group.id), sequencer.locals),
            now_ms,
            ready=ready,
            keep_online=self._awaits_turn(sequencer) or outlasts,
            deletions=self._deletions,
            leaves_for=move_reason(config, group),
        )

    def _awaits_turn(self, sequencer: Sequencer) -> bool:
        """Return whether a group keeps serving until its turn to move. One that has failed here does not."""
        if sequencer.group not in self._moves:
            return False
        for resource in self._table.members(sequencer.group):
            if resource.state is ResourceState.ONLINE and not self._table.is_online(resource.id):
                self._moves.skip(sequencer.group)
                return False
        return True

    def _step_deleted_group(self, sequencer: Sequencer, now_ms: int, ready: MonitorReady) -> Step:
        step = Step()
        sequencer.stop_deleted((), now_ms, step, ready, self._deletions)
        if sequencer.locals:
            self._schedule.set_timer(sequencer.group, step.next_ms)
        else:
            self._drop(sequencer.group)
        return step

    def _release(self, config: Config, group: Group, now_ms: int) -> GroupReleased:
        because = group.move.because if group.move else "all its resources have stopped"
        runs = self._reports.runs.of_release(group.id, now_ms)
        released_ms = self._table.sequencers[group.id].released_ms
        stopped_ago_ms = now_ms - released_ms if released_ms is not None and config.level >= FACTS_LEVEL else 0
        return GroupReleased(
            group=group.id,
            epoch=group.epoch,
            node=self._node,
            because=because,
            runs=runs,
            stopped_ago_ms=stopped_ago_ms,
        )

    def report(self, incarnation: int, now_ms: int) -> ReportStates | None:
        """Return the resource states that differ from the replicated ones, and the new failures, or None."""
        return self._reports.report(incarnation, now_ms, dirty=self._schedule.dirty, detached=self.detached)

    @property
    def next_ms(self) -> int | None:
        """The time at which a step is due even if nothing happens."""
        due_ms, turn_ms = self._schedule.next_ms, self._moves.next_ms
        if due_ms is None or turn_ms is None:
            return turn_ms if due_ms is None else due_ms
        return min(due_ms, turn_ms)

    @property
    def empty(self) -> bool:
        """Whether this node owns no group, or has released all of them."""
        return all(sequencer.released for sequencer in self._table.sequencers.values())

    def running(self) -> dict[ResourceId, LocalResource]:
        """Return the resources of which something may be running."""
        sequencers = self._table.sequencers.values()
        return {key: local for sequencer in sequencers for key, local in sequencer.locals.items() if not local.stopped}

    def spec(self, resource_id: ResourceId) -> ResourceSpec | None:
        """Return the specification that a monitor needs for a resource, or None if it is not in the configuration."""
        return self._specs.spec(resource_id)

    def monitor_of(self, resource_id: ResourceId) -> str:
        """Return the name of the monitor that accepts commands for a resource.

        While the resource may be running, this is the monitor that started it, even if it was reconfigured or deleted.
        """
        return self._routes.monitor_of(resource_id)

    def monitors_in_use(self) -> set[str]:
        """Return the names of the monitors in which a resource may be running."""
        started = {
            local.monitor
            for sequencer in self._table.sequencers.values()
            for local in sequencer.locals.values()
            if not local.stopped
        }
        migrating = map(self.monitor_of, self._migrations.current)
        return started.union(migrating, self._routes.orphan_monitors, self._suspended.monitors())

    def configured_monitor(self, resource_id: ResourceId) -> str:
        """Return the monitor for the next start."""
        return self._routes.configured_monitor(resource_id)

    def known(self, resource_id: ResourceId) -> bool:
        """Return whether the resource is in the configuration or may still be running here."""
        in_config = self._table.config is not None and resource_id in self._table.config.resources
        return in_config or resource_id in self._suspended or self._table.sequencer_of(resource_id) is not None

    def views(self, now_ms: int) -> dict[ResourceId, LocalResourceView]:
        """Return the restart counts and last failures of the local resources, for status commands."""
        return self._reports.views(now_ms)

    def state_of(self, resource_id: ResourceId) -> ResourceState:
        """Return the state of a resource on this node, which the log may not show yet."""
        local = self._table.local(resource_id)
        return ResourceState.OFFLINE if local is None else local.state


def _failover_requests(
    group: Group, sequencer: Sequencer, triggers: Iterable[FailoverTrigger]
) -> list[RequestFailover]:
    if group.failover is None and group.move is None:
        return [
            RequestFailover(
                group=group.id, epoch=group.epoch, resource=trigger.resource, because=trigger.because, at_ms=0
            )
            for trigger in triggers
        ]
    # The coordinator already has a failover request or a move for this group. Its decision ends these requests too.
    for trigger in triggers:
        sequencer.locals[trigger.resource].wants_failover = ""
    return []
