"""The times in which a group did not serve, read from the history.

An outage begins when something of the group that was online is so no more, or fails to become so, and ends when all of
that is online again. What somebody takes offline is not missed.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from typing import Final

from clussvc.model.records import HistoryEntry, Record

LOSSES: Final = ("node.down", "node.stopped", "node.up")
"""After each of these a node has nothing: one that is admitted has let go before."""
_PLANS: Final = ("group.moving", "node.stopping")


@dataclass(slots=True)
class Outage:
    """Its first step is its cause."""

    steps: list[HistoryEntry]
    missing: set[str] = field(default_factory=set)

    @property
    def cause(self) -> Record:
        """What began it."""
        return self.steps[0].record

    @property
    def began_ms(self) -> int:
        """A node is declared down some time after it has fallen silent."""
        silence = re.search(r"(\d+) ms", self.cause.because) if self.cause.name == "node.down" else None
        return self.steps[0].at_ms - (int(silence[1]) if silence else 0)

    @property
    def ended_ms(self) -> int | None:
        """None: it goes on."""
        return None if self.missing else self.steps[-1].at_ms

    @property
    def planned(self) -> bool:
        """Whether it began with a move in order."""
        return self.cause.name in _PLANS


class Course:
    """How one group has fared, up to the last event that was taken."""

    def __init__(self, names: Collection[str], resources: Collection[str], entries: Iterable[HistoryEntry]) -> None:
        """``names``: all that it has had; the same for its ``resources``."""
        self.owner = ""
        self.online: set[str] = set()
        self.outages: list[Outage] = []
        self.placed: HistoryEntry | None = None
        self.wish: HistoryEntry | None = None
        """Who wanted it online or offline last."""
        self._plan: list[HistoryEntry] = []
        ours = {"group": names, "resource": resources}
        for entry in entries:
            record = entry.record
            if record.object in ours.get(record.kind, ()) or (record.kind, record.object) == ("node", self.owner):
                self._take(entry, record)

    @property
    def open(self) -> Outage | None:
        """The one that goes on."""
        return self.outages[-1] if self.outages and self.outages[-1].missing else None

    def _take(self, entry: HistoryEntry, record: Record) -> None:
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
                self._lose(entry, {record.object})
            case "resource.offline":
                self._lose(entry, {record.object} & self.online)
            case "resource.wanted_offline" | "resource.deleted" | "group.wanted_offline":
                unwanted = {record.object, *(each.object for each in record.changes)}
                self.online -= unwanted if record.kind == "resource" else set(self.online)
                missing -= unwanted if record.kind == "resource" else set(missing)
            case "group.online":
                missing.clear()
            case name if name in _PLANS:
                self._plan = self._plan or [entry]
            case name if name in (*LOSSES, "group.released"):
                self._lose(entry, set(self.online))
                self.owner = ""
        if record.name.startswith("group.wanted_"):
            self.wish = entry

    def _lose(self, entry: HistoryEntry, resources: set[str]) -> None:
        if resources:
            if self.open is None:
                self.outages.append(Outage(steps=[*self._plan, entry]))
            self.outages[-1].missing |= resources
            self.online -= resources
