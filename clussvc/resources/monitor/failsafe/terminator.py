"""The end of everything that a monitor runs: for a lost lease, a dead service, a new beginning.

First all processes are killed together, then every resource is terminated side by side, then what dead monitors have
made is undone. Nothing is started meanwhile, and one end follows the other.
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
"""How long remains are waited for when their owner can go on without them: most are gone by then."""


class Terminator:
    """Ends everything; called from threads that may take their time. Hung workers are not waited for."""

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
        """End everything; what could not be terminated. ``piecemeal``: remains are undone on while others begin."""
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
                slot.handle.reap_ended()
            self._cgroups.remove_stale()
            _exit_if_hung(calls)
        return tuple(sorted(left))

    def _terminate(self, slots: list[ResourceSlot]) -> set[ResourceId]:
        """Terminate what this monitor has started; of which it is known that it runs on."""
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
                # What cannot be undone for other reasons is tried once more, with all records.
                if error.code in MAY_STILL_RUN:
                    left.add(slot.spec.resource)
                    self._log_left(slot.spec.resource, f"it could not be terminated: {describe_error(error)}")

        return Call(CallKind.TERMINATE, slot.spec.resource, work, TERMINATE_TIMEOUT_MS)


def _exit_if_hung(calls: list[Call]) -> None:
    """Nobody can vouch for what an online that has not returned will do; only the end of this process settles it.

    So no answer is given in that case: the service is told of the death, starts the next monitor, and has that one
    make sure that nothing is left.
    """
    hung = [
        call.resource for call in calls if call.kind is CallKind.ONLINE and call.begun and not call.finished.is_set()
    ]
    if hung:
        print(f"everything was terminated, but online of {', '.join(map(str, hung))} hangs", file=sys.stderr)
        sys.stderr.flush()
        os._exit(HUNG_STATUS)
