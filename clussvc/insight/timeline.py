"""Downtime of nodes and groups, for the timeline in the web console."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from clussvc.insight.outages import LOSSES, GroupHistory
from clussvc.model.config import Config
from clussvc.model.records import HistoryEntry

ROWS_MAX: Final = 100


@dataclass(frozen=True, slots=True)
class Downtime:
    """One period of downtime. ``ended_ms`` is None while it lasts."""

    began_ms: int
    ended_ms: int | None
    planned: bool
    cause: str


@dataclass(frozen=True, slots=True)
class TimelineRow:
    """The downtimes of one ``node`` or ``group``."""

    kind: str
    name: str
    gaps: list[Downtime]


def timeline_rows(config: Config, entries: Sequence[HistoryEntry], since_ms: int) -> list[TimelineRow]:
    """Return the nodes and groups that have had downtime since then."""
    found = [
        TimelineRow(kind, name, [each for each in gaps if (each.ended_ms or since_ms) >= since_ms])
        for kind, name, gaps in _all(config, entries)
    ]
    return [each for each in found if each.gaps][:ROWS_MAX]


def _all(config: Config, entries: Sequence[HistoryEntry]) -> Iterator[tuple[str, str, list[Downtime]]]:
    of: defaultdict[tuple[str, str], list[HistoryEntry]] = defaultdict(list)
    for entry in entries:
        of[entry.record.kind, entry.record.object].append(entry)
    for node in config.nodes.values():
        events = [each for each in of["node", node.name] if each.record.name in LOSSES]
        ends = [*(each.at_ms for each in events[1:]), None]
        down = [(one, end_ms) for one, end_ms in zip(events, ends, strict=False) if one.record.name != "node.up"]
        gaps = [Downtime(one.at_ms, end_ms, one.record.name != "node.down", one.record.message) for one, end_ms in down]
        yield "node", node.name, gaps
    for group in config.groups.values():
        resources = [each.name for each in config.resources_of(group.id)]
        own = [*of["group", group.name], *(each for name in resources for each in of["resource", name])]
        own += [each for node in {one.record.node for one in own} for each in of["node", node]]
        outages = GroupHistory([group.name], resources, sorted(own, key=lambda each: each.cursor)).outages
        yield "group", group.name, [Downtime(e.began_ms, e.ended_ms, e.planned, e.cause.message) for e in outages]
