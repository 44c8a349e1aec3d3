"""Finds the configuration change that probably keeps a resource from starting."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from clussvc.groups.resources.state_machine import STABLE_AFTER_MS
from clussvc.model.facts.resources.causes import ProcessExited
from clussvc.model.objects.groups import configured_name
from clussvc.model.records import HistoryEntry, ValueChange
from clussvc.state.object_values import PRIVATE

_STATES: Final = ("resource.online", "resource.offline", "resource.failed")
_QUOTED_LENGTH_MIN: Final = 4
"""A shorter value may be in an error message by chance, for example as the exit status."""


@dataclass(frozen=True, slots=True)
class Suspect:
    """A change of a private property with which the resource has not run."""

    entry: HistoryEntry
    change: ValueChange
    failure: HistoryEntry
    """The first failed start after the change."""
    superseded: bool
    """Whether the property has been changed again since that failure."""
    node: str = ""
    """The node of the failure, if the resource has run with the change on another one."""


def likely_cause(resource: str, entries: Sequence[HistoryEntry], failure_cursor: int) -> Suspect | None:
    """Return the change that best explains the resource's failure at that cursor, if it failed to start.

    Only a change between the last successful start and the first failed one counts, and only if the resource has not
    run with it since. Of several, one that the error message mentions is preferred, and then the newest.
    """
    own = _events_of(resource, entries, failure_cursor)
    starts = list(_starts([each for each in own if each.record.name in _STATES]))
    ran = [each.cursor for each, succeeded in starts if succeeded]
    since = max((each for each in ran if each < failure_cursor), default=0)
    failure = next((each for each, _ in starts if since < each.cursor <= failure_cursor), None)
    if failure is None:
        return None
    ran_again = min((each for each in ran if each > failure_cursor), default=None)
    changes = list(_private_changes(own))
    before = [(entry, change) for entry, change in changes if since < entry.cursor < failure.cursor]
    original = {change.name: change.old for _, change in reversed(before)}
    suspects = []
    for entry, change in {change.name: (entry, change) for entry, change in before}.values():
        again = next((e.cursor for e, other in changes if other.name == change.name and e.cursor > entry.cursor), None)
        has_run = ran_again is not None and (again is None or ran_again < again)
        if not has_run and (change.partial or change.new != original[change.name]):
            suspects.append(Suspect(entry, change, failure, superseded=again is not None))
    return max(suspects, key=lambda each: (_is_mentioned(each), each.entry.cursor), default=None)


def likely_cause_on_node(failure: HistoryEntry, entries: Sequence[HistoryEntry]) -> Suspect | None:
    """Return a change that works on other nodes, but explains this failed start, such as a path that the node lacks.

    The error must quote the new value, and the resource must not have run with it on that node. Values from before the
    resource first ran do not count.
    """
    own, node = _events_of(failure.record.object, entries, failure.cursor), failure.record.node
    states = [entry for entry in own if entry.record.name in _STATES]
    starts = list(_starts([entry for entry in states if entry.record.node == node]))
    if not any(entry.cursor == failure.cursor for entry, _ in starts):
        return None
    ran_here = [entry.cursor for entry, succeeded in starts if succeeded]
    first_run = next((entry.cursor for entry, succeeded in _starts(states) if succeeded), failure.cursor)
    changes = list(_private_changes(own))
    for entry, change in reversed(changes):
        later = (event.cursor for event, other in changes if other.name == change.name and event.cursor > entry.cursor)
        replaced = next(later, math.inf)
        is_in_effect = first_run < entry.cursor < failure.cursor < replaced
        if not is_in_effect or any(entry.cursor < cursor < replaced for cursor in ran_here):
            continue
        suspect = Suspect(entry, change, failure, superseded=replaced != math.inf, node=node)
        _, is_quoted = _is_mentioned(suspect)
        if is_quoted and len(str(change.new)) >= _QUOTED_LENGTH_MIN:
            return suspect
    return None


def standing_cause(resource: str, entries: Sequence[HistoryEntry]) -> Suspect | None:
    """Return the likely cause of the resource's latest failure to start, if that change is still in effect."""
    suspect = likely_cause(resource, entries, entries[-1].cursor) if entries else None
    return None if suspect is None or suspect.superseded else suspect


def _events_of(resource: str, entries: Sequence[HistoryEntry], cursor: int) -> list[HistoryEntry]:
    """Return the events of the resource that had this name at that cursor, without those of a deleted namesake."""
    parent = configured_name(resource)
    own = [
        entry
        for entry in entries
        if entry.record.kind == "resource"
        if entry.record.object == resource or (entry.record.object == parent and entry.record.name not in _STATES)
    ]
    deletions = (entry.cursor for entry in own if entry.record.name == "resource.deleted")
    deleted = max((deletion for deletion in deletions if deletion < cursor), default=-1)
    return [entry for entry in own if entry.cursor > deleted]


def _starts(states: Sequence[HistoryEntry]) -> Iterator[tuple[HistoryEntry, bool]]:
    """Yield the event that ended each start, and whether the start succeeded. A program that exits at once has not."""
    for at, entry in enumerate(states):
        if entry.record.name == "resource.online":
            if not any(_exited_at_once(entry, each) for each in states[at + 1 : at + 2]):
                yield entry, True
        elif entry.record.name == "resource.failed":
            was_online = at > 0 and states[at - 1].record.name == "resource.online"
            if not was_online or _exited_at_once(states[at - 1], entry):
                yield entry, False


def _exited_at_once(online: HistoryEntry, following: HistoryEntry) -> bool:
    return following.at_ms - online.at_ms < STABLE_AFTER_MS and ProcessExited.occurs_in(following.record.message)


def _private_changes(entries: Sequence[HistoryEntry]) -> Iterator[tuple[HistoryEntry, ValueChange]]:
    for entry in entries:
        if entry.record.author.who and not entry.record.name.endswith("created"):
            yield from ((entry, each) for each in entry.record.changes if each.name.startswith(PRIVATE))


def _is_mentioned(suspect: Suspect) -> tuple[bool, ...]:
    """Return whether the error message has the property's name, and whether it has the new value."""
    words = suspect.change.name.removeprefix(PRIVATE), str(suspect.change.new or "")
    message = suspect.failure.record.because
    return tuple(bool(each and re.search(rf"(?<!\w){re.escape(each)}(?!\w)", message, re.IGNORECASE)) for each in words)
