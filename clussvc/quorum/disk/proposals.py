"""Pending commands of the quorum disk log, which wait for the disk or for the owner's reply."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.quorum.disk.messages import CommandCallback, ForwardResult, ProposalResult
from clussvc.quorum.disk.tasks import DiskContext

QUEUE_MAX = 4_096
"""Limit on the commands waiting to be written, and on this node's commands waiting for the owner."""


@dataclass(slots=True)
class PendingCommand:
    """A command that is waiting to be written, or for the owner's reply."""

    command: bytes
    done: CommandCallback
    deadline_ms: int
    index: int = 0
    """The index at which it was committed, while this node has yet to apply it; 0 if unknown."""


class ForwardedCommands:
    """The commands that this node has forwarded to the owner. Each callback is called exactly once."""

    def __init__(self, context: DiskContext, boot: int) -> None:
        self._context = context
        self._boot = boot
        self._requests = 0
        self._waiting: dict[int, PendingCommand] = {}

    @property
    def full(self) -> bool:
        """Whether further commands must be refused."""
        return len(self._waiting) >= QUEUE_MAX

    @property
    def deadlines_ms(self) -> list[int]:
        """The deadline of each command."""
        return [waiting.deadline_ms for waiting in self._waiting.values()]

    def add(self, waiting: PendingCommand) -> int:
        """Add a command and return its request number."""
        self._requests += 1
        self._waiting[self._requests] = waiting
        return self._requests

    def answered(self, answer: ForwardResult, *, applied_index: int) -> None:
        """Handle the owner's reply. Success is reported only after this node has applied the command too."""
        waiting = self._waiting.get(answer.request)
        if answer.boot != self._boot or waiting is None:
            return
        if answer.fate is ProposalResult.COMMITTED and answer.index > applied_index:
            waiting.index = answer.index
            return
        del self._waiting[answer.request]
        waiting.done(answer.fate, answer.detail)

    def applied(self, index: int) -> None:
        """Complete the commands committed up to ``index``, which this node has now applied."""
        for request in [request for request, each in self._waiting.items() if 0 < each.index <= index]:
            self._waiting.pop(request).done(ProposalResult.COMMITTED, "")

    def expire(self) -> None:
        """Fail the commands whose deadline has passed."""
        now_ms = self._context.now_ms
        for request in [request for request, each in self._waiting.items() if now_ms >= each.deadline_ms]:
            _abandon(self._waiting.pop(request), "the owner of the quorum disk did not reply in time")

    def fail(self, reason: str) -> None:
        """Fail all commands, because the owner will not reply."""
        waiting, self._waiting = self._waiting, {}
        for each in waiting.values():
            _abandon(each, reason)


def _abandon(waiting: PendingCommand, reason: str) -> None:
    if waiting.index:
        waiting.done(ProposalResult.COMMITTED, "committed; this node lags behind")
    else:
        waiting.done(ProposalResult.UNKNOWN, reason)
