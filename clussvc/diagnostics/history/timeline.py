"""Downtime of nodes and groups, for the timeline in the web console."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from clussvc.diagnostics.history.event_index import EventIndex, client_networks
from clussvc.diagnostics.history.losses import LOSSES
from clussvc.diagnostics.history.membership import Membership
from clussvc.diagnostics.history.outages import Outage
from clussvc.diagnostics.history.patterns import PROBLEM_CODES
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.outages.availability import Downtime, TimelineRow
from clussvc.model.outages.retention import TRIMMED
from clussvc.model.records import HistoryEntry

ROWS_MAX: Final = 100


def timeline_rows(
    config: Config,
    entries: Sequence[HistoryEntry],
    since_ms: int,
    began_ms: int | None = None,
    membership: Membership | None = None,
) -> list[TimelineRow]:
    """Return the cluster, the nodes and the groups, as far as they have had downtime since then."""
    found = [
        TimelineRow(kind, name, [each for each in gaps if (each.ended_ms or since_ms) >= since_ms])
        for kind, name, gaps in _all(config, EventIndex(entries, began_ms, membership))
    ]
    return [each for each in found if each.gaps][:ROWS_MAX]


def _all(config: Config, index: EventIndex) -> Iterator[tuple[str, str, list[Downtime]]]:
    yield "cluster", config.name, list(_of_cluster(index))
    for node in config.nodes.values():
        yield "node", node.name, [downtime for _, downtime in node_outages(index, node.name)]
    for group in config.groups.values():
        outages = group_outages(config, index, group) + index.farm_outages(config, group)
        yield "group", group.name, [_downtime(each, each.ended_ms) for each in outages]


def _of_cluster(index: EventIndex) -> Iterator[Downtime]:
    for entry in index.events_of("cluster", [""]):
        if (onset := index.onsets.get(entry.cursor)) is not None:
            yield _downtime(Outage([entry], onset=onset), entry.at_ms)


def group_outages(config: Config, index: EventIndex, group: Group) -> list[Outage]:
    """Return the outages of a group or an instance."""
    resources = list(config.resources_of(group.id))
    names = [resource.name for resource in resources]
    return index.history(group.name, names, client_networks(config, resources), group.instance).outages


def node_outages(index: EventIndex, name: str) -> Iterator[tuple[Outage, Downtime]]:
    """Yield each loss of a node, with the period until its next admission."""
    own = index.events_of("node", [name])
    trimmed = max((entry.cursor for entry in own if entry.record.name == TRIMMED), default=0)
    events = [entry for entry in own if entry.record.name in LOSSES and entry.cursor >= trimmed]
    admitted_ms = 0
    for at, entry in enumerate(events):
        is_admission, onset = entry.record.name == "node.up", index.onsets.get(entry.cursor)
        # A readmission that the node has not explained has no known start.
        if onset is not None and (onset.reports or not is_admission):
            ends = (events[each].at_ms for each in range(at, len(events)) if events[each].record.name == "node.up")
            outage = Outage([entry], onset=onset)
            gap = _downtime(outage, next(ends, None))
            yield outage, replace(gap, began_ms=max(gap.began_ms, min(admitted_ms, entry.at_ms)))
        admitted_ms = entry.at_ms if is_admission else admitted_ms


def _downtime(outage: Outage, ended_ms: int | None) -> Downtime:
    doubt_ms, at_least = outage.uncertainty_ms(outage.steps[-1].at_ms), outage.onset.is_lower_bound
    origin = outage.origin
    code = PROBLEM_CODES.get(origin.name, "group-stopped")
    return Downtime(outage.began_ms, ended_ms, outage.planned, origin.message, doubt_ms, at_least, code, origin.object)
