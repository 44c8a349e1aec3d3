"""Terminate-all requests: starts them, reports their result, and updates the resource states.

A command from the service, the expiry of the lease and the exit of the service each trigger one. :mod:`.terminator`
does the work.

The first two may suspend resources instead. That gets half of the time that remains of the release budget, so that
termination still fits if it fails.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection
from typing import Final

from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import DeadmanFired, EverythingTerminated, MonitorReport, TerminateEverything
from clussvc.monitor.failsafe.crash_cleanup import CrashCleanup
from clussvc.monitor.failsafe.deadman import LeaseExpiry, StartGate
from clussvc.monitor.failsafe.self_fence import SelfFenceTimer
from clussvc.monitor.failsafe.terminator import Keep, Outcome, Terminator
from clussvc.monitor.main_loop import MainLoop
from clussvc.monitor.state_table import StateTable
from clussvc.monitor.suspension.priority import PriorityBoost
from clussvc.plugin.monitor_link.lease_shm import SharedLease
from clussvc.system.syscalls import monotonic_ms

Survivors = tuple[ResourceId, ...]
"""Resources that could not be terminated."""

SUSPEND_SHARE_MIN: Final = 0.25
"""The share of the release budget that a suspension gets even if it starts late. Termination would be no faster."""


class TerminateRequests:
    """Runs terminate-all requests. They may come from any thread; the replies are sent from the main loop."""

    def __init__(
        self,
        terminator: Terminator,
        states: StateTable,
        loop: MainLoop,
        *,
        gate: StartGate,
        crash_cleanup: CrashCleanup,
        self_fence: SelfFenceTimer | None,
        report: Callable[[MonitorReport], None],
        budget_ms: Callable[[], int],
        on_suspended: Callable[[], None],
        lease: SharedLease | None,
    ) -> None:
        self._lease = lease
        self._terminator = terminator
        self._states = states
        self._loop = loop
        self._gate = gate
        self._crash_cleanup = crash_cleanup
        self._self_fence = self_fence
        self._report = report
        self._budget_ms = budget_ms
        self._on_suspended = on_suspended
        self.boost = PriorityBoost()
        self._first_thread: threading.Thread | None = None
        self.in_progress = 0
        """Number of requests that are running or not yet in the state table. Guarded by the start gate's lock."""
        self._held_answers: list[Callable[[], None]] = []
        """Answers that wait for the end of another request."""
        self.unacknowledged = False
        """The lease expired and everything was terminated, but the service has not acknowledged that; see
        DeadmanFired.
        """

    def handle_command(self, command: TerminateEverything) -> None:
        """Handle TerminateEverything from the service."""

        def answer(left: Survivors) -> None:
            if command.keep and self.in_progress:
                # After a pause the deadman fires at the same time, and a resume would be refused until it has finished.
                self._held_answers.append(lambda: answer(left))
                return
            undoing = tuple(sorted(self._crash_cleanup.busy() - set(left))) if command.piecemeal else ()
            slots = {each: self._states.slots[each] for each in command.keep if each in self._states.slots}
            since = {each: slot.suspension.since_ms for each, slot in slots.items() if slot.suspension is not None}
            reasons = {each: slot.not_suspended for each, slot in slots.items() if each not in since}
            self._report(
                EverythingTerminated(
                    ticket=command.ticket,
                    left=left,
                    undoing=undoing,
                    suspended=tuple(since),
                    not_suspended={each: reason for each, reason in reasons.items() if reason},
                    suspended_at_ms=min(since.values(), default=0),
                )
            )

        self.unacknowledged = False
        if command.keep:
            self.boost.begin(self._budget_ms())
        keep = self._keep(frozenset(command.keep), self._budget_ms()) if command.keep else None
        self.start_in_thread("ender", command.why, answer, piecemeal=command.piecemeal, keep=keep)

    def _keep(self, resources: Collection[ResourceId] | None, left_ms: int) -> Keep:
        share_ms = max(left_ms // 2, int(self._budget_ms() * SUSPEND_SHARE_MIN))
        return Keep(resources=resources, deadline_ms=monotonic_ms() + share_ms)

    def handle_lease_expired(self, expiry: LeaseExpiry) -> None:
        """Handle the expiry of the lease. Runs in the deadman thread."""

        def answer(left: Survivors) -> None:
            if self._lease is not None and not left:
                self._lease.mark_released()
            self._report(DeadmanFired(lease_ended_ms=expiry.ended_ms, left=left))

        self.unacknowledged = True
        budget_ms = self._budget_ms()
        may_suspend = any(slot.spec.suspend_ms for slot in [*self._states.slots.values()])
        from_ms = expiry.budget_from_ms
        if may_suspend and expiry.noticed_ms >= expiry.ended_ms + budget_ms:
            # It is too late to fence in time, whatever the cause. The budget starts again, as it does in the service.
            from_ms = expiry.noticed_ms
        reason = "the lease of this node expired"
        finish = self._arm_self_fence(from_ms, reason, expiry.noticed_ms)
        keep = self._keep(None, from_ms + budget_ms - expiry.noticed_ms)
        if may_suspend:
            self.boost.begin(budget_ms)
        finish(self.terminate_all(reason, answer, keep))

    def start_in_thread(
        self,
        name: str,
        reason: str,
        then: Callable[[Survivors], None],
        *,
        piecemeal: bool = False,
        keep: Keep | None = None,
    ) -> None:
        """Terminate everything in a new thread of that name."""
        with self._gate.lock:
            self.in_progress += 1  # No later command may resume what this request is about to terminate.
        first = self._first_thread

        def run() -> None:
            if first is not None:
                first.join()  # Otherwise the monitor's initial cleanup could refuse a start that follows the reply.
            self._run(reason, then, piecemeal, keep)

        thread = threading.Thread(target=run, name=name, daemon=True)
        thread.start()
        self._first_thread = first or thread

    def terminate_or_fence(self, from_ms: int, reason: str, then: Callable[[Survivors], None]) -> None:
        """Terminate everything, and self-fence if that is not done one release budget after ``from_ms``. Blocks."""
        finish = self._arm_self_fence(from_ms, reason, from_ms)
        finish(self.terminate_all(reason, then))

    @property
    def can_self_fence(self) -> bool:
        """Whether this monitor has a method to fence the machine."""
        return self._self_fence is not None and self._self_fence.is_enabled()

    def _arm_self_fence(self, from_ms: int, reason: str, noticed_ms: int) -> Callable[[Survivors], None]:
        """Set the deadline of a terminate-all, and return the function that takes its result."""
        timer = self._self_fence
        if timer is None or not timer.is_enabled():
            return lambda _left: None
        number = timer.arm(from_ms, reason, noticed_ms)
        return lambda left: timer.finish(number, clean=not left)

    def terminate_all(self, reason: str, then: Callable[[Survivors], None], keep: Keep | None = None) -> Survivors:
        """Terminate everything. Blocks until that is done; ``then`` runs in the main loop."""
        with self._gate.lock:
            self.in_progress += 1
        return self._run(reason, then, False, keep)

    def _run(self, reason: str, then: Callable[[Survivors], None], piecemeal: bool, keep: Keep | None) -> Survivors:
        outcome = self._terminator.terminate_all(piecemeal=piecemeal, keep=keep)
        self._loop.post(lambda: self._finish(reason, outcome, then))
        return outcome.left

    def _finish(self, reason: str, outcome: Outcome, then: Callable[[Survivors], None]) -> None:
        with self._gate.lock:
            self.in_progress -= 1
        self._states.handle_all_terminated(reason, outcome.left, outcome.suspended)
        if outcome.suspended:
            self._on_suspended()
        then(outcome.left)
        held, self._held_answers = self._held_answers, []
        for answer in held:
            answer()
