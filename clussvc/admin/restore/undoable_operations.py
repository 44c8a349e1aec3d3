"""Finds the events of an apply or a deletion of several steps, so that one undo reverts all of them."""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.admin.wire import POLL_EVENTS_MAX
from clussvc.model.operations import Operation
from clussvc.model.records import HistoryEntry, Selection

KINDS: Final = (
    "Configuration.apply_in_steps",
    "Configuration.undo_in_steps",
    "Group.delete_with_resources",
    "Nlb.stop_and_delete",
)
"""The operations that change nothing but the configuration."""
_STARTED: Final = "operation.started"
_ENDED: Final = ("operation.succeeded", "operation.failed", "operation.cancelled", "operation.rolled_back")


@dataclass(frozen=True, slots=True)
class Span:
    """An operation, and the cursors of the events of its start and its end."""

    operation: Operation
    start: int
    end: float

    def has(self, entry: HistoryEntry) -> bool:
        """Return whether the event belongs to one of the operation's changes."""
        author, operation = entry.record.author, self.operation
        return self.start < entry.cursor < self.end and (author.who, author.why) == (
            operation.author.who,
            operation.reason,
        )


def spans(access: ClusterAccess) -> Iterator[Span]:
    """Yield the undoable operations that the configuration and this node's event history still have."""
    operations = [operation for operation in access.config().operations if operation.kind in KINDS]
    if not operations:
        return
    events = access.history(after=0, limit=POLL_EVENTS_MAX, only=Selection(names=(_STARTED, *_ENDED), newest=True))
    starts = {event.at_ms: event.cursor for event in events if event.record.name == _STARTED}
    ends = {event.at_ms: event.cursor for event in events if event.record.name != _STARTED}
    for operation in operations:
        if operation.started_ms in starts:
            yield Span(operation, starts[operation.started_ms], ends.get(operation.ended_ms, math.inf))
