"""Who counts in the log: computed from snapshot and journal, and changed by one node at a time."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from clussvc.global_update.raft.failure import Callback, Failure, tell
from clussvc.global_update.raft.journal import Journal
from clussvc.global_update.raft.library import FAIL_REASON
from clussvc.global_update.raft.proposals import NOT_APPLIED
from clussvc.global_update.raft.values import Done, Outcome, OutcomeKind
from clussvc.quorum.stand_in import Decision, change_refused, is_stand_in

MEMBERSHIP_TIMEOUT_S = 10.0


class Members:
    """The members of the log, as this node has read of them, and the change that it has asked for."""

    def __init__(self, journal: Journal, base: frozenset[int], failure: Failure, now_s: Callable[[], float]) -> None:
        """``base``: the members before the changes that the journal has."""
        self._journal = journal
        self.base = base
        self._failure = failure
        self._now_s = now_s
        self._in_flight: Done | None = None
        self._deadline_s = 0.0
        self.submitted = False
        """Whether a change was asked for since the last step."""

    def at(self, index: int) -> frozenset[int]:
        """After that entry of the log."""
        if not self._journal.changes:
            return self.base
        members = set(self.base)
        for change in self._journal.changes:
            if change.index > index:
                break
            if change.adding:
                members.add(change.node_id)
            else:
                members.discard(change.node_id)
        return frozenset(members)

    def now(self) -> frozenset[int]:
        """By the newest entry, committed or not."""
        return self.at(2**63)

    # --- changes ----------------------------------------------------------------------------------------------------

    @property
    def changing(self) -> bool:
        """Whether this node waits for a change that it has asked for."""
        return self._in_flight is not None

    def refusal(
        self, node_id: int, *, adding: bool, applied: int, decision: Decision | None, reachable: Callable[[int], bool]
    ) -> str | None:
        """Why a settled leader may not change that node's membership now. ``applied``: its last applied entry."""
        if self.changing or any(change.index > applied for change in self._journal.changes):
            return "another change of the members is under way"
        if node_id == self._journal.identity.node_id:
            return "the leader cannot add or remove itself; stop it first, then ask the next leader"
        members = self.now()
        if adding and node_id in members:
            return f"node {node_id} is a member already"
        if not adding and node_id not in members:
            return f"node {node_id} is not a member"
        refused = change_refused(members, decision, node_id, adding=adding)
        if refused:
            return refused
        if adding and not is_stand_in(node_id) and not reachable(node_id):
            return f"node {node_id} is not connected, and a member that cannot answer would hold up the cluster"
        return None

    def begin(self, done: Done) -> Callback:
        """A change is asked for; the answer is what the library has to call."""
        self._in_flight = done
        self._deadline_s = self._now_s() + MEMBERSHIP_TIMEOUT_S
        self.submitted = True
        return self._failure.guarded(partial(self._done, done))

    def expire(self) -> None:
        """Give up a change that has waited for too long."""
        if self._in_flight is not None and self._now_s() >= self._deadline_s:
            self._end(Outcome(kind=OutcomeKind.UNKNOWN, detail="the change was not confirmed in time"))

    def fail(self, why: str) -> None:
        """This node has ended."""
        done, self._in_flight = self._in_flight, None
        if done is not None:
            tell(done, Outcome(kind=OutcomeKind.UNKNOWN, detail=why))

    def _done(self, asked_by: Done, result: bytes | None, reason: int) -> None:
        del result
        if self._in_flight is not asked_by:
            return
        if reason == FAIL_REASON.SUCCESS:
            self._end(Outcome(kind=OutcomeKind.COMMITTED))
        elif reason in NOT_APPLIED:
            self._end(Outcome(kind=OutcomeKind.REFUSED, detail="this node led no longer when the change was due"))
        else:
            self._end(Outcome(kind=OutcomeKind.UNKNOWN, detail="the leader changed meanwhile"))

    def _end(self, outcome: Outcome) -> None:
        done, self._in_flight = self._in_flight, None
        if done is not None:
            self._failure.tell(done, outcome)
