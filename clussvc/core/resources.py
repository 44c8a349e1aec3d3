"""Local resources in the core: handles monitor reports, drives the owned groups and reports their state to the log."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import assert_never

from clussvc.core.actions import FenceSelf, LogRecord
from clussvc.core.autonomy import Autonomy
from clussvc.core.context import NodeContext
from clussvc.core.events import MonitorReported, ResourcesReported
from clussvc.core.serving.reports import ServingReports
from clussvc.groups.autonomy.permits import PeersConsulted
from clussvc.groups.owner.exposure import UnsuspendableGroups
from clussvc.groups.owner.failure_queue import FailureQueue
from clussvc.groups.owner.overlaps import OverlapTracker
from clussvc.groups.owner.owned_groups import OwnedGroups
from clussvc.groups.owner.state_reports import LINES_PER_REPORT_MAX
from clussvc.groups.owner.suspended_groups import SuspendedGroups
from clussvc.groups.owner.suspension_queue import SuspensionQueue
from clussvc.groups.resources.monitor_pool import is_autonomous
from clussvc.groups.resources.monitor_session import MonitorSession, ResourcesReleased, log_record_of
from clussvc.groups.resources.property_changes import PropertyChanges
from clussvc.groups.resources.sync_set_proposals import SyncSetProposals
from clussvc.model.config import Config
from clussvc.model.facts.groups.resuming import DeclaredDownInLease, LeftRunning, ReleasedLate
from clussvc.model.facts.nodes.phases import OwnDeadmanExpired, ResourcesLeft
from clussvc.model.facts.nodes.releasing import DeadmanExpired
from clussvc.model.ids import RequestId, ResourceId
from clussvc.model.monitor_messages import (
    BringOnline,
    CrashCleanupFinished,
    DeadmanFired,
    EventReported,
    EverythingTerminated,
    MonitorCommandRefused,
    MonitorDied,
    MonitorStarted,
    PropertyChanged,
    ReloadFailed,
    ReplicaStatusReported,
    ResourceLogged,
    ResourceReported,
    ServingChanged,
    SyncSetRequested,
    WarningChanged,
)
from clussvc.model.reports import Report, Severity
from clussvc.model.states import NodePhase, ResourceState
from clussvc.quorum.membership.common_time import CommonTime
from clussvc.state.notice_queue import NoticeQueue
from clussvc.state.resources.checkpoints import is_checkpoint
from clussvc.state.updates import (
    Batch,
    EndedSuspension,
    GroupReleased,
    Overlap,
    ReportOverlaps,
    ReportStates,
    ReportStops,
    ReportSuspensions,
    RequestFailover,
    SaveCheckpoint,
    SetResourceProperties,
    Update,
)

STATE_REPORT = "report"
"""The key (``purpose``) under which the proposal tracker follows reports of resource states."""

DELETED = "deleted"
"""The key for reports that deleted resources have stopped."""

RELEASE = "release"
RELEASES_PER_ENTRY_MAX = 100
"""The key for releases of groups, and how many share a log entry: as many as one plan assigns."""

GAP_MS_PER_THOUSAND = 40
"""The minimum time between two state reports, and between two entries with releases, for each full thousand resources
in the cluster. Part of the cost of a log entry grows with the configuration, so a larger one gets fewer entries. No gap
follows a full entry.
"""

REPORT_OVERDUE_MS = 1_000
"""How long a state report may stay uncommitted before the status shows the local states instead."""
START_REPORT_DELAY_MS = 25
DELAYED_STARTS_MAX = 8
"""A report that only says that a few resources are starting waits this long. Committing it would take the processor
from the start that clients are waiting for, and an address is online by then.
"""


class LocalResources:
    """This node's resource monitors and owned groups, and the updates that its resources have queued for the log."""

    def __init__(self, context: NodeContext, leftovers: Collection[str]) -> None:
        self._context = context
        self.monitors = MonitorSession(leftovers, context.now_ms)
        self._failures = FailureQueue()
        self.unsuspendable = UnsuspendableGroups(context.node)
        self.suspended = SuspendedGroups(context.node)
        self._ended_suspensions: SuspensionQueue[EndedSuspension] = SuspensionQueue()
        self._releases = OverlapTracker(context.node)
        self._overlaps: SuspensionQueue[Overlap] = SuspensionQueue()
        self.lease_until_ms: int | None = None
        """The latest known expiry of this incarnation's lease."""
        self.groups = OwnedGroups(context.node, self._failures, self.suspended)
        self._properties = PropertyChanges()
        self._sync_sets = SyncSetProposals(context.node)
        self._common_time = CommonTime()
        self._notices = NoticeQueue(context.node)
        self.autonomy = Autonomy(context, self.monitors, self._notices)
        self.serving = ServingReports(context)
        self.report_due = False
        self._last_report: tuple[RequestId, ReportStates] | None = None
        self._unanswered: tuple[RequestId, int] | None = None
        """The latest attempt to report states, and the time of the first one that the log has not answered."""
        """Whether resource states may have changed since they were last proposed."""
        self._report_at_ms: int | None = None
        """When a delayed report is due."""
        self._release_at_ms: int | None = None
        """When delayed releases are due."""
        self._gaps_until_ms = dict.fromkeys((STATE_REPORT, RELEASE), 0)
        self.held_back = False
        """Whether this incarnation may not start or resume anything yet."""
        self.network_healed = False
        """Whether a peer has become reachable again, and the monitors have yet to be notified."""
        self.update_monitors()

    @property
    def next_ms(self) -> int | None:
        """When a delayed proposal is due."""
        if self._release_at_ms is None or self._report_at_ms is None:
            return self._release_at_ms or self._report_at_ms
        return min(self._release_at_ms, self._report_at_ms)

    @property
    def holds_nothing(self) -> bool:
        """Whether every monitor has confirmed that no resource runs on this node. Suspended and autonomous ones do
        not count.
        """
        return self.monitors.clean and not self.monitors.may_run

    @property
    def runs_autonomously(self) -> bool:
        """Whether a resource of an autonomous instance may be running."""
        return any(map(is_autonomous, self.groups.monitors_in_use()))

    # --- incarnations -----------------------------------------------------------------------------------------------

    def begin_incarnation(self, config: Config) -> None:
        """Start afresh from the assignments in ``config``."""
        self.groups = self.groups.successor()
        self.suspended.recheck()
        self.serving.begin_incarnation()
        self.lease_until_ms = None
        self._overlaps.extend(self._releases.take(config))
        self.apply_config(config)

    def apply_config(self, config: Config) -> None:
        """Follow the assignments of a new configuration."""
        if self._context.admission.membership_end_reason(self._context.member):
            # Afterwards it is no longer known which groups were running.
            self.declared_down()
        self.autonomy.follow(config, self.groups)
        self.report_due = True

    def peers_consulted(self, event: PeersConsulted) -> None:
        """Start or stop autonomous instances according to what the peers know."""
        context = self._context
        if context.config is not None and not context.admission.active and event != self.autonomy.held.consulted:
            self.autonomy.held.consulted = event
            self.autonomy.follow(context.config, self.groups)

    def hold_back(self, held_back: bool) -> None:
        """Forbid or allow starts and resumptions. They may be forbidden only while nothing runs."""
        if held_back != self.held_back:
            self.held_back = held_back
            self.groups.mark_all_dirty()
            self.suspended.recheck()

    def end_incarnation(self, reason: str, *, suspend: bool, stalled_from_ms: int | None) -> None:
        """Drop all groups and have the monitors terminate everything, or with ``suspend``, suspend what they can."""
        context, groups = self._context, self.groups
        lease_ended_ms = context.now_ms if self.lease_until_ms is None else self.lease_until_ms
        self._expect_release(lease_ended_ms + context.timing.release_budget_ms, ReleasedLate())
        for name in self.monitors.harmless:
            self._releases.released(name, min(lease_ended_ms, context.now_ms))
        self.monitors.end_restart_pauses(context.now_ms)
        self.serving.end_incarnation(groups)
        self.groups = groups.successor()
        if context.config is not None:
            self.autonomy.follow(context.config, self.groups)
        if suspend:
            assert context.config is not None
            suspensions = list(groups.suspensions(reason, context.now_ms))
            self.unsuspendable.lease_lost(context.config, suspensions, context.now_ms)
            self.suspended.hold(suspensions, context.now_ms, stalled_from_ms)
            context.actions += self.monitors.terminate_everything(reason, self.suspended.kept)
        else:
            self.terminate_everything(reason)

    def terminate_everything(self, reason: str) -> None:
        """Have the monitors terminate everything, including suspended groups."""
        self.suspended.end_all(reason)
        self._context.actions += self.monitors.terminate_everything(reason, self.suspended.kept)

    def step_suspensions(self) -> None:
        """Resume or terminate suspended groups, as far as the log and the monitors allow it now."""
        context, monitors, now_ms = self._context, self.monitors, self._context.now_ms
        assert context.config is not None
        step = self.suspended.step(
            context.config,
            now_ms,
            member=context.phase is NodePhase.MEMBER,
            ready=lambda name, with_lease: (
                not (with_lease and self.held_back) and monitors.accepts(name, now_ms, with_lease=with_lease)
            ),
        )
        context.actions += [monitors.send_to_suspended(name, command) for name, command in step.commands]
        for group, resources in step.resumed.items():
            self.groups.adopt(group, resources, now_ms)
            self.unsuspendable.resumed(group)
            self.report_due = True
        for failure in step.failures:
            self.groups.handle_report(failure, now_ms)
        self._ended_suspensions.extend(step.ended)
        if step.finished:
            self.groups.unblock()

    def drop_sync_set_requests(self) -> None:
        """Discard the synchronous set requests of an incarnation that has ended."""
        self._sync_sets.clear()

    # --- possible overlaps ------------------------------------------------------------------------------------------

    def declared_down(self) -> None:
        """Note that the others have ended this incarnation although its lease is valid. Call it before the release."""
        self._expect_release(self._context.now_ms, DeclaredDownInLease())

    def found_running(self, resources: Mapping[ResourceId, str], since_ms: int) -> None:
        """Note the resources, with their monitors, that have run since a service was last alive at ``since_ms``."""
        config = self._context.config
        if config is None:
            return
        for resource in sorted(resources.keys() & config.resources.keys()):
            group = config.groups[config.resources[resource].group]
            if not group.autonomous:
                leased = (monitor for monitor in resources.values() if not is_autonomous(monitor))
                self._releases.expect(group, leased, since_ms, LeftRunning())

    def _expect_release(self, due_ms: int, cause: str) -> None:
        for running in (*self.groups.suspensions(cause, self._context.now_ms), *self.suspended.resuming()):
            self._releases.expect(running.group, (held.monitor for held in running.held.values()), due_ms, cause)

    # --- monitors ---------------------------------------------------------------------------------------------------

    def update_monitors(self) -> None:
        """Keep exactly the monitors that the configured resources need."""
        context = self._context
        if context.config is not None and context.phase is not NodePhase.STOPPING:
            self.monitors.update_config(context.config, context.now_ms)
            context.actions += self.monitors.stop_idle(self.groups)

    def start_monitors(self) -> None:
        """Start missing monitors, and retry failed terminations."""
        context = self._context
        if self.monitors.has_timers:
            context.actions += self.monitors.start(context.now_ms)
            context.actions += self.monitors.retry_terminate(context.now_ms, self.suspended.kept)

    def extend_leases(self, until_ms: int) -> None:
        """Pass the expiry of the quorum lease on to the monitors' deadman timers."""
        context = self._context
        self.lease_until_ms = until_ms
        stopping = context.phase is NodePhase.STOPPING
        context.actions += self.monitors.extend_leases(
            until_ms, context.timing, context.now_ms, stopping=stopping, common_time_ms=self._common_time_ms
        )

    def _common_time_ms(self) -> int:
        context = self._context
        assert context.config is not None
        return self._common_time.read_ms(context.config, context.table, context.now_ms)

    def notify_network_healed(self) -> None:
        """Have a member's resources announce themselves if a peer has become reachable again."""
        if self.network_healed:
            self.network_healed = False
            if self._context.phase is NodePhase.MEMBER:
                self._context.actions += self.monitors.notify_network_healed()

    def deadman_expiry_reason(self) -> str:
        """Return why the node must stop its resources if a monitor's deadman timer has expired, else an empty string.

        That monitor has terminated everything. Its report may still be queued, so the core must not wait for it.
        """
        monitor = self.monitors.expired_monitor(self._context.now_ms)
        return "" if monitor is None else self.monitors.expiry_reason(monitor, self._context.config)

    # --- monitor reports --------------------------------------------------------------------------------------------

    def handle_resource_reports(self, event: ResourcesReported) -> None:
        """Record a batch of resource states."""
        for report in event.reports:
            table = self.suspended if report.resource in self.suspended else self.groups
            table.handle_report(report, self._context.now_ms)
        self.report_due = True

    def handle_report(self, event: MonitorReported) -> str:
        """Handle one monitor report. Return the reason if it ends the incarnation, otherwise an empty string."""
        context, name, report = self._context, event.monitor, event.report
        match report:
            case MonitorStarted():
                self._monitor_started(name)
            case EverythingTerminated():
                self._everything_terminated(name, report)
            case CrashCleanupFinished():
                self._cleanup_finished(name, report)
            case MonitorDied():
                self._monitor_died(name, report)
            case ResourcesReleased():
                self.monitors.handle_released(name, context.now_ms)
                self._releases.released(name, report.at_ms)
            case DeadmanFired():
                return self._deadman_fired(name)
            case MonitorCommandRefused(ending=True) if context.admission.active:
                # The deadman's own report follows only after everything is terminated.
                return self._deadman_fired(name)
            case ResourceReported() | MonitorCommandRefused() if report.resource in self.suspended:
                self.suspended.handle_report(report, context.now_ms)
            case ResourceReported():
                self.groups.handle_report(report, context.now_ms)
                self.report_due = True
            case MonitorCommandRefused():
                self.groups.handle_refusal(report, context.now_ms)
                self.report_due = True
            case PropertyChanged():
                self._property_changed(report)
            case SyncSetRequested():
                self._sync_sets.add_request(name, report)
            case ReplicaStatusReported():
                self._sync_sets.add_status(report)
            case WarningChanged() if context.config and self.autonomy.withholds(report, context.config):
                pass
            case WarningChanged() | EventReported() | ReloadFailed():
                if context.config is not None:
                    self._notices.add(report, context.config)
            case ServingChanged():
                self.serving.handle_change(report, self.groups)
            case ResourceLogged():
                if (record := log_record_of(report, context.config, context.name)) is not None:
                    context.actions.append(LogRecord(record=record))
            case _:
                assert_never(report)
        return ""

    def _monitor_started(self, name: str) -> None:
        context = self._context
        member = context.phase is NodePhase.MEMBER
        context.actions.append(self.monitors.handle_started(name, context.now_ms, member=member))
        if is_autonomous(name):
            context.actions.append(self.monitors.grant_endless_lease(name, context.now_ms))

    def _runs_groups(self, monitor: str) -> bool:
        return self._context.admission.active or is_autonomous(monitor)

    def _deadman_fired(self, name: str) -> str:
        """Handle a monitor that terminated everything on its own. It starts nothing until the core acknowledges."""
        if self._context.admission.active:
            return DeadmanExpired()
        self._context.actions += self.monitors.terminate_everything(OwnDeadmanExpired(), self.suspended.kept, only=name)
        return ""

    def _everything_terminated(self, name: str, report: EverythingTerminated) -> None:
        context = self._context
        if context.config is not None:
            self.unsuspendable.learn_obstacles(context.config, report, context.now_ms)
        if not self.monitors.handle_terminated(name, report, context.now_ms):
            return
        if report.left:
            known = context.config.resources if context.config else {}
            left = tuple(known[key].name if key in known else key for key in report.left)
            if not is_autonomous(name):
                context.actions.append(FenceSelf(reason=ResourcesLeft(resources=left)))
            # Termination is retried. Until it succeeds, none of this monitor's resources counts as stopped (rule R1).
            return
        self._releases.released(name, context.now_ms)
        if context.config is not None:
            self.unsuspendable.monitor_answered(context.config, self.suspended.kept(name), report, context.now_ms)
        self.suspended.monitor_answered(name, report)
        if self.monitors.take_crash_flag(name) and self._runs_groups(name):
            self.groups.monitor_cleaned(name, report.undoing, context.now_ms)
            self.report_due = True
        self.groups.mark_all_dirty()

    def _cleanup_finished(self, name: str, report: CrashCleanupFinished) -> None:
        if not self.monitors.handle_cleaned_up(name, report):
            return
        self.suspended.recheck()
        if report.resource in self.suspended:
            if not report.trouble:
                self.suspended.resource_gone(report.resource)
        elif self._runs_groups(name):
            self.groups.cleanup_finished(report.resource, report.trouble, self._context.now_ms)
            self.report_due = True

    def _monitor_died(self, name: str, report: MonitorDied) -> None:
        context = self._context
        death = self.monitors.handle_died(name, report, context.config, context.now_ms)
        if death is None:
            return
        self.suspended.monitor_died(name, death.reason)
        if self._runs_groups(name):
            since_ms = self.serving.pauses.unobserved_since_ms(context.now_ms)
            since_ms = min(since_ms, report.at_ms or since_ms)
            self.groups.monitor_died(name, death, context.now_ms, since_ms)
            self.report_due = True
        message = f"{death.reason[0].upper()}{death.reason[1:]}; starting a new one."
        context.log("monitor.died", message, 1146, Severity.ERROR)

    def _property_changed(self, report: PropertyChanged) -> None:
        config = self._context.config
        if config is None or report.resource not in config.resources:
            return
        if not self._properties.add(report):
            owner = config.resources[report.resource].name
            message = f"Property {report.name} of resource {owner} was not stored: too many changes are pending."
            self._context.log("property.lost", message, 0, Severity.ERROR)

    # --- a member's work after each event ---------------------------------------------------------------------------

    def step(self, config: Config) -> None:
        """Drive the owned groups towards their desired state, and propose what the resources have reported."""
        self._release_at_ms = None
        self.step_groups(config)
        if self.report_due:
            self._propose_states(config)
        self.serving.step(config, self.groups, self.suspended)
        self._propose_properties(config)
        if config.deleted and not self._notices.has_kill and not self._context.proposals.is_busy(DELETED):
            self._propose_deleted(config)
        if not self._sync_sets.idle:
            self._propose_sync_sets(config)
        if queue := self._ended_suspensions:
            report = ReportSuspensions(node=self._context.node, suspensions=queue.batch())
            queue.request = self._context.propose("suspensions", report, request=queue.request) or queue.request
        if overlaps := self._overlaps:
            update = ReportOverlaps(node=self._context.node, overlaps=overlaps.batch())
            overlaps.request = self._context.propose("overlaps", update, request=overlaps.request)
        if (notice := self._notices.first) is not None:
            self._notices.request = self._context.propose("notice", notice, request=self._notices.request)

    def step_groups(self, config: Config) -> None:
        """Drive the groups. On a node that is not a member, those are only the autonomous instances."""
        if self.groups.has_work(self._context.now_ms):
            self._step_groups(config)
        if self.autonomy.held and self.autonomy.step(config, self.groups):
            self._step_groups(config)

    def _is_ready(self, resource: ResourceId) -> bool:
        needs_wait = self.held_back or self._context.phase is not NodePhase.MEMBER
        if needs_wait and not is_autonomous(self.groups.monitor_of(resource)):
            return False
        return self.monitors.ready(resource, self.groups, self._context.now_ms)

    def _step_groups(self, config: Config) -> None:
        context, groups, monitors, now_ms = self._context, self.groups, self.monitors, self._context.now_ms
        wanted = groups.step(now_ms, ready=self._is_ready)
        if monitors.start_needed:
            context.actions += monitors.start(now_ms)
        if wanted.migrating:
            context.actions += monitors.announce_migrations(wanted.migrating, groups, now_ms)
        if wanted.commands or wanted.respecified:
            context.actions += monitors.dispatch(wanted.commands, wanted.respecified, groups, now_ms)
        if wanted.commands:
            self.report_due = True
            started = [each.resource for each in wanted.commands if isinstance(each, BringOnline)]
            self.autonomy.starting(started, config)
            self._notices.starting(started, config)
            self.serving.starting(started)
        self.report_due |= wanted.report_due
        if wanted.stable:
            self._notices.report_stable(wanted.stable)
        for failover in wanted.failovers:
            context.propose(
                f"failover {failover.group} {failover.epoch} {failover.resource}",
                RequestFailover(
                    group=failover.group,
                    epoch=failover.epoch,
                    resource=failover.resource,
                    because=failover.because,
                    at_ms=context.wall_ms,
                ),
            )
        for start_time in wanted.start_times:
            context.propose(f"start time {start_time.group}", start_time)
        if wanted.releases and not context.proposals.is_busy(RELEASE) and not self._notices.has_kill:
            self._propose_releases(wanted.releases, config)

    def _propose_deleted(self, config: Config) -> None:
        node = self._context.node
        own = (key for key, each in config.deleted.items() if each.node == node)
        if gone := tuple(key for key in own if not self.groups.known(key)):
            self._context.propose(DELETED, ReportStops(node=node, gone=gone[:LINES_PER_REPORT_MAX]))

    def _propose_releases(self, releases: list[GroupReleased], config: Config) -> None:
        """Propose the releases in one log entry. Groups that stop before it is committed share the next one."""
        if self._context.now_ms < self._gaps_until_ms[RELEASE]:
            self._release_at_ms = self._gaps_until_ms[RELEASE]
            return
        # The next owner needs the properties that the group's resources have set.
        unsaved = {config.resources[each].group for each in self._properties.resources() if each in config.resources}
        unsaved |= self._notices.groups_at_risk(config)
        ready = tuple(each for each in releases if each.group not in unsaved)[:RELEASES_PER_ENTRY_MAX]
        if ready:
            self._context.propose(RELEASE, Batch(updates=ready) if len(ready) > 1 else ready[0])
        if 0 < len(ready) < RELEASES_PER_ENTRY_MAX:
            self._begin_gap(RELEASE, config)

    def _begin_gap(self, purpose: str, config: Config) -> None:
        self._gaps_until_ms[purpose] = self._context.now_ms + len(config.resources) // 1_000 * GAP_MS_PER_THOUSAND

    def is_report_overdue(self, now_ms: int) -> bool:
        """Return whether the log is so far behind this node's resources that the status must not rely on it."""
        return self._unanswered is not None and now_ms - self._unanswered[1] >= REPORT_OVERDUE_MS

    def _propose_states(self, config: Config) -> None:
        context = self._context
        # A kill is recorded first, so that a command knows of it when it sees the end of the stop.
        if context.proposals.is_busy(STATE_REPORT) or self._notices.has_kill:
            self._report_at_ms = None
            return
        if context.now_ms < self._gaps_until_ms[STATE_REPORT]:
            self._report_at_ms = self._gaps_until_ms[STATE_REPORT]
            return
        report = self.groups.report(context.admission.incarnation, context.now_ms)
        if report is not None and _only_starts(report, config):
            if self._report_at_ms is None:
                self._report_at_ms = context.now_ms + START_REPORT_DELAY_MS
            if context.now_ms < self._report_at_ms:
                return
        self.report_due, self._report_at_ms = False, None
        if report is None:
            self._unanswered = None
            return
        request = context.propose(STATE_REPORT, report, request=self._failures.request if report.failures else None)
        self._last_report = request, report
        self._unanswered = request, self._unanswered[1] if self._unanswered else context.now_ms
        if len(report.lines) + len(report.failures) < LINES_PER_REPORT_MAX:
            self._begin_gap(STATE_REPORT, config)
        if report.failures:
            self._failures.proposed(request)

    def _propose_properties(self, config: Config) -> None:
        """Propose the properties and checkpoints that resources have set, until each is committed or refused."""
        context = self._context
        for resource in self._properties.resources():
            purpose = f"properties {resource}"
            if resource not in config.resources:
                self._properties.forget(resource)
            elif not context.proposals.is_busy(purpose):
                change = self._properties.next(resource)
                update: Update
                if is_checkpoint(change.name, resource):
                    update = SaveCheckpoint(checkpoint=change.name, node=context.node, content=str(change.value))
                else:
                    because = f"the resource itself set it on {context.name}"
                    private = {change.name: change.value}
                    update = SetResourceProperties(resource=resource, private=private, because=because)
                self._properties.proposed(change, context.propose(purpose, update, request=change.request))

    def _propose_sync_sets(self, config: Config) -> None:
        """Propose the synchronous sets and replica statuses that primaries have reported, until the log answers."""
        context = self._context
        for resource, update, request in self._sync_sets.pending_updates(config):
            purpose = f"copies {resource}"
            if not context.proposals.is_busy(purpose):
                self._sync_sets.proposed(resource, context.propose(purpose, update, request=request))
        for status in self._sync_sets.status_updates(config):
            context.propose(f"standings {status.resource}", status)

    # --- answers from the log ---------------------------------------------------------------------------------------

    @property
    def awaits_sync_set(self) -> bool:
        """Whether a primary waits for the log to change its synchronous set."""
        return bool(self._sync_sets.requests)

    @property
    def open_requests(self) -> tuple[RequestId, ...]:
        """The request ids that are reused for retries until the log answers them."""
        requests = self._failures.request, *self._properties.requests, *self._sync_sets.requests, self._notices.request
        reports = self._ended_suspensions.request, self._overlaps.request, self.serving.queue.request
        return tuple(request for request in (*requests, *reports) if request is not None)

    def request_decided(self, request: RequestId, refusal: Report | None) -> None:
        """Complete whatever was proposed under ``request``."""
        context, config = self._context, self._context.config
        self._failures.settled(request, recorded=refusal is None)
        if self._last_report is not None and self._last_report[0] == request and refusal is None:
            self.groups.report_recorded(self._last_report[1])
        change = self._properties.settled(request)
        if change is not None and refusal is not None:
            message = f"A property set by a resource was not stored: {refusal.message}"
            context.log("property.lost", message, 0, Severity.ERROR)
            if config is not None and is_checkpoint(change.name, change.resource):
                warning = WarningChanged(resource=change.resource, key=change.name, text=refusal.message)
                self._notices.add(warning, config)
        self._notices.settled(request)
        self._ended_suspensions.settled(request)
        self._overlaps.settled(request)
        self.serving.queue.settled(request)
        if self._unanswered is not None and self._unanswered[0] == request:
            self._unanswered = None
        if config is not None:
            context.actions += self._sync_sets.settled(request, refusal, config)


def _only_starts(report: ReportStates, config: Config) -> bool:
    """Return whether the report only says that a few offline resources are now starting."""
    if report.failures or len(report.lines) > DELAYED_STARTS_MAX:
        return False
    changes = {(config.resources[line.resource].state, line.state) for line in report.lines}
    return changes == {(ResourceState.OFFLINE, ResourceState.ONLINE_PENDING)}
