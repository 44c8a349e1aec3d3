"""Descriptions of the operations that administrators have requested: starts, stops, moves and the like."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Set
from dataclasses import replace
from typing import Final

from clussvc.diagnostics.history.outages import is_planned
from clussvc.model.config import Config
from clussvc.model.facts.changes.objects import MaintenanceSet
from clussvc.model.facts.groups.events import GroupMoving, GroupWantedOnline
from clussvc.model.facts.nodes.events import NodeAttributesChanged
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.outage import Outage
from clussvc.model.records import HistoryEntry
from clussvc.model.service_log.lines import format_duration, format_time
from clussvc.state.constraints.dependencies import all_firm_providers
from clussvc.state.instances import replicas_of, resource_instances
from clussvc.state.object_values import ATTRIBUTE

_VERBS: Final = {
    "group.wanted_online": "started",
    "group.wanted_offline": "stopped",
    "group.moving": "moved",
    "group.restarting": "restarted",
    "group.failures_cleared": "cleared the failures of",
    "resource.wanted_online": "started",
    "resource.wanted_offline": "stopped",
    "resource.restarting": "restarted",
    "resource.fail_asked": "requested a failure of",
    "node.paused": "paused",
    "node.resumed": "resumed",
    "node.stopping": "stopped",
}
EVENTS: Final = tuple(_VERBS)
ATTRIBUTES_EVENT: Final = "node.attributes"
MAINTENANCE_EVENTS: Final = ("cluster.hold", "node.hold", "group.hold")


def describe_operation(entry: HistoryEntry) -> str:
    """Describe who requested one of ``EVENTS`` or a change of attributes, when and why."""
    record = entry.record
    if record.name == ATTRIBUTES_EVENT:
        return f"{format_time(entry.at_ms)}: {record.message}"
    what = f"{_VERBS[record.name]} {record.kind} {record.object}{_nodes_of_request(record.message)}"
    return f"{record.author.who} {what} at {format_time(entry.at_ms)}{_reason(entry)}."


def _nodes_of_request(event: str) -> str:
    if move := GroupMoving.within(event):
        source = f" from {move.source}" if move.source else ""
        return "" if move.only_stops else f"{source} to {move.target or 'the best possible node'}"
    start = GroupWantedOnline.within(event)
    return f" on {start.node}" if start and start.node else ""


def _reason(entry: HistoryEntry) -> str:
    why = entry.record.author.why.rstrip(".")
    return f": {why}" if why else ", without giving a reason"


def describe_maintenance(group: str, outage: Outage, entries: Iterable[HistoryEntry]) -> Iterator[str]:
    """Name each maintenance period that overlaps an unplanned outage, and who began and ended it.

    ``entries`` are the ``MAINTENANCE_EVENTS`` of the cluster, of the group, and of its owners.
    """
    began_ms, ended_ms = outage.failed_ms or outage.began_ms, outage.ended_ms
    for on, off in () if is_planned(outage) else _maintenance_periods(entries):
        if (off is not None and off.at_ms <= began_ms) or (ended_ms is not None and on.at_ms >= ended_ms):
            continue
        record = on.record
        yield (
            f"The {record.kind} {record.object} was in maintenance mode, in which {group} is not restarted or moved "
            f"automatically. {record.author.who or 'An administrator'} turned it on at {format_time(on.at_ms)}"
            f"{_reason(on)}."
        )
        if off is not None and (ended_ms is None or off.at_ms <= ended_ms):
            how = f"{off.record.author.who} turned it off" if off.record.author.who else "It ended"
            yield f"{how} at {format_time(off.at_ms)}, {format_duration(off.at_ms - outage.began_ms)} into the outage."


def _maintenance_periods(entries: Iterable[HistoryEntry]) -> Iterator[tuple[HistoryEntry, HistoryEntry | None]]:
    begun: dict[tuple[str, str], HistoryEntry] = {}
    for entry in entries:
        key = entry.record.kind, "" if entry.record.kind == "cluster" else entry.record.object
        change = MaintenanceSet.within(entry.record.message)
        if change is None or not change.has_ended:
            begun.setdefault(key, entry)
        elif key in begun:
            yield begun.pop(key), entry
    yield from ((each, None) for each in begun.values())


def related_names(config: Config, target: Group | Resource) -> tuple[str, ...]:
    """Return the names of the objects whose start or stop affects the target: its group, instances and replicas."""
    members = list(config.resources_of(target.id)) if isinstance(target, Group) else [target]
    members += [one for each in members for one in (*resource_instances(config, each), *replicas_of(config, each))]
    members += [config.resources[each.instance_of] for each in members if each.instance_of is not None]
    return tuple(dict.fromkeys(name for each in members for name in (each.name, config.groups[each.group].name)))


def tested_attributes(config: Config, target: Group | Resource) -> set[str]:
    """Return the node attributes in the NodeConditions of the target's group and of its firm providers."""
    group = target if isinstance(target, Group) else config.groups[target.group]
    conditions = (text for each in (group, *all_firm_providers(config, group)) for text in each.node_conditions)
    return {re.split("[ !=<>]", text.removeprefix("!"))[0] for text in conditions}


def about_attributes(entries: Iterable[HistoryEntry], names: Set[str]) -> Iterator[HistoryEntry]:
    """Narrow attribute events to these names. Transient attributes are named only by its fact."""
    for entry in entries:
        record = entry.record
        changes = tuple(each for each in record.changes if each.name.removeprefix(ATTRIBUTE) in names)
        changed = NodeAttributesChanged.within(record.message)
        listed = changed.names if changed else ()
        if changes or (not record.changes and not names.isdisjoint(listed)):
            yield replace(entry, record=replace(record, changes=changes))
