"""Downtime of nodes and groups, for the timeline in the web console."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from clussvc.diagnostics.history.outages import NOTABLE_MS, end_of, is_planned
from clussvc.model.config import Config
from clussvc.model.facts import outages as causes
from clussvc.model.facts.history import OutOfServiceNow
from clussvc.model.facts.serving import OwnerCutOff, OwnerHeardNobody, OwnerPaused, ResourceNotServing
from clussvc.model.outages.availability import Downtime, TimelineRow
from clussvc.model.outages.outage import Outage
from clussvc.model.outages.table import OutageRow


def timeline_rows(config: Config, rows: Iterable[OutageRow], now_ms: int) -> list[TimelineRow]:
    """Return the cluster, the nodes and the groups, as far as they have had downtime."""
    downtimes: defaultdict[str, list[Downtime]] = defaultdict(list)
    for row in sorted(rows, key=lambda row: row.outage.began_ms):
        downtimes[row.outage.subject].append(_downtime(row, now_ms))
    lanes = [TimelineRow("cluster", config.name, downtimes[""])]
    lanes += [TimelineRow("node", node.name, downtimes[str(node.id)]) for node in config.nodes.values()]
    for group in config.groups.values():
        parent = config.groups[group.instance_of].name if group.instance_of else ""
        lanes.append(TimelineRow("group", group.name, downtimes[group.id], parent))
    return [lane for lane in lanes if lane.gaps]


def _downtime(row: OutageRow, now_ms: int) -> Downtime:
    outage = row.outage
    latest_ms = outage.latest_ms if outage.certain or outage.continued else end_of(outage, now_ms)
    code, subject = _problem(outage)
    return Downtime(
        began_ms=outage.began_ms,
        ended_ms=outage.ended_ms,
        planned=is_planned(outage),
        cause=outage.cause,
        uncertainty_ms=latest_ms - outage.began_ms,
        at_least=row.is_unbounded or outage.began_ms - outage.earliest_ms >= NOTABLE_MS,
        code=code,
        object=subject,
        earliest_ms=outage.earliest_ms,
        latest_ms=latest_ms,
        earliest_end_ms=outage.earliest_end_ms,
        node=outage.node,
    )


def _problem(outage: Outage) -> tuple[str, str]:
    """Return the code and the object of the problem that status reports during such an outage."""
    cause = outage.cause
    if outage.kind == "cluster":
        return "cluster-outage", outage.name
    if isinstance(cause, causes.NodeLost):
        return "node-stopped" if cause.stopped else "node-down", cause.node
    if isinstance(cause, OutOfServiceNow):
        return "lease-lost", cause.node
    if isinstance(cause, causes.ResourceLost):
        return "resource-failed", cause.resource
    if isinstance(cause, causes.ClientsCutOff):
        return "interface-failed", cause.network
    if isinstance(cause, causes.FarmRefused):
        return "nlb-serves-nobody", cause.farm
    if isinstance(cause, ResourceNotServing | OwnerCutOff | OwnerHeardNobody | OwnerPaused):
        return "not-serving", outage.name
    return "group-moving" if isinstance(cause, causes.StoppedToMove) else "group-stopped", outage.name
