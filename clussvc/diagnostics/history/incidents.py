"""Finds the outages and failovers of each node in the outage table, and its pauses and suspensions in the events."""

from __future__ import annotations

from bisect import bisect
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from clussvc.diagnostics.history.outages import SLACK_MS, is_planned, own_account
from clussvc.model.config import Config
from clussvc.model.facts.nodes.outages import Stalled
from clussvc.model.facts.nodes.timing import NodeStalled
from clussvc.model.facts.outages import NodeLost
from clussvc.model.facts.resources.suspension import GroupTerminated, SuspensionEnded
from clussvc.model.ids import GroupId
from clussvc.model.objects.nodes import Node
from clussvc.model.outages.incidents import Incident, IncidentKind, NodeIncidents
from clussvc.model.outages.interruptions import InterruptionKind
from clussvc.model.outages.outage import Outage
from clussvc.model.records import HistoryEntry

EVENTS: Final = ("node.stalled", "group.resumed", "group.terminated")
INCIDENTS_MAX: Final = 1_000
"""How many incidents of one node are listed."""
GROUPS_MAX: Final = 10
"""How many groups an incident names."""


def node_incidents(
    config: Config, outages: Sequence[Outage], entries: Sequence[HistoryEntry], since_ms: int, until_ms: int
) -> list[NodeIncidents]:
    """Return the incidents of every node that overlap the period. ``entries`` are the ``EVENTS``."""
    failovers = _failovers(config, outages)
    rows = []
    for node in config.nodes.values():
        reports = [entry for entry in entries if entry.record.node == node.name]
        absences = _in_order(_absence(outage) for outage in outages if outage.subject == str(node.id))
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


def _absence(outage: Outage) -> Incident:
    reported = own_account(outage.cause)
    kind = IncidentKind.PAUSE if Stalled.occurs_in(reported) else IncidentKind.OUTAGE
    cause = f"{outage.cause}."
    if isinstance(outage.cause, NodeLost) and outage.cause.because and reported and not outage.planned:
        cause += f" It later reported that {reported}."
    return Incident(IncidentKind.STOP if outage.planned else kind, outage.began_ms, outage.ended_ms, cause)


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
        if entry.record.name != "node.stalled":
            continue
        stall = NodeStalled.within(entry.record.message)
        began_ms = entry.at_ms - (stall.stall_ms if stall else 0)
        before = _latest(known, entry.at_ms)
        if before is None or not _overlaps(before, began_ms - SLACK_MS, entry.at_ms):
            yield Incident(IncidentKind.PAUSE, began_ms, entry.at_ms, entry.record.message)


def _suspensions(reports: Sequence[HistoryEntry], absences: Sequence[Incident], lease_ms: int) -> Iterator[Incident]:
    for entry in reports:
        record = entry.record
        suspension = SuspensionEnded.within(record.message)
        if suspension is None or (isinstance(suspension, GroupTerminated) and not suspension.duration_ms):
            continue
        duration_ms = suspension.duration_ms
        began_ms = entry.at_ms - duration_ms
        absence = _latest(absences, began_ms)
        if absence is not None and isinstance(suspension, GroupTerminated):
            # The suspension may have timed out long before the node could report it.
            began_ms = min(began_ms, absence.began_ms + max(lease_ms, suspension.stall_ms))
        yield Incident(IncidentKind.SUSPENSION, began_ms, began_ms + duration_ms, record.message, (record.object,), 1)


def _failovers(config: Config, outages: Iterable[Outage]) -> defaultdict[str, list[Incident]]:
    """Return the failovers by the node that the group left."""
    by_node: defaultdict[str, list[Incident]] = defaultdict(list)
    for outage in outages:
        group = config.groups.get(GroupId(outage.parent or outage.subject))
        if group is None or outage.assigned_ms is None or is_planned(outage):
            continue
        causes = {} if outage.planned else {outage.node: outage.cause}
        if isinstance(outage.setback, NodeLost):
            causes.setdefault(outage.setback.node, outage.setback)
        causes.pop(outage.new_node, None)
        for node, cause in causes.items():
            text = f"{group.name} failed over to {outage.new_node} because {cause}."
            by_node[node].append(
                Incident(IncidentKind.FAILOVER, outage.assigned_ms, outage.ended_ms, text, (group.name,), 1)
            )
    return by_node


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
