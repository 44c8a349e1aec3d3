"""Session between the node core and its resource monitors: the commands to send, and the meaning of the reports.

This module is pure. :class:`~clussvc.groups.resources.monitor_pool.MonitorPool` holds the state of the monitors, and
this module turns it into actions, in the order in which they must reach the monitors:

* A monitor that has just started is told to terminate whatever its predecessor left. It gets no other command until it
  has replied.
* A resource is *opened* (its settings are sent) before it is brought online, and again when the settings have changed.
  A resource that no longer exists is closed.
* While the node is active, every monitor is told when the lease expires. It suspends or terminates everything by
  itself if the lease is not extended (rule R4).

Other modules decide whether the node is active and what it should run.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Protocol

from clussvc.groups.resources.monitor_pool import (
    DEFAULT_MONITOR,
    SUCCESSOR_WAIT_MS,
    MonitorPool,
    MonitorState,
    SavedMonitors,
    is_autonomous,
)
from clussvc.groups.resources.restart_policy import CRASHES_TOLERATED
from clussvc.model.aliases import display_name
from clussvc.model.config import Config
from clussvc.model.facts.nodes.releasing import MonitorDoesNotStart, MonitorLeaseExpired
from clussvc.model.facts.resources.causes import MonitorFailed
from clussvc.model.hot_values import hot_value
from clussvc.model.ids import ResourceId
from clussvc.model.index import changed_keys
from clussvc.model.monitor_messages import (
    BringOnline,
    CloseResource,
    CrashCleanupFinished,
    EverythingTerminated,
    LeaseExtended,
    LogLevel,
    MonitorCommand,
    MonitorDied,
    NetworkHealed,
    OpenResource,
    ResourceLogged,
    ResourceSpec,
    ResumeResource,
    TakeOffline,
    TerminateEverything,
    TerminateResource,
)
from clussvc.model.objects.resources import Resource
from clussvc.model.records import Record
from clussvc.model.reports import Severity
from clussvc.model.settings import Timing

ENDLESS_LEASE_MS = 100 * 365 * 86_400_000
"""The lease of an autonomous monitor. It still terminates everything when the service exits."""

Kept = Callable[[str], tuple[ResourceId, ...]]
"""Returns the resources that the monitor of that name should hold suspended."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StartMonitor:
    """Start a resource monitor. The reply is MonitorStarted, or MonitorDied on failure."""

    monitor: str


@dataclass(frozen=True, slots=True, kw_only=True)
class StopMonitor:
    """Stop a monitor that is no longer needed."""

    monitor: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourcesReleased:
    """No resource of a monitor has acted since ``at_ms``.

    The service adds this to DeadmanFired, and to MonitorDied if it has itself made everything harmless.
    """

    at_ms: int


@hot_value
class CommandMonitor:
    """Send a command to a monitor."""

    monitor: str
    command: MonitorCommand


class OwnedResources(Protocol):
    """Queries about this node's resources, answered by the code that runs its groups."""

    def monitor_of(self, resource_id: ResourceId) -> str:
        """Return the name of the monitor that handles a resource."""

    def monitors_in_use(self) -> set[str]:
        """Return the names of the monitors in which something may be running."""

    def spec(self, resource_id: ResourceId) -> ResourceSpec | None:
        """Return the description of a resource that a monitor needs."""

    def known(self, resource_id: ResourceId) -> bool:
        """Return whether the resource exists, or part of it may still run here."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MonitorCrash:
    """An unexpected exit of a monitor."""

    reason: str
    crashes: int
    """The number of its recent crashes, including this one."""
    fails_to_start: bool
    """It keeps dying before it is ready, and has left nothing to clean up."""


class MonitorSession:
    """The session with all monitors of one node. Times are on that node's clock."""

    def __init__(self, leftovers: Collection[str], now_ms: int) -> None:
        """``leftovers`` names the monitors of an earlier service process that may have left something running."""
        self._pool = MonitorPool()
        self._pool.ensure(DEFAULT_MONITOR, now_ms)
        for name in leftovers:
            self._pool.inherit(name, now_ms)
        self._resources: Mapping[ResourceId, Resource] = {}
        self._wants_separate: set[ResourceId] = set()
        """The resources of the most recent configuration."""
        self._separate: frozenset[str] = frozenset()
        self._autonomous: frozenset[str] = frozenset()
        self.harmless: dict[str, int] = {}
        """Dead monitors whose successors have yet to reply, and when the service released their resources."""
        self._first_successors: set[str] = set()
        """Monitors that were ready when they last died. The others fail to start or to clean up."""
        self.start_needed = False
        """A resource waits for a monitor that may have to be started."""

    @property
    def clean(self) -> bool:
        """True if every monitor runs and has confirmed that nothing of an earlier incarnation is left (rules
        R1, R2).
        """
        return self._pool.clean

    @property
    def may_run(self) -> bool:
        """True if something started by this node's monitors may still be running."""
        return self._pool.may_run

    @property
    def may_act(self) -> bool:
        """Like ``may_run``, without the leftovers that the service has made harmless. They need no self-fencing."""
        return any((each.may_run or each.undoing) and each.name not in self.harmless for each in self._pool.leased())

    def start_failure(self, now_ms: int) -> str:
        """Return why the node is not clean, if nothing can act and it only lacks overdue successors; otherwise ""."""
        if not self.harmless:
            return ""
        unclean = [monitor for monitor in self._pool.leased() if not monitor.ready or monitor.undoing]
        for monitor in unclean:
            if now_ms < self.harmless.get(monitor.name, now_ms) + SUCCESSOR_WAIT_MS:
                return ""
        return MonitorDoesNotStart(failure=unclean[0].died_because) if unclean else ""

    def save(self) -> SavedMonitors:
        """Return the state to hand over in an in-place restart."""
        return self._pool.save()

    def resume(self, kept: SavedMonitors) -> None:
        """Adopt monitors that are already running after an in-place restart."""
        self._pool.resume(kept)

    def unready(self, config: Config | None) -> list[str]:
        """Return descriptions of the monitors that are not ready."""
        return [describe_monitor(monitor.name, config) for monitor in self._pool if not monitor.ready]

    # --- Starting and stopping monitors -------------------------------------------------------------------------------

    def update_config(self, config: Config, now_ms: int) -> None:
        """Start a monitor, ahead of need, for each resource that is configured to have one.

        This is also how a node that is not yet a member learns of monitors whose predecessors, under an earlier service
        process, may have left something running. The node is not clean until they have started.
        """
        if config.resources is self._resources:
            return
        for changed in changed_keys(self._resources, config.resources):
            if changed in config.resources and config.resources[changed].separate_monitor:
                self._wants_separate.add(changed)
            elif changed in self._wants_separate:
                self._wants_separate.remove(changed)
        self._resources = config.resources
        self._separate = frozenset(
            each for each in self._wants_separate if not config.groups[config.resources[each].group].parallel
        )
        for name in sorted(self._separate):
            self._pool.ensure(name, now_ms)

    def keep_autonomous(self, names: Iterable[str], now_ms: int) -> None:
        """Start and keep the monitors of the autonomous instances that this node holds."""
        self._autonomous = frozenset(names)
        for name in sorted(self._autonomous):
            self._pool.ensure(name, now_ms)

    @property
    def has_timers(self) -> bool:
        """False if :meth:`start` and :meth:`retry_terminate` have nothing to do at any time."""
        return self.start_needed or self._pool.has_timers

    def start(self, now_ms: int) -> list[StartMonitor]:
        """Return actions that start the monitors that are wanted but not running."""
        self.start_needed = False
        return [StartMonitor(monitor=due.name) for due in self._pool.due_to_start(now_ms)]

    def stop_idle(self, owned: OwnedResources) -> list[StopMonitor]:
        """Return actions that stop the monitors that are no longer needed and run nothing."""
        if len(self._pool) == 1:
            return []
        kept = {DEFAULT_MONITOR, *self._separate, *self._autonomous}
        idle = [m.name for m in self._pool if m.ready and not m.undoing and m.name not in kept]
        used = owned.monitors_in_use() if idle else set()
        unused = [name for name in idle if name not in used]
        for name in unused:
            self._pool.drop(name)
        return [StopMonitor(monitor=name) for name in unused]

    # --- Reports from monitors ----------------------------------------------------------------------------------------

    def handle_started(self, name: str, now_ms: int, *, member: bool) -> CommandMonitor:
        """Handle the start of a monitor process, and return its cleanup command.

        If the node is a member, a resource may start while the leftovers of others are still being cleaned up.
        Otherwise the cleanup must finish completely, because the node has to confirm that it runs nothing.
        """
        monitor = self._pool.handle_started(name, now_ms)
        piecemeal = member or is_autonomous(name)
        return _terminate(monitor, "a new monitor cleans up after its predecessor", piecemeal=piecemeal)

    def grant_endless_lease(self, name: str, now_ms: int) -> CommandMonitor:
        """Return the only lease that an autonomous monitor gets."""
        monitor = self._pool.get(name)
        assert monitor is not None
        monitor.fed_until_ms = now_ms + ENDLESS_LEASE_MS
        return CommandMonitor(monitor=name, command=LeaseExtended(until_ms=monitor.fed_until_ms, budget_ms=0))

    def handle_terminated(self, name: str, report: EverythingTerminated, now_ms: int) -> bool:
        """Handle the reply to TerminateEverything. Returns False if the reply is stale."""
        current = self._pool.handle_terminated(name, report, now_ms)
        if current:
            self.harmless.pop(name, None)
            self._first_successors.discard(name)
        return current

    def handle_released(self, name: str, now_ms: int) -> None:
        """Handle ResourcesReleased. A monitor that is alive must still answer by itself."""
        monitor = self._pool.get(name)
        if monitor is not None and not monitor.started:
            self.harmless.setdefault(name, now_ms)

    def end_restart_pauses(self, now_ms: int) -> None:
        """Start at once the successors on which a release depends."""
        for monitor in self._pool:
            if monitor.start_at_ms is not None and monitor.may_run and monitor.name not in self.harmless:
                monitor.start_at_ms = now_ms

    def take_crash_flag(self, name: str) -> bool:
        """Return whether the monitor has just cleaned up after a crashed predecessor, and clear that flag."""
        monitor = self._pool.get(name)
        assert monitor is not None
        died, monitor.died_because = bool(monitor.died_because), ""
        return died

    def handle_cleaned_up(self, name: str, report: CrashCleanupFinished) -> bool:
        """Handle the result of the cleanup of one resource. Returns False if the report is stale."""
        monitor = self._pool.get(name)
        if monitor is None or report.resource not in monitor.undoing:
            return False
        if not report.trouble:
            monitor.undoing.discard(report.resource)
        return True

    def handle_died(self, name: str, report: MonitorDied, config: Config | None, now_ms: int) -> MonitorCrash | None:
        """Handle the exit of a monitor process and schedule its restart. Returns None if the exit was expected."""
        monitor = self._pool.get(name)
        if monitor is None:
            return None
        was_ready = monitor.ready
        if was_ready:
            self._first_successors.add(name)
        else:
            self._first_successors.discard(name)
        resources = config.resources if config is not None else {}
        culprit = resources.get(report.culprit) if report.culprit else None
        at_work = f" while {culprit.name!r} was running an entry point" if culprit else ""
        reason = MonitorFailed(monitor=describe_monitor(name, config), error=report.why + at_work)
        self._pool.handle_died(name, reason, now_ms)
        crashes = self._pool.count_crash(name, now_ms)
        fails_to_start = crashes > CRASHES_TOLERATED and not was_ready and not monitor.may_run
        return MonitorCrash(reason=reason, crashes=crashes, fails_to_start=fails_to_start)

    def expired_monitor(self, now_ms: int) -> str | None:
        """Return the name of a monitor whose lease was not extended in time, or None.

        Its deadman has terminated everything, although the report may not have arrived yet.
        """
        for monitor in self._pool:
            if monitor.may_run and 0 <= monitor.fed_until_ms <= now_ms and not self._awaits_successor(monitor, now_ms):
                return monitor.name
        return None

    def _awaits_successor(self, monitor: MonitorState, now_ms: int) -> bool:
        """Return whether a dead monitor needs no lease, and its first successor may still start."""
        if monitor.started or monitor.name not in self.harmless or monitor.name not in self._first_successors:
            return False
        return now_ms < monitor.fed_until_ms + SUCCESSOR_WAIT_MS

    def expiry_reason(self, name: str, config: Config | None) -> str:
        """Explain why a monitor's lease expired. A crashed monitor could not receive the extension."""
        monitor = self._pool.get(name)
        has_exited = monitor is not None and not monitor.started
        return MonitorLeaseExpired(monitor=describe_monitor(name, config), has_exited=has_exited)

    # --- Commands to monitors -----------------------------------------------------------------------------------------

    def terminate_everything(self, reason: str, kept: Kept, *, only: str | None = None) -> list[CommandMonitor]:
        """Return commands that terminate everything that needs quorum: in all monitors, or in the one named ``only``.

        ``kept`` returns the resources that a monitor should suspend instead.
        """
        targets = [monitor for monitor in self._pool.leased() if monitor.started and only in (None, monitor.name)]
        for monitor in targets:
            self._pool.new_ticket(monitor)
        return [_terminate(monitor, reason, keep=kept(monitor.name)) for monitor in targets]

    def retry_terminate(self, now_ms: int, kept: Kept) -> list[CommandMonitor]:
        """Return commands that retry a failed termination in the monitors where the retry is due."""
        due = [each for each in self._pool if each.ask_again_ms is not None and now_ms >= each.ask_again_ms]
        for monitor in due:
            self._pool.new_ticket(monitor)
        return [_terminate(each, "the last attempt left some resources running", keep=kept(each.name)) for each in due]

    def accepts(self, name: str, now_ms: int, *, with_lease: bool) -> bool:
        """Return whether a monitor accepts commands for the resources that it holds suspended."""
        monitor = self._pool.get(name)
        if monitor is None or not monitor.ready or monitor.undoing:
            return False
        return not with_lease or monitor.fed_until_ms > now_ms

    def send_to_suspended(self, name: str, command: ResumeResource | TerminateResource) -> CommandMonitor:
        """Return the action that resumes or terminates a suspended resource."""
        monitor = self._pool.get(name)
        assert monitor is not None
        monitor.may_run |= isinstance(command, ResumeResource)
        return CommandMonitor(monitor=name, command=command)

    def extend_leases(
        self, until_ms: int, timing: Timing, now_ms: int, *, stopping: bool, common_time_ms: Callable[[], int]
    ) -> list[CommandMonitor]:
        """Return commands that move each deadman's deadline along with the lease. Small steps are skipped.

        A node that stops cleanly keeps its quorum while its monitors terminate what is left. Their leases are extended
        during that time; otherwise the deadmen would treat the stop as a lost lease and allow only the short release
        budget.
        """
        step_ms = timing.heartbeat_interval_ms // 2
        fed = []
        for monitor in self._pool:
            if not (monitor.ready or monitor.is_recovering or (stopping and monitor.started)):
                continue
            # Send even a small step if the monitor's lease has expired or would expire before the next step.
            least_ms = max(1, step_ms) if monitor.fed_until_ms > now_ms + step_ms else 1
            if until_ms >= monitor.fed_until_ms + least_ms:
                monitor.fed_until_ms = until_ms
                extended = LeaseExtended(
                    until_ms=until_ms,
                    budget_ms=timing.release_budget_ms,
                    pause_ms=timing.waits.pause_ms,
                    heartbeat_ms=timing.heartbeat_interval_ms,
                    common_time_ms=common_time_ms(),
                )
                fed.append(CommandMonitor(monitor=monitor.name, command=extended))
        return fed

    def notify_network_healed(self) -> list[CommandMonitor]:
        """Return commands that repeat network announcements, which part of the network may have missed."""
        having = [monitor for monitor in self._pool if monitor.ready and monitor.opened]
        return [CommandMonitor(monitor=monitor.name, command=NetworkHealed()) for monitor in having]

    def ready(self, resource: ResourceId, owned: OwnedResources, now_ms: int) -> bool:
        """Return whether a resource can be started now, and request the monitor that it needs."""
        monitor = self._pool.ensure(owned.monitor_of(resource), now_ms)
        self.start_needed = self.start_needed or monitor.start_at_ms is not None
        return monitor.ready and resource not in monitor.undoing and monitor.fed_until_ms > now_ms

    def announce_migrations(
        self, resources: Iterable[ResourceId], owned: OwnedResources, now_ms: int
    ) -> list[CommandMonitor]:
        """Open resources that are due for live migration in their monitors, even if another node owns them."""
        actions: list[CommandMonitor] = []
        for resource in resources:
            monitor = self._pool.ensure(owned.monitor_of(resource), now_ms)
            if owned.spec(resource) is not None:
                actions += _open(monitor, resource, owned)
            elif not owned.known(resource) and monitor.opened.pop(resource, None) is not None:
                actions.append(CommandMonitor(monitor=monitor.name, command=CloseResource(resource=resource)))
        return actions

    def dispatch(
        self,
        commands: Iterable[BringOnline | TakeOffline | TerminateResource],
        moved: Iterable[ResourceId],
        owned: OwnedResources,
        now_ms: int,
    ) -> list[CommandMonitor]:
        """Route commands to their monitors. ``moved`` names resources that were moved to another group."""
        actions: list[CommandMonitor] = []
        for resource in moved:
            owner = self._pool.get(owned.monitor_of(resource))
            if owner is not None and resource in owner.opened:
                # Send the new group, or the monitor would compare its epochs with the old group's and refuse them as
                # stale.
                actions += _open(owner, resource, owned)
        opening: dict[str, MonitorState] = {}
        for command in commands:
            monitor = self._pool.ensure(owned.monitor_of(command.resource), now_ms)
            if isinstance(command, BringOnline):
                actions += _open(monitor, command.resource, owned)
                opening[monitor.name] = monitor
            elif command.resource not in monitor.opened and owned.spec(command.resource) is not None:
                actions += _open(monitor, command.resource, owned)  # It was started by a monitor that has died.
            monitor.may_run = True
            actions.append(CommandMonitor(monitor=monitor.name, command=command))
        for monitor in opening.values():
            for gone in [known for known in monitor.opened if not owned.known(known)]:
                del monitor.opened[gone]
                actions.append(CommandMonitor(monitor=monitor.name, command=CloseResource(resource=gone)))
        return actions


def _terminate(
    monitor: MonitorState, reason: str, *, piecemeal: bool = False, keep: tuple[ResourceId, ...] = ()
) -> CommandMonitor:
    assert monitor.owes is not None
    command = TerminateEverything(ticket=monitor.owes, why=reason, piecemeal=piecemeal, keep=keep)
    return CommandMonitor(monitor=monitor.name, command=command)


def _open(monitor: MonitorState, resource: ResourceId, owned: OwnedResources) -> list[CommandMonitor]:
    """Send the settings of a resource, unless the monitor already has them."""
    spec = owned.spec(resource)
    assert spec is not None
    if monitor.opened.get(resource) == spec:
        return []
    monitor.opened[resource] = spec
    monitor.may_run = True
    return [CommandMonitor(monitor=monitor.name, command=OpenResource(spec=spec))]


def describe_monitor(monitor: str, config: Config | None) -> str:
    """Return the name of a monitor for messages."""
    if monitor == DEFAULT_MONITOR:
        return "the default monitor"
    if is_autonomous(monitor):
        return "a monitor of the groups that need no quorum"
    resource = config.resources.get(ResourceId(monitor)) if config is not None else None
    return f"the separate monitor of resource {(resource.name if resource else monitor)!r}"


def log_record_of(report: ResourceLogged, config: Config | None, node: str) -> Record | None:
    """Convert a resource's log message to a record of ``node``. Returns None if the resource was deleted."""
    resource = config.resources.get(report.resource) if config is not None else None
    if resource is None:
        return None
    known = {LogLevel.INFORMATION: Severity.INFORMATION, LogLevel.WARNING: Severity.WARNING}
    return Record(
        name="resource.log",
        message=f"{display_name(resource.type)} <{resource.name}>: {report.text}",
        kind="resource",
        object=resource.name,
        severity=known.get(report.level, Severity.ERROR),
        node=node,
    )
