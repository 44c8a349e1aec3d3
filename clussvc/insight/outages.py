"""Outages of a group, derived from the event history.

An outage begins when an online resource of the group stops being online, or a resource fails to start. It ends when all
of these are online again. A resource that an administrator takes offline does not count.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from typing import Final

from clussvc.model.records import HistoryEntry, Record

LOSSES: Final = ("node.down", "node.stopped", "node.up")
"""The events after which a node owns no groups. ``node.up`` is one of them, because a node stops its groups before it
is readmitted.
"""
_PLANNED_EVENTS: Final = ("group.moving", "node.stopping")


@dataclass(slots=True)
class Outage:
    """One outage. Its first step is its cause."""

    steps: list[HistoryEntry]
    missing: set[str] = field(default_factory=set)

    @property
    def cause(self) -> Record:
        """The event that began the outage."""
        return self.steps[0].record

    @property
    def began_ms(self) -> int:
        """The start time. For a lost node that is its last heartbeat, some time before it was declared down."""
        silence = re.search(r"(\d+) ms", self.cause.because) if self.cause.name == "node.down" else None
        return self.steps[0].at_ms - (int(silence[1]) if silence else 0)

    @property
    def ended_ms(self) -> int | None:
        """The end time; None while the outage lasts."""
        return None if self.missing else self.steps[-1].at_ms

    @property
    def planned(self) -> bool:
        """Whether the outage began with a planned move or node stop."""
        return self.cause.name in _PLANNED_EVENTS


class GroupHistory:
    """The state and the outages of one group, replayed from events."""

    def __init__(self, names: Collection[str], resources: Collection[str], entries: Iterable[HistoryEntry]) -> None:
        """``names`` and ``resources`` must include all former names."""
        self.owner = ""
        self.online: set[str] = set()
        self.outages: list[Outage] = []
        self.placed: HistoryEntry | None = None
        self.last_request: HistoryEntry | None = None
        """The last request to bring the group online or take it offline."""
        self._plan: list[HistoryEntry] = []
        ours = {"group": names, "resource": resources}
        for entry in entries:
            record = entry.record
            if record.object in ours.get(record.kind, ()) or (record.kind, record.object) == ("node", self.owner):
                self._apply(entry, record)

    @property
    def open(self) -> Outage | None:
        """The current outage, if there is one."""
        return self.outages[-1] if self.outages and self.outages[-1].missing else None

    def _apply(self, entry: HistoryEntry, record: Record) -> None:
        missing: set[str] = set()
        if (outage := self.open) is not None:
            outage.steps.append(entry)
            missing = outage.missing
        match record.name:
            case "group.moved" | "group.placed":
                self.owner, self.placed, self._plan = record.node, entry, []
            case "resource.online":
                self.owner = record.node
                self.online.add(record.object)
                missing.discard(record.object)
            case "resource.failed":
                self._mark_down(entry, {record.object})
            case "resource.offline":
                self._mark_down(entry, {record.object} & self.online)
            case "resource.wanted_offline" | "resource.deleted" | "group.wanted_offline":
                unwanted = {record.object, *(each.object for each in record.changes)}
                self.online -= unwanted if record.kind == "resource" else set(self.online)
                missing -= unwanted if record.kind == "resource" else set(missing)
            case "group.online":
                missing.clear()
            case name if name in _PLANNED_EVENTS:
                self._plan = self._plan or [entry]
            case name if name in (*LOSSES, "group.released"):
                self._mark_down(entry, set(self.online))
                self.owner = ""
        if record.name.startswith("group.wanted_"):
            self.last_request = entry

    def _mark_down(self, entry: HistoryEntry, resources: set[str]) -> None:
        if resources:
            if self.open is None:
                self.outages.append(Outage(steps=[*self._plan, entry]))
            self.outages[-1].missing |= resources
            self.online -= resources
