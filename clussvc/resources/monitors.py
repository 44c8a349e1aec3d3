"""The resource monitors of this node, as the deciding side sees them: which are ready, which owe an answer.

A monitor is *clean* when it has answered the newest TerminateEverything. A monitor that has just started is asked at
once, since an earlier one of the same name may have left processes or addresses behind; it takes no other command
before it has answered. While the node is a member the answer may come before everything is gone, and name the resources
of which something is still being undone; these alone wait then. So "all monitors are clean" proves that nothing of an
earlier incarnation runs on this node, which is what the node says when it asks to be admitted (rule R2).
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from dataclasses import dataclass, field

from clussvc.model.ids import ResourceId
from clussvc.model.monitoring import EverythingTerminated, MonitorDied, ResourceSpec

DEFAULT_MONITOR = ""
"""The monitor of all resources that do not ask for one of their own."""

RESTARTS_AT_ONCE_MAX = 5
RESTART_PAUSE_MS = 1_000
"""After so many deaths, each soon after the start, the next start waits, so that a monitor that cannot live does not
occupy the machine."""

GOOD_LIFE_MS = 60_000
"""A monitor that has lived so long can live: the deaths before it are forgotten."""

ASK_AGAIN_MS = 1_000
"""How long to wait before resources that could not be terminated are tried again."""


SUSPICIONS_MAX = 2
"""A resource that was at work so often when the shared monitor died gets a monitor of its own."""

SUSPICION_MS = 1_800_000
"""After this time a death says nothing any more about who was at work then."""

ISOLATED_MAX = 100
"""Each monitor is a process of some 40 MB."""


@dataclass(slots=True)
class MonitorState:
    """One monitor. ``owes`` is the ticket of an unanswered TerminateEverything."""

    name: str
    started: bool = False
    started_ms: int = 0
    owes: int | None = None
    opened: dict[ResourceId, ResourceSpec] = field(default_factory=dict)
    fed_until_ms: int = -1
    deaths: int = 0
    start_at_ms: int | None = 0
    """When to start the process; None: it has been asked to start, or runs."""
    ask_again_ms: int | None = None
    died_because: str = ""
    """Set while what this monitor ran has to be treated as failed once the next one has cleaned up."""
    left: tuple[ResourceId, ...] = ()
    undoing: set[ResourceId] = field(default_factory=set)
    """What an earlier one has left of these is still being undone; it takes commands for the others."""
    may_run: bool = False
    """Something was given to this monitor, or to one before it that died, and nobody has confirmed since that nothing
    of it is left. A monitor that never took a command has nothing that could make a fence necessary."""

    @property
    def ready(self) -> bool:
        """It takes commands."""
        return self.started and self.owes is None and self.ask_again_ms is None

    @property
    def succeeds(self) -> bool:
        """It still ends what one before it has left, under the lease of this node like everything that runs."""
        return self.started and bool(self.died_because) and self.ask_again_ms is None


@dataclass(frozen=True, slots=True, kw_only=True)
class KeptMonitors:
    """What is known of them all, for the next process of the service."""

    states: tuple[MonitorState, ...]
    ticket: int
    isolated: frozenset[ResourceId]


class MonitorPool:
    """All monitors of one node; pure bookkeeping, the owner of the pool turns it into actions."""

    def __init__(self) -> None:
        self._monitors: dict[str, MonitorState] = {}
        self._ticket = 0
        self.isolated: set[ResourceId] = set()
        """Resources that got a monitor of their own because they harmed their neighbours in the shared one."""
        self._suspected: dict[ResourceId, list[int]] = {}

    def kept(self) -> KeptMonitors:
        """See there."""
        return KeptMonitors(states=tuple(self), ticket=self._ticket, isolated=frozenset(self.isolated))

    def resume(self, kept: KeptMonitors) -> None:
        """The inverse."""
        self._monitors, self._ticket = {each.name: each for each in kept.states}, kept.ticket
        self.isolated |= kept.isolated

    def __len__(self) -> int:
        return len(self._monitors)

    def __iter__(self) -> Iterator[MonitorState]:
        return iter(self._monitors.values())

    def get(self, name: str) -> MonitorState | None:
        """The monitor of that name, if there is one."""
        return self._monitors.get(name)

    def want(self, name: str, now_ms: int) -> MonitorState:
        """The monitor of that name; made, and started at the next opportunity, if there is none."""
        if name not in self._monitors:
            self._monitors[name] = MonitorState(name=name, start_at_ms=now_ms)
        return self._monitors[name]

    def inherit(self, name: str, now_ms: int) -> None:
        """The monitor of that name is wanted, since one of an earlier life of the service may have left something."""
        self.want(name, now_ms).may_run = True

    def drop(self, name: str) -> None:
        """Forget a monitor that was stopped."""
        self._monitors.pop(name, None)

    def due_to_start(self, now_ms: int) -> list[MonitorState]:
        """Monitors whose process should be started now; they count as asked to start."""
        due = [m for m in self if m.start_at_ms is not None and now_ms >= m.start_at_ms]
        for monitor in due:
            monitor.start_at_ms = None
        return due

    def began(self, name: str, now_ms: int) -> MonitorState:
        """The process is ready; it owes an answer to the question that its caller sends now."""
        monitor = self._monitors.setdefault(name, MonitorState(name=name, start_at_ms=None))
        monitor.started, monitor.started_ms = True, now_ms
        monitor.opened.clear()
        monitor.fed_until_ms = -1
        self.ask(monitor)
        return monitor

    def died(self, name: str, why: str, now_ms: int) -> None:
        """The process is gone; another one is started, at once at first, later with a pause."""
        monitor = self._monitors.get(name)
        if monitor is None:
            return
        if monitor.started and now_ms - monitor.started_ms >= GOOD_LIFE_MS:
            monitor.deaths = 0
        monitor.started = False
        monitor.owes = monitor.ask_again_ms = None
        monitor.opened.clear()
        monitor.undoing.clear()
        monitor.died_because = why
        monitor.deaths += 1
        monitor.start_at_ms = now_ms + (0 if monitor.deaths <= RESTARTS_AT_ONCE_MAX else RESTART_PAUSE_MS)

    def isolate(self, name: str, died: MonitorDied, now_ms: int) -> list[ResourceId]:
        """Who gets a monitor of his own after this death, so that the others can go on.

        At once whoever has held the interpreter; else whoever was at work in several deaths, be it one or a few.
        """
        if name != DEFAULT_MONITOR:
            return []
        found = [died.culprit] if died.held and died.culprit is not None else []
        for suspect in () if found else died.running:
            recent = [at_ms for at_ms in self._suspected.get(suspect, ()) if now_ms - at_ms < SUSPICION_MS]
            self._suspected[suspect] = [*recent, now_ms]
            if len(recent) + 1 >= SUSPICIONS_MAX:
                found.append(suspect)
        found = [each for each in found if each not in self.isolated][: max(0, ISOLATED_MAX - len(self.isolated))]
        self.isolated.update(found)
        return found

    def forget_resources(self, known: Container[ResourceId]) -> None:
        """Only these are left."""
        self.isolated &= {each for each in self.isolated if each in known}
        self._suspected = {each: times for each, times in self._suspected.items() if each in known}

    def ask(self, monitor: MonitorState) -> int:
        """A new ticket for a TerminateEverything to this monitor."""
        self._ticket += 1
        monitor.owes = self._ticket
        monitor.ask_again_ms = None
        return self._ticket

    def answered(self, name: str, answer: EverythingTerminated, now_ms: int) -> bool:
        """Take in an answer; False if it is an old one. Resources that are left are tried again later."""
        monitor = self._monitors.get(name)
        if monitor is None or monitor.owes != answer.ticket:
            return False
        monitor.owes = None
        monitor.left = answer.left
        monitor.undoing = set(answer.undoing)
        monitor.may_run = bool(answer.left)
        if answer.left:
            monitor.ask_again_ms = now_ms + ASK_AGAIN_MS
        return True

    @property
    def may_run(self) -> bool:
        """Something that monitors of this node started may still run; see MonitorState."""
        return any(monitor.may_run or monitor.undoing for monitor in self)

    @property
    def clean(self) -> bool:
        """Every monitor runs and has confirmed that nothing of an earlier incarnation is left."""
        return bool(self._monitors) and all(monitor.ready and not monitor.undoing for monitor in self)
