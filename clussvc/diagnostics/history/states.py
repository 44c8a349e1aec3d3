"""Recorded states of groups, from which a replay starts when the events before them are missing."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from typing import Final

from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.retention import STATE
from clussvc.model.records import GAP, RECORDS_PER_ENTRY_MAX, HistoryEntry, Record, ValueChange
from clussvc.model.sentences.events import former_owner
from clussvc.model.states import ResourceState
from clussvc.state.resources.alternatives import is_idle
from clussvc.state.resources.client_networks import client_network_of

ONLINE: Final = "online"
DOWN: Final = "down"
_PENDING: Final = "pending"

FIRST: Final = "no earlier state was recorded"
"""The ``because`` of a state that also holds for the time before it, as far back as the group has no events."""
JOINED: Final = "resources were moved into the group"
"""The ``because`` of a state that has resources whose earlier events belong to another group."""
INFERRED: Final = "inferred from later events"

_INTERRUPTIONS: Final = (
    *("group.moved", "group.moving", "group.released", "group.stopping", "group.restarting", "group.wanted_offline"),
    *("resource.failed", "resource.offline", "resource.restarting", "resource.wanted_offline"),
)


def recorded_states(
    config: Config, groups: Iterable[Group], cursor: int, at_ms: int, because: str = ""
) -> list[HistoryEntry]:
    """Return the states of these groups. Each lists the resources that are meant to be online.

    The value ``new`` of a resource is its state, and ``old`` is its client network if it is an address.
    """
    entries = []
    for group in groups:
        owner = "" if group.owned is None else config.node_name(group.owned)
        resources = () if group.parallel else config.resources_of(group.id)
        wanted = (resource for resource in resources if resource.persistent_state and not is_idle(resource))
        states = [
            _value(resource.name, _state_of(resource, owner), network_name(config, resource)) for resource in wanted
        ]
        entries.append(HistoryEntry(cursor=cursor, at_ms=at_ms, record=_record(group.name, owner, states, because)))
    return entries


def gap_entry(index: int, config: Config, at_ms: int) -> HistoryEntry:
    """Return the event which shows that this node lacks events up to that log index."""
    message = "This node has missed events up to here; other nodes may have them."
    gap = Record(name=GAP, message=message, kind="cluster", object=config.name)
    return HistoryEntry(cursor=(index + 1) * RECORDS_PER_ENTRY_MAX - 1, at_ms=at_ms, record=gap)


def gap_entries(index: int, config: Config, at_ms: int) -> list[HistoryEntry]:
    """Return the entries for a configuration that came without its events: the gap, and the states after it."""
    gap = gap_entry(index, config, at_ms)
    return [gap, *recorded_states(config, config.groups.values(), gap.cursor, at_ms)]


def _state_of(resource: Resource, owner: str) -> str:
    if not owner or resource.state is ResourceState.FAILED:
        return DOWN
    if resource.state is ResourceState.ONLINE:
        return ONLINE
    return _PENDING if all(failure.recovered for failure in resource.failures) else DOWN


def network_name(config: Config, resource: Resource) -> str | None:
    """Return the client network of an address, or None for another resource."""
    network = client_network_of(config, resource)
    return None if network is None else network.name


def networks_in(state: Record) -> dict[str, str]:
    """Return the client network of each address."""
    return {change.object: str(change.old) for change in state.changes if change.old}


def _value(resource: str, state: str, network: str | None = None) -> ValueChange:
    return ValueChange(kind="resource", object=resource, name="", old=network, new=state)


def _record(group: str, owner: str, states: Iterable[ValueChange], because: str) -> Record:
    changes = tuple(states)
    if all(change.new != DOWN for change in changes):
        message = ""
    elif because == JOINED:
        message = f"A resource that was down was moved into group {group}."
    else:
        message = f"Group {group} was already down; the events that led to it are missing."
    return Record(name=STATE, message=message, kind="group", object=group, node=owner, because=because, changes=changes)


def resources_in(state: Record, wanted: str, known: Collection[str]) -> set[str]:
    """Return those of the known resources that were ONLINE, or DOWN."""
    return {change.object for change in state.changes if change.new == wanted and change.object in known}


def is_settled(state: Record) -> bool:
    """Return whether no outage was in progress, so that a replay loses nothing by starting here."""
    return all(change.new == ONLINE for change in state.changes)


def initial_state(own: Sequence[HistoryEntry], began_ms: int) -> HistoryEntry | None:
    """Return a group's state at the start of a history that an earlier release wrote, which recorded no states.

    ``own`` are the group's replayed events and states up to the next gap.
    """
    if not own:
        return None
    first = own[0]
    at_ms = min(began_ms, first.at_ms)
    if first.record.name == STATE:
        return replace(first, at_ms=at_ms) if first.record.because == FIRST and is_settled(first.record) else None
    if first.record.name not in _INTERRUPTIONS:
        return None
    owner = ""
    online: dict[str, ValueChange] = {}
    for entry in own:
        record = entry.record
        if record.name.endswith(".wanted_online") or record.name in ("group.online", STATE):
            break
        if record.name == "group.moved":
            owner = owner or former_owner(record)
        elif record.name in ("resource.online", "resource.offline", "resource.failed"):
            owner = owner or record.node
            if record.name != "resource.failed":  # One that only fails may never have been online.
                online[record.object] = _value(record.object, ONLINE)
    return replace(first, at_ms=at_ms, record=_record("", owner, online.values(), INFERRED)) if online else None
