"""The states of groups that 0.5.0 recorded, from which a replay starts when the events before them are missing.

Each lists the resources that are meant to be online. ``new`` is a resource's state, and ``old`` its client network.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Final

from clussvc.migrations.history.sentences import STATE, former_owner
from clussvc.model.records import HistoryEntry, Record, ValueChange

ONLINE: Final = "online"
DOWN: Final = "down"

FIRST: Final = "no earlier state was recorded"
"""The ``because`` of a state that also holds for the time before it, as far back as the group has no events."""
JOINED: Final = "resources were moved into the group"
"""The ``because`` of a state that has resources whose earlier events belong to another group."""
INFERRED: Final = "inferred from later events"

_INTERRUPTIONS: Final = (
    *("group.moved", "group.moving", "group.released", "group.stopping", "group.restarting", "group.wanted_offline"),
    *("resource.failed", "resource.offline", "resource.restarting", "resource.wanted_offline"),
)


def networks_in(state: Record) -> dict[str, str]:
    """Return the client network of each address."""
    return {change.object: str(change.old) for change in state.changes if change.old}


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
                online[record.object] = ValueChange(kind="resource", object=record.object, name="", new=ONLINE)
    changes = tuple(online.values())
    state = Record(name=STATE, message="", kind="group", object="", node=owner, because=INFERRED, changes=changes)
    return replace(first, at_ms=at_ms, record=state) if online else None
