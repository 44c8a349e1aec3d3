"""The former names of objects, and the former resources of a group. An event has only the names of its time."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Final

from clussvc.model.facts.changes.objects import Renamed
from clussvc.model.facts.changes.resources import ResourceCreated, ResourceDeleted, ResourcesMoved
from clussvc.model.records import HistoryEntry

RENAMES: Final = ("group.renamed", "resource.renamed", "network.renamed", "node.renamed", "cluster.renamed")
TRANSFERS: Final = ("resource.created", "resource.moved", "resource.deleted")
_NOW: Final = 2**63

Key = tuple[str, str]
"""The kind and the name of an object."""


def with_former_names(kind: str, present: Iterable[str], entries: Sequence[HistoryEntry]) -> tuple[str, ...]:
    """Return the given names together with the objects' former names."""
    names = dict.fromkeys(present)
    for entry in reversed(entries):
        renamed = Renamed.within(entry.record.message)
        if renamed is not None and renamed.kind == kind and renamed.new in names:
            names[renamed.old] = None
    return tuple(names)


class GroupNames:
    """The names that have belonged to one group and its resources, and between which cursors."""

    def __init__(self, group: str, resources: Iterable[str], entries: Sequence[HistoryEntry]) -> None:
        """Follow the ``RENAMES`` and ``TRANSFERS`` backwards from the present names."""
        self._held = dict.fromkeys([("group", group), *(("resource", name) for name in resources)], _NOW)
        """The names at the event that is being read, each with the last cursor at which it belongs to the group."""
        self._periods: defaultdict[Key, list[range]] = defaultdict(list)
        for entry in reversed(entries):
            self._step_back(entry.record.message, entry.cursor)
        for key in list(self._held):
            self._begin(key, 0)

    def _step_back(self, event: str, cursor: int) -> None:
        if (renamed := Renamed.within(event)) and (renamed.kind, renamed.new) in self._held:
            self._begin((renamed.kind, renamed.new), cursor)
            self._held[renamed.kind, renamed.old] = cursor - 1
        elif created := ResourceCreated.within(event):
            self._begin(("resource", created.resource), cursor)
        elif (deleted := ResourceDeleted.within(event)) and ("group", deleted.group) in self._held:
            self._held.setdefault(("resource", deleted.resource), cursor)
        elif moved := ResourcesMoved.within(event):
            for resource in moved.resources:
                self._begin(("resource", resource), cursor)
                if ("group", moved.source) in self._held:
                    self._held["resource", resource] = cursor

    def _begin(self, key: Key, cursor: int) -> None:
        if key in self._held:
            self._periods[key].append(range(cursor, self._held.pop(key) + 1))

    def names(self) -> list[str]:
        """Return all names."""
        return [name for _, name in self._periods]

    def has(self, key: Key, cursor: int) -> bool:
        """Return whether a name belonged to the group at that cursor."""
        return any(cursor in period for period in self._periods.get(key, ()))
