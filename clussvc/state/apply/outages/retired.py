"""Records what an owner reports only after a group has ceased to need a resource, or has been deleted."""

from __future__ import annotations

from clussvc.model.facts.outages import ResourceLost
from clussvc.model.hot_values import replace
from clussvc.model.ids import NodeId
from clussvc.model.index import changed_keys
from clussvc.model.outages.ledger import RETIREMENTS_MAX, RetiredResource
from clussvc.state.apply.outages.recording import Recording, wanted_resources
from clussvc.state.updates import GroupRun, ResourceFailure


def note_retirements(recording: Recording) -> None:
    """Remember the wanted resources that this entry takes offline, deletes or gives to another group."""
    before, after = recording.before.resources, recording.after.resources
    retired = []
    for key in changed_keys(before, after):
        old, new = before.get(key), after.get(key)
        if old is None or not old.persistent_state:
            continue
        if new is None or not new.persistent_state or new.group != old.group:
            retired.append((key, RetiredResource(group=old.group, name=old.name, retired_ms=recording.at_ms)))
    if retired:
        recording.retired = dict([*recording.retired.items(), *retired][-RETIREMENTS_MAX:])


def record_failure(recording: Recording, node: NodeId, failure: ResourceFailure) -> None:
    """Record a failure from before the retirement, unless the group's own comparison has seen the resource."""
    after, retired = recording.after, recording.retired.get(failure.resource)
    failed_ms = recording.at_ms - max(0, failure.ago_ms)
    if retired is None or failed_ms >= retired.retired_ms:
        return
    if not recording.knows(retired.group):
        return
    watched = wanted_resources(after, retired.group) or after.resources_of(retired.group)
    if any(resource.id == failure.resource for resource in watched):
        return
    editor, name = recording.known_group(retired.group), after.node_name(node)
    cause = ResourceLost(resource=retired.name, node=name, detail=failure.detail)
    outage = editor.outage(cause, name, (failed_ms,) * 3)
    editor.add_late(replace(outage, certain=False), [retired.retired_ms])


def record_run(recording: Recording, run: GroupRun) -> None:
    """Put the outages of a deleted group in doubt for as long as it ran."""
    if run.began_ago_ms is None or run.group in recording.after.groups or not recording.knows(run.group):
        return
    ended_ms = recording.at_ms - (run.ended_ago_ms or 0)
    recording.known_group(run.group).doubt(recording.at_ms - run.began_ago_ms, ended_ms)
