"""Terminate-all requests: starts them, reports their result, and updates the resource states.

A command from the service, the expiry of the lease and the exit of the service each trigger one. :mod:`.terminator`
does the work.
"""

from __future__ import annotations

import threading
from collections.abc import Callable

from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import DeadmanFired, EverythingTerminated, MonitorReport, TerminateEverything
from clussvc.resources.monitor.failsafe.crash_cleanup import CrashCleanup
from clussvc.resources.monitor.failsafe.deadman import StartGate
from clussvc.resources.monitor.failsafe.self_fence import SelfFenceTimer
from clussvc.resources.monitor.failsafe.terminator import Terminator
from clussvc.resources.monitor.main_loop import MainLoop
from clussvc.resources.monitor.state_table import StateTable

Survivors = tuple[ResourceId, ...]
"""Resources that could not be terminated."""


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
    ) -> None:
        self._terminator = terminator
        self._states = states
        self._loop = loop
        self._gate = gate
        self._crash_cleanup = crash_cleanup
        self._self_fence = self_fence
        self._report = report
        self.in_progress = 0
        """Number of requests that are running or not yet in the state table. Guarded by the start gate's lock."""
        self.unacknowledged = False
        """The lease expired and everything was terminated, but the service has not acknowledged that; see
        DeadmanFired.
        """

    def handle_command(self, command: TerminateEverything) -> None:
        """Handle TerminateEverything from the service."""

        def answer(left: Survivors) -> None:
            undoing = tuple(sorted(self._crash_cleanup.busy() - set(left))) if command.piecemeal else ()
            self._report(EverythingTerminated(ticket=command.ticket, left=left, undoing=undoing))

        self.unacknowledged = False
        self.start_in_thread("ender", command.why, answer, piecemeal=command.piecemeal)

    def handle_lease_expired(self, ended_ms: int) -> None:
        """Handle the expiry of the lease. Runs in the deadman thread."""

        def answer(left: Survivors) -> None:
            self._report(DeadmanFired(lease_ended_ms=ended_ms, left=left))

        self.unacknowledged = True
        self.terminate_or_fence(ended_ms, "the lease of this node expired", answer)

    def start_in_thread(
        self, name: str, reason: str, then: Callable[[Survivors], None], *, piecemeal: bool = False
    ) -> None:
        """Terminate everything in a new thread of that name."""
        threading.Thread(
            target=self.terminate_all, args=(reason, then), kwargs={"piecemeal": piecemeal}, name=name, daemon=True
        ).start()

    def terminate_or_fence(self, lease_ended_ms: int, reason: str, then: Callable[[Survivors], None]) -> None:
        """Terminate everything, and self-fence if that is not done one release budget after the lease
        expired. Blocks.
        """
        if self._self_fence is None:
            self.terminate_all(reason, then)
            return
        number = self._self_fence.arm(lease_ended_ms, reason)
        left = self.terminate_all(reason, then)
        self._self_fence.finish(number, clean=not left)

    def terminate_all(self, reason: str, then: Callable[[Survivors], None], *, piecemeal: bool = False) -> Survivors:
        """Terminate everything. Blocks until that is done; ``then`` runs in the main loop."""
        with self._gate.lock:
            self.in_progress += 1
        left = self._terminator.terminate_all(piecemeal=piecemeal)
        self._loop.post(lambda: self._finish(reason, left, then))
        return left

    def _finish(self, reason: str, left: Survivors, then: Callable[[Survivors], None]) -> None:
        with self._gate.lock:
            self.in_progress -= 1
        self._states.handle_all_terminated(reason, left)
        then(left)
