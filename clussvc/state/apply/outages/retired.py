"""Records what an owner reports only after a group has ceased to need a resource, or has been deleted."""

from __future__ import annotations

from collections.abc import Sequence

from clussvc.model.facts.outages import ResourceLost, StoppedToMove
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


def record_runs(recording: Recording, node: NodeId, runs: Sequence[GroupRun]) -> None:
    """Record the stops of deleted groups, and put their outages in doubt for as long as they ran."""
    at_ms = recording.at_ms
    deleted = [run for run in runs if run.group not in recording.after.groups and recording.knows(run.group)]
    for run in deleted:
        if run.began_ago_ms is not None:
            recording.known_group(run.group).doubt(at_ms - run.began_ago_ms, at_ms - (run.ended_ago_ms or 0))
        if run.ended_ago_ms is not None:
            ages_ms = (other.began_ago_ms for other in deleted if other.group == run.group)
            starts_ms = [at_ms - age_ms for age_ms in ages_ms if age_ms is not None]
            _record_stop(recording, node, run, at_ms - run.ended_ago_ms, starts_ms)


def _record_stop(recording: Recording, node: NodeId, run: GroupRun, stopped_ms: int, starts_ms: list[int]) -> None:
    editor, name = recording.known_group(run.group), recording.after.node_name(node)
    resource = recording.retired.get(run.resource) if run.resource is not None else None
    if resource is None or any(known.earliest_ms <= stopped_ms <= (known.ended_ms or 0) for known in editor.outages):
        return
    before = recording.before.groups.get(run.group)
    because = before.move.because if before is not None and before.move is not None else ""
    cause: str = StoppedToMove(group=recording.deleted[run.group].name, node=name, because=because)
    if run.has_failed:
        cause = ResourceLost(resource=resource.name, node=name, detail="")
    outage = editor.outage(cause, name, (stopped_ms,) * 3, planned=not run.has_failed)
    editor.add_late(replace(outage, certain=False), starts_ms)
