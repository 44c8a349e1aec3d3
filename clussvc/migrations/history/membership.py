"""The group to which each event of a group or a resource belongs.

An event has only the name that its object had at the time. Starting from the present names, the renames, moves and
deletions are followed backwards. A group that is deleted and created again under its name counts as the same group.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Final

from clussvc.migrations.history.names import Renames
from clussvc.migrations.history.sentences import (
    CREATED,
    DELETED,
    MOVED,
    STATE,
    affected_resources,
    excepted_instances,
    former_names,
    group_joined,
    group_left,
)
from clussvc.model.objects.groups import INSTANCE_SIGN
from clussvc.model.records import GAP, HistoryEntry, Record

KINDS: Final = ("group", "resource")
_RENAMES: Final = ("group.renamed", "resource.renamed")
_EVIDENCE: Final = frozenset((*_RENAMES, CREATED, MOVED, DELETED, STATE, GAP))
_REQUESTS: Final = ("group.wanted_online", "group.wanted_offline", "resource.wanted_online", "resource.wanted_offline")
_INHERITED: Final = frozenset((*_REQUESTS, DELETED, "resource.renamed"))
"""The events of a parallel group and its resources that also apply to each instance."""
_NOW: Final = 2**63

Key = tuple[str, str]
"""The kind and the name of an object."""
_NOBODY: Final[Key] = ("", "")


@dataclass(frozen=True, slots=True)
class Members:
    """The names that have belonged to one group, each with the ordered cursors after which that began and ended."""

    periods: dict[Key, list[int]]
    suffix: str = ""
    """What an instance appends to these names, which are those of its parallel group."""

    def names(self, kind: str) -> tuple[str, ...]:
        """Return all names that the group, or its resources, have had."""
        return tuple(name + self.suffix for known, name in self.periods if known == kind)

    def has(self, key: Key, cursor: int) -> bool:
        """Return whether a name belonged to the group at that cursor."""
        kind, name = key
        return name.endswith(self.suffix) and self._covers((kind, name.removesuffix(self.suffix)), cursor)

    def _covers(self, key: Key, cursor: int) -> bool:
        return bisect_left(self.periods.get(key, ()), cursor) % 2 == 1

    def inherited_names(self, kind: str) -> list[str]:
        """Return the names of the parallel group, or of its resources, if this is an instance."""
        return [name for known, name in self.periods if self.suffix and known == kind]

    def select(self, entries: list[HistoryEntry]) -> list[HistoryEntry]:
        """Drop the events of the times in which the group's names belonged to others."""
        if not self.suffix and all(cursors == [-1, _NOW] for cursors in self.periods.values()):
            return entries
        return [*self._selected(entries)]

    def _selected(self, entries: Iterable[HistoryEntry]) -> Iterator[HistoryEntry]:
        for entry in entries:
            record = entry.record
            key = record.kind, record.object
            if record.kind not in KINDS or self.has(key, entry.cursor):
                yield entry
            elif self._inherits(record) and self._covers(key, entry.cursor):
                yield replace(entry, record=self._for_instance(record))

    def _inherits(self, record: Record) -> bool:
        return record.name in _INHERITED and self.suffix not in excepted_instances(record)

    def _for_instance(self, record: Record) -> Record:
        name = record.object + self.suffix
        renames = (f"The resource {old}{self.suffix} was renamed to {name}." for old in former_names(record))
        stopped = record.changes if record.name == "resource.wanted_offline" else ()
        changes = tuple(replace(change, object=change.object + self.suffix) for change in stopped)
        return replace(record, object=name, message=next(renames, record.message), changes=changes)


class Membership:
    """The holders of names over time. A holder is a group, or a resource that is still in the same group."""

    def __init__(self, entries: Iterable[HistoryEntry]) -> None:
        """The entries must be in order, and reach up to the present."""
        entries = list(entries)
        self.renames = Renames(entries)
        self._earliest: dict[Key, tuple[Key, int]] = {}
        """The earliest known holder of each name that has changed hands, and the last cursor at which it held it."""
        self._held: defaultdict[Key, list[tuple[Key, int, int]]] = defaultdict(list)
        self._gap = 0
        for entry in reversed(entries):
            if entry.record.name in _EVIDENCE:
                self._step_back(entry.record, entry.cursor)
        for key in self._earliest:
            self._assign(key, -1, _NOBODY)

    def _step_back(self, record: Record, cursor: int) -> None:
        if record.name == GAP:
            self._gap = cursor
        elif record.name in _RENAMES:
            key = record.kind, record.object
            for old in former_names(record):
                holder, _ = self._holder(key)
                self._assign(key, cursor - 1, _NOBODY)
                self._assign((record.kind, old), cursor - 1, holder)
        elif self._gap and record.name == STATE:
            self._hold_until_gap((change.object for change in record.changes), record.object)
        elif self._gap and record.name in (CREATED, MOVED):
            self._hold_until_gap(affected_resources(record), group_joined(record))
        source = group_left(record) if record.name in (MOVED, DELETED) else ""
        if source:
            holder, _ = self._holder(("group", source))
            for name in affected_resources(record):
                self._assign(("resource", name), cursor, holder)

    def _hold_until_gap(self, resources: Iterable[str], group: str) -> None:
        """Keep resources in their last known group up to a gap, which may hide their move or deletion."""
        holder, _ = self._holder(("group", group))
        for name in resources:
            _, until = self._holder(("resource", name))
            if until > self._gap:
                self._assign(("resource", name), self._gap, holder)

    def _holder(self, key: Key) -> tuple[Key, int]:
        return self._earliest.get(key, (key, _NOW))

    def _assign(self, key: Key, cursor: int, holder: Key) -> None:
        """Record who held a name up to and including that cursor."""
        successor, until = self._holder(key)
        self._held[successor].append((key, cursor, until))
        self._earliest[key] = holder, cursor

    def members(self, group: str, resources: Iterable[str], instance: int = 0) -> Members:
        """Return the members of the group, or of the instance with that number, that now has these names."""
        suffix = f"{INSTANCE_SIGN}{instance}" if instance else ""
        holders = [("group", group.removesuffix(suffix))]
        holders += [("resource", name.removesuffix(suffix)) for name in resources]
        periods: defaultdict[Key, list[int]] = defaultdict(list)
        for holder in holders:
            held = self._held.get(holder, [])
            unchanged = [] if holder in self._earliest else [(holder, -1, _NOW)]
            for key, after, until in (*held, *unchanged):
                periods[key] += after, until
        return Members({key: sorted(cursors) for key, cursors in periods.items()}, suffix)
