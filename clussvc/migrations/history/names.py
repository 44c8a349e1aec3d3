"""The former names of objects. An event has only the name that its object had at the time."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from clussvc.migrations.history.sentences import former_names
from clussvc.model.records import HistoryEntry


class Renames:
    """The renames among some events."""

    def __init__(self, entries: Iterable[HistoryEntry]) -> None:
        self._former: defaultdict[tuple[str, str], set[str]] = defaultdict(set)
        self._latest: dict[tuple[str, str], str] = {}
        for entry in entries:
            record = entry.record
            if not record.name.endswith(".renamed"):
                continue
            for old in former_names(record):
                self._former[record.kind, record.object] |= {old, *self._former[record.kind, old]}
                for name in (record.object, *self._former[record.kind, record.object]):
                    self._latest[record.kind, name] = record.object

    def names(self, kind: str, present: Iterable[str]) -> set[str]:
        """Return the given names together with the objects' former names."""
        return {known for name in present for known in (name, *self._former.get((kind, name), ()))}

    def latest(self, kind: str, name: str) -> str:
        """Return the last name of the object that once had this one."""
        return self._latest.get((kind, name), name)
