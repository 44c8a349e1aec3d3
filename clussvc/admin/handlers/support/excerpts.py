"""Reads as much of the outage history as a question needs, starting at a recorded state."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import takewhile
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.diagnostics.history import absences, availability, incidents
from clussvc.diagnostics.history.event_index import addresses_by_network, client_networks
from clussvc.diagnostics.history.losses import find_onsets
from clussvc.diagnostics.history.membership import Members, Membership
from clussvc.diagnostics.history.names import Renames
from clussvc.diagnostics.history.outages import FARM_FAILED, FARM_HEALTH
from clussvc.diagnostics.history.replay import GroupHistory
from clussvc.diagnostics.history.states import is_settled
from clussvc.model.objects.groups import Group
from clussvc.model.outages.network import CUT_OFF, RECONNECTED
from clussvc.model.outages.retention import BASELINE, READ_MAX, STATE, TRIMMED, Retained
from clussvc.model.records import GAP, HistoryEntry
from clussvc.model.sentences.resource_events import CREATED, DELETED, DELETED_FROM, MOVED
from clussvc.model.service_log.lines import format_time

PAGE: Final = 500
OBJECTS_MAX: Final = 20_000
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
    networks: dict[str, list[str]]
    objects: tuple[str, ...]
    members: Members
    renames: Renames

    def replay(self, excerpt: Excerpt, until_ms: int = 0) -> GroupHistory:
        """Replay the group's events, all of them or up to that time."""
        onsets = find_onsets(excerpt.entries)
        entries = self.members.select(excerpt.entries)
        networks = addresses_by_network(self.networks, entries, self.renames)
        return GroupHistory(self.names, self.resources, entries, onsets, networks, period=(excerpt.began_ms, until_ms))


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
        return Renames(self._renames_and_moves)

    @cached_property
    def _renames_and_moves(self) -> list[HistoryEntry]:
        return self.newest(Retained(names=(*availability.RENAMES, MOVED), is_quoted=False))

    @cached_property
    def _before_gaps(self) -> list[HistoryEntry]:
        """The gaps, and the records that show the group of each resource before them."""
        entries = []
        after = 0
        for gap in self.newest(Retained(names=(GAP,)), PAGE):
            only = Retained(before=gap.cursor, is_quoted=False)
            for baseline in self.newest(replace(only, names=(BASELINE,)), 1, after):
                after = baseline.cursor - 1
            entries += self.newest(replace(only, names=(STATE,)), after=after)
            entries += self.newest(replace(only, names=(CREATED,), needs_changes=False), after=after)
            entries.append(gap)
            after = gap.cursor - 1
        return entries

    def membership(self, groups: Collection[Group]) -> Membership:
        """Return a membership that is complete for these groups. Deletions that cannot concern them are not read."""
        config = self._access.config()
        parents = [config.groups[key] for key in {group.instance_of or group.id for group in groups}]
        deletions = Retained(names=(DELETED,), is_quoted=False, needs_changes=False)
        phrases = tuple(DELETED_FROM + name for name in self.names("group", (group.name for group in parents)))
        own = self._membership_with(self.newest(replace(deletions, phrases=phrases)))
        # Other groups may have had resources of the same names.
        names = {name for group in parents for name in own.of(config, group).names("resource")}
        if not names:
            return own
        return self._membership_with(self.newest(replace(deletions, objects=object_filter(names))))

    def _membership_with(self, deletions: Iterable[HistoryEntry]) -> Membership:
        entries = [*self._before_gaps, *self._renames_and_moves, *deletions]
        return Membership(sorted(entries, key=lambda entry: entry.cursor))

    def names(self, kind: str, present: Iterable[str]) -> tuple[str, ...]:
        """Return the given names together with the objects' former names."""
        return tuple(self._renames.names(kind, present))

    def scope(self, group: Group, membership: Membership | None = None) -> Scope:
        """Return the names under which the group's outages are recorded."""
        config = self._access.config()
        members = (membership or self.membership([group])).of(config, group)
        names = members.names("group")
        resources = members.names("resource")
        networks = self.names("network", (network.name for network in config.all_networks if network.client))
        nodes = self.names("node", [*(node.name for node in config.nodes.values()), *self._evicted_nodes])
        objects = (*names, *resources, *nodes, *networks, *self.names("cluster", [config.name]), "")
        addresses = client_networks(config, config.resources_of(group.id))
        inherited = [*members.inherited_names("group"), *members.inherited_names("resource")]
        return Scope(names, resources, addresses, object_filter([*objects, *inherited]), members, self._renames)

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
            own = scope.members.select(entries)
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


def object_filter(names: Collection[str]) -> tuple[str, ...]:
    """Return the filter for these objects, or that for all objects if they are too many for one query."""
    return tuple(names) if len(names) <= OBJECTS_MAX else ()


def merged(entries: Sequence[HistoryEntry], more: Iterable[HistoryEntry]) -> list[HistoryEntry]:
    """Add events of the event history to those of an excerpt, whose gaps may have been filled."""
    known = {entry.cursor for entry in entries}
    added = {entry.cursor: entry for entry in more if entry.cursor not in known and entry.record.name != GAP}
    return sorted([*entries, *added.values()], key=lambda entry: entry.cursor)
