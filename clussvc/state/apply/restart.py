"""Handler for a requested restart of a resource or a group.

The request only marks the running resources. Their owner stops them, and its report of the stop removes the mark, after
which it starts them as usual. The desired state never changes, so neither a lost client nor a failover in between can
leave them offline.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.groups.events import GroupRestartRequested, ResourceRestartRequested
from clussvc.model.messages import Message
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report, stale
from clussvc.model.states import ResourceState
from clussvc.model.win32 import Win32
from clussvc.state.checks.prerequisites import check_prerequisites
from clussvc.state.constraints.paced_moves import move_in_the_way, serves_before_move
from clussvc.state.refusals import instance_required
from clussvc.state.result import Accepted, Result, event_records, find_group, find_resource, with_resources
from clussvc.state.updates import RestartResources


def restart_resources(config: Config, update: RestartResources) -> Result:
    """Mark running resources for a restart, and retry failed ones."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    named = None if update.resource is None else find_resource(config, update.resource)
    if isinstance(named, Report):
        return named
    if named is not None and named.group != group.id:
        return stale(f"resource {named.name!r} is no longer in group {group.name!r}")
    kind, name = ("group", group.name) if named is None else ("resource", named.name)
    wanted = [each for each in (config.resources_of(group.id) if named is None else [named]) if each.persistent_state]
    bad = _check_running(config, group, wanted, f"{kind.capitalize()} {name!r}") or check_prerequisites(config, wanted)
    if bad is not None:
        return bad
    node = config.node_name(group.owned)
    message = (
        GroupRestartRequested(group=name, node=node)
        if named is None
        else ResourceRestartRequested(resource=name, node=node)
    )
    return Accepted(
        config=with_resources(config, map(_marked, wanted)),
        records=event_records(f"{kind}.restarting", message, kind=kind, subject=name, node=node),
    )


def _check_running(config: Config, group: Group, wanted: list[Resource], subject: str) -> Report | None:
    if group.parallel:
        return instance_required("group", group.name, [each.name for each in config.instances_of(group.id)])
    if not wanted or group.halted or group.owned is None:
        message = Message(
            "{subject} is offline, so there is nothing to restart; bring it online instead.", subject=subject
        )
        return Report(code="not-running", status=Win32.RESOURCE_NOT_ONLINE, message=message)
    if group.instance_of is None and serves_before_move(config, group):
        return None  # The mark ends its wait, so it stops now and starts on its target.
    if group.move is not None or group.failover is not None:
        return move_in_the_way(config, group)
    return None


def _marked(resource: Resource) -> Resource:
    runs = resource.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING)
    return replace(resource, restarting=runs, online_ticket=resource.online_ticket + 1, failures=(), pinned={})
