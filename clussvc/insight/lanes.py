"""When nodes and groups were away, for a picture of the history."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from clussvc.insight.outages import LOSSES, Course
from clussvc.model.config import Config
from clussvc.model.records import HistoryEntry

LANES_MAX: Final = 100


@dataclass(frozen=True, slots=True)
class Gap:
    """``ended_ms`` None: it goes on."""

    began_ms: int
    ended_ms: int | None
    planned: bool
    cause: str


@dataclass(frozen=True, slots=True)
class Lane:
    """Of a ``node`` or a ``group``."""

    kind: str
    name: str
    gaps: list[Gap]


def lanes(config: Config, entries: Sequence[HistoryEntry], since_ms: int) -> list[Lane]:
    """Those that have a gap since then."""
    found = [
        Lane(kind, name, [each for each in gaps if (each.ended_ms or since_ms) >= since_ms])
        for kind, name, gaps in _all(config, entries)
    ]
    return [each for each in found if each.gaps][:LANES_MAX]


def _all(config: Config, entries: Sequence[HistoryEntry]) -> Iterator[tuple[str, str, list[Gap]]]:
    of: defaultdict[tuple[str, str], list[HistoryEntry]] = defaultdict(list)
    for entry in entries:
        of[entry.record.kind, entry.record.object].append(entry)
    for node in config.nodes.values():
        life = [each for each in of["node", node.name] if each.record.name in LOSSES]
        ends = [*(each.at_ms for each in life[1:]), None]
        away = [(one, end_ms) for one, end_ms in zip(life, ends, strict=False) if one.record.name != "node.up"]
        gaps = [Gap(one.at_ms, end_ms, one.record.name != "node.down", one.record.message) for one, end_ms in away]
        yield "node", node.name, gaps
    for group in config.groups.values():
        resources = [each.name for each in config.resources_of(group.id)]
        own = [*of["group", group.name], *(each for name in resources for each in of["resource", name])]
        own += [each for node in {one.record.node for one in own} for each in of["node", node]]
        outages = Course([group.name], resources, sorted(own, key=lambda each: each.cursor)).outages
        yield "group", group.name, [Gap(e.began_ms, e.ended_ms, e.planned, e.cause.message) for e in outages]
