"""Gathers what :mod:`clussvc.insight` needs to tell of the past: events from the history, lines from all logs."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from typing import Final

from clussvc.admin.wire import POLL_EVENTS_MAX
from clussvc.insight import past
from clussvc.insight.outages import Course, Outage
from clussvc.model.config import Group
from clussvc.model.log_lines import LogLine, lines_of, when
from clussvc.model.records import GAP, HistoryEntry, Selection
from clussvc.ports import ClusterAccess

PAGES_MAX: Final = 3
NEAR_MS: Final = 60_000
"""Who names a minute means what happened in it."""

Parts = list[tuple[str, list[str]]]
"""Sentences under titles."""


class Evidence:
    """For one question."""

    def __init__(self, access: ClusterAccess, now_ms: int) -> None:
        self._access = access
        self._now_ms = now_ms

    def newest(self, only: Selection, pages: int = PAGES_MAX) -> list[HistoryEntry]:
        """Oldest first."""
        found: list[HistoryEntry] = []
        for _ in range(pages):
            before = found[0].cursor if found else only.before
            page = self._access.history(after=0, limit=POLL_EVENTS_MAX, only=replace(only, newest=True, before=before))
            found = page + found
            if len(page) < POLL_EVENTS_MAX:
                break
        return found

    def names(self, kind: str, present: Iterable[str]) -> tuple[str, ...]:
        """With those that they had before."""
        names = set(present)
        for entry in reversed(self.newest(Selection(names=(f"{kind}.renamed",)), 1)):
            if entry.record.object in names:
                names |= {str(each.old) for each in entry.record.changes if each.name == "Name"}
        return tuple(names)

    def logs(self, since_ms: int, until_ms: int, cursors: Collection[int] = ()) -> dict[str, list[LogLine]]:
        """Notable lines, of the nodes that answer."""
        question = {"topic": "log", "since_ms": since_ms, "until_ms": until_ms, "cursors": list(cursors)}
        answers = self._access.inquire(question)
        return {node: list(lines_of(node, said)) for node, said in answers.items() if "silent" not in said}

    def of_group(self, group: Group, at_ms: int = 0) -> tuple[Course, Course, list[HistoryEntry]]:
        """Its course up to that moment and somewhat beyond, and its own events."""
        config = self._access.config()
        names = self.names("group", [group.name])
        resources = self.names("resource", (each.name for each in config.resources_of(group.id)))
        only = Selection(objects=(*names, *resources, *(each.name for each in config.nodes.values())))
        before = self.newest(replace(only, until_ms=at_ms))
        later = self._access.history(after=before[-1].cursor if before else 0, limit=POLL_EVENTS_MAX, only=only)
        own = [each for each in before + later if each.record.kind != "node"]
        return Course(names, resources, before), Course(names, resources, before + later), own

    def tell_group(self, group: Group, at_ms: int) -> Parts:
        """The outage around that moment, or how it stood; 0: the last outage."""
        then, later, own = self.of_group(group, at_ms)
        said = list(past.of_moment(group.name, then, at_ms)) if at_ms else []
        outages = later.outages[::-1]
        if at_ms:
            outages = [e for e in later.outages if e.began_ms < at_ms + NEAR_MS and (e.ended_ms or at_ms) >= at_ms]
        if not outages:
            said += [] if at_ms else [f"The history knows no outage of {group.name}."]
            return [("", said + self._gaps(then.placed.cursor if then.placed else 0))]
        told, steps = self._tell_outage(group.name, outages[0], own)
        return [("", said + told + self._gaps(outages[0].steps[0].cursor)), ("Step by step:", steps)]

    def _tell_outage(self, group: str, outage: Outage, own: Sequence[HistoryEntry]) -> tuple[list[str], list[str]]:
        since_ms, cause = outage.began_ms - past.BEFORE_MS, outage.cause
        logs = self.logs(since_ms, self._now_ms, [each.cursor for each in (*outage.steps[:50], *outage.steps[-50:])])
        lines = [line for log in logs.values() for line in log]
        nets = Selection(kind="network", since_ms=since_ms, until_ms=outage.steps[-1].at_ms)
        outage = past.by_one_clock(outage, lines)
        told = list(past.of_outage(group, outage, self._now_ms))
        if cause.name in ("node.down", "node.up"):
            told.append(past.fate_of(cause.object, outage.steps[0].at_ms, logs.get(cause.object)))
        if any(each.record.name == "resource.failed" for each in outage.steps):
            told += past.suspects(group, outage, own)
        return told, past.steps_of(outage, self.newest(nets, 1), lines)

    def tell_node(self, name: str, at_ms: int) -> list[str]:
        """Its last loss up to that moment, and whether it has come back."""
        kinds = ("node.up", "node.down", "node.stopped")
        life = self.newest(Selection(objects=(name,), names=kinds, until_ms=at_ms), 1)
        ups = [each.record.name == "node.up" for each in life]
        lost = max((at for at, up in enumerate(ups) if not up or (at and ups[at - 1])), default=None)
        told = [f"{when(each.at_ms)}: {each.record.message}" for each in life[lost:]]
        if lost is not None and life[lost].record.name != "node.stopped":
            logs = self.logs(life[lost].at_ms - past.BEFORE_MS, self._now_ms, [life[lost].cursor])
            (loss,) = past.by_one_clock(Outage([life[lost]]), (line for log in logs.values() for line in log)).steps
            told.append(past.fate_of(name, loss.at_ms, logs.get(name)))
        return told or [f"The history of this node knows nothing of {name} by then."]

    def _gaps(self, after: int) -> list[str]:
        gaps = self._access.history(after=after, limit=1, only=Selection(names=(GAP,)))
        return [f"This node has missed events before {when(each.at_ms)}; another may know more." for each in gaps]
