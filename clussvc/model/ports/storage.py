"""The local copy of the configuration."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Protocol

from clussvc.model.records import EVERYTHING, HistoryEntry, Selection

if TYPE_CHECKING:  # Small helper processes import ports too, and should not have to load the core.
    from clussvc.model.config import Config
    from clussvc.model.outages.table import EntryOutages, OutageQuery, OutageTable


class ConfigStore(Protocol):
    """Local store of the committed configuration and the event history. The replicated log is the source of truth."""

    def load(self) -> tuple[int, Config] | None:
        """Return the log index and the newest stored configuration, or None if the store is empty.

        Raises ClusterError(``database-damaged``), which names the file and the remedy.
        """

    def save(
        self, index: int, config: Config, entries: Sequence[HistoryEntry], outages: Sequence[EntryOutages] | None = None
    ) -> None:
        """Store a configuration with the events and outages up to its index, atomically. Older indexes are ignored."""

    def history(self, *, after: int, limit: int, only: Selection = EVERYTHING) -> list[HistoryEntry]:
        """Return up to ``limit`` (1..1000) events with a cursor greater than ``after``, oldest first."""

    def outages(self, query: OutageQuery) -> OutageTable:
        """Return a part of the outage table."""

    def last_cursor(self) -> int:
        """Return the cursor of the newest event, or 0 if there is none."""

    def close(self) -> None:
        """Close the database file."""
