"""Commands that wait: for the disk of the owner, or for the owner's word what became of them."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.quorum_disk.messages import Answer, Done, Fate
from clussvc.quorum_disk.tasks import Present

QUEUE_MAX = 4_096
"""Commands that may wait to be written, and proposals of this node that may wait for the owner."""


@dataclass(slots=True)
class Waiting:
    """A command that waits to be written, or for the owner's answer."""

    command: bytes
    done: Done
    deadline_ms: int
    index: int = 0
    """Committed at this index, which this node has not applied yet; 0: nothing is known."""


class Forwarded:
    """The proposals that this node has handed to the owner. Each is told once what became of it."""

    def __init__(self, present: Present, boot: int) -> None:
        self._present = present
        self._boot = boot
        self._requests = 0
        self._waiting: dict[int, Waiting] = {}

    @property
    def full(self) -> bool:
        """Whether another one must be refused."""
        return len(self._waiting) >= QUEUE_MAX

    @property
    def deadlines_ms(self) -> list[int]:
        """When each is given up."""
        return [waiting.deadline_ms for waiting in self._waiting.values()]

    def add(self, waiting: Waiting) -> int:
        """The number under which the owner is asked."""
        self._requests += 1
        self._waiting[self._requests] = waiting
        return self._requests

    def answered(self, answer: Answer, *, applied_index: int) -> None:
        """What the owner says. Success is told when this node has applied the command, too."""
        waiting = self._waiting.get(answer.request)
        if answer.boot != self._boot or waiting is None:
            return
        if answer.fate is Fate.COMMITTED and answer.index > applied_index:
            waiting.index = answer.index
            return
        del self._waiting[answer.request]
        waiting.done(answer.fate, answer.detail)

    def applied(self, index: int) -> None:
        """This node has applied all entries so far."""
        for request in [request for request, each in self._waiting.items() if 0 < each.index <= index]:
            self._waiting.pop(request).done(Fate.COMMITTED, "")

    def expire(self) -> None:
        """Give up what has waited for too long."""
        now_ms = self._present.now_ms
        for request in [request for request, each in self._waiting.items() if now_ms >= each.deadline_ms]:
            _leave(self._waiting.pop(request), "the owner of the quorum disk has not answered in time")

    def fail(self, why: str) -> None:
        """The owner that was asked will not answer any more."""
        waiting, self._waiting = self._waiting, {}
        for each in waiting.values():
            _leave(each, why)


def _leave(waiting: Waiting, why: str) -> None:
    if waiting.index:
        waiting.done(Fate.COMMITTED, "committed; this node lags behind")
    else:
        waiting.done(Fate.UNKNOWN, why)
