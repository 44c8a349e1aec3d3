"""Selects from the event history what the replay of each group needs."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence

from clussvc.migrations.history import states
from clussvc.migrations.history.losses import find_onsets
from clussvc.migrations.history.membership import Membership
from clussvc.migrations.history.names import Renames
from clussvc.migrations.history.replay import GroupHistory
from clussvc.migrations.history.sentences import STATE, former_owner
from clussvc.migrations.history.subjects import GroupSubject
from clussvc.model.records import HistoryEntry


class EventIndex:
    """The events of many objects, indexed so that each group replays only its own."""

    def __init__(
        self, entries: Sequence[HistoryEntry], began_ms: int | None = None, membership: Membership | None = None
    ) -> None:
        """``began_ms`` is when the history begins, if groups may be older. ``membership`` may know later events."""
        self._began_ms = began_ms
        self.onsets = find_onsets(entries)
        self._of: defaultdict[tuple[str, str], list[HistoryEntry]] = defaultdict(list)
        self._membership = membership or Membership(entries)
        for entry in entries:
            kind, name = entry.record.kind, entry.record.object
            self._of[kind, "" if kind == "cluster" else name].append(entry)

    def events_of(self, kind: str, names: Iterable[str]) -> list[HistoryEntry]:
        """Return the events of these objects, in order for each of them."""
        return [each for name in names for each in self._of.get((kind, name), ())]

    def history(
        self,
        group: str,
        resources: Iterable[str],
        networks: Mapping[str, Collection[str]] | None = None,
        instance: int = 0,
    ) -> GroupHistory:
        """Replay the events of the group that now has this name, these resources and these addresses by network."""
        members = self._membership.members(group, resources, instance)
        names = members.names("group")
        resources = members.names("resource")
        own = members.select(self.events_of("group", [*names, *members.inherited_names("group")]))
        addresses = addresses_by_network(networks or {}, own, self._membership.renames)
        own += members.select(self.events_of("resource", [*resources, *members.inherited_names("resource")]))
        own += self.events_of("network", addresses)
        nodes = {entry.record.node for entry in own}
        first_move = next((entry.record for entry in own if entry.record.name == "group.moved"), None)
        nodes |= {former_owner(first_move)} if first_move else set()
        # The cluster's events come first, so that a gap precedes the state at the same cursor.
        entries = [*self.events_of("cluster", [""]), *own, *self.events_of("node", nodes)]
        entries.sort(key=lambda entry: entry.cursor)
        return GroupHistory(names, resources, entries, self.onsets, addresses, self._began_ms)

    def own_events(self, group: GroupSubject, kind: str) -> list[HistoryEntry]:
        """Return the events of the group itself, or those of its resources while they were in it."""
        members = self._membership.members(group.name, group.resources, group.instance)
        return members.select(self.events_of(kind, members.names(kind)))


def addresses_by_network(
    present: Mapping[str, Collection[str]], own: Iterable[HistoryEntry], renames: Renames
) -> dict[str, Collection[str]]:
    """Extend the addresses of each network by former names, and by the addresses in the group's states.

    All names of one network share one collection.
    """
    addresses = {network: renames.names("resource", names) for network, names in present.items()}
    for state in (entry.record for entry in own if entry.record.name == STATE):
        for address, network in states.networks_in(state).items():
            addresses.setdefault(renames.latest("network", network), set()).add(address)
    return {name: names for network, names in addresses.items() for name in renames.names("network", [network])}
