"""Finds the pauses, outages, suspensions and failovers of each node in the event history."""

from __future__ import annotations

from bisect import bisect
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from clussvc.diagnostics.history import availability
from clussvc.diagnostics.history.event_index import EventIndex
from clussvc.diagnostics.history.losses import SLACK_MS
from clussvc.diagnostics.history.operations import MAINTENANCE_EVENTS
from clussvc.diagnostics.history.outages import Outage
from clussvc.diagnostics.history.timeline import group_outages, node_outages
from clussvc.model.config import Config
from clussvc.model.objects.nodes import Node
from clussvc.model.outages.incidents import Incident, IncidentKind, NodeIncidents
from clussvc.model.outages.interruptions import InterruptionKind
from clussvc.model.outages.node import NODE_OUTAGE
from clussvc.model.records import HistoryEntry
from clussvc.model.sentences import events

_STALL: Final = "node.stalled"
_SUSPENSIONS: Final = ("group.resumed", "group.terminated")
EVENTS: Final = (*availability.EVENTS, _STALL, *_SUSPENSIONS)
RETAINED_EVENTS: Final = (
    *EVENTS,
    *MAINTENANCE_EVENTS,
    "node.evicted",
    "node.fenced",
    "group.failed",
    "resource.created",
)
"""The events that the outage history keeps."""

INCIDENTS_MAX: Final = 1_000
"""How many incidents of one node are listed."""
GROUPS_MAX: Final = 10
"""How many groups an incident names."""


def node_incidents(
    config: Config, entries: Sequence[HistoryEntry], since_ms: int, until_ms: int, began_ms: int | None = None
) -> list[NodeIncidents]:
    """Return the incidents of every node that overlap the period."""
    index = EventIndex([entry for entry in entries if entry.record.name not in (_STALL, *_SUSPENSIONS)], began_ms)
    failovers = _failovers(config, index)
    rows = []
    for node in config.nodes.values():
        reports = [entry for entry in entries if entry.record.node == node.name]
        absences = _absences(index, node.name)
        incidents = [
            *absences,
            *_tolerated_pauses(node, reports, absences),
            *_merged(_suspensions(reports, absences, config.timing.lease_ms)),
            *_merged(failovers[node.name]),
        ]
        shown = [incident for incident in _in_order(incidents) if _overlaps(incident, since_ms, until_ms)]
        rows.append(NodeIncidents(node.name, shown[-INCIDENTS_MAX:], max(0, len(shown) - INCIDENTS_MAX)))
    return rows


def _in_order(incidents: Iterable[Incident]) -> list[Incident]:
    return sorted(incidents, key=lambda incident: incident.began_ms)


def _overlaps(incident: Incident, since_ms: int, until_ms: int) -> bool:
    return incident.began_ms <= until_ms and (incident.ended_ms is None or incident.ended_ms >= since_ms)


def _latest(incidents: Sequence[Incident], at_ms: int) -> Incident | None:
    """Return the last of these ordered incidents that had begun by then."""
    position = bisect(incidents, at_ms, key=lambda incident: incident.began_ms)
    return incidents[position - 1] if position else None


def _absences(index: EventIndex, node: str) -> list[Incident]:
    absences: list[Incident] = []
    previous = None
    for outage, downtime in node_outages(index, node):
        own = (report.record for report in outage.onset.reports if report.record.name == NODE_OUTAGE)
        record = next(own, outage.cause)
        if record is previous:
            # The node needed several admissions to return.
            absences[-1] = replace(absences[-1], ended_ms=downtime.ended_ms)
            continue
        previous = record
        if downtime.planned:
            kind = IncidentKind.STOP
        elif events.began_with_stall(record):
            kind = IncidentKind.PAUSE
        else:
            kind = IncidentKind.OUTAGE
        cause = events.with_stall_explained(record.message)
        absences.append(Incident(kind, downtime.began_ms, downtime.ended_ms, cause))
    return absences


def _tolerated_pauses(node: Node, reports: Sequence[HistoryEntry], absences: Sequence[Incident]) -> Iterator[Incident]:
    """Yield the pauses that did not cost the lease. Their events are rate-limited, so the node's record adds some."""
    recorded = [
        Incident(IncidentKind.PAUSE, pause.began_ms, pause.ended_ms, f"{node.name} was stalled, and kept its lease.")
        for pause in node.interruptions
        if pause.kind is InterruptionKind.TOLERATED_PAUSE
    ]
    yield from recorded
    known = _in_order([*absences, *recorded])
    for entry in reports:
        if entry.record.name != _STALL:
            continue
        began_ms = entry.at_ms - events.stall_ms(entry.record)
        before = _latest(known, entry.at_ms)
        if before is None or not _overlaps(before, began_ms - SLACK_MS, entry.at_ms):
            yield Incident(IncidentKind.PAUSE, began_ms, entry.at_ms, entry.record.message)


def _suspensions(reports: Sequence[HistoryEntry], absences: Sequence[Incident], lease_ms: int) -> Iterator[Incident]:
    for entry in reports:
        record = entry.record
        duration_ms = events.suspension_ms(record) if record.name in _SUSPENSIONS else None
        if duration_ms is None:
            continue
        began_ms = entry.at_ms - duration_ms
        absence = _latest(absences, began_ms)
        if absence is not None and record.name == "group.terminated":
            # The suspension may have timed out long before the node could report it.
            began_ms = min(began_ms, absence.began_ms + max(lease_ms, events.stall_ms(record)))
        yield Incident(IncidentKind.SUSPENSION, began_ms, began_ms + duration_ms, record.message, (record.object,), 1)


def _failovers(config: Config, index: EventIndex) -> defaultdict[str, list[Incident]]:
    """Return the failovers by the node that the group left."""
    by_node: defaultdict[str, list[Incident]] = defaultdict(list)
    for group in config.groups.values():
        for outage in group_outages(config, index, group):
            for move, ended_ms in _unplanned_moves(outage):
                incident = Incident(IncidentKind.FAILOVER, move.at_ms, ended_ms, move.record.message, (group.name,), 1)
                by_node[events.former_owner(move.record)].append(incident)
    return by_node


def _unplanned_moves(outage: Outage) -> Iterator[tuple[HistoryEntry, int | None]]:
    """Yield each move of an unplanned outage, with the time of the next move or of the recovery."""
    moves = [step for step in outage.steps if step.record.name == "group.moved"]
    if moves and not outage.planned:
        ends_ms = [*(move.at_ms for move in moves[1:]), outage.ended_ms]
        yield from zip(moves, ends_ms, strict=True)


def _merged(incidents: Iterable[Incident]) -> list[Incident]:
    """Combine the incidents of different groups that began together. The cause is that of the first."""
    merged: list[Incident] = []
    for incident in _in_order(incidents):
        last = merged[-1] if merged else None
        if last is None or incident.began_ms - last.began_ms > SLACK_MS or incident.groups[0] in last.groups:
            merged.append(incident)
            continue
        ended_ms = None if last.ended_ms is None or incident.ended_ms is None else max(last.ended_ms, incident.ended_ms)
        groups = (*last.groups, *incident.groups)[:GROUPS_MAX]
        merged[-1] = replace(last, ended_ms=ended_ms, groups=groups, group_count=last.group_count + 1)
    return merged
