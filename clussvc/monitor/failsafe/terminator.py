"""Terminate-all: stops everything that a monitor runs, when the lease expires, the service dies or a monitor starts.

First all processes are killed together, and what they have yet to send is discarded. Then all resources are terminated
in parallel; addresses do not wait for processes that are slow to exit. Finally the changes left by crashed monitors are
undone. Nothing can start meanwhile, and terminate-all runs do not overlap.

Groups that can be suspended (:mod:`clussvc.monitor.suspension.suspender`) are left out if the caller wants
that. The others are terminated meanwhile in a second thread, so that they keep the whole release budget. A group whose
suspension fails is terminated as soon as the time for suspending is over.
"""

from __future__ import annotations

import os
import sys
import threading
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.suspension import StepFailed
from clussvc.model.ids import ResourceId
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.monitor.calls.pool import Call, CallKind, CallPool
from clussvc.monitor.entry_points import (
    KILL_TIMEOUT_MS,
    MAY_STILL_RUN,
    SUSPENDED_KILL_MS,
    TERMINATE_TIMEOUT_MS,
    EntryPoints,
)
from clussvc.monitor.failsafe.crash_cleanup import CLEANUP_TIMEOUT_MS, CrashCleanup
from clussvc.monitor.failsafe.deadman import StartGate
from clussvc.monitor.failsafe.undo_log import UndoLog
from clussvc.monitor.process.cgroups import MonitorCgroups
from clussvc.monitor.resource_slot import ResourceSlot
from clussvc.monitor.suspension.suspender import Suspender, Unit, goes_first
from clussvc.monitor.workers.supervisor import WorkerSupervisor
from clussvc.plugin.monitor_link.protocol import HUNG_STATUS
from clussvc.plugin.sdk.errors import describe_error
from clussvc.system.process.pauses import Countdown
from clussvc.system.process.send_queues import stop_sending
from clussvc.system.process.tree import (
    RESOURCE_MARKER,
    ProcessInfo,
    ProcessSelector,
    everything_of,
    kill_all,
    marker_of,
)

ABORTABLE: Final = frozenset({CallKind.OPEN, CallKind.ONLINE, CallKind.OFFLINE, CallKind.POLL, CallKind.RELOAD})
INCREMENTAL_WAIT_MS: Final = 100
"""How long to wait for crash cleanup when the caller can continue without it. Most cleanups finish by then."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Keep:
    """The part of a terminate-all that is suspended instead."""

    resources: Collection[ResourceId] | None
    """None means all that can be suspended."""
    deadline_ms: int
    """When the time for suspending is over, on the monotonic clock."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The result of a terminate-all."""

    left: tuple[ResourceId, ...]
    """The resources that could not be terminated."""
    suspended: frozenset[ResourceId]


def abort_calls(slot: ResourceSlot) -> Call | None:
    """Abort the calls of a resource that is about to be terminated, and return the one that may still change most."""
    stop, call = slot.stop_call, slot.call  # The main loop may move a call from the first field to the second.
    calls = [slot.resume_call, slot.suspend_call, call if call is not None and call.kind in ABORTABLE else None, stop]
    running = [each for each in calls if each is not None]
    for each in running:
        each.abort()
    return running[0] if running else None


class Terminator:
    """Performs a terminate-all. It blocks the calling thread, but does not wait for hung calls."""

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
        workers: WorkerSupervisor,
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
        self._workers = workers
        self._slots = slots
        self._log_left = log_left
        self._lock = threading.Lock()
        self._suspender = Suspender(pool, cgroups)

    def terminate_all(self, *, piecemeal: bool = False, keep: Keep | None = None) -> Outcome:
        """Terminate everything that is not suspended under ``keep``.

        With ``piecemeal``, crash cleanup continues in the background while other resources start, and the service
        terminates the inherited resources one by one.
        """
        with self._lock, self._gate.closed():
            slots = [slot for slot in self._slots() if not (piecemeal and slot.is_inherited)]
            units = self._suspender.select(slots, keep.resources) if keep is not None else []
            calls = [call for slot in slots if (call := slot.call) is not None and call.kind in ABORTABLE]
            hosted = {slot.spec.resource for slot in slots if slot.handle.hosted is not None}
            for call in calls:
                call.interrupt()
            self._cgroups.enter()
            left: set[ResourceId] = set()
            kept = self._suspend_or_terminate(slots, units, keep, left)
            for slot in slots:
                slot.handle.kill_given_up()
            self._crash_cleanup.undo(spared=kept)
            undoing = self._crash_cleanup.wait(INCREMENTAL_WAIT_MS if piecemeal else CLEANUP_TIMEOUT_MS)
            if not piecemeal:
                left |= undoing
            for pid in self._kill(kept, KILL_TIMEOUT_MS):
                left.add(ResourceId(marker_of(pid, RESOURCE_MARKER) or f"process {pid}"))
            if piecemeal:
                self._cgroups.exiting.wait()  # The cgroups of a predecessor can be removed only then.
            for slot in slots:
                if slot.spec.resource not in kept:
                    slot.handle.reap_exited()
            self._cgroups.remove_frozen(kept)
            self._cgroups.remove_stale()
            _exit_if_hung([call for call in calls if call.resource not in hosted])
        return Outcome(left=tuple(sorted(left)), suspended=kept)

    def _suspend_or_terminate(
        self, slots: list[ResourceSlot], units: list[Unit], keep: Keep | None, left: set[ResourceId]
    ) -> frozenset[ResourceId]:
        """Return the resources that are suspended, and add those that may still be running to ``left``."""
        chosen = frozenset(slot.spec.resource for unit in units for slot in unit)
        others = [slot for slot in slots if slot.spec.resource not in chosen]
        if keep is None or not units:
            self._terminate(others, chosen, left)
            return chosen
        beside = threading.Thread(target=self._terminate, args=(others, chosen, left), name="terminator", daemon=True)
        try:
            if any(map(_is_busy, others)):
                beside.start()
            suspended = self._suspender.suspend(units, keep.deadline_ms, self._everything())
        except Exception as error:  # noqa: BLE001 -- such as a lack of threads, which must not keep anything running
            suspended = []
            for slot in (slot for unit in units for slot in unit):
                slot.not_suspended = StepFailed(step="the monitor", error=describe_error(error))
        kept = frozenset(slot.spec.resource for unit in suspended for slot in unit)
        failed = [slot for unit in units for slot in unit if slot.spec.resource not in kept]
        if beside.ident is None:
            self._terminate(others + failed, kept, left)
            return kept
        if failed:
            self._terminate(failed, kept, left)
        beside.join()
        return kept

    def _everything(self) -> ProcessSelector:
        """Select all processes but the living workers, which have yet to run ``terminate``."""
        everything = everything_of(str(self._run_dir), self._cgroups.members, self._crash_cleanup.helpers)
        return lambda processes: everything(processes) - self._workers.pids_among(processes)

    def _kill(self, spared: Collection[ResourceId], limit_ms: int) -> tuple[int, ...]:
        """Kill all processes but those of the ``spared`` resources, and return the ones that may still act."""
        cgroups = self._cgroups
        return kill_all(self._all_except(spared), limit_ms, lambda: cgroups.kill(spared), cgroups.exiting.is_harmless)

    def _all_except(self, spared: Collection[ResourceId]) -> ProcessSelector:
        everything = self._everything()

        def all_others(processes: Mapping[int, ProcessInfo]) -> set[int]:
            pids = everything(processes)
            owners = self._cgroups.owners(processes, pids, self._cgroups.members_of(spared))
            return {pid for pid in pids if owners.get(pid) not in spared}

        return all_others if spared else everything

    def _terminate(self, slots: list[ResourceSlot], spared: Collection[ResourceId], left: set[ResourceId]) -> None:
        """Kill the processes and terminate these resources. Adds those that may still be running to ``left``."""
        for slot in slots:
            slot.handle.end_run()
            abort_calls(slot)
        records = [record for record in self._undo_log.all() if record.resource not in spared]
        if spared and not records and not any(map(_is_busy, slots)):
            return  # The final scan for processes is enough.
        # A dead monitor may have left a frozen file system, which only the crash cleanup thaws.
        frozen = any(slot.suspension for slot in slots) or any(record.made.get("suspended") for record in records)
        stop_sending(self._all_except(spared), self._cgroups.ids(spared))
        first = [slot for slot in slots if goes_first(slot)]
        # Most processes exit within one round, and their clients then see the connections close.
        if first and self._kill(spared, 0):
            self._call_terminate(first, left)
            slots = [slot for slot in slots if not goes_first(slot)]
        self._kill(spared, SUSPENDED_KILL_MS if frozen else KILL_TIMEOUT_MS)
        self._call_terminate(slots, left)

    def _call_terminate(self, slots: list[ResourceSlot], left: set[ResourceId]) -> None:
        recorded = {record.resource for record in self._undo_log.all()}
        active = [slot for slot in slots if _is_busy(slot) or slot.spec.resource in recorded]
        late = self._call_for_each(active, self._terminate_one, left)
        self._call_for_each([slot for slot in late if slot.handle.hosted is not None], self._entry.force, left)

    def _terminate_one(self, slot: ResourceSlot) -> None:
        slot.handle.reason = StateChangeReason.RUNDOWN
        self._entry.terminate_without_kill(slot, slot.resume_call or slot.suspend_call or slot.call)

    def _call_for_each(
        self, slots: list[ResourceSlot], step: Callable[[ResourceSlot], None], left: set[ResourceId]
    ) -> list[ResourceSlot]:
        """Run a step for all resources in parallel, and return those for which it has timed out."""
        countdown = Countdown(TERMINATE_TIMEOUT_MS)
        calls = [self._pool.submit(self._call_of(step, slot, left)) for slot in slots]
        late = []
        for slot, call in zip(slots, calls, strict=True):
            while not call.finished.is_set() and not countdown.is_over():
                call.finished.wait(countdown.next_wait_s())
            if not call.finished.is_set():
                late.append(slot)
            call.give_up()
        return late

    def _call_of(self, step: Callable[[ResourceSlot], None], slot: ResourceSlot, left: set[ResourceId]) -> Call:
        def work() -> None:
            try:
                step(slot)
            except ClusterError as error:
                # Undo failures with other codes are retried afterwards, together with all other undo records.
                if error.code in MAY_STILL_RUN:
                    left.add(slot.spec.resource)
                    self._log_left(slot.spec.resource, f"it could not be terminated: {describe_error(error)}")

        return Call(CallKind.TERMINATE, slot.spec.resource, work, TERMINATE_TIMEOUT_MS)


def _is_busy(slot: ResourceSlot) -> bool:
    has_call = slot.call is not None and not _is_closing(slot)
    return slot.state is not ResourceState.OFFLINE or slot.is_inherited or has_call


def _is_closing(slot: ResourceSlot) -> bool:
    call = slot.call
    return call is not None and call.kind is CallKind.CLOSE


def _exit_if_hung(calls: list[Call]) -> None:
    """Exit the process if a built-in type hangs in online, since only that guarantees that it starts nothing later.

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
