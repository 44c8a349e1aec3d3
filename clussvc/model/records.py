"""What is worth remembering: one line of the cluster's event history.

Records that :func:`~clussvc.global_update.apply.apply` returns are the same on every node and are numbered by their
place in the log, so a reader's cursor is valid on any node. Event numbers are the published ones of MSCS where one
exists (1069: a resource failed, 1135: a node was removed, ...), and 0 otherwise.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc.model.monitoring import PropertyValue
from clussvc.model.reports import Severity
from clussvc.model.tags import tagged


@dataclass(frozen=True, slots=True, kw_only=True)
class Author:
    """Who wants a change, and why."""

    who: str = ""
    """The name in the administrator's certificate, or the account on the node."""
    place: str = ""
    """The address from which they came, or the node on which they were."""
    why: str = ""
    """What they said with /reason."""


NOBODY: Final = Author()
"""The service itself."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ValueChange:
    """One value of an object before and after; None: there was none, or is none any more."""

    kind: str
    object: str
    """As it is called afterwards; if it was deleted, as it was called before."""
    name: str
    """As :mod:`clussvc.global_update.object_values` calls it."""
    old: PropertyValue | None = None
    new: PropertyValue | None = None
    partial: bool = False
    """A secret, or longer than the history keeps."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Record:
    """One event, in words.

    ``name`` is the stable dotted word for programs (``group.moved``), ``message`` a whole sentence for people with the
    reason in it, ``because`` the reason alone. ``kind`` is cluster, node, group, resource or network.
    """

    name: str
    message: str
    kind: str
    object: str
    """The name of the object at that time."""
    event_id: int = 0
    severity: Severity = Severity.INFORMATION
    node: str = ""
    because: str = ""
    author: Author = NOBODY
    changes: tuple[ValueChange, ...] = ()
    """All values that the update changed, in its first record."""
    number: int = 0
    """``Config.changes`` after it, if it has changes."""


@tagged("HistoryEntry")
@dataclass(frozen=True, slots=True, kw_only=True)
class HistoryEntry:
    """A record with its place. ``cursor`` grows strictly and is comparable between nodes."""

    cursor: int
    """Log index * 1000 + position within the entry."""
    at_ms: int
    """Wall clock of the proposer, milliseconds since 1970."""
    record: Record


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    """Which events are wanted. What is empty, or 0, leaves all."""

    since_ms: int = 0
    until_ms: int = 0
    object: str = ""
    """The name of what it is about, or of the node where it happened; here and below in letters of any case."""
    who: str = ""
    kind: str = ""
    """A kind of object, or the word of an event, such as ``group.moved``."""
    objects: tuple[str, ...] = ()
    """Only about one of these, spelled exactly so."""
    names: tuple[str, ...] = ()
    """Only events with one of these words."""
    before: int = 0
    """Only with a smaller cursor."""
    numbered: bool = False
    """Only what has changed values."""
    newest: bool = False
    """If there are more than asked for, the last ones and not the first."""

    def takes(self, entry: HistoryEntry) -> bool:
        """Whether it is one of them."""
        record = entry.record
        return (
            entry.at_ms >= self.since_ms
            and (not self.until_ms or entry.at_ms <= self.until_ms)
            and (not self.object or self.object.casefold() in (record.object.casefold(), record.node.casefold()))
            and (not self.who or self.who.casefold() == record.author.who.casefold())
            and (not self.objects or record.object in self.objects)
            and (not self.names or record.name in self.names)
            and (not self.before or entry.cursor < self.before)
            and (not self.numbered or record.number > 0)
            and (not self.kind or self.kind.casefold() in (record.kind, record.name))
        )


EVERYTHING: Final = Selection()

GAP: Final = "history.gap"
"""The one event that nodes do not share: this one got a later state as a whole, without the events that led there."""

RECORDS_PER_ENTRY_MAX = 1_000
"""Further records of one log entry are counted in its last one; keeps cursors unique."""
