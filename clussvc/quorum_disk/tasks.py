"""What a node has to do with the quorum disk: tasks, of which the most urgent one asks the device next.

A longer course of action (watching, contesting, taking over, appending, replacing the log by an image) is a *task*,
written as a generator that yields requests and is sent the answers. At most one request is under way, and the answer is
waited for before the next one is chosen, so the owner's renewal overtakes everything else.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from dataclasses import dataclass

from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.settings import DiskTiming
from clussvc.quorum_disk.layout import Slot
from clussvc.quorum_disk.messages import DiskAction, DiskFailed, DiskRequest, Perform, Trouble, Write

RETRY_MS = 50
"""Pause after the device has failed."""

RENEWING, WRITING, WATCHING = 0, 1, 2
"""How urgent a task is; the lowest number goes first. There is one task of each kind at most."""


@dataclass(frozen=True, slots=True)
class Say:
    """Write this node's slot. The changes are made when the device is asked, since tasks overtake each other."""

    change: Callable[[Slot], Slot]


Request = DiskRequest | Say
Task = Generator[Request, bytes, None]


class Withdrawn(Exception):
    """The contest ends here; whoever is chosen, this node goes on watching."""


@dataclass(slots=True)
class Present:
    """What everything goes by in this moment. Only the log itself changes it, when it is told something."""

    now_ms: int
    """The node's own clock, as the log was told it last."""
    timing: DiskTiming
    contest_wanted: bool = False
    """Whether this node is to look after the disk, since it does not hear the owner."""
    client_networks: int = 1
    """How many networks of clients work here."""
    owner_wrote: tuple[NodeId, int] | None = None
    """The owner that this node followed last, and the newest slot counter that it reported."""


class Outbox:
    """What is to be done, in order."""

    def __init__(self) -> None:
        self._actions: list[DiskAction] = []
        self._trouble = ("", "")

    def put(self, action: DiskAction) -> None:
        """To be done after everything else."""
        self._actions.append(action)

    def put_trouble(self, code: str, detail: str) -> None:
        """Tell of a trouble with the device once; empty when it is over."""
        if (code, detail) != self._trouble:
            self._trouble = code, detail
            self.put(Trouble(code=code, detail=detail))

    def take(self) -> list[DiskAction]:
        """Everything, and forget it."""
        actions, self._actions = self._actions, []
        return actions


@dataclass(slots=True)
class _Running:
    """A task and the request that it waits for."""

    urgency: int
    task: Task
    request: Request | None = None
    not_before_ms: int = 0


class Tasks:
    """All tasks of a node."""

    def __init__(self, present: Present, out: Outbox, *, failed: Callable[[DiskFailed | ClusterError], None]) -> None:
        """``failed`` is told why a task has ended before its time."""
        self._present = present
        self._out = out
        self._failed = failed
        self._running: list[_Running] = []
        self._busy: _Running | None = None
        self._asked_ms = 0

    def begin(self, urgency: int, task: Task) -> None:
        """Let a task come to its first request."""
        running = _Running(urgency=urgency, task=task)
        self._running.append(running)
        self._advance(running, None)

    def answered(self, answer: bytes | DiskFailed) -> None:
        """What the device says to the request under way."""
        running, self._busy = self._busy, None
        assert running is not None, "nothing was asked"
        self._advance(running, answer)

    def ask(self, spell: Callable[[Say], Write | int]) -> None:
        """Give the device its next request, if it has none.

        ``spell`` makes a writing of what is to be said, or answers with the time at which it can be said.
        """
        while self._busy is None:
            now_ms = self._present.now_ms
            ready = [each for each in self._running if each.request is not None and each.not_before_ms <= now_ms]
            if not ready:
                return
            running = min(ready, key=lambda each: each.urgency)
            request = running.request
            assert request is not None
            if isinstance(request, Say):
                spelled = spell(request)
                if isinstance(spelled, int):
                    running.not_before_ms = spelled
                    continue
                request = spelled
            running.request, self._busy = None, running
            self._asked_ms = now_ms
            self._out.put(Perform(request=request))

    def give_up(self) -> None:
        """End them all. The answer to the request under way, if there is one, reaches nobody any more."""
        self._running.clear()

    @property
    def under_way(self) -> frozenset[int]:
        """How urgent those are that have not ended."""
        return frozenset(running.urgency for running in self._running)

    @property
    def unanswered_ms(self) -> int:
        """How long the request under way has waited for the device; 0 if there is none."""
        return self._present.now_ms - self._asked_ms if self._busy is not None else 0

    @property
    def pauses_ms(self) -> list[int]:
        """When tasks that wait for a time will go on."""
        return [each.not_before_ms for each in self._running if each.not_before_ms > self._present.now_ms]

    def _advance(self, running: _Running, answer: bytes | DiskFailed | None) -> None:
        """Let a task go on to its next request, or to its end."""
        if running not in self._running and answer is not None:
            # It was given up while its request was under way.
            return
        try:
            if isinstance(answer, DiskFailed):
                running.request = running.task.throw(answer)
                running.not_before_ms = self._present.now_ms + RETRY_MS
            elif answer is None:
                running.request = next(running.task)
            else:
                running.request = running.task.send(answer)
        except (StopIteration, Withdrawn):
            self._end(running)
        except (DiskFailed, ClusterError) as error:
            self._end(running)
            self._failed(error)

    def _end(self, running: _Running) -> None:
        if running in self._running:
            self._running.remove(running)
