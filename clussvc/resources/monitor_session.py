"""The talk of a node with its resource monitors: what each is told, and what its answers mean.

Pure. What the monitors are is kept in the :class:`~clussvc.resources.monitor_pool.MonitorPool`; here it becomes
actions, in the order in which they have to reach the monitors:

* a monitor that has just started is told to terminate whatever an earlier one has left, and is told nothing else before
  it has answered;
* a resource is *opened* (its settings are sent) before it is brought online, and again when they have changed; what
  nobody knows any more is closed;
* while the node acts, every monitor is *fed*: it learns until when the lease runs, and terminates everything by itself
  when it hears no more (rule R4).

Whether a node acts at all is not decided here, nor what is to run.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Protocol

from clussvc.model.config import Config, Resource
from clussvc.model.ids import ResourceId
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
    TakeOffline,
    TerminateEverything,
    TerminateResource,
)
from clussvc.model.records import Record
from clussvc.model.reports import Severity
from clussvc.model.settings import Timing
from clussvc.resources.monitor_pool import DEFAULT_MONITOR, MonitorPool, MonitorState, SavedMonitors


@dataclass(frozen=True, slots=True, kw_only=True)
class StartMonitor:
    """Start a resource monitor; answered by MonitorStarted, or MonitorDied when that fails."""

    monitor: str


@dataclass(frozen=True, slots=True, kw_only=True)
class StopMonitor:
    """End a monitor that has nothing to do any more."""

    monitor: str


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandMonitor:
    """Send a command to a monitor."""

    monitor: str
    command: MonitorCommand


class OwnedResources(Protocol):
    """What the groups of this node know of its resources."""

    def monitor_of(self, resource_id: ResourceId) -> str:
        """The name of the monitor that takes commands for a resource."""

    def monitors_in_use(self) -> set[str]:
        """The names of the monitors in which something may run."""

    def spec(self, resource_id: ResourceId) -> ResourceSpec | None:
        """What a monitor must know of a resource."""

    def known(self, resource_id: ResourceId) -> bool:
        """Whether the resource exists, or something of it may still run here."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MonitorCrash:
    """A monitor has ended that should not have."""

    why: str
    isolated: tuple[Resource, ...]
    """They have harmed their neighbours, and run apart from them on this node until the service ends."""


class MonitorSession:
    """All monitors of one node; times are its own clock."""

    def __init__(self, leftovers: Collection[str], now_ms: int) -> None:
        """``leftovers`` names the monitors of an earlier life of the service that may have left something running."""
        self._pool = MonitorPool()
        self._pool.ensure(DEFAULT_MONITOR, now_ms)
        for name in leftovers:
            self._pool.inherit(name, now_ms)
        self._resources: object = None
        """Of the configuration that was followed last."""
        self._separate: frozenset[str] = frozenset()
        self.start_needed = False
        """A resource waits for a monitor that may have to be started."""

    @property
    def clean(self) -> bool:
        """Every monitor runs and has confirmed that nothing of an earlier incarnation is left (rules R1 and R2)."""
        return self._pool.clean

    @property
    def may_run(self) -> bool:
        """Something that monitors of this node started may still run."""
        return self._pool.may_run

    @property
    def isolated(self) -> Collection[ResourceId]:
        """Resources that get a monitor of their own whatever they are set to; it changes as that is found out."""
        return self._pool.isolated

    def save(self) -> SavedMonitors:
        """For the next process of the service."""
        return self._pool.save()

    def resume(self, kept: SavedMonitors) -> None:
        """These run already."""
        self._pool.resume(kept)

    def unready(self, config: Config | None) -> list[str]:
        """Whom the node waits for."""
        return [describe_monitor(monitor.name, config) for monitor in self._pool if not monitor.ready]

    # --- which monitors there are -----------------------------------------------------------------------------------

    def update_config(self, config: Config, now_ms: int) -> None:
        """Have a separate monitor ready for each resource that asks for one, before it is needed.

        A node that is not a member yet learns here of monitors whose predecessors, in an earlier life of the service,
        may have left something; it is not clean before they have started.
        """
        if config.resources is self._resources:
            return
        self._resources = config.resources
        self._pool.retain_resources(config.resources)
        self._separate = frozenset(
            each.id
            for each in config.resources.values()
            if each.separate_monitor and not config.groups[each.group].parallel
        )
        for name in sorted(self._separate):
            self._pool.ensure(name, now_ms)

    def start(self, now_ms: int) -> list[StartMonitor]:
        """Those that are wanted and do not run."""
        self.start_needed = False
        return [StartMonitor(monitor=due.name) for due in self._pool.due_to_start(now_ms)]

    def stop_idle(self, owned: OwnedResources) -> list[StopMonitor]:
        """Those that nobody needs any more, when nothing runs in them."""
        if len(self._pool) == 1:
            return []
        kept = {DEFAULT_MONITOR, *self._separate, *self._pool.isolated}
        idle = [m.name for m in self._pool if m.ready and not m.undoing and m.name not in kept]
        used = owned.monitors_in_use() if idle else set()
        ended = [name for name in idle if name not in used]
        for name in ended:
            self._pool.drop(name)
        return [StopMonitor(monitor=name) for name in ended]

    # --- what they say ----------------------------------------------------------------------------------------------

    def handle_started(self, name: str, now_ms: int, *, member: bool) -> CommandMonitor:
        """Its process is ready. What is wanted on a member need not wait for somebody else's remains; who is none has
        to say that it holds nothing."""
        monitor = self._pool.handle_started(name, now_ms)
        return _terminate(monitor, "a new monitor cleans up after the one before it", piecemeal=member)

    def handle_terminated(self, name: str, report: EverythingTerminated, now_ms: int) -> bool:
        """It has terminated everything, or all but what the report names; False if that is no news."""
        return self._pool.handle_terminated(name, report, now_ms)

    def take_crash_flag(self, name: str) -> bool:
        """Whether a monitor that has cleaned up did so for one that died; from now on it counts for itself."""
        monitor = self._pool.get(name)
        assert monitor is not None
        died, monitor.died_because = bool(monitor.died_because), ""
        return died

    def handle_cleaned_up(self, name: str, report: CrashCleanupFinished) -> bool:
        """What was left of one resource is gone, or cannot be ended yet; False if that is no news."""
        monitor = self._pool.get(name)
        if monitor is None or report.resource not in monitor.undoing:
            return False
        if not report.trouble:
            monitor.undoing.discard(report.resource)
        return True

    def handle_died(self, name: str, report: MonitorDied, config: Config | None, now_ms: int) -> MonitorCrash | None:
        """Its process is gone, and another one is started; None if it was to end anyway."""
        if self._pool.get(name) is None:
            return None
        resources = config.resources if config is not None else {}
        culprit = resources.get(report.culprit) if report.culprit else None
        at_work = f" while {culprit.name!r} was running an entry point" if culprit is not None else ""
        why = f"{describe_monitor(name, config)} ended: {report.why}{at_work}"
        self._pool.handle_died(name, why, now_ms)
        harmful = [resources[each] for each in self._pool.isolate(name, report, now_ms) if each in resources]
        for resource in harmful:
            self._pool.ensure(resource.id, now_ms)
        return MonitorCrash(why=why, isolated=tuple(harmful))

    def expired_monitor(self, now_ms: int) -> str | None:
        """The name of a monitor that was not fed in time: its deadman has ended everything, though it may not have said
        so yet."""
        for monitor in self._pool:
            if monitor.may_run and 0 <= monitor.fed_until_ms <= now_ms:
                return monitor.name
        return None

    def expiry_reason(self, name: str, config: Config | None) -> str:
        """The same in a sentence; one that has died was not there to be fed."""
        monitor = self._pool.get(name)
        if monitor is not None and not monitor.started:
            return f"{describe_monitor(name, config)} ended, and the next one did not start before its lease was over"
        return f"{describe_monitor(name, config)} was not fed in time by its service"

    # --- what they are told -----------------------------------------------------------------------------------------

    def terminate_everything(self, why: str, *, only: str | None = None) -> list[CommandMonitor]:
        """Nothing is to run any more, in any monitor or in this one."""
        targets = [monitor for monitor in self._pool if monitor.started and only in (None, monitor.name)]
        for monitor in targets:
            self._pool.new_ticket(monitor)
        return [_terminate(monitor, why) for monitor in targets]

    def retry_terminate(self, now_ms: int) -> list[CommandMonitor]:
        """Where some resources could not be terminated, and it is time to try again."""
        due = [each for each in self._pool if each.ask_again_ms is not None and now_ms >= each.ask_again_ms]
        for monitor in due:
            self._pool.new_ticket(monitor)
        return [_terminate(monitor, "some resources were left the last time") for monitor in due]

    def extend_leases(self, until_ms: int, timing: Timing, now_ms: int, *, stopping: bool) -> list[CommandMonitor]:
        """Move the deadmen's deadline along with the lease; every small step would be noise.

        A node that stops in order holds its quorum while its monitors terminate what is left. Their deadmen would end
        the stop as if the lease were lost, within the short release budget, so they are fed on.
        """
        step_ms = timing.heartbeat_interval_ms // 2
        fed = []
        for monitor in self._pool:
            if not (monitor.ready or monitor.is_recovering or (stopping and monitor.started)):
                continue
            # One that runs out before the next step, or has, is fed by every small step.
            least_ms = max(1, step_ms) if monitor.fed_until_ms > now_ms + step_ms else 1
            if until_ms >= monitor.fed_until_ms + least_ms:
                monitor.fed_until_ms = until_ms
                extended = LeaseExtended(until_ms=until_ms, budget_ms=timing.release_budget_ms)
                fed.append(CommandMonitor(monitor=monitor.name, command=extended))
        return fed

    def notify_network_healed(self) -> list[CommandMonitor]:
        """What runs may have been announced while a part of the network could not hear it."""
        having = [monitor for monitor in self._pool if monitor.ready and monitor.opened]
        return [CommandMonitor(monitor=monitor.name, command=NetworkHealed()) for monitor in having]

    def ready(self, resource: ResourceId, owned: OwnedResources, now_ms: int) -> bool:
        """Whether a resource could be started now; the monitor that it needs is wanted from now on."""
        monitor = self._pool.ensure(owned.monitor_of(resource), now_ms)
        self.start_needed = self.start_needed or monitor.start_at_ms is not None
        return monitor.ready and resource not in monitor.undoing and monitor.fed_until_ms > now_ms

    def announce_migrations(
        self, resources: Iterable[ResourceId], owned: OwnedResources, now_ms: int
    ) -> list[CommandMonitor]:
        """Have monitors know of these, though another node may own them."""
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
        """Have these commands carried out; ``moved`` are resources that were put into another group."""
        actions: list[CommandMonitor] = []
        for resource in moved:
            home = self._pool.get(owned.monitor_of(resource))
            if home is not None and resource in home.opened:
                # The epochs of its new group count from now on; commands under them would be taken for old ones.
                actions += _open(home, resource, owned)
        opening: dict[str, MonitorState] = {}
        for command in commands:
            monitor = self._pool.ensure(owned.monitor_of(command.resource), now_ms)
            if isinstance(command, BringOnline):
                actions += _open(monitor, command.resource, owned)
                opening[monitor.name] = monitor
            monitor.may_run = True
            actions.append(CommandMonitor(monitor=monitor.name, command=command))
        for monitor in opening.values():
            for gone in [known for known in monitor.opened if not owned.known(known)]:
                del monitor.opened[gone]
                actions.append(CommandMonitor(monitor=monitor.name, command=CloseResource(resource=gone)))
        return actions


def _terminate(monitor: MonitorState, why: str, *, piecemeal: bool = False) -> CommandMonitor:
    assert monitor.owes is not None
    command = TerminateEverything(ticket=monitor.owes, why=why, piecemeal=piecemeal)
    return CommandMonitor(monitor=monitor.name, command=command)


def _open(monitor: MonitorState, resource: ResourceId, owned: OwnedResources) -> list[CommandMonitor]:
    """Send the settings of a resource, unless the monitor has them."""
    spec = owned.spec(resource)
    assert spec is not None
    if monitor.opened.get(resource) == spec:
        return []
    monitor.opened[resource] = spec
    monitor.may_run = True
    return [CommandMonitor(monitor=monitor.name, command=OpenResource(spec=spec))]


def describe_monitor(monitor: str, config: Config | None) -> str:
    """What people call a monitor."""
    if monitor == DEFAULT_MONITOR:
        return "the default monitor"
    resource = config.resources.get(ResourceId(monitor)) if config is not None else None
    return f"the separate monitor of resource {(resource.name if resource else monitor)!r}"


def log_record_of(report: ResourceLogged, config: Config | None, node: str) -> Record | None:
    """What a resource has said for the log, as a record of ``node``; None if the resource is gone."""
    resource = config.resources.get(report.resource) if config is not None else None
    if resource is None:
        return None
    known = {LogLevel.INFORMATION: Severity.INFORMATION, LogLevel.WARNING: Severity.WARNING}
    return Record(
        name="resource.log",
        message=f"{resource.type} <{resource.name}>: {report.text}",
        kind="resource",
        object=resource.name,
        severity=known.get(report.level, Severity.ERROR),
        node=node,
    )
