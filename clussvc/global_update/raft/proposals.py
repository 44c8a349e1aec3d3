"""What is pending: proposals of this node until it is known what became of them, and those that it carries for others.

Without a leader a proposal waits; with one it is handed to the library there, by a message of our own if that is
another node. An attempt whose answer is lost is repeated. An outcome that nobody can know is called unknown.
"""

from __future__ import annotations

import heapq
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

from clussvc.global_update.raft import wire
from clussvc.global_update.raft.entries import command_text
from clussvc.global_update.raft.failure import Callback, Failure, tell
from clussvc.global_update.raft.guard import Guard
from clussvc.global_update.raft.library import FAIL_REASON
from clussvc.global_update.raft.values import Done, Outcome, OutcomeKind, RaftSettings

NOT_APPLIED = frozenset(
    {
        FAIL_REASON.QUEUE_FULL,
        FAIL_REASON.MISSING_LEADER,
        FAIL_REASON.DISCARDED,
        FAIL_REASON.NOT_LEADER,
        FAIL_REASON.REQUEST_DENIED,
    }
)
"""The library's reasons that mean: this attempt was in vain for certain."""

FOREIGN_S_MAX = 30.0
"""After so long nobody waits any more for what was carried for another node."""


@dataclass(slots=True)
class _Pending:
    """A proposal of this node that waits for its outcome."""

    request: int
    command: bytes
    deadline_s: float
    done: Done
    sent_to: int | None = None
    sent_s: float = 0.0
    uncertain: bool = False
    """An earlier attempt may have been applied, or may be yet."""
    result: tuple[int, bytes] | None = None
    """Committed on the leader with this index and result; waits until this node has applied it too."""


class Proposals:
    """Of one node of the log."""

    def __init__(
        self,
        node_id: int,
        settings: RaftSettings,
        failure: Failure,
        *,
        boot: int,
        now_s: Callable[[], float],
        applied: Callable[[], int],
    ) -> None:
        """``applied``: how many commands this node has applied."""
        self._node_id = node_id
        self.settings = settings
        self._failure = failure
        self._boot = boot
        self._now_s = now_s
        self._applied = applied
        self._requests = 0
        self._pending: dict[int, _Pending] = {}
        self._deadlines: list[tuple[float, int]] = []
        self._unsent: deque[_Pending] = deque()
        self._unapplied: list[_Pending] = []
        self._routed_to: int | None = None
        self._retry_s = 0.0
        self._foreign: dict[tuple[int, int, int], float] = {}
        self._foreign_sweep_s = 0.0

    def attach(self, guard: Guard, raft: Any) -> None:
        """Meet the guard and the library's node; nothing is sent or received before."""
        self._guard = guard
        self._raft = raft

    def __len__(self) -> int:
        return len(self._pending)

    @property
    def idle(self) -> bool:
        """Whether nobody waits for anything, here or on another node."""
        return not (self._pending or self._foreign)

    @property
    def deadline_s(self) -> float:
        """When the next one is given up; infinity if there is none."""
        return self._deadlines[0][0] if self._deadlines else float("inf")

    # --- proposing --------------------------------------------------------------------------------------------------

    def add(self, command: bytes, timeout_s: float, done: Done) -> None:
        """Have it sent with the next step."""
        self._requests += 1
        pending = _Pending(self._requests, command, self._now_s() + timeout_s, done)
        self._pending[pending.request] = pending
        self._unsent.append(pending)
        heapq.heappush(self._deadlines, (pending.deadline_s, pending.request))

    def route(self) -> None:
        """Send what waits to the leader, and again what got no answer."""
        if not self._pending:
            return
        leader = self._guard.leader()
        if leader is None:
            return
        now, patience = self._now_s(), self.settings.election_timeout_s_max
        if leader != self._routed_to or now >= self._retry_s:
            self._routed_to, self._retry_s = leader, now + patience / 2
            for pending in self._pending.values():
                away = pending.result is None and pending.sent_to not in (None, self._node_id)
                if away and (pending.sent_to != leader or now - pending.sent_s > patience):
                    self._unsend(pending)
        for _ in range(len(self._unsent)):
            pending = self._unsent.popleft()
            if pending.request not in self._pending or pending.sent_to is not None or pending.result is not None:
                continue
            pending.sent_to, pending.sent_s = leader, now
            if leader == self._node_id:
                self._put(pending.command, partial(self._local_done, pending.request))
            else:
                self._guard.say(leader, wire.Forward(self._boot, pending.request, pending.command))

    def send_again(self, former: int) -> None:
        """What was sent to that node may be lost with it."""
        for pending in self._pending.values():
            if pending.sent_to == former:
                self._unsend(pending)

    def _unsend(self, pending: _Pending, *, certain: bool = False) -> None:
        """Have a proposal sent again; unless it is ``certain`` that the attempt was in vain, its outcome stays open."""
        if pending.sent_to is not None:
            pending.uncertain = pending.uncertain or not certain
            pending.sent_to = None
            self._unsent.append(pending)

    def _put(self, command: bytes, callback: Callback) -> None:
        self._raft.put(command_text(command), callback=self._failure.guarded(callback))

    def _local_done(self, request: int, result: bytes | None, reason: int) -> None:
        pending = self._pending.get(request)
        if pending is None:
            return
        if reason == FAIL_REASON.SUCCESS:
            assert result is not None
            self._finish(pending, Outcome(kind=OutcomeKind.COMMITTED, result=result))
        else:
            self._unsend(pending, certain=reason in NOT_APPLIED)

    # --- between nodes ----------------------------------------------------------------------------------------------

    def receive(self, sender: int, message: wire.Forward | wire.ForwardReply) -> None:
        """A command of another node, or what became of one of this node."""
        match message:
            case wire.Forward():
                self._carry(sender, message)
            case wire.ForwardReply():
                self._forward_answered(sender, message)

    def _carry(self, sender: int, message: wire.Forward) -> None:
        """Propose for another node, as leader."""
        key = (sender, message.boot, message.request)
        if key in self._foreign:
            return
        if not self._guard.is_leader or len(message.command) > self.settings.command_bytes_max:
            self._answer(key, "not-leader")
        elif len(self._foreign) >= self.settings.pending_max:
            self._answer(key, "busy")
        else:
            self._foreign[key] = self._now_s()
            self._put(message.command, partial(self._foreign_done, key))

    def _foreign_done(self, key: tuple[int, int, int], result: bytes | None, reason: int) -> None:
        if self._foreign.pop(key, None) is None:
            return
        if reason == FAIL_REASON.SUCCESS:
            assert result is not None
            self._answer(key, "committed", self._applied(), result)
        elif reason in NOT_APPLIED:
            self._answer(key, "lost")

    def _answer(self, key: tuple[int, int, int], status: str, index: int = 0, result: bytes = b"") -> None:
        sender, boot, request = key
        self._guard.say(sender, wire.ForwardReply(boot, request, status, index, result))

    def _forward_answered(self, sender: int, message: wire.ForwardReply) -> None:
        pending = self._pending.get(message.request)
        if message.boot != self._boot or pending is None or pending.result is not None:
            self._guard.drops["late answer to a forwarded command"] += 1
        elif message.status == "committed":
            pending.result = (message.index, message.result)
            self._unapplied.append(pending)
        elif pending.sent_to != sender:
            self._guard.drops["answer of a former leader"] += 1
        elif message.status == "busy" and not pending.uncertain:
            self._finish(
                pending, Outcome(kind=OutcomeKind.REFUSED, detail=f"node {sender}, the leader, has too much to do")
            )
        elif message.status == "lost":
            self._unsend(pending, certain=True)
        # A node that does not lead is asked again when the attempt times out, or another one when a leader is heard.

    # --- outcomes ---------------------------------------------------------------------------------------------------

    def settle(self) -> None:
        """Hand out the results of forwarded commands that this node has applied by now."""
        if not self._unapplied:
            return
        waiting, self._unapplied = self._unapplied, []
        for pending in waiting:
            assert pending.result is not None
            if pending.request not in self._pending:
                continue
            if pending.result[0] <= self._applied():
                self._finish(pending, Outcome(kind=OutcomeKind.COMMITTED, result=pending.result[1]))
            else:
                self._unapplied.append(pending)

    def expire(self) -> None:
        """Give up what has waited for too long."""
        now = self._now_s()
        while self._deadlines and self._deadlines[0][0] <= now:
            _, request = heapq.heappop(self._deadlines)
            pending = self._pending.get(request)
            if pending is not None:
                self._finish(pending, _verdict(pending, "no answer in time"))
        if now >= self._foreign_sweep_s:
            self._foreign_sweep_s = now + 1.0
            for key in [key for key, since in self._foreign.items() if now - since > FOREIGN_S_MAX]:
                del self._foreign[key]
        if len(self._deadlines) > 2 * len(self._pending) + 64:
            self._deadlines = [(pending.deadline_s, pending.request) for pending in self._pending.values()]
            heapq.heapify(self._deadlines)

    def state_replaced(self) -> None:
        """A snapshot of the leader is in force. Whether it has what was proposed here cannot be told any more."""
        self.send_again(self._node_id)
        self._foreign.clear()

    def fail_all(self, why: str) -> None:
        """This node has ended."""
        for pending in list(self._pending.values()):
            del self._pending[pending.request]
            tell(pending.done, _verdict(pending, why))

    def _finish(self, pending: _Pending, outcome: Outcome) -> None:
        self._pending.pop(pending.request, None)
        self._failure.tell(pending.done, outcome)


def _verdict(pending: _Pending, why: str) -> Outcome:
    if pending.result is not None:
        return Outcome(kind=OutcomeKind.COMMITTED, result=pending.result[1], detail="committed; this node lags behind")
    if pending.uncertain or pending.sent_to is not None:
        return Outcome(kind=OutcomeKind.UNKNOWN, detail=why)
    return Outcome(kind=OutcomeKind.REFUSED, detail=f"{why}: no leader is known")
