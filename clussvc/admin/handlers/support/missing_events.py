"""Fetches the events that this node's history lacks from the other nodes, newest first and one page at a time."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple

from clussvc.admin.access import ClusterAccess
from clussvc.admin.visibility.limited import unlimited, visible_events
from clussvc.diagnostics.history.coverage import missing_periods
from clussvc.model.facts.texts import facts_of
from clussvc.model.outages.availability import MissingPeriod
from clussvc.model.records import GAP, RECORDS_PER_ENTRY_MAX, HistoryEntry, Selection
from clussvc.state.secret_events import redacted
from clussvc.system.codec import attach_facts, from_plain, to_plain

TOPIC: Final = "missing-events"
PAGE: Final = 200
PAGES_MAX: Final = 10


class Fetched(NamedTuple):
    """The result for one missing period."""

    entries: list[HistoryEntry]
    """The matching events that the caller may see, oldest first."""
    rest: MissingPeriod | None
    """The start of the period, which has not been searched."""


def fetch_events(access: ClusterAccess, period: MissingPeriod, only: Selection, limit: int) -> Fetched:
    """Search a period from its end, until ``limit`` events are known or no node has an earlier part."""
    entries: list[HistoryEntry] = []
    rest = replace(period, before=min(period.before, only.before or period.before))
    for _ in range(PAGES_MAX):
        question = {"topic": TOPIC, "after": rest.after, "only": to_plain(replace(only, before=rest.before))}
        replies = [reply for reply in unlimited(access).inquire(question).values() if "searched_from" in reply]
        furthest = min(replies, key=lambda reply: reply["searched_from"], default=None)
        if furthest is None or furthest["searched_from"] >= rest.before:
            break
        entries = _visible_entries(access, furthest) + entries
        if furthest["is_complete"]:
            return Fetched(entries, None)
        rest = replace(rest, before=furthest["searched_from"], until_ms=furthest["searched_from_ms"])
        if len(entries) >= limit:
            break
    return Fetched(entries, rest)


def _visible_entries(access: ClusterAccess, reply: Mapping[str, Any]) -> list[HistoryEntry]:
    sent = attach_facts(from_plain(list[HistoryEntry], reply["entries"]), reply["entry_facts"])
    redactor = access.redactor()  # Events that an earlier release stored may contain secrets.
    safe = [replace(entry, record=redacted(entry.record, redactor, frozenset())) for entry in sent]
    return list(visible_events(access, safe))


def answer_missing_events(access: ClusterAccess, question: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the newest page of the period, and the cursor from which this node has searched it without a gap."""
    only = from_plain(Selection, question["only"])
    if access.view().index < only.before // RECORDS_PER_ENTRY_MAX:
        return {}
    own_periods = missing_periods(access.history, only, question["after"])
    start = (own_periods[-1].before, own_periods[-1].until_ms) if own_periods else None
    after = max(start[0] - 1, question["after"]) if start else question["after"]
    page = access.history(after=after, limit=PAGE, only=replace(only, newest=True))
    if len(page) == PAGE:
        start = page[0].cursor, page[0].at_ms
    entries = [entry for entry in page if entry.record.name != GAP]
    searched_from, searched_from_ms = start or (after, 0)
    return {
        "entries": to_plain(entries),
        "entry_facts": facts_of(entries),
        "is_complete": start is None,
        "searched_from": searched_from,
        "searched_from_ms": searched_from_ms,
    }
