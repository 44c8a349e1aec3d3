"""Task scheduler for quorum disk I/O: the task with the highest priority issues the next device request.

A *task* is a longer operation, such as polling, an election, a takeover, an append or a compaction. It is a generator
that yields requests and receives the replies. Only one request is outstanding, and the next is chosen after its reply,
so lease renewal overtakes all other work.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from dataclasses import dataclass

from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.settings import DiskTiming
from clussvc.quorum.disk.layout import NodeSlot
from clussvc.quorum.disk.messages import DeviceProblem, DiskAction, DiskFailed, DiskRequest, Perform, Write

RETRY_MS = 50
"""Pause after a device error."""

RENEWING, WRITING, WATCHING = 0, 1, 2
"""Task priorities; the lowest number runs first. There is at most one task of each kind."""


@dataclass(frozen=True, slots=True)
class WriteSlot:
    """Request to write this node's slot. The change is applied when the write is issued, since tasks overtake each
    other.
    """

    change: Callable[[NodeSlot], NodeSlot]


Request = DiskRequest | WriteSlot
Task = Generator[Request, bytes]


class Withdrawn(Exception):
    """This node abandons the election and goes back to polling."""


@dataclass(slots=True)
class DiskContext:
    """Current inputs shared by all parts of the log. They change only when the log receives input."""

    now_ms: int
    """The latest time passed to the log, on the node's own clock."""
    timing: DiskTiming
    election_wanted: bool = False
    """Whether this node should poll the disk, because it receives no grants from an owner."""
    client_networks: int = 1
    """Number of client networks that work on this node."""
    owner_wrote: tuple[NodeId, int] | None = None
    """The owner that this node followed last, and the newest slot counter that it reported."""


class DiskOutbox:
    """Queue of pending actions."""

    def __init__(self) -> None:
        self._actions: list[DiskAction] = []
        self._problem = ("", "")

    def put(self, action: DiskAction) -> None:
        """Append an action."""
        self._actions.append(action)

    def put_problem(self, code: str, detail: str) -> None:
        """Report a device problem unless it is unchanged. Empty strings mean that it is over."""
        if (code, detail) != self._problem:
            self._problem = code, detail
            self.put(DeviceProblem(code=code, detail=detail))

    def take(self) -> list[DiskAction]:
        """Return and clear the pending actions, in order."""
        actions, self._actions = self._actions, []
        return actions


@dataclass(slots=True)
class _Running:
    """A task and its next request."""

    priority: int
    task: Task
    request: Request | None = None
    not_before_ms: int = 0


class TaskScheduler:
    """Runs the disk tasks of one node."""

    def __init__(
        self, context: DiskContext, out: DiskOutbox, *, failed: Callable[[DiskFailed | ClusterError], None]
    ) -> None:
        """``failed`` is called with the error that ends a task."""
        self._context = context
        self._out = out
        self._failed = failed
        self._running: list[_Running] = []
        self._busy: _Running | None = None
        self._issued_ms = 0

    def begin(self, priority: int, task: Task) -> None:
        """Start a task and run it up to its first request."""
        running = _Running(priority=priority, task=task)
        self._running.append(running)
        self._advance(running, None)

    def answered(self, answer: bytes | DiskFailed) -> None:
        """Pass the device's reply to the task that issued the request."""
        running, self._busy = self._busy, None
        assert running is not None, "no request is outstanding"
        self._advance(running, answer)

    def issue_request(self, encode_write: Callable[[WriteSlot], Write | int]) -> None:
        """Issue the next device request unless one is outstanding.

        ``encode_write`` converts a slot change to a write request, or returns the time at which it can be written.
        """
        while self._busy is None:
            now_ms = self._context.now_ms
            ready = [each for each in self._running if each.request is not None and each.not_before_ms <= now_ms]
            if not ready:
                return
            running = min(ready, key=lambda each: each.priority)
            request = running.request
            assert request is not None
            if isinstance(request, WriteSlot):
                encoded = encode_write(request)
                if isinstance(encoded, int):
                    running.not_before_ms = encoded
                    continue
                request = encoded
            running.request, self._busy = None, running
            self._issued_ms = now_ms
            self._out.put(Perform(request=request))

    def cancel_all(self) -> None:
        """Cancel all tasks. The reply to an outstanding request is discarded."""
        self._running.clear()

    @property
    def running_priorities(self) -> frozenset[int]:
        """The priorities of the running tasks."""
        return frozenset(running.priority for running in self._running)

    @property
    def unanswered_ms(self) -> int:
        """How long the outstanding request has waited for the device; 0 if there is none."""
        return self._context.now_ms - self._issued_ms if self._busy is not None else 0

    @property
    def pauses_ms(self) -> list[int]:
        """The times at which paused tasks resume."""
        return [each.not_before_ms for each in self._running if each.not_before_ms > self._context.now_ms]

    def _advance(self, running: _Running, answer: bytes | DiskFailed | None) -> None:
        """Run a task up to its next request or its end."""
        if running not in self._running and answer is not None:
            # The task was canceled while its request was outstanding.
            return
        try:
            if isinstance(answer, DiskFailed):
                running.request = running.task.throw(answer)
                running.not_before_ms = self._context.now_ms + RETRY_MS
            elif answer is None:
                running.request = next(running.task)
            else:
                running.request = running.task.send(answer)
        except StopIteration, Withdrawn:
            self._end(running)
        except (DiskFailed, ClusterError) as error:
            self._end(running)
            self._failed(error)

    def _end(self, running: _Running) -> None:
        if running in self._running:
            self._running.remove(running)
