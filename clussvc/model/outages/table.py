"""The outage table of a node: recorded outages, the times in which groups were in service, and what the node lacks.

An *index* is that of an entry of the replicated log. Unlike times, indexes are ordered whatever the clocks say.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final

from clussvc.model.facts.texts import with_texts
from clussvc.model.outages.outage import Outage, ServiceChange
from clussvc.model.records import NOBODY, Author

READ_MAX: Final = 500_000
"""The maximum number of outages that one query returns."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EntryOutages:
    """What one log entry, or one snapshot, adds to the table."""

    index: int
    at_ms: int
    outages: tuple[Outage, ...] = ()
    changes: tuple[ServiceChange, ...] = ()
    author: Author = NOBODY
    missed_after: int | None = None
    """For a snapshot: the last entry that this node had applied before it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OutageRow:
    """An outage, and the log entries whose events belong to it."""

    outage: Outage
    began_index: int
    """The entry that first recorded it."""
    ended_index: int
    """The entry that first recorded its end, or 0."""
    index: int
    """The entry that last changed it."""
    is_undated: bool = False
    """It was converted from events that do not say how much earlier it may have begun."""
    is_cut: bool = False
    """This node has missed its end. It counts up to the last time at which it is known to have lasted."""

    @property
    def is_unbounded(self) -> bool:
        """Whether it may have lasted longer than its bounds say."""
        return self.is_undated or self.is_cut or self.outage.continued


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceRow:
    """A change of a group's service, and the administrator who caused it."""

    change: ServiceChange
    index: int
    position: int = 0
    """Orders the changes that have the same index."""
    author: Author = NOBODY


@dataclass(frozen=True, slots=True, kw_only=True)
class TableGap:
    """The table lacks what the entries after index ``after``, up to and including ``until``, have recorded."""

    after: int
    until: int
    since_ms: int
    """0 if everything before ``until_ms`` is missing."""
    until_ms: int
    subject: str = ""
    """Set if only one group or node is affected, whose oldest rows were deleted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OutageTable:
    """A part of the table, oldest first."""

    rows: tuple[OutageRow, ...] = ()
    changes: tuple[ServiceRow, ...] = ()
    gaps: tuple[TableGap, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class OutageQuery:
    """A filter for the table. A field that is empty or 0 matches everything. Gaps are not filtered."""

    subjects: tuple[str, ...] = ()
    parents: tuple[str, ...] = ()
    """With ``subjects``: the instances of these groups match too, also those that no longer exist."""
    since_ms: int = 0
    """Only the outages that had not ended by then, and the changes from the last one before that time on."""
    until_ms: int = 0
    """Only the outages that may have begun by then."""
    after: int = 0
    until: int = 0
    """Only the rows that are missing from a gap with these indexes."""
    limit: int = READ_MAX
    """If more outages match, the newest are returned."""
    with_texts: bool = True
    """Otherwise causes and authors are empty. That is faster, and nothing needs to be withheld."""


def masked_table(table: OutageTable, mask: Callable[[str], str]) -> OutageTable:
    """Apply ``mask`` to the causes, and to the reasons of the authors."""
    rows = with_texts(table.rows, lambda text, _: mask(text))
    changes = (replace(row, author=masked_author(row.author, mask)) for row in table.changes)
    return replace(table, rows=rows, changes=tuple(changes))


def masked_author(author: Author, mask: Callable[[str], str]) -> Author:
    """Apply ``mask`` to the author's reason."""
    return replace(author, why=mask(author.why)) if author.why else author
