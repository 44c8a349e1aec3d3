"""Terminate-all: stops everything that a monitor runs, when the lease expires, the service dies or a monitor starts.

First all processes are killed together. Then all resources are terminated in parallel. Finally the changes left by
crashed monitors are undone. Nothing can start meanwhile, and terminate-all runs do not overlap.
"""

from __future__ import annotations

import os
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Final

from clussvc.linux.process.tree import RESOURCE_MARKER, everything_of, kill_all, marker_of
from clussvc.linux.syscalls import monotonic_ms
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.resources.monitor.calls.workers import Call, CallKind, CallPool
from clussvc.resources.monitor.entry_points import (
    KILL_TIMEOUT_MS,
    MAY_STILL_RUN,
    TERMINATE_TIMEOUT_MS,
    EntryPoints,
    describe_error,
)
from clussvc.resources.monitor.failsafe.crash_cleanup import CLEANUP_TIMEOUT_MS, CrashCleanup
from clussvc.resources.monitor.failsafe.deadman import StartGate
from clussvc.resources.monitor.failsafe.undo_log import UndoLog
from clussvc.resources.monitor.process.cgroups import MonitorCgroups
from clussvc.resources.monitor.protocol import HUNG_STATUS
from clussvc.resources.monitor.resource_slot import ResourceSlot

ABORTABLE: Final = frozenset({CallKind.OPEN, CallKind.ONLINE, CallKind.OFFLINE, CallKind.POLL, CallKind.RELOAD})
INCREMENTAL_WAIT_MS: Final = 100
"""How long to wait for crash cleanup when the caller can continue without it. Most cleanups finish by then."""


class Terminator:
    """Performs a terminate-all. It blocks the calling thread, but does not wait for hung workers."""

    def __init__(
        self,
        run_dir: Path,
        *,
        gate: StartGate,
        pool: CallPool,
        entry: EntryPoints,
        undo_log: UndoLog,
        cgroups: MonitorCgroups,
        crash_cleanup: CrashCleanup,
        slots: Callable[[], list[ResourceSlot]],
        log_left: Callable[[ResourceId, str], None],
    ) -> None:
        self._run_dir = run_dir
        self._gate = gate
        self._pool = pool
        self._entry = entry
        self._undo_log = undo_log
        self._cgroups = cgroups
        self._crash_cleanup = crash_cleanup
        self._slots = slots
        self._log_left = log_left
        self._lock = threading.Lock()

    def terminate_all(self, *, piecemeal: bool = False) -> tuple[ResourceId, ...]:
        """Terminate everything, and return the resources that could not be terminated.

        With ``piecemeal``, crash cleanup continues in the background while other resources start.
        """
        with self._lock, self._gate.closed():
            slots = self._slots()
            calls = [call for slot in slots if (call := slot.call) is not None and call.kind in ABORTABLE]
            for call in calls:
                call.abort()
            self._cgroups.enter()
            everything = everything_of(str(self._run_dir), self._cgroups.members, self._crash_cleanup.helpers)
            kill_all(everything, KILL_TIMEOUT_MS, self._cgroups.kill)
            left = self._terminate(slots)
            self._crash_cleanup.undo()
            undoing = self._crash_cleanup.wait(INCREMENTAL_WAIT_MS if piecemeal else CLEANUP_TIMEOUT_MS)
            if not piecemeal:
                left |= undoing
            for pid in kill_all(everything, KILL_TIMEOUT_MS, self._cgroups.kill):
                left.add(ResourceId(marker_of(pid, RESOURCE_MARKER) or f"process {pid}"))
            for slot in slots:
                slot.handle.reap_exited()
            self._cgroups.remove_stale()
            _exit_if_hung(calls)
        return tuple(sorted(left))

    def _terminate(self, slots: list[ResourceSlot]) -> set[ResourceId]:
        """Terminate the resources started by this monitor, and return those that may still be running."""
        left: set[ResourceId] = set()
        recorded = {record.resource for record in self._undo_log.all()}
        active = [
            slot
            for slot in slots
            if slot.state is not ResourceState.OFFLINE or slot.call is not None or slot.spec.resource in recorded
        ]
        deadline_ms = monotonic_ms() + TERMINATE_TIMEOUT_MS
        for call in [self._pool.submit(self._terminate_call(slot, left)) for slot in active]:
            call.finished.wait(max(deadline_ms - monotonic_ms(), 0) / 1000)
        return left

    def _terminate_call(self, slot: ResourceSlot, left: set[ResourceId]) -> Call:
        aborted = slot.call
        slot.handle.reason = StateChangeReason.RUNDOWN

        def work() -> None:
            try:
                self._entry.terminate_without_kill(slot, aborted)
            except ClusterError as error:
                # Undo failures with other codes are retried afterwards, together with all other undo records.
                if error.code in MAY_STILL_RUN:
                    left.add(slot.spec.resource)
                    self._log_left(slot.spec.resource, f"it could not be terminated: {describe_error(error)}")

        return Call(CallKind.TERMINATE, slot.spec.resource, work, TERMINATE_TIMEOUT_MS)


def _exit_if_hung(calls: list[Call]) -> None:
    """Exit the process if an online call is hung, since only that guarantees that the call starts nothing later.

    No reply is sent in that case. The service notices the exit, starts a new monitor, and has it confirm that nothing
    is left.
    """
    hung = [
        call.resource for call in calls if call.kind is CallKind.ONLINE and call.started and not call.finished.is_set()
    ]
    if hung:
        print(f"everything was terminated, but online of {', '.join(map(str, hung))} hangs", file=sys.stderr)
        sys.stderr.flush()
        os._exit(HUNG_STATUS)
