"""State of this node's resource monitors as the core sees it: which are ready, and which have a reply outstanding.

A monitor is *clean* once it has replied to the latest TerminateEverything. A new monitor gets that command at once,
because a predecessor of the same name may have left processes or addresses behind, and it gets no other command until
it has replied. While the node is a member, the reply may arrive before the cleanup is complete and name the resources
that are still being cleaned up; only those must wait. If all monitors are clean, nothing of an earlier incarnation runs
on this node. The node asserts this when it asks to be admitted (rule R2).

Autonomous groups have monitors of their own. Those outlive incarnations, and count for none of this.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterator
from dataclasses import dataclass, field

from clussvc.groups.resources.restart_policy import CRASH_PERIOD_MS, CRASHES_TOLERATED
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import EverythingTerminated, ResourceSpec

DEFAULT_MONITOR = ""
"""Name of the monitor shared by the resources that do not have a separate one."""

AUTONOMOUS_PREFIX = "autonomous"

RESTARTS_AT_ONCE_MAX = 5
RESTART_PAUSE_MS = 1_000
"""Restart delay of a monitor that has crashed more than RESTARTS_AT_ONCE_MAX times, each soon after its start. It keeps
a crash loop from occupying the machine.
"""

STABLE_AFTER_MS = 60_000
"""The crash count is reset when a monitor has run this long."""

TERMINATE_RETRY_MS = 1_000
"""Delay before a failed termination is retried."""

SUCCESSOR_WAIT_MS = 10_000
"""How long after its lease a dead monitor's successor may start, if nothing that the dead one has left can act. On a
busy machine, the start takes longer than a lease.
"""


def autonomous_monitor(monitor: str) -> str:
    """Return the name of the monitor that takes the place of ``monitor`` for autonomous groups."""
    return f"{AUTONOMOUS_PREFIX}-{zlib.crc32(monitor.encode()):08x}" if monitor else AUTONOMOUS_PREFIX


def is_separate(monitor: str, resource: ResourceId) -> bool:
    """Return whether the monitor runs only this resource."""
    return monitor in (resource, autonomous_monitor(resource))


def is_autonomous(monitor: str) -> bool:
    """Return whether a monitor runs autonomous groups."""
    return monitor.startswith(AUTONOMOUS_PREFIX)


@dataclass(slots=True)
class MonitorState:
    """State of one monitor.

    ``owes`` is the ticket (request number) of an unanswered TerminateEverything. ``fed_until_ms`` is the lease expiry
    that was last sent to the monitor.
    """

    name: str
    started: bool = False
    started_ms: int = 0
    owes: int | None = None
    opened: dict[ResourceId, ResourceSpec] = field(default_factory=dict)
    fed_until_ms: int = -1
    deaths: int = 0
    start_at_ms: int | None = 0
    """When to start the process; None if it is starting or running."""
    ask_again_ms: int | None = None
    died_because: str = ""
    """The reason for a crash. Set until the next monitor has cleaned up and the resources have been marked failed."""
    left: tuple[ResourceId, ...] = ()
    undoing: set[ResourceId] = field(default_factory=set)
    """Resources whose leftovers from a predecessor are still being cleaned up. The monitor accepts commands for the
    others.
    """
    may_run: bool = False
    """This monitor or a crashed predecessor was given something to run, and no cleanup has been confirmed since.

    A monitor that never got a command runs nothing that could require fencing.
    """

    @property
    def ready(self) -> bool:
        """True if the monitor accepts commands."""
        return self.started and self.owes is None and self.ask_again_ms is None

    @property
    def is_recovering(self) -> bool:
        """True while the monitor cleans up after a crashed predecessor. Like all work, that needs the node's lease."""
        return self.started and bool(self.died_because) and self.ask_again_ms is None


@dataclass(frozen=True, slots=True, kw_only=True)
class SavedMonitors:
    """The state of all monitors, as handed over in an in-place restart."""

    states: tuple[MonitorState, ...]
    ticket: int
    isolated: frozenset[ResourceId]
    """Unused, but part of version 1 of the restart protocol."""


class MonitorPool:
    """State of all monitors of one node. The owner of the pool turns it into actions."""

    def __init__(self) -> None:
        self._monitors: dict[str, MonitorState] = {}
        self._ticket = 0
        self._crashes_ms: dict[str, list[int]] = {}
        """The latest crashes by monitor name. They outlast a monitor that is stopped and started again."""

    def save(self) -> SavedMonitors:
        """Return the state to hand over in an in-place restart."""
        return SavedMonitors(states=tuple(self), ticket=self._ticket, isolated=frozenset())

    def resume(self, saved: SavedMonitors) -> None:
        """Restore the state returned by :meth:`save`."""
        self._monitors, self._ticket = {each.name: each for each in saved.states}, saved.ticket

    def __len__(self) -> int:
        return len(self._monitors)

    def __iter__(self) -> Iterator[MonitorState]:
        return iter(self._monitors.values())

    def leased(self) -> list[MonitorState]:
        """Return the monitors that depend on the node's quorum."""
        return [monitor for monitor in self if not is_autonomous(monitor.name)]

    def get(self, name: str) -> MonitorState | None:
        """Return the monitor of that name, or None."""
        return self._monitors.get(name)

    def ensure(self, name: str, now_ms: int) -> MonitorState:
        """Return the monitor of that name. A missing one is created and started at the next opportunity."""
        if name not in self._monitors:
            self._monitors[name] = MonitorState(name=name, start_at_ms=now_ms)
        return self._monitors[name]

    def inherit(self, name: str, now_ms: int) -> None:
        """Request a monitor whose predecessor, under an earlier service process, may have left something running."""
        self.ensure(name, now_ms).may_run = True

    def drop(self, name: str) -> None:
        """Forget a monitor that was stopped."""
        self._monitors.pop(name, None)

    @property
    def has_timers(self) -> bool:
        """True if any monitor waits to be started, or to be asked again to terminate everything."""
        for monitor in self._monitors.values():
            if monitor.start_at_ms is not None or monitor.ask_again_ms is not None:
                return True
        return False

    def due_to_start(self, now_ms: int) -> list[MonitorState]:
        """Return the monitors whose process should be started now, and mark them as starting."""
        due = [m for m in self._monitors.values() if m.start_at_ms is not None and now_ms >= m.start_at_ms]
        for monitor in due:
            monitor.start_at_ms = None
        return due

    def handle_started(self, name: str, now_ms: int) -> MonitorState:
        """Record that the process is ready. It now owes a reply to the TerminateEverything that the caller sends."""
        monitor = self._monitors.setdefault(name, MonitorState(name=name, start_at_ms=None))
        monitor.started, monitor.started_ms = True, now_ms
        monitor.opened.clear()
        monitor.fed_until_ms = -1
        self.new_ticket(monitor)
        return monitor

    def handle_died(self, name: str, reason: str, now_ms: int) -> None:
        """Record a crash and schedule a restart: immediately at first, with a delay after repeated crashes."""
        monitor = self._monitors.get(name)
        if monitor is None:
            return
        if monitor.started and now_ms - monitor.started_ms >= STABLE_AFTER_MS:
            monitor.deaths = 0
        monitor.started = False
        monitor.owes = monitor.ask_again_ms = None
        monitor.opened.clear()
        monitor.may_run |= bool(monitor.undoing)
        monitor.undoing.clear()
        monitor.died_because = reason
        monitor.deaths += 1
        monitor.start_at_ms = now_ms + (0 if monitor.deaths <= RESTARTS_AT_ONCE_MAX else RESTART_PAUSE_MS)

    def count_crash(self, name: str, now_ms: int) -> int:
        """Return how often the monitor has crashed within CRASH_PERIOD_MS, up to once more than is tolerated."""
        known = self._crashes_ms.items()
        self._crashes_ms = {key: times_ms for key, times_ms in known if now_ms - times_ms[-1] < CRASH_PERIOD_MS}
        recent_ms = [at_ms for at_ms in self._crashes_ms.get(name, ()) if now_ms - at_ms < CRASH_PERIOD_MS]
        self._crashes_ms[name] = [*recent_ms[-CRASHES_TOLERATED:], now_ms]
        return len(self._crashes_ms[name])

    def new_ticket(self, monitor: MonitorState) -> int:
        """Issue a ticket for a TerminateEverything to this monitor."""
        self._ticket += 1
        monitor.owes = self._ticket
        monitor.ask_again_ms = None
        return self._ticket

    def handle_terminated(self, name: str, answer: EverythingTerminated, now_ms: int) -> bool:
        """Record a reply, and schedule a retry if resources are left. Returns False if the reply is stale."""
        monitor = self._monitors.get(name)
        if monitor is None or monitor.owes != answer.ticket:
            return False
        monitor.owes = None
        monitor.left = answer.left
        monitor.undoing = set(answer.undoing)
        monitor.may_run = bool(answer.left)
        if answer.left:
            monitor.ask_again_ms = now_ms + TERMINATE_RETRY_MS
        return True

    @property
    def may_run(self) -> bool:
        """True if something started by this node's monitors may still be running; see ``MonitorState.may_run``."""
        return any(monitor.may_run or monitor.undoing for monitor in self.leased())

    @property
    def clean(self) -> bool:
        """True if every monitor runs and has confirmed that nothing of an earlier incarnation is left."""
        for monitor in self._monitors.values():
            if (not monitor.ready or monitor.undoing) and not is_autonomous(monitor.name):
                return False
        return bool(self._monitors)
