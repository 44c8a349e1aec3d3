"""Descriptions of the operations that administrators have requested: starts, stops, moves and the like."""

from __future__ import annotations

import re
from typing import Final

from clussvc.global_update.instances import replicas_of, resource_instances
from clussvc.model.config import Config, Group, Resource
from clussvc.model.records import HistoryEntry
from clussvc.model.service_log.lines import format_time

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
_PLACES: Final = re.compile(
    r" (?:is moving( (?:from \S+ )?to [^:]+):|was requested to come online( on [^\s.]+)(?! nodes)\b)"
)


def describe_operation(entry: HistoryEntry) -> str:
    """Describe who requested one of ``EVENTS``, when and why."""
    record = entry.record
    found = _PLACES.match(record.message.removeprefix(f"Group {record.object}"))
    where = found[1] or found[2] if found else ""
    reason = f": {record.author.why.rstrip('.')}" if record.author.why else ", without giving a reason"
    what = f"{_VERBS[record.name]} {record.kind} {record.object}{where}"
    return f"{record.author.who} {what} at {format_time(entry.at_ms)}{reason}."


def related_names(config: Config, target: Group | Resource) -> tuple[str, ...]:
    """Return the names of the objects whose start or stop affects the target: its group, instances and replicas."""
    members = list(config.resources_of(target.id)) if isinstance(target, Group) else [target]
    members += [one for each in members for one in (*resource_instances(config, each), *replicas_of(config, each))]
    members += [config.resources[each.instance_of] for each in members if each.instance_of is not None]
    return tuple(dict.fromkeys(name for each in members for name in (each.name, config.groups[each.group].name)))
