"""Simulated resource monitors: the resources that run on a machine, their epochs and lease, and their faults.

Like ``clussvc/monitor``, a simulated monitor refuses old epochs and starts without a lease, has a deadman,
and answers every command. Its resources may fail to start, to stop, or to be killed. The monitor itself may hang, be
frozen, or be killed. When the lease expires, the groups that allow it are suspended instead of terminated.
"""

from __future__ import annotations

import random
import zlib
from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace
from functools import partial

from clussvc.groups.resources.monitor_session import ResourcesReleased
from clussvc.model.facts.resources.causes import ProcessKilled
from clussvc.model.facts.resources.details import StartFailed, StopFailed
from clussvc.model.facts.resources.readiness import NoInterfaceInSubnet
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.monitor_messages import (
    BringOnline,
    CloseResource,
    CrashCleanupFinished,
    DeadmanFired,
    EverythingTerminated,
    LeaseExtended,
    MonitorCommand,
    MonitorCommandRefused,
    MonitorReport,
    OpenResource,
    ResourceReported,
    ResumeResource,
    SyncSetAnswered,
    TakeOffline,
    TerminateEverything,
    TerminateResource,
)
from clussvc.model.states import ResourceState
from tests.simulation.components.scheduler import MachineClock, Scheduler
from tests.simulation.components.shared_data import SharedData

ResourceCommand = BringOnline | ResumeResource | TakeOffline | TerminateResource

CLEANUP_MS = (500, 3_000)
"""The time that it takes to clean up some of the resources that a dead monitor has left."""


def _has_slow_cleanup(resource: ResourceId, epoch: int) -> bool:
    """Return True for one in three. A hash is used so that the run's random sequence is not affected."""
    return zlib.crc32(f"{resource}/{epoch}".encode()) % 3 == 0


def _fails_sometimes(what: str, resource: ResourceId, epoch: int) -> bool:
    """Return True for one in twenty suspensions or resumes."""
    return zlib.crc32(f"{what}/{resource}/{epoch}".encode()) % 20 == 0


@dataclass
class Behaviour:
    """The behaviour of resources, on all nodes or on some. Times are ranges in milliseconds."""

    start_ms: tuple[float, float] = (5, 60)
    own_start_ms: dict[ResourceId, int] = field(default_factory=dict)
    """Resources whose start takes exactly this long instead."""
    online_detail: dict[ResourceId, str] = field(default_factory=dict)
    stop_ms: tuple[float, float] = (5, 40)
    terminate_ms: tuple[float, float] = (1, 50)
    fails: dict[ResourceId, set[NodeId]] = field(default_factory=dict)
    """Resources that fail to start on the given nodes."""
    lacks_subnet: dict[ResourceId, set[NodeId]] = field(default_factory=dict)
    """Addresses that cannot start on the given nodes, because those are in other subnets."""
    dead: set[ResourceId] = field(default_factory=set)
    """Resources that fail to start on every node."""
    starved: set[ResourceId] = field(default_factory=set)
    """Resources that fail to start on every node because a shared external dependency is unavailable."""
    stuck: set[ResourceId] = field(default_factory=set)
    """Resources that ignore a stop request and must be terminated."""
    unkillable: set[ResourceId] = field(default_factory=set)
    """Resources that cannot be terminated. Only powering off the machine stops them."""
    unsuspendable: set[ResourceId] = field(default_factory=set)
    """Resources whose type does not support suspension."""
    flaky_suspension: bool = False
    """Whether some suspensions and resumes fail."""
    data: SharedData = field(default_factory=SharedData)
    answered: Callable[[NodeId, SyncSetAnswered], None] = lambda node, answer: None
    """The callback that delivers the log's answer to the primary of a replicated service."""

    def starts(self, resource: ResourceId, node: NodeId) -> bool:
        """Whether a start succeeds."""
        return resource not in self.dead | self.starved and node not in self.fails.get(resource, ())


@dataclass(frozen=True, slots=True, kw_only=True)
class MonitorEnvironment:
    """A monitor's connections to the simulation.

    ``starting`` is called before a resource starts. ``report`` delivers a report to the service, if the process that
    the monitor belongs to still exists.
    """

    node: NodeId
    clock: MachineClock
    scheduler: Scheduler
    rng: random.Random
    behaviour: Behaviour
    stopping: Callable[[ResourceId], None]
    starting: Callable[[str, ResourceId, int], None]
    forked: Callable[[], bool]
    report: Callable[[str, MonitorReport], None]
    fence: Callable[[str], None]
    """Self-fences the machine. Called when resources do not stop within the release budget."""
    budget_ms: Callable[[], int]
    emptied: Callable[[str], None]
    """Called when the service is gone and the monitor has terminated everything."""


class SimMonitor:
    """One resource monitor and what it runs."""

    def __init__(self, name: str, environment: MonitorEnvironment) -> None:
        self.name = name
        self._environment = environment
        self.running: dict[ResourceId, int] = {}
        """The resources that run or may run, with the epoch under which each was started."""
        self.suspended: dict[ResourceId, int] = {}
        """The suspended resources with their epochs. They do not count as running."""
        self.resumed: set[ResourceId] = set()
        """The running resources that were resumed at least once since their start."""
        self._suspend_ms: dict[ResourceId, int] = {}
        self._broken: set[ResourceId] = set()
        """Running resources that have failed or were interrupted in a transition, and so cannot be suspended."""
        self.busy: dict[ResourceId, int] = {}
        """For each resource in transition, the number of that transition."""
        self.lease_until_ms = -1
        self.budget_ms = environment.budget_ms()
        self.opened: dict[ResourceId, GroupId] = {}
        self.epochs: dict[GroupId, int] = {}
        """The newest epoch seen for each group. Commands with older epochs are refused."""
        self.hangs = False
        """Whether TerminateEverything is ignored. The deadman still fires when the lease expires."""
        self.frozen = False
        """Whether the process is stopped by a signal. Its resources keep running."""
        self.dead = False
        """Whether the process is gone. Its resources may keep running until its successor has cleaned up."""
        self._waiting: list[MonitorCommand] = []
        self._hung: list[MonitorCommand] = []
        self._terminations: list[tuple[Callable[[tuple[ResourceId, ...]], None], Collection[ResourceId]]] = []
        """The running and queued terminations of all resources, each as its completion callback and the
        resources to suspend instead.
        """
        self._interrupted = False
        """Whether a termination was in progress when the process was frozen."""
        self._pause_ms = 0, 0
        self._due_ms: list[int] = []
        """The last-resort deadlines of terminations that are in progress or left something running."""
        self._deadman_unacknowledged = False
        """Whether the deadman has fired and the service has not acknowledged it. Nothing starts until it does."""
        self._undoing: set[ResourceId] = set()
        """Leftovers of a dead monitor whose cleanup is slow. Other resources need not wait for them."""

    def succeed(self, environment: MonitorEnvironment) -> SimMonitor:
        """Return the monitor that replaces this one and inherits its leftover resources."""
        successor = SimMonitor(self.name, environment)
        successor.running, successor.suspended = self.running, self.suspended
        successor.lease_until_ms, successor.budget_ms = self.lease_until_ms, self.budget_ms
        if not self.dead and not self.frozen:
            # Being replaced does not kill the old process, so its deadman stays armed.
            successor._arm(self.lease_until_ms)
        successor._broken = self._broken | self._undoing | self.busy.keys()
        self.dead = True
        self.busy.clear()
        return successor

    def begin(self) -> None:
        """Start cleaning up the previous monitor's leftovers, as a new monitor process does on its own."""
        leftovers = self.running | self.suspended
        self._undoing = {resource for resource, epoch in leftovers.items() if _has_slow_cleanup(resource, epoch)}
        for resource in sorted(self._undoing):
            self._later(CLEANUP_MS, partial(self._cleanup_finished, resource))
        self._begin_termination(lambda left: None, piecemeal=True)

    def online(self) -> set[ResourceId]:
        """Return the running resources with no transition in progress."""
        return self.running.keys() - self.busy.keys()

    # --- commands ---------------------------------------------------------------------------------------------------

    def handle_command(self, command: MonitorCommand) -> None:
        """Handle a command. A frozen process handles it when it is thawed."""
        if self.dead:
            return
        if self.frozen:
            self._waiting.append(command)
            return
        match command:
            case OpenResource():
                self.opened[command.spec.resource] = command.spec.group
                self._suspend_ms[command.spec.resource] = command.spec.suspend_ms
            case CloseResource():
                self.opened.pop(command.resource, None)
            case LeaseExtended():
                self.lease_until_ms = command.until_ms
                self.budget_ms = command.budget_ms
                self._arm(command.until_ms)
            case TerminateEverything():
                self._terminate_everything(command)
            case BringOnline() | ResumeResource() | TakeOffline() | TerminateResource():
                self._change(command)
            case SyncSetAnswered():
                self._environment.behaviour.answered(self._environment.node, command)

    def send_report(self, report: MonitorReport) -> None:
        """Send a resource's report to the service."""
        self._report(report)

    def freeze(self) -> None:
        """Stop the process, as SIGSTOP does."""
        self.frozen = True

    def discount_pause(self, from_ms: int) -> None:
        """Leave a pause of the machine that began then, and ends now, out of the release budget."""
        clock = self._environment.clock
        self._pause_ms = from_ms, clock.now_ms
        self._due_ms = [due_ms + clock.now_ms - from_ms for due_ms in self._due_ms]
        for due_ms in self._due_ms:
            self._environment.scheduler.later(clock.until_ms(due_ms) + 1, self._use_last_resort)

    def thaw(self) -> None:
        """Continue the process. The deadman's timer runs first, then the buffered commands."""
        self.frozen = False
        self._use_last_resort()
        if self._interrupted:
            self._interrupted = False
            self._later(self._environment.behaviour.terminate_ms, self._finish_termination)
        if self.lease_until_ms < self._environment.clock.now_ms:
            self._fire(self.lease_until_ms)
        else:
            self._arm(self.lease_until_ms)
        waiting, self._waiting = self._waiting, []
        for command in waiting:
            self.handle_command(command)

    def recover(self) -> None:
        """End a hang and handle the commands that were ignored."""
        self.hangs = False
        hung, self._hung = self._hung, []
        for command in hung:
            self.handle_command(command)

    def kill(self, *, leaving: bool) -> None:
        """Kill the process. With ``leaving``, its resources keep running."""
        self.dead = True
        self._broken |= self.busy.keys()
        self.busy.clear()
        if not leaving:
            self.running.clear()
        if not self.running:
            # The service reports this just after the death.
            released = ResourcesReleased(at_ms=self._environment.clock.now_ms)
            self._environment.scheduler.later(0.5, partial(self._report, released))

    def end_with_service(self) -> None:
        """Terminate everything because the connection to the service has closed, as on lease expiry."""

        def over(left: tuple[ResourceId, ...]) -> None:
            if not left:
                self._environment.emptied(self.name)

        if not self.dead:
            self._set_release_deadline(max(self.lease_until_ms, self._environment.clock.now_ms))
            self._begin_termination(over)

    def _later(self, range_ms: tuple[float, float], action: Callable[[], None]) -> None:
        low, high = range_ms
        self._environment.scheduler.later(low + (high - low) * self._environment.rng.random(), action)

    def _report(self, report: MonitorReport | ResourcesReleased) -> None:
        environment = self._environment
        if isinstance(report, ResourceReported):
            report = replace(report, at_ms=environment.clock.now_ms)

        def arrive() -> None:
            # The report was already written, so it arrives even if the monitor dies or is frozen.
            environment.report(self.name, report)

        environment.scheduler.later(0.2, arrive)

    # --- the deadman ------------------------------------------------------------------------------------------------

    def _arm(self, until_ms: int) -> None:
        def check() -> None:
            if self.lease_until_ms == until_ms and not self.frozen and not self.dead:
                if self._environment.clock.now_ms <= until_ms:
                    # The clock has slowed down since the timer was set.
                    self._arm(until_ms)
                    return
                self._fire(until_ms)

        self._environment.scheduler.later(self._environment.clock.until_ms(until_ms) + 1, check)

    def _fire(self, until_ms: int) -> None:
        if not self.running and not self.busy:
            return

        self._deadman_unacknowledged = True
        self._set_release_deadline(until_ms)
        self._begin_termination(partial(self._report_fired, until_ms), keep=self.opened)

    def _report_fired(self, until_ms: int, left: tuple[ResourceId, ...]) -> None:
        self._report(DeadmanFired(lease_ended_ms=until_ms, left=left))
        if not left:
            self._report(ResourcesReleased(at_ms=self._environment.clock.now_ms))

    def _set_release_deadline(self, lease_ended_ms: int) -> None:
        """Set the last-resort deadline to one release budget after the end of the lease."""
        if not self.running and not self.busy:
            return
        paused_from_ms, paused_until_ms = self._pause_ms
        due_ms = lease_ended_ms + self.budget_ms + max(0, paused_until_ms - max(paused_from_ms, lease_ended_ms))
        self._due_ms.append(due_ms)
        self._environment.scheduler.later(self._environment.clock.until_ms(due_ms) + 1, self._use_last_resort)

    def _use_last_resort(self) -> None:
        now_ms = self._environment.clock.now_ms
        if not self.dead and not self.frozen and any(due_ms <= now_ms for due_ms in self._due_ms):
            self._due_ms.clear()
            self._environment.fence("a monitor could not terminate everything within the release budget")

    def _begin_termination(
        self,
        then: Callable[[tuple[ResourceId, ...]], None],
        *,
        piecemeal: bool = False,
        keep: Collection[ResourceId] = (),
    ) -> None:
        """Start terminating all resources, or suspending those in ``keep``.

        Nothing starts meanwhile, and terminations run one at a time.
        """
        self._broken |= self.busy.keys()
        self.busy.clear()
        if not piecemeal:
            self._broken |= self._undoing
            self._undoing.clear()
        self._terminations.append((then, keep))
        if len(self._terminations) == 1:
            self._later(self._environment.behaviour.terminate_ms, self._finish_termination)

    def _finish_termination(self) -> None:
        if self.dead:
            return
        if self.frozen:
            # The termination continues when the process is thawed.
            self._interrupted = True
            return
        then, keep = self._terminations.pop(0)
        self._suspend(keep)
        then(self._clear())
        if self._terminations:
            self._later(self._environment.behaviour.terminate_ms, self._finish_termination)

    def _suspend(self, keep: Collection[ResourceId]) -> None:
        """Suspend the groups whose resources all allow it, and terminate the other suspended resources."""
        behaviour = self._environment.behaviour
        unable = {each for each in self.running | self.suspended if each not in keep or each in self._broken}
        for resource, epoch in self.running.items():
            flaky = behaviour.flaky_suspension and _fails_sometimes("suspend", resource, epoch)
            if flaky or resource in behaviour.unkillable or not self._suspend_ms.get(resource):
                unable.add(resource)
        unable |= behaviour.unsuspendable & self.running.keys()
        lost = {self.opened.get(each) for each in unable}
        for resource in [each for each in self.suspended if self.opened.get(each) in lost]:
            if resource not in self._undoing:
                self._discard(resource)
        for resource in [each for each in self.running if self.opened.get(each) not in lost]:
            epoch = self.suspended[resource] = self.running.pop(resource)
            self._environment.scheduler.later(self._suspend_ms[resource], partial(self._time_out, resource, epoch))

    def _discard(self, resource: ResourceId) -> None:
        """Terminate a resource if it is suspended, without letting it act."""
        if self.suspended.pop(resource, None) is not None:
            self._environment.behaviour.data.terminations += 1

    def _time_out(self, resource: ResourceId, epoch: int) -> None:
        if self.suspended.get(resource) == epoch and resource not in self.busy and not (self.dead or self.frozen):
            self._discard(resource)
            self._report(ResourceReported(resource=resource, epoch=epoch, state=ResourceState.OFFLINE))

    def _clear(self) -> tuple[ResourceId, ...]:
        """Terminate every resource that can be terminated. Return the remaining ones."""
        self.busy.clear()
        left = tuple(sorted(self._environment.behaviour.unkillable & self.running.keys()))
        for resource in [resource for resource in self.running if resource not in {*left, *self._undoing}]:
            del self.running[resource]
        if not left:
            self._due_ms.clear()
        return left

    def _terminate_everything(self, command: TerminateEverything) -> None:
        if self.hangs:
            self._hung.append(command)
            return
        self._deadman_unacknowledged = False

        def answer(left: tuple[ResourceId, ...]) -> None:
            undoing = tuple(sorted(self._undoing - set(left)))
            suspended = tuple(sorted(self.suspended.keys() - self._undoing))
            refused = sorted(self._environment.behaviour.unsuspendable.intersection(command.keep))
            reasons = dict.fromkeys(refused, "its type does not support suspension")
            self._report(
                EverythingTerminated(
                    ticket=command.ticket, left=left, undoing=undoing, suspended=suspended, not_suspended=reasons
                )
            )

        self._begin_termination(answer, piecemeal=command.piecemeal, keep=command.keep)

    def _cleanup_finished(self, resource: ResourceId) -> None:
        if self.frozen and not self.dead:
            self._later(CLEANUP_MS, partial(self._cleanup_finished, resource))
        elif resource in self._undoing and not self.dead:
            self._undoing.discard(resource)
            self._discard(resource)
            self.running.pop(resource, None)
            self._report(CrashCleanupFinished(resource=resource))

    # --- resources --------------------------------------------------------------------------------------------------

    def _change(self, command: ResourceCommand) -> None:
        group = self.opened.get(command.resource)
        if group is None or command.epoch < self.epochs.get(group, 0):
            self._refuse(command, "not open, or an old epoch")
            return
        self.epochs[group] = command.epoch
        if isinstance(command, TakeOffline | TerminateResource):
            self._stop(command)
        elif self._deadman_unacknowledged:
            self._refuse(command, "everything was terminated, and the service does not know it yet", ending=True)
        elif self._terminations:
            self._refuse(command, "everything is being terminated")
        elif command.resource in self._undoing:
            self._refuse(command, "what a dead monitor has left of it is still being undone")
        elif self._environment.clock.now_ms > self.lease_until_ms:
            self._refuse(command, "no lease runs on this node")
        elif isinstance(command, ResumeResource):
            self._resume(command)
        else:
            self._start(command)

    def _refuse(self, command: ResourceCommand, why: str, *, ending: bool = False) -> None:
        self._report(MonitorCommandRefused(resource=command.resource, epoch=command.epoch, why=why, ending=ending))

    def _under_way(self, resource: ResourceId) -> Callable[[], bool]:
        number = self.busy[resource] = self._environment.scheduler.number()
        return lambda: self.busy.get(resource) == number and not self.dead

    def _start(self, command: BringOnline) -> None:
        resource = command.resource
        environment = self._environment
        assert resource not in self.suspended, f"{resource} is started while it is suspended"
        environment.starting(self.name, resource, command.epoch)
        group = self.opened[resource]
        environment.behaviour.data.started(
            environment.node, resource, group, command.epoch, forked=environment.forked()
        )
        self._broken.discard(resource)
        self.resumed.discard(resource)
        current = self._under_way(resource)
        # From now on, part of the resource may be running.
        self.running[resource] = command.epoch

        def done() -> None:
            if not current():
                return
            del self.busy[resource]
            foreign = environment.node in environment.behaviour.lacks_subnet.get(resource, ())
            started = not foreign and environment.behaviour.starts(resource, environment.node)
            if not started:
                self._broken.add(resource)
            state = ResourceState.ONLINE if started else ResourceState.FAILED
            failure = (
                NoInterfaceInSubnet(address="192.0.2.1", host_prefix=32)
                if foreign
                else StartFailed(failure="it would not start")
            )
            detail = environment.behaviour.online_detail.get(resource, "") if started else failure
            self._report(ResourceReported(resource=resource, epoch=command.epoch, state=state, detail=detail))

        own_ms = environment.behaviour.own_start_ms.get(resource)
        self._later((own_ms, own_ms) if own_ms else environment.behaviour.start_ms, done)

    def _resume(self, command: ResumeResource) -> None:
        resource, environment, behaviour = command.resource, self._environment, self._environment.behaviour
        report = partial(ResourceReported, resource=resource, epoch=command.epoch)
        flaky = behaviour.flaky_suspension and _fails_sometimes("resume", resource, command.epoch)
        if resource not in self.suspended or flaky:
            self._broken.add(resource)
            self._report(report(state=ResourceState.FAILED, detail="it would not resume"))
            return
        environment.starting(self.name, resource, command.epoch)
        behaviour.data.acts(environment.node, resource, "resumes")
        behaviour.data.resumes += 1
        del self.suspended[resource]
        self.running[resource] = command.epoch
        self.resumed.add(resource)
        current = self._under_way(resource)

        def done() -> None:
            if current():
                del self.busy[resource]
                self._report(report(state=ResourceState.ONLINE))

        self._later((1, 10), done)

    def _stop(self, command: TakeOffline | TerminateResource) -> None:
        resource = command.resource
        behaviour = self._environment.behaviour
        if isinstance(command, TakeOffline):
            self._environment.stopping(resource)
        asked = isinstance(command, TakeOffline) and resource in behaviour.stuck
        current = self._under_way(resource)

        def done() -> None:
            if not current():
                return
            del self.busy[resource]
            if resource in behaviour.unkillable:
                self._broken.add(resource)
                state, detail = ResourceState.FAILED, StopFailed(failure="it would not stop")
            else:
                state, detail = ResourceState.OFFLINE, ""
                self.running.pop(resource, None)
                self._discard(resource)
            self._report(ResourceReported(resource=resource, epoch=command.epoch, state=state, detail=detail))

        # A resource that ignores the stop request is terminated when its pending timeout expires.
        self._later((3_000, 3_000) if asked else behaviour.stop_ms, done)

    def fail(self, resource: ResourceId) -> None:
        """Make a running resource fail."""
        epoch = self.running.get(resource)
        if epoch is not None and resource not in self.busy and not self.dead and not self.frozen:
            self._broken.add(resource)
            self._report(
                ResourceReported(
                    resource=resource,
                    epoch=epoch,
                    state=ResourceState.FAILED,
                    detail=ProcessKilled(pid=1, program=resource, signal="SIGKILL"),
                )
            )
