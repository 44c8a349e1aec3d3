"""How the event history marks an undo, and which changes have been undone.

The events of an undo give the number of the undone change as their cause. The log entry that completes the undo also
has an event named ``cluster.undo``, by which all undos are found.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from clussvc.model.facts.changes.audit import undone_change
from clussvc.model.records import RECORDS_PER_ENTRY_MAX, HistoryEntry, Selection

UNDO_EVENT: Final = "cluster.undo"
UNDOS: Final = Selection(names=(UNDO_EVENT,), newest=True)
"""Selects the events that complete an undo."""


class Undos:
    """The changes that are undone now. An undo that has been undone itself does not count."""

    def __init__(self, events: Sequence[HistoryEntry]) -> None:
        """``events`` are those that UNDOS selects, oldest first."""
        self._by_entry: dict[int, int] = {}
        for each in reversed(events):
            if not self.undone_by(each.cursor):
                self._by_entry.setdefault(undone_change(each.record) // RECORDS_PER_ENTRY_MAX, each.cursor)

    def undone_by(self, cursor: int) -> int:
        """Return the cursor of the undo that reverted this event's change, or 0."""
        return self._by_entry.get(cursor // RECORDS_PER_ENTRY_MAX, 0)
