"""Reads as much of the outage history as a question needs, starting at a recorded state."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import takewhile
from typing import Final

from clussvc.diagnostics.history import absences, availability, incidents
from clussvc.diagnostics.history.losses import find_onsets
from clussvc.diagnostics.history.names import Renames
from clussvc.diagnostics.history.outages import (
    FARM_FAILED,
    FARM_HEALTH,
    GroupHistory,
    client_networks,
    with_former_names,
)
from clussvc.diagnostics.history.states import is_settled
from clussvc.model.config import Group
from clussvc.model.outages.network import CUT_OFF, RECONNECTED
from clussvc.model.outages.retention import BASELINE, READ_MAX, STATE, TRIMMED, Retained
from clussvc.model.records import GAP, HistoryEntry
from clussvc.model.service_log.lines import format_time
from clussvc.ports import ClusterAccess

PAGE: Final = 500
NOTES_MAX: Final = 3
_CONTEXT: Final = (*absences.EVENTS, CUT_OFF, RECONNECTED)
"""The events that show which nodes were down or cut off when a state was recorded."""


@dataclass(frozen=True, slots=True)
class Excerpt:
    """Events of the outage history, and the time from which they were read."""

    entries: list[HistoryEntry]
    began_ms: int

    def omissions(self, since_ms: int) -> list[str]:
        """Name the objects whose events since then are incomplete."""
        trimmed = (entry for entry in self.entries if entry.record.name == TRIMMED and entry.at_ms > since_ms)
        return [
            f"The {entry.record.kind} {entry.record.object} had too many events; those before "
            f"{format_time(entry.at_ms)} were deleted."
            for entry in trimmed
        ][-NOTES_MAX:]


@dataclass(frozen=True, slots=True)
class Scope:
    """The present and former names of everything that decides whether one group is down."""

    names: tuple[str, ...]
    resources: tuple[str, ...]
    networks: dict[str, Collection[str]]
    objects: tuple[str, ...]
    group: str
    renames: Renames

    def replay(self, excerpt: Excerpt, until_ms: int = 0) -> GroupHistory:
        """Replay the group's events, all of them or up to that time."""
        onsets = find_onsets(excerpt.entries)
        entries = self.renames.without_namesakes(self.group, excerpt.entries)
        return GroupHistory(
            self.names, self.resources, entries, onsets, self.networks, period=(excerpt.began_ms, until_ms)
        )


class ExcerptReader:
    """Reads the outage history for one request."""

    def __init__(self, access: ClusterAccess, now_ms: int) -> None:
        self._access = access
        self._now_ms = now_ms

    def newest(self, only: Retained, limit: int = READ_MAX, after: int = 0) -> list[HistoryEntry]:
        """Return the newest matching events, oldest first."""
        return self._access.history(after=after, limit=limit, only=replace(only, newest=True))

    def began_ms(self) -> int:
        """Return when this node's outage history begins."""
        # After a snapshot, the first records have the time of its installation, and older events follow them.
        oldest = self._access.history(after=0, limit=1, only=Retained())
        oldest += self._access.history(after=oldest[0].cursor + 1, limit=1, only=Retained()) if oldest else []
        return min((entry.at_ms for entry in oldest), default=self._now_ms)

    @cached_property
    def _renames(self) -> Renames:
        return Renames(self.newest(Retained(names=availability.RENAMES)))

    def names(self, kind: str, present: Iterable[str]) -> tuple[str, ...]:
        """Return the given names together with the objects' former names."""
        return tuple(self._renames.names(kind, present))

    def scope(self, group: Group) -> Scope:
        """Return the names under which the group's outages are recorded."""
        config = self._access.config()
        names = self.names("group", [group.name])
        resources = self.names("resource", (resource.name for resource in config.resources_of(group.id)))
        networks = with_former_names(client_networks(config, config.resources_of(group.id)), self.names)
        nodes = self.names("node", [*(node.name for node in config.nodes.values()), *self._evicted_nodes])
        objects = (*names, *resources, *nodes, *networks, *self.names("cluster", [config.name]), "")
        return Scope(names, resources, networks, objects, group.name, self._renames)

    @cached_property
    def _evicted_nodes(self) -> set[str]:
        return {entry.record.object for entry in self.newest(Retained(names=("node.evicted",)), PAGE)}

    def since(self, since_ms: int, only: Retained) -> Excerpt:
        """Return the matching events from the last baseline before that time at which nothing was down."""
        baselines = [*takewhile(lambda entry: entry.at_ms < since_ms, self.newest(Retained(names=(BASELINE,))))]
        start = next((entry for entry in reversed(baselines) if self._is_quiet(entry.cursor, only.objects)), None)
        entries = self.newest(only, after=start.cursor - 1 if start else 0)
        if len(entries) == READ_MAX:
            return Excerpt(entries, entries[0].at_ms)
        if start is None:
            return Excerpt(entries, self.began_ms())
        return Excerpt(self._context(start.cursor) + entries, start.at_ms)

    def _is_quiet(self, cursor: int, objects: tuple[str, ...]) -> bool:
        only = Retained(objects=objects, before=cursor + 1, is_quoted=False)
        states = self.newest(replace(only, names=(STATE,)), after=cursor - 1)
        health = self.newest(replace(only, names=(FARM_HEALTH,)), PAGE)
        has_failed = {entry.record.object: entry.record.because == FARM_FAILED for entry in health}
        return all(is_settled(state.record) for state in states) and not any(has_failed.values())

    def _context(self, cursor: int) -> list[HistoryEntry]:
        return self.newest(Retained(names=_CONTEXT, before=cursor), PAGE)

    def search(self, scope: Scope, at_ms: int, suffices: Callable[[GroupHistory], bool]) -> Excerpt:
        """Read a group's events backwards from that time (0: now), until their replay suffices or none are left."""
        only = Retained(objects=scope.objects, names=incidents.EVENTS)
        limit = PAGE
        while True:
            entries = self.newest(replace(only, until_ms=at_ms), limit)
            later = self._later(only, entries[-1].cursor if entries else 0) if at_ms else []
            if len(entries) < limit:
                return Excerpt(entries + later, self.began_ms())
            if limit == READ_MAX:
                return Excerpt(entries + later, entries[0].at_ms)
            own = scope.renames.without_namesakes(scope.group, entries)
            states = (entry for entry in own if entry.record.name == STATE and entry.record.object in scope.names)
            start = next((state for state in states if is_settled(state.record)), None)
            if start is not None:
                rest = entries[entries.index(start) :]
                excerpt = Excerpt(self._context(start.cursor) + rest + later, start.at_ms)
                if suffices(scope.replay(excerpt)):
                    return excerpt
            limit = min(8 * limit, READ_MAX)

    def _later(self, only: Retained, after: int) -> list[HistoryEntry]:
        """Return enough events after a cursor to include the end of an outage that was in progress."""
        later = self._access.history(after=after, limit=PAGE, only=only)
        if len(later) < PAGE or any(entry.record.name == "group.online" for entry in later):
            return later
        ends = self._access.history(after=after, limit=1, only=replace(only, names=("group.online",)))
        return self.newest(replace(only, before=ends[0].cursor + 1 if ends else 0), after=after)


def merged(entries: Sequence[HistoryEntry], more: Iterable[HistoryEntry]) -> list[HistoryEntry]:
    """Add events of the event history to those of an excerpt, whose gaps may have been filled."""
    known = {entry.cursor for entry in entries}
    added = {entry.cursor: entry for entry in more if entry.cursor not in known and entry.record.name != GAP}
    return sorted([*entries, *added.values()], key=lambda entry: entry.cursor)
