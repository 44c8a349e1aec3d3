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

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.resources.monitor.deadman import StartGate
from clussvc.resources.monitor.entry_points import KILL_LIMIT_MS, TERMINATE_LIMIT_MS, UNSURE, EntryPoints, words
from clussvc.resources.monitor.groups import MonitorGroups
from clussvc.resources.monitor.kernel import monotonic_ms
from clussvc.resources.monitor.processes import RESOURCE_MARKER, everything_of, kill_all, marker_of
from clussvc.resources.monitor.protocol import HUNG_STATUS
from clussvc.resources.monitor.records import RecordBook
from clussvc.resources.monitor.remains import WAIT_MS, Remains
from clussvc.resources.monitor.slot import Slot
from clussvc.resources.monitor.workers import Call, CallKind, CallPool

ABORTABLE: Final = frozenset({CallKind.OPEN, CallKind.ONLINE, CallKind.OFFLINE, CallKind.POLL, CallKind.RELOAD})
PIECE_MS: Final = 100
"""How long remains are waited for when their owner can go on without them: most are gone by then."""


class Ender:
    """Ends everything; called from threads that may take their time. Hung workers are not waited for."""

    def __init__(
        self,
        run_folder: Path,
        *,
        gate: StartGate,
        pool: CallPool,
        entry: EntryPoints,
        records: RecordBook,
        groups: MonitorGroups,
        remains: Remains,
        slots: Callable[[], list[Slot]],
        log_left: Callable[[ResourceId, str], None],
    ) -> None:
        self._run_folder = run_folder
        self._gate = gate
        self._pool = pool
        self._entry = entry
        self._records = records
        self._groups = groups
        self._remains = remains
        self._slots = slots
        self._log_left = log_left
        self._one = threading.Lock()

    def end(self, *, piecemeal: bool = False) -> tuple[ResourceId, ...]:
        """End everything; what could not be terminated. ``piecemeal``: remains are undone on while others begin."""
        with self._one, self._gate.closed():
            slots = self._slots()
            calls = [call for slot in slots if (call := slot.call) is not None and call.kind in ABORTABLE]
            for call in calls:
                call.abort()
            self._groups.enter()
            everything = everything_of(str(self._run_folder), self._groups.members, self._remains.helpers)
            kill_all(everything, KILL_LIMIT_MS, self._groups.kill)
            left = self._terminate(slots)
            self._remains.undo()
            undoing = self._remains.wait(PIECE_MS if piecemeal else WAIT_MS)
            if not piecemeal:
                left |= undoing
            for pid in kill_all(everything, KILL_LIMIT_MS, self._groups.kill):
                left.add(ResourceId(marker_of(pid, RESOURCE_MARKER) or f"process {pid}"))
            for slot in slots:
                slot.handle.reap_ended()
            self._groups.tidy()
            _leave_if_hung(calls)
        return tuple(sorted(left))

    def _terminate(self, slots: list[Slot]) -> set[ResourceId]:
        """Terminate what this monitor has started; of which it is known that it runs on."""
        left: set[ResourceId] = set()
        recorded = {record.resource for record in self._records.all()}
        active = [
            slot
            for slot in slots
            if slot.state is not ResourceState.OFFLINE or slot.call is not None or slot.spec.resource in recorded
        ]
        deadline_ms = monotonic_ms() + TERMINATE_LIMIT_MS
        for call in [self._pool.submit(self._last_call(slot, left)) for slot in active]:
            call.finished.wait(max(deadline_ms - monotonic_ms(), 0) / 1000)
        return left

    def _last_call(self, slot: Slot, left: set[ResourceId]) -> Call:
        aborted = slot.call
        slot.handle.reason = StateChangeReason.RUNDOWN

        def work() -> None:
            try:
                self._entry.last(slot, aborted)
            except ClusterError as error:
                # What cannot be undone for other reasons is tried once more, with all records.
                if error.code in UNSURE:
                    left.add(slot.spec.resource)
                    self._log_left(slot.spec.resource, f"it could not be terminated: {words(error)}")

        return Call(CallKind.TERMINATE, slot.spec.resource, work, TERMINATE_LIMIT_MS)


def _leave_if_hung(calls: list[Call]) -> None:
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
