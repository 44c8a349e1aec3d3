"""Crash cleanup: undoes the changes left by crashed monitors, in parallel so that a slow service delays no other.

Each undo record of a resource that this monitor does not know is processed in its own thread and retried until it
succeeds. Callers can wait for all of them, or be notified of each one.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.monitor.calls.pool import Call, CallKind, CallPool
from clussvc.monitor.entry_points import TERMINATE_RETRY_WINDOW_MS, retry_until_known
from clussvc.monitor.failsafe.undo_log import UndoLog, UndoRecord
from clussvc.monitor.resource_slot import TypeRegistry
from clussvc.plugin.sdk.errors import describe_error
from clussvc.system.process.pauses import Countdown

RETRY_INTERVAL_S: Final = 1.0
"""Delay between attempts."""
CLEANUP_TIMEOUT_MS: Final = 30_000
"""How long a terminate-all waits for the cleanup. Other components decide earlier whether that is too late."""


@dataclass(slots=True)
class _Cleanup:
    problem: str = ""
    """Why the latest attempt failed; empty while the next one is due or running."""
    call: Call | None = None


class CrashCleanup:
    """Undoes the records left by crashed monitors. Thread-safe."""

    def __init__(
        self, undo_log: UndoLog, catalogue: TypeRegistry, pool: CallPool, on_result: Callable[[ResourceId, str], None]
    ) -> None:
        """``on_result(resource, problem)`` is called for each new problem, and with an empty one on success."""
        self._undo_log = undo_log
        self._catalogue = catalogue
        self._pool = pool
        self._on_result = on_result
        self._changed = threading.Condition()
        self._busy: dict[ResourceId, _Cleanup] = {}

    def undo(self, *, spared: Collection[ResourceId] = ()) -> None:
        """Start undoing all records that have no thread yet, and retry the others immediately.

        The records of the ``spared`` resources are still in use, because these are suspended.
        """
        with self._changed:
            for each in self._busy.values():
                each.problem = ""
            self._changed.notify_all()
        for record in self._undo_log.all():
            if record.resource in spared:
                continue
            with self._changed:
                # A thread may have finished this record since it was listed.
                if record.resource in self._busy or self._undo_log.read(record.resource) != record:
                    continue
                undoing = self._busy[record.resource] = _Cleanup()
            # The call belongs to no resource, so that its processes survive when those of the resource are killed.
            undoing.call = self._pool.submit(Call(CallKind.INTERNAL, None, self._work(record), CLEANUP_TIMEOUT_MS))

    def busy(self) -> set[ResourceId]:
        """Return the resources whose cleanup is not finished."""
        with self._changed:
            return set(self._busy)

    def helpers(self) -> set[int]:
        """Return the processes that are performing a cleanup right now."""
        with self._changed:
            calls = [each.call for each in self._busy.values() if each.call is not None]
        return {pid for call in calls for pid in call.forked()} | self._catalogue.cleaning_pids()

    def wait(self, limit_ms: int) -> set[ResourceId]:
        """Wait until each cleanup has succeeded or failed once since ``undo``. Returns the unfinished resources."""
        return self._wait_while(lambda: any(not cleanup.problem for cleanup in self._busy.values()), limit_ms)

    def await_attempt(self, resource: ResourceId) -> None:
        """Wait for a resource's cleanup, if it has one. Raises ClusterError unless the present attempt succeeds."""
        with self._changed:
            if resource not in self._busy:
                return
            self._busy[resource].problem = ""
            self._changed.notify_all()

        def is_trying() -> bool:
            return resource in self._busy and not self._busy[resource].problem

        if resource in self._wait_while(is_trying, CLEANUP_TIMEOUT_MS):
            raise ClusterError("not-undone", "the leftovers of an earlier resource monitor are still being cleaned up")

    def _wait_while(self, condition: Callable[[], bool], limit_ms: int) -> set[ResourceId]:
        countdown = Countdown(limit_ms)
        with self._changed:
            while condition() and not countdown.is_over():
                self._changed.wait(countdown.next_wait_s())
            return set(self._busy)

    def _work(self, record: UndoRecord) -> Callable[[], None]:
        return lambda: self._undo(record)

    def _undo(self, record: UndoRecord) -> None:
        known = ""
        while True:
            problem = self._attempt(record)
            with self._changed:
                if problem:
                    self._busy[record.resource].problem = problem
                else:
                    del self._busy[record.resource]
                self._changed.notify_all()
            if problem != known or not problem:
                self._on_result(record.resource, problem)
            if not problem:
                return
            known = problem
            with self._changed:
                self._changed.wait_for(lambda: not self._busy[record.resource].problem, RETRY_INTERVAL_S)
                self._busy[record.resource].problem = ""

    def _attempt(self, record: UndoRecord) -> str:
        """Try once, and return the error; empty if the record is undone, by this attempt or otherwise."""
        try:
            if self._undo_log.read(record.resource) == record:
                retry_until_known(lambda: self._catalogue.clean(record.type, record.made), TERMINATE_RETRY_WINDOW_MS)
                self._undo_log.erase(record.resource)
        except Exception as error:  # noqa: BLE001 -- it is tried again, whatever it was
            return describe_error(error) or "unknown error"
        return ""
