"""Gives facts to the events that a node of release 0.5.0 sends."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from clussvc.migrations.sentences.translation import read_event
from clussvc.model.facts.texts import facts_of
from clussvc.model.records import HistoryEntry
from clussvc.system import codec


def with_event_facts(reply: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the reply to the query ``history`` as this release would have sent it."""
    if "entry_facts" in reply or "entries" not in reply:
        return reply
    entries = codec.from_plain(list[HistoryEntry], reply["entries"])
    return {**reply, "entry_facts": facts_of([replace(entry, record=read_event(entry.record)) for entry in entries])}
