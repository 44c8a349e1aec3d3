"""What dead monitors have made in the system, undone side by side, so that one slow service holds up nobody else.

Each record of a resource that this monitor does not know is undone in a worker of its own, again and again until it
succeeds. Whoever needs all of it gone waits; whoever asks piece by piece is told of each that is done.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from clussvc.model.ids import ResourceId
from clussvc.resources.monitor.entry_points import SURE_LIMIT_MS, until_known, words
from clussvc.resources.monitor.kernel import monotonic_ms
from clussvc.resources.monitor.records import Record, RecordBook
from clussvc.resources.monitor.slot import Catalogue
from clussvc.resources.monitor.workers import Call, CallKind, CallPool

AGAIN_S: Final = 1.0
"""Pause before another attempt."""
WAIT_MS: Final = 30_000
"""How long an end of everything waits for them; others decide sooner whether that is too late."""


@dataclass(slots=True)
class _Undoing:
    trouble: str = ""
    """Why the latest attempt failed; empty while the next one is due or under way."""
    call: Call | None = None


class Remains:
    """May be used from any thread."""

    def __init__(
        self, records: RecordBook, catalogue: Catalogue, pool: CallPool, told: Callable[[ResourceId, str], None]
    ) -> None:
        """``told(resource, trouble)`` is called when a record was undone (no trouble), and for each new trouble."""
        self._records = records
        self._catalogue = catalogue
        self._pool = pool
        self._told = told
        self._changed = threading.Condition()
        self._busy: dict[ResourceId, _Undoing] = {}

    def undo(self) -> None:
        """Begin to undo all records on which nobody works yet, and try the others again without a pause."""
        with self._changed:
            for each in self._busy.values():
                each.trouble = ""
            self._changed.notify_all()
        for record in self._records.all():
            with self._changed:
                # A worker may have finished with it since it was listed.
                if record.resource in self._busy or self._records.read(record.resource) != record:
                    continue
                undoing = self._busy[record.resource] = _Undoing()
            # In the name of no resource: what it starts must survive when those of the resource are killed.
            undoing.call = self._pool.submit(Call(CallKind.INTERNAL, None, self._worker(record), WAIT_MS))

    def busy(self) -> set[ResourceId]:
        """Of which resources something is still there."""
        with self._changed:
            return set(self._busy)

    def helpers(self) -> set[int]:
        """The processes by which something is being undone right now."""
        with self._changed:
            calls = [each.call for each in self._busy.values() if each.call is not None]
        return {pid for call in calls for pid in call.forked()}

    def wait(self, limit_ms: int) -> set[ResourceId]:
        """Wait until each was undone or has refused since ``undo``; those of which something is left."""
        deadline_ms = monotonic_ms() + limit_ms
        with self._changed:
            while any(not each.trouble for each in self._busy.values()):
                if (left_ms := deadline_ms - monotonic_ms()) <= 0:
                    break
                self._changed.wait(left_ms / 1000)
            return set(self._busy)

    def _worker(self, record: Record) -> Callable[[], None]:
        return lambda: self._undo(record)

    def _undo(self, record: Record) -> None:
        known = ""
        while True:
            trouble = self._attempt(record)
            with self._changed:
                if trouble:
                    self._busy[record.resource].trouble = trouble
                else:
                    del self._busy[record.resource]
                self._changed.notify_all()
            if trouble != known or not trouble:
                self._told(record.resource, trouble)
            if not trouble:
                return
            known = trouble
            with self._changed:
                self._changed.wait_for(lambda: not self._busy[record.resource].trouble, AGAIN_S)
                self._busy[record.resource].trouble = ""

    def _attempt(self, record: Record) -> str:
        """Why it could not be undone; empty: it was, or somebody else has done it."""
        try:
            if self._records.read(record.resource) == record:
                until_known(lambda: self._catalogue.clean(record.type, record.made), SURE_LIMIT_MS)
                self._records.erase(record.resource)
        except Exception as error:  # noqa: BLE001 -- it is tried again, whatever it was
            return words(error) or "it failed without a reason"
        return ""
