"""The talk of a node with its resource monitors: what each is told, and what its answers mean.

Pure. What the monitors are is kept in the :class:`~clussvc.resources.monitors.MonitorPool`; here it becomes actions, in
the order in which they have to reach the monitors:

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
from clussvc.model.monitoring import (
    BringOnline,
    CloseResource,
    EverythingTerminated,
    LeaseExtended,
    LogLevel,
    MonitorCommand,
    MonitorDied,
    NetworkHealed,
    OpenResource,
    RemainsUndone,
    ResourceLogged,
    ResourceSpec,
    TakeOffline,
    TerminateEverything,
    TerminateResource,
)
from clussvc.model.records import Record
from clussvc.model.reports import Severity
from clussvc.model.settings import Timing
from clussvc.resources.monitors import DEFAULT_MONITOR, KeptMonitors, MonitorPool, MonitorState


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


class Owned(Protocol):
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
class Death:
    """A monitor has ended that should not have."""

    why: str
    harmful: tuple[Resource, ...]
    """They have harmed their neighbours, and run apart from them on this node until the service ends."""


class Monitoring:
    """All monitors of one node; times are its own clock."""

    def __init__(self, leftovers: Collection[str], now_ms: int) -> None:
        """``leftovers`` names the monitors of an earlier life of the service that may have left something running."""
        self._pool = MonitorPool()
        self._pool.want(DEFAULT_MONITOR, now_ms)
        for name in leftovers:
            self._pool.inherit(name, now_ms)
        self._resources: object = None
        """Of the configuration that was followed last."""
        self._separate: frozenset[str] = frozenset()
        self.lacking = False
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

    def kept(self) -> KeptMonitors:
        """For the next process of the service."""
        return self._pool.kept()

    def resume(self, kept: KeptMonitors) -> None:
        """These run already."""
        self._pool.resume(kept)

    def unready(self, config: Config | None) -> list[str]:
        """Whom the node waits for."""
        return [in_words(monitor.name, config) for monitor in self._pool if not monitor.ready]

    # --- which monitors there are -----------------------------------------------------------------------------------

    def follow(self, config: Config, now_ms: int) -> None:
        """Have a separate monitor ready for each resource that asks for one, before it is needed.

        A node that is not a member yet learns here of monitors whose predecessors, in an earlier life of the service,
        may have left something; it is not clean before they have started.
        """
        if config.resources is self._resources:
            return
        self._resources = config.resources
        self._pool.forget_resources(config.resources)
        self._separate = frozenset(
            each.id
            for each in config.resources.values()
            if each.separate_monitor and not config.groups[each.group].parallel
        )
        for name in sorted(self._separate):
            self._pool.want(name, now_ms)

    def start(self, now_ms: int) -> list[StartMonitor]:
        """Those that are wanted and do not run."""
        self.lacking = False
        return [StartMonitor(monitor=due.name) for due in self._pool.due_to_start(now_ms)]

    def end_idle(self, owned: Owned) -> list[StopMonitor]:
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

    def began(self, name: str, now_ms: int, *, member: bool) -> CommandMonitor:
        """Its process is ready. What is wanted on a member need not wait for somebody else's remains; who is none has
        to say that it holds nothing."""
        monitor = self._pool.began(name, now_ms)
        return _terminate(monitor, "a new monitor cleans up after the one before it", piecemeal=member)

    def answered(self, name: str, report: EverythingTerminated, now_ms: int) -> bool:
        """It has terminated everything, or all but what the report names; False if that is no news."""
        return self._pool.answered(name, report, now_ms)

    def succeeded(self, name: str) -> bool:
        """Whether a monitor that has cleaned up did so for one that died; from now on it counts for itself."""
        monitor = self._pool.get(name)
        assert monitor is not None
        died, monitor.died_because = bool(monitor.died_because), ""
        return died

    def undone(self, name: str, report: RemainsUndone) -> bool:
        """What was left of one resource is gone, or cannot be ended yet; False if that is no news."""
        monitor = self._pool.get(name)
        if monitor is None or report.resource not in monitor.undoing:
            return False
        if not report.trouble:
            monitor.undoing.discard(report.resource)
        return True

    def died(self, name: str, report: MonitorDied, config: Config | None, now_ms: int) -> Death | None:
        """Its process is gone, and another one is started; None if it was to end anyway."""
        if self._pool.get(name) is None:
            return None
        resources = config.resources if config is not None else {}
        culprit = resources.get(report.culprit) if report.culprit else None
        at_work = f" while {culprit.name!r} was running an entry point" if culprit is not None else ""
        why = f"{in_words(name, config)} ended: {report.why}{at_work}"
        self._pool.died(name, why, now_ms)
        harmful = [resources[each] for each in self._pool.isolate(name, report, now_ms) if each in resources]
        for resource in harmful:
            self._pool.want(resource.id, now_ms)
        return Death(why=why, harmful=tuple(harmful))

    def starved(self, now_ms: int) -> str | None:
        """The name of a monitor that was not fed in time: its deadman has ended everything, though it may not have said
        so yet."""
        for monitor in self._pool:
            if monitor.may_run and 0 <= monitor.fed_until_ms <= now_ms:
                return monitor.name
        return None

    def why_starved(self, name: str, config: Config | None) -> str:
        """The same in a sentence; one that has died was not there to be fed."""
        monitor = self._pool.get(name)
        if monitor is not None and not monitor.started:
            return f"{in_words(name, config)} ended, and the next one did not start before its lease was over"
        return f"{in_words(name, config)} was not fed in time by its service"

    # --- what they are told -----------------------------------------------------------------------------------------

    def terminate_everything(self, why: str, *, only: str | None = None) -> list[CommandMonitor]:
        """Nothing is to run any more, in any monitor or in this one."""
        asked = [monitor for monitor in self._pool if monitor.started and only in (None, monitor.name)]
        for monitor in asked:
            self._pool.ask(monitor)
        return [_terminate(monitor, why) for monitor in asked]

    def terminate_again(self, now_ms: int) -> list[CommandMonitor]:
        """Where some resources could not be terminated, and it is time to try again."""
        due = [each for each in self._pool if each.ask_again_ms is not None and now_ms >= each.ask_again_ms]
        for monitor in due:
            self._pool.ask(monitor)
        return [_terminate(monitor, "some resources were left the last time") for monitor in due]

    def feed(self, until_ms: int, timing: Timing, now_ms: int, *, stopping: bool) -> list[CommandMonitor]:
        """Move the deadmen's deadline along with the lease; every small step would be noise.

        A node that stops in order holds its quorum while its monitors terminate what is left. Their deadmen would end
        the stop as if the lease were lost, within the short release budget, so they are fed on.
        """
        step_ms = timing.heartbeat_interval_ms // 2
        fed = []
        for monitor in self._pool:
            if not (monitor.ready or monitor.succeeds or (stopping and monitor.started)):
                continue
            # One that runs out before the next step, or has, is fed by every small step.
            least_ms = max(1, step_ms) if monitor.fed_until_ms > now_ms + step_ms else 1
            if until_ms >= monitor.fed_until_ms + least_ms:
                monitor.fed_until_ms = until_ms
                extended = LeaseExtended(until_ms=until_ms, budget_ms=timing.release_budget_ms)
                fed.append(CommandMonitor(monitor=monitor.name, command=extended))
        return fed

    def tell_network_healed(self) -> list[CommandMonitor]:
        """What runs may have been announced while a part of the network could not hear it."""
        having = [monitor for monitor in self._pool if monitor.ready and monitor.opened]
        return [CommandMonitor(monitor=monitor.name, command=NetworkHealed()) for monitor in having]

    def ready(self, resource: ResourceId, owned: Owned, now_ms: int) -> bool:
        """Whether a resource could be started now; the monitor that it needs is wanted from now on."""
        monitor = self._pool.want(owned.monitor_of(resource), now_ms)
        self.lacking = self.lacking or monitor.start_at_ms is not None
        return monitor.ready and resource not in monitor.undoing and monitor.fed_until_ms > now_ms

    def tell_journeys(self, resources: Iterable[ResourceId], owned: Owned, now_ms: int) -> list[CommandMonitor]:
        """Have monitors know of these, though another node may own them."""
        told: list[CommandMonitor] = []
        for resource in resources:
            monitor = self._pool.want(owned.monitor_of(resource), now_ms)
            if owned.spec(resource) is not None:
                told += _open(monitor, resource, owned)
            elif not owned.known(resource) and monitor.opened.pop(resource, None) is not None:
                told.append(CommandMonitor(monitor=monitor.name, command=CloseResource(resource=resource)))
        return told

    def tell(
        self,
        commands: Iterable[BringOnline | TakeOffline | TerminateResource],
        moved: Iterable[ResourceId],
        owned: Owned,
        now_ms: int,
    ) -> list[CommandMonitor]:
        """Have these commands carried out; ``moved`` are resources that were put into another group."""
        told: list[CommandMonitor] = []
        for resource in moved:
            home = self._pool.get(owned.monitor_of(resource))
            if home is not None and resource in home.opened:
                # The epochs of its new group count from now on; commands under them would be taken for old ones.
                told += _open(home, resource, owned)
        opening: dict[str, MonitorState] = {}
        for command in commands:
            monitor = self._pool.want(owned.monitor_of(command.resource), now_ms)
            if isinstance(command, BringOnline):
                told += _open(monitor, command.resource, owned)
                opening[monitor.name] = monitor
            monitor.may_run = True
            told.append(CommandMonitor(monitor=monitor.name, command=command))
        for monitor in opening.values():
            for gone in [known for known in monitor.opened if not owned.known(known)]:
                del monitor.opened[gone]
                told.append(CommandMonitor(monitor=monitor.name, command=CloseResource(resource=gone)))
        return told


def _terminate(monitor: MonitorState, why: str, *, piecemeal: bool = False) -> CommandMonitor:
    assert monitor.owes is not None
    command = TerminateEverything(ticket=monitor.owes, why=why, piecemeal=piecemeal)
    return CommandMonitor(monitor=monitor.name, command=command)


def _open(monitor: MonitorState, resource: ResourceId, owned: Owned) -> list[CommandMonitor]:
    """Send the settings of a resource, unless the monitor has them."""
    spec = owned.spec(resource)
    assert spec is not None
    if monitor.opened.get(resource) == spec:
        return []
    monitor.opened[resource] = spec
    monitor.may_run = True
    return [CommandMonitor(monitor=monitor.name, command=OpenResource(spec=spec))]


def in_words(monitor: str, config: Config | None) -> str:
    """What people call a monitor."""
    if monitor == DEFAULT_MONITOR:
        return "the default monitor"
    resource = config.resources.get(ResourceId(monitor)) if config is not None else None
    return f"the separate monitor of resource {(resource.name if resource else monitor)!r}"


def logged(report: ResourceLogged, config: Config | None, node: str) -> Record | None:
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
