"""Records of the event history (audit trail).

The records that :func:`~clussvc.state.apply.entry.apply` returns are the same on every node and are numbered by
their position in the replicated log, so a reader's cursor is valid on any node. Event numbers are those of MSCS where
one exists (1069: a resource failed, 1135: a node was removed), and 0 otherwise.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, Literal

from clussvc.model.facts.fact import Text
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.reports import Severity, severities_from
from clussvc.model.tags import tagged


@dataclass(frozen=True, slots=True, kw_only=True)
class Author:
    """The administrator who requested a change, and their reason."""

    who: str = ""
    """The name in the administrator's certificate, or the account on the node."""
    place: str = ""
    """The address that they connected from, or the node on which they ran the command."""
    why: str = ""
    """The text given with /reason."""


NOBODY: Final = Author()
"""The author of changes that the service makes by itself."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ValueChange:
    """The old and new value of one property of an object. None means not set."""

    kind: str
    object: str
    """The object's name after the change, or its last name if it was deleted."""
    name: str
    """The name of the value, as in :mod:`clussvc.state.object_values`."""
    old: PropertyValue | None = None
    new: PropertyValue | None = None
    partial: bool = False
    """The value is masked because it is secret, or truncated because it is too long for the history."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Record:
    """One event.

    ``name`` is a stable dotted identifier for programs (``group.moved``). ``message`` is a complete sentence that
    includes the reason, and ``because`` is the reason alone. ``kind`` is cluster, node, group, resource or network.
    """

    name: str
    message: Text
    kind: str
    object: str
    """The name of the object at that time."""
    event_id: int = 0
    severity: Severity = Severity.INFORMATION
    node: str = ""
    because: Text = ""
    author: Author = NOBODY
    changes: tuple[ValueChange, ...] = ()
    """All values that the update changed. Set only in its first record."""
    number: int = 0
    """The value of ``Config.changes`` after this record, if it has changes."""


@tagged("HistoryEntry")
@dataclass(frozen=True, slots=True, kw_only=True)
class HistoryEntry:
    """A record with its position in the history. ``cursor`` increases strictly and is comparable between nodes."""

    cursor: int
    """Log index * 1000 + position within the entry."""
    at_ms: int
    """The proposer's wall-clock time in milliseconds since 1970."""
    record: Record


def history_entries(index: int, at_ms: int, records: tuple[Record, ...]) -> list[HistoryEntry]:
    """Return the records of one log entry with their cursors."""
    return [
        HistoryEntry(cursor=index * RECORDS_PER_ENTRY_MAX + position, at_ms=at_ms, record=record)
        for position, record in enumerate(records[:RECORDS_PER_ENTRY_MAX])
    ]


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    """A filter for events. A field that is empty or 0 matches everything."""

    since_ms: int = 0
    until_ms: int = 0
    object: str = ""
    """The name of the event's object or node. This field, ``who`` and ``kind`` are case-insensitive."""
    members: tuple[str, ...] = ()
    """With ``object``: events about these objects match too, such as the resources of a group."""
    who: str = ""
    kind: str = ""
    """A kind of object, or an event name such as ``group.moved``."""
    objects: tuple[str, ...] = ()
    """Only events about one of these objects, spelled exactly."""
    names: tuple[str, ...] = ()
    """Only events with one of these names."""
    before: int = 0
    """Only events with a smaller cursor."""
    numbered: bool = False
    """Only events that changed values."""
    newest: bool = False
    """If more events match than were requested, return the newest instead of the oldest."""
    level: Literal["", "information", "warning", "error"] = ""
    """Only events of at least this severity. A node of release 0.5.0 ignores it."""

    def matches(self, entry: HistoryEntry) -> bool:
        """Return whether the entry passes the filter."""
        record = entry.record
        return (
            entry.at_ms >= self.since_ms
            and (not self.until_ms or entry.at_ms <= self.until_ms)
            and (
                not self.object
                or self.object.casefold() in (record.object.casefold(), record.node.casefold())
                or record.object in self.members
            )
            and (not self.who or self.who.casefold() == record.author.who.casefold())
            and (not self.objects or record.object in self.objects)
            and (not self.names or record.name in self.names)
            and (not self.before or entry.cursor < self.before)
            and (not self.level or record.severity.value in severities_from(self.level))
            and (not self.numbered or record.number > 0)
            and (not self.kind or self.kind.casefold() in (record.kind, record.name))
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Mentioning(Selection):
    """A filter that lets the store skip changes that are no renames and contain none of these words, in any case."""

    words: tuple[str, ...]


EVERYTHING: Final = Selection()

GAP: Final = "history.gap"
"""The only node-local event: the node installed a snapshot and lacks the events that led to it."""

RECORDS_PER_ENTRY_MAX = 1_000
"""Keeps cursors unique. If a log entry has more records, its last record gives the number omitted."""
