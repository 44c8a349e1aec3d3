"""Records outages from the configurations before and after a log entry (docs/decisions/outages.md).

Only the groups that the entry has changed or reported on are visited. Nothing that is recorded here affects a decision.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from clussvc.model.config import Config
from clussvc.model.facts.outages import DeletedInService
from clussvc.model.hot_values import replace
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.index import changed_keys
from clussvc.model.objects.groups import Group
from clussvc.model.outages.ledger import DELETIONS_MAX, DeletedGroup, Ledger, Track
from clussvc.model.outages.outage import Outage, ServiceChange
from clussvc.state.apply.outages import gaps, losses, retired, rollouts
from clussvc.state.apply.outages.recording import STOPPED, Recording, wanted_resources
from clussvc.state.apply.outages.resources import Evidence, ResourceOutages
from clussvc.state.apply.outages.tracks import TrackEditor
from clussvc.state.updates import (
    GroupReleased,
    Proposal,
    RecordUndo,
    ReportAutonomousRun,
    ReportNodeOutage,
    ReportServing,
    ReportStates,
    ReportStops,
    SetResourceProperties,
    SetResourceWarning,
    Update,
)

_DELETION_MS: Final = 60_000
"""A group that leaves service this shortly before its deletion counts as deleted in service."""
_RECENT_TIMING_MS: Final = 3_600_000


class Recorded(NamedTuple):
    """The ledger after an entry, and what the outage table needs to know of it."""

    ledger: Ledger
    outages: tuple[Outage, ...]
    service_changes: tuple[ServiceChange, ...]


def record_outages(before: Config, after: Config, proposal: Proposal, updates: Sequence[Update]) -> Recorded:
    """Record one entry. ``updates`` are those that were accepted."""
    recording = Recording(before, after, proposal, updates)
    lost_nodes = losses.record_nodes(recording)
    evidence = _evidence(recording)
    retired.note_retirements(recording)
    _record_groups(recording, evidence, lost_nodes)
    for update in updates:
        _record_report(recording, update)
    return _result(recording)


def _evidence(recording: Recording) -> dict[GroupId, Evidence]:
    """Return the groups that the entry concerns, each with what its state reports say."""
    before, after = recording.before, recording.after
    evidence: dict[GroupId, Evidence] = defaultdict(Evidence)
    concerned = changed_keys(before.groups, after.groups)
    concerned += rollouts.groups_of_failed_operations(recording)
    for key in changed_keys(before.resources, after.resources):
        concerned += [config.resources[key].group for config in (before, after) if key in config.resources]
    for report in recording.updates:
        if isinstance(report, GroupReleased) and report.group in after.groups:
            evidence[report.group].is_released = True
            evidence[report.group].stopped_ago_ms = report.stopped_ago_ms
            evidence[report.group].runs += [(report.node, run) for run in report.runs]
        if not isinstance(report, ReportStates):
            continue
        for failure in report.failures:
            if failure.resource in after.resources:
                evidence[after.resources[failure.resource].group].failures.append((report.node, failure))
        for key, age_ms in report.ages_ms.items():
            if key in after.resources:
                evidence[after.resources[key].group].ages_ms[key] = max(0, age_ms)
        for run in report.runs:
            if run.group in after.groups:
                evidence[run.group].runs.append((report.node, run))
    return {key: evidence[key] for key in (*concerned, *evidence)}


def _record_groups(recording: Recording, evidence: Mapping[GroupId, Evidence], lost: Mapping[NodeId, Outage]) -> None:
    before, after = recording.before, recording.after
    networks_changed = before.nodes is not after.nodes or before.networks is not after.networks
    cut_offs = gaps.cut_offs(after) if evidence or networks_changed else {}
    parents: dict[GroupId, None] = {}
    for key, reported in evidence.items():
        old, group = before.groups.get(key), after.groups.get(key)
        if group is None:
            _record_deletion(recording, before.groups[key])
            continue
        if old is None:
            _record_creation(recording, group)
        if group.parallel or group.instance_of is not None:
            parents[group.instance_of or key] = None
        if group.parallel:
            continue
        owner = old.owned if old is not None else None
        ResourceOutages(recording, group, reported).record(lost.get(owner) if owner is not None else None)
        rollouts.record_failed_operation(recording, group)
        if old is not None and (owner, old.epoch) != (group.owned, group.epoch):
            gaps.end_reported_gaps(recording, group)
        if group.owned in cut_offs or gaps.NETWORK in recording.group(group).track.impairments:
            gaps.record_network(recording, group, cut_offs)
    if networks_changed and cut_offs != (earlier := gaps.cut_offs(before)):
        for node in {**earlier, **cut_offs}:
            for group in after.groups_owned_by(node):
                gaps.record_network(recording, group, cut_offs)
    for key, deleted in recording.deleted.items() if lost else ():
        if deleted.owner is not None and deleted.owner in lost and key not in after.groups:
            confirmed_ms = recording.confirmed_ms(deleted.owner)
            losses.record_earlier_loss(recording.known_group(key), lost[deleted.owner], confirmed_ms)
    for key in parents:
        _record_parent(recording, after.groups[key])


def _record_parent(recording: Recording, parent: Group) -> None:
    """Record a parallel group, which is in service while it is wanted. Its instances have their own tracks."""
    editor = recording.group(parent)
    if wanted_resources(recording.after, parent.id):
        editor.restore(STOPPED, recording.at_ms, recording.at_ms)  # It may just have become parallel.
        recording.enter_service(parent, recording.at_ms)
    elif editor.in_service:
        recording.note_change(parent, "in-service", "offline", editor.leave_service(recording.at_ms))
    may_begin = any(isinstance(update, (SetResourceProperties, SetResourceWarning)) for update in recording.updates)
    gaps.record_farm(recording, parent, may_begin=may_begin)


def _record_deletion(recording: Recording, group: Group) -> None:
    editor, at_ms = recording.group(group), recording.at_ms
    recording.note_change(group, "in-service" if editor.in_service else "offline", "absent", at_ms)
    if editor.in_service:
        editor.leave_service(at_ms)
    elif editor.track.wanted_ms:
        editor.abandon_start(editor.track.wanted_ms, at_ms)
    editor.track = replace(editor.track, wanted_ms=0, requested_ms=0)  # The id may be used again.
    deleted = DeletedGroup(name=group.name, parent=group.instance_of or "", owner=group.owned, deleted_ms=at_ms)
    recording.deleted = dict([*recording.deleted.items(), (group.id, deleted)][-DELETIONS_MAX:])


def _left_service_ms(recording: Recording, name: str) -> int | None:
    """Return when the latest deleted group of this name left service, if that was part of its deletion."""
    for key, deleted in reversed([*recording.deleted.items()]):
        if deleted.name == name and not deleted.parent:
            periods = recording.known_group(key).track.periods
            left_ms = periods[-1][1] if periods else None
            return left_ms if left_ms is not None and deleted.deleted_ms - left_ms < _DELETION_MS else None
    return None


def _record_creation(recording: Recording, group: Group) -> None:
    """Record a new group. If it undoes the deletion of one that was in service, it has been down since."""
    is_undo = any(isinstance(update, RecordUndo) for update in recording.updates)
    deleted_ms = _left_service_ms(recording, group.name) if is_undo else None
    if deleted_ms is None:
        recording.note_change(group, "absent", "offline", recording.at_ms)
        return
    editor = recording.group(group)
    recording.note_change(group, "absent", "in-service", editor.enter_service(deleted_ms))
    editor.impair(STOPPED, editor.outage(DeletedInService(group=group.name), "", (deleted_ms,) * 3))


def _record_report(recording: Recording, update: Update) -> None:
    if isinstance(update, ReportServing):
        for gap in update.gaps:
            gaps.record_gap(recording, update, gap)
    elif isinstance(update, ReportAutonomousRun):
        gaps.record_autonomous_run(recording, update)
    elif isinstance(update, ReportNodeOutage):
        losses.record_return(recording, update)
    elif isinstance(update, (ReportStates, ReportStops)) and update.node in recording.after.nodes:
        _record_confirmation(recording, update)
    if isinstance(update, ReportStates):
        for failure in update.failures:
            retired.record_failure(recording, update.node, failure)
    if isinstance(update, (ReportStates, GroupReleased)):
        retired.record_runs(recording, update.node, update.runs)


def _record_confirmation(recording: Recording, report: ReportStates | ReportStops) -> None:
    """Note up to when the log has a node's true states. Further failures may be waiting behind a late one."""
    editor = recording.node(report.node)
    failures = report.failures if isinstance(report, ReportStates) else ()
    confirmed_ms = recording.at_ms - max([0, *(failure.ago_ms for failure in failures)])
    known_ms = recording.confirmed_ms(report.node)
    editor.track = replace(editor.track, confirmed_ms=max(known_ms, confirmed_ms))


def _result(recording: Recording) -> Recorded:
    ledger = _with_former_timing(recording)
    editors = (*recording.nodes.values(), *recording.groups.values())
    outages = [outage for editor in editors for outage in editor.changed_outages()]
    if recording.cluster is not None and recording.cluster is not ledger.cluster:
        outages.append(recording.cluster)
    if editors or outages or recording.retired is not ledger.retired:
        nodes = _tracks(ledger.nodes, recording.nodes)
        ledger = replace(
            ledger,
            groups=_group_tracks(recording),
            nodes={key: track for key, track in nodes.items() if key in recording.after.nodes},
            cluster=recording.cluster,
            deleted=recording.deleted,
            retired=recording.retired,
        )
    return Recorded(ledger, tuple(outages), tuple(recording.service_changes))


def _with_former_timing(recording: Recording) -> Ledger:
    ledger, timing = recording.before.outages, recording.before.timing
    if timing is recording.after.timing or timing == recording.after.timing or not recording.before.nodes:
        return ledger
    former = ledger.former_timing
    if former is not None and recording.at_ms - ledger.timing_changed_ms < _RECENT_TIMING_MS:
        timing = max(timing, former, key=lambda candidate: candidate.lease_ms)
    return replace(ledger, former_timing=timing, timing_changed_ms=recording.at_ms)


def _group_tracks(recording: Recording) -> Mapping[GroupId, Track]:
    tracks = _tracks(recording.before.outages.groups, recording.groups)
    if recording.deleted is recording.before.outages.deleted:
        return tracks
    return {key: track for key, track in tracks.items() if key in recording.after.groups or key in recording.deleted}


def _tracks[Key](known: Mapping[Key, Track], editors: Mapping[Key, TrackEditor]) -> Mapping[Key, Track]:
    return {**known, **{key: editor.result() for key, editor in editors.items()}} if editors else known
