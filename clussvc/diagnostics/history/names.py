"""The former names of objects. An event has only the name that its object had at the time."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from clussvc.compat.events import former_names
from clussvc.model.records import HistoryEntry


class Renames:
    """The renames among some events."""

    def __init__(self, entries: Iterable[HistoryEntry]) -> None:
        self._former: defaultdict[tuple[str, str], set[str]] = defaultdict(set)
        self._of_groups: list[tuple[int, str, str]] = []
        """The cursor, the old name and the new name."""
        for entry in entries:
            record = entry.record
            if not record.name.endswith(".renamed"):
                continue
            for old in former_names(record):
                self._former[record.kind, record.object] |= {old, *self._former[record.kind, old]}
                if record.kind == "group":
                    self._of_groups.append((entry.cursor, old, record.object))

    def names(self, kind: str, present: Iterable[str]) -> set[str]:
        """Return the given names together with the objects' former names."""
        return {known for name in present for known in (name, *self._former.get((kind, name), ()))}

    def without_namesakes(self, group: str, entries: list[HistoryEntry]) -> list[HistoryEntry]:
        """Drop the events of other groups that had one of a renamed group's names before or after it."""
        if not self._former.get(("group", group)):
            return entries
        name = group
        earlier: list[tuple[int, str]] = []
        for cursor, old, new in reversed(self._of_groups):
            if new == name:
                name = old
                earlier.insert(0, (cursor, old))

        def name_at(cursor: int) -> str:
            return next((old for until, old in earlier if cursor < until), group)

        return [
            entry for entry in entries if entry.record.kind != "group" or entry.record.object == name_at(entry.cursor)
        ]
