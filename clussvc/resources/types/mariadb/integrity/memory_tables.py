"""Remembers the MEMORY tables that a start has emptied. Their conversion to InnoDB does not bring the rows back."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from clussvc.resources.types.mariadb.integrity.tables import MEMORY, Table
from clussvc.resources.types.mariadb.server.layout import Layout

FILE: Final = "clussvc-emptied"


class EmptiedTables:
    """The list is stored with the data, so that a rebuild clears it."""

    def __init__(self, layout: Layout, at_start: Collection[Table]) -> None:
        self._layout = layout
        self._path = layout.data / FILE
        self._names = set(self._path.read_text(encoding="utf-8").splitlines()) if self._path.exists() else set()
        self._store(self._names | {table.name for table in at_start if table.engine == MEMORY})

    def converted(self, tables: Collection[Table], *, is_primary: bool) -> set[str]:
        """Return those that have another engine now, and so may lack rows that the primary has."""
        present = [table for table in tables if table.name in self._names]
        if is_primary:
            present = [table for table in present if table.engine == MEMORY]
        self._store({table.name for table in present})
        return {table.name for table in present if table.engine != MEMORY}

    def _store(self, names: set[str]) -> None:
        if names != self._names:
            self._layout.write(self._path, "\n".join(sorted(names)))
            self._names = names
