"""Makes the rows of the outage table out of the replayed events."""

from __future__ import annotations

from bisect import bisect
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import accumulate, pairwise
from typing import Final, Literal

from clussvc.migrations.history.event_index import EventIndex
from clussvc.migrations.history.losses import LOSSES
from clussvc.migrations.history.membership import Membership
from clussvc.migrations.history.outages import FARM_HEALTH, NETWORK, ReplayedOutage, farm_outages
from clussvc.migrations.history.replay import REPLAYED, GroupHistory
from clussvc.migrations.history.sentences import CREATED, RECONNECTED, STATE, TRIMMED
from clussvc.migrations.history.states import is_settled
from clussvc.migrations.history.subjects import GroupSubject, Subjects
from clussvc.migrations.sentences.translation import read_event
from clussvc.model.facts.nodes.down import OwnerIsStopping
from clussvc.model.facts.nodes.networks import CutOff
from clussvc.model.facts.nodes.outages import EndedOutage
from clussvc.model.facts.outages import (
    CauseUnknown,
    ClientsCutOff,
    DeletedInService,
    FarmRefused,
    NodeLost,
    ResourceLost,
    StoppedToMove,
    StoppedToRestart,
)
from clussvc.model.facts.resources.events import ResourceFailed
from clussvc.model.outages.outage import Outage, ServiceChange, ServiceState
from clussvc.model.outages.table import OutageRow, OutageTable, ServiceRow, TableGap
from clussvc.model.records import GAP, NOBODY, RECORDS_PER_ENTRY_MAX, HistoryEntry, Record

_RENAMES: Final = ("group.renamed", "resource.renamed", "network.renamed", "node.renamed", "cluster.renamed")
_CREATIONS: Final = ("group.created", "group.instance_added")
EVENTS: Final = (*REPLAYED, *_RENAMES, *_CREATIONS, CREATED, GAP, STATE, TRIMMED, FARM_HEALTH)
"""The events that the conversion needs."""


@dataclass(frozen=True, slots=True)
class _Segment:
    """A part of the history that has no gap."""

    events: EventIndex
    began_ms: int
    ended_ms: int
    is_last: bool
    indexes: Sequence[int]
    """The index at which it begins, and those of its events."""
    dates: Sequence[int]
    """The latest date up to each of its events."""

    def index_at(self, at_ms: int) -> int:
        return self.indexes[bisect(self.dates, at_ms)]


def converted(subjects: Subjects, entries: Sequence[HistoryEntry], began_ms: int) -> OutageTable:
    """Return the table for the ``EVENTS`` of a history that is complete from ``began_ms`` on, except at its gaps."""
    membership = Membership(entries)
    rows: list[OutageRow] = []
    changes: list[ServiceRow] = []
    gaps = list(_trimmed(subjects, entries))
    ends = [position for position, entry in enumerate(entries) if entry.record.name == GAP]
    previous = None
    for start, end in pairwise([-1, *ends, len(entries)]):
        part = [entry for entry in entries[start + 1 : end] if entry.record.name != CREATED]
        since_ms = began_ms if start < 0 else entries[start].at_ms
        segment = _Segment(
            events=EventIndex(part, since_ms, membership),
            began_ms=since_ms,
            ended_ms=part[-1].at_ms if part else since_ms,
            is_last=end == len(entries),
            indexes=[0 if start < 0 else _index(entries[start]), *map(_index, part)],
            dates=[*accumulate((entry.at_ms for entry in part), max)],
        )
        if previous is not None:
            after, until = previous.indexes[-1], segment.indexes[0]
            gaps.append(TableGap(after=after, until=until, since_ms=previous.ended_ms, until_ms=since_ms))
        previous = segment
        rows += _member_rows(subjects, segment)
        own_changes: list[ServiceRow] = []
        for group in (group for group in subjects.groups if not group.is_parallel):
            history = segment.events.history(group.name, group.resources, group.addresses, group.instance)
            rows += _group_rows(group, history, segment)
            own_changes += _changes(group, history, segment)
        for group in (group for group in subjects.groups if group.is_parallel):
            rows += _farm_rows(subjects, group, segment)
            changes += _changes_of_parallel(group, own_changes, segment)
        changes += own_changes
    rows.sort(key=lambda row: (row.began_index, row.outage.began_ms))
    numbered = (replace(row, position=position) for position, row in enumerate(changes))
    return OutageTable(rows=tuple(rows), changes=tuple(numbered), gaps=tuple(gaps))


def _index(entry: HistoryEntry) -> int:
    return entry.cursor // RECORDS_PER_ENTRY_MAX


def _trimmed(subjects: Subjects, entries: Sequence[HistoryEntry]) -> Iterator[TableGap]:
    ids = {("node", name): key for key, name in subjects.nodes.items()}
    ids |= {("group", group.name): group.id for group in subjects.groups}
    marks = {(entry.record.kind, entry.record.object): entry for entry in entries if entry.record.name == TRIMMED}
    for key in marks.keys() & ids.keys():
        yield TableGap(subject=ids[key], after=0, until=_index(marks[key]), since_ms=0, until_ms=marks[key].at_ms)


# --- Outages ----------------------------------------------------------------------------------------------------------


def _member_rows(subjects: Subjects, segment: _Segment) -> Iterator[OutageRow]:
    """Yield the outages of the cluster and of its nodes."""
    for entry in segment.events.events_of("cluster", [""]):
        if entry.cursor in segment.events.onsets:
            outage = ReplayedOutage([entry], onset=segment.events.onsets[entry.cursor])
            yield _row("cluster", "", subjects.cluster, outage, segment)
    for key, name in subjects.nodes.items():
        for outage in _node_outages(segment.events, name):
            yield _row("node", key, name, outage, segment)


def _node_outages(events: EventIndex, name: str) -> Iterator[ReplayedOutage]:
    """Yield each loss of a node, which lasts until its next admission."""
    own = events.events_of("node", [name])
    trimmed = max((entry.cursor for entry in own if entry.record.name == TRIMMED), default=0)
    losses = [entry for entry in own if entry.record.name in LOSSES and entry.cursor >= trimmed]
    admitted_ms = 0
    for position, entry in enumerate(losses):
        is_admission = entry.record.name == "node.up"
        onset = events.onsets.get(entry.cursor)
        # A readmission that the node has not explained has no known start.
        if onset is not None and (onset.reports or not is_admission):
            later = (losses[number] for number in range(position, len(losses)))
            back = next((event for event in later if event.record.name == "node.up"), None)
            onset = replace(onset, earlier_ms=min(onset.earlier_ms, max(0, entry.at_ms - admitted_ms)))
            yield ReplayedOutage([entry, back] if back else [entry], set() if back else {name}, onset)
        admitted_ms = entry.at_ms if is_admission else admitted_ms


def _farm_rows(subjects: Subjects, farm: GroupSubject, segment: _Segment) -> Iterator[OutageRow]:
    parts = (group for group in subjects.groups if farm.id in (group.id, group.parent))
    for outage in farm_outages(entry for part in parts for entry in segment.events.own_events(part, "resource")):
        yield _row("group", farm.id, farm.name, outage, segment)


def _group_rows(group: GroupSubject, history: GroupHistory, segment: _Segment) -> Iterator[OutageRow]:
    for outage in history.outages:
        # The configuration has the last word, because nothing would end an outage that ``apply`` does not know.
        is_over = group.is_settled and NETWORK not in outage.missing
        row = _row("group", group.id, group.name, outage, segment, is_over=is_over)
        moves = [step for step in outage.steps if step.record.name == "group.moved"]
        if moves:
            row = replace(row, outage=replace(row.outage, assigned_ms=moves[-1].at_ms, new_node=moves[-1].record.node))
        yield replace(row, outage=replace(row.outage, parent=group.parent))


def _row(
    kind: Literal["group", "node", "cluster"],
    subject: str,
    name: str,
    replayed: ReplayedOutage,
    segment: _Segment,
    *,
    is_over: bool = False,
) -> OutageRow:
    first, last = replayed.steps[0], replayed.steps[-1]
    began_ms, ended_ms = replayed.began_ms, replayed.ended_ms
    is_cut = ended_ms is None and (is_over or not segment.is_last)
    if is_cut:
        ended_ms = max(began_ms, last.at_ms if segment.is_last else segment.ended_ms)
    latest_ms = began_ms + replayed.uncertainty_ms(last.at_ms)
    outage = Outage(
        id=f"converted/{kind}/{subject}/{first.cursor}/{began_ms}",
        kind=kind,
        subject=subject,
        name=name,
        node=_failed_node(replayed),
        cause=_cause(replayed, name),
        planned=replayed.onset.planned,
        failed_ms=replayed.failed_ms,
        setback=_cause(replayed.setbacks[-1], name) if replayed.setbacks else "",
        earliest_ms=began_ms,
        began_ms=began_ms,
        latest_ms=min(latest_ms, ended_ms or latest_ms),
        certain=replayed.doubtful_ms != 0,
        earliest_end_ms=ended_ms,
        ended_ms=ended_ms,
        doubts=tuple((from_ms, to_ms) for _, from_ms, to_ms in replayed.unrecorded),
        recovered=kind != "group" or ended_ms is None or is_cut or _is_recovery(last.record),
        noticed_ms=first.at_ms,
    )
    return OutageRow(
        outage=outage,
        began_index=_index(first),
        ended_index=0 if ended_ms is None else _index(last),
        index=_index(last),
        is_undated=replayed.onset.is_lower_bound,
        is_cut=is_cut,
    )


def _failed_node(replayed: ReplayedOutage) -> str:
    of_owner = (step.record for step in replayed.steps if step.record.name != "group.moving")
    return next((record.node for record in of_owner if record.node), "")


def _is_recovery(record: Record) -> bool:
    return record.name in ("resource.online", "group.online", RECONNECTED, FARM_HEALTH)


def _cause(replayed: ReplayedOutage, name: str) -> str:
    """Return the fact that ``apply`` would have recorded."""
    record, node = read_event(replayed.cause), _failed_node(replayed)
    match record.name:
        case "cluster.outage":
            return _reported(record)
        case "node.down" | "node.stopped" | "node.up":
            reports = (read_event(report.record) for report in replayed.onset.reports)
            reported = next((_reported(report) for report in reports if report.kind == "node"), "")
            because = "" if record.name == "node.up" else record.because
            return NodeLost(node=node, because=because, reported=reported, stopped=record.name == "node.stopped")
        case "resource.failed":
            failed = ResourceFailed.within(record.message)
            return ResourceLost(resource=record.object, node=node, detail=failed.failure if failed else record.because)
        case "group.moving" | "group.stopping" | "group.released":
            return StoppedToMove(group=name, node=node, because=record.because)
        case "node.stopping":
            return StoppedToMove(group=name, node=node, because=OwnerIsStopping(node=node))
        case "resource.offline" | "resource.restarting" | "group.restarting":
            return StoppedToRestart(resource=record.object, node=node)
        case "network.cut-off":
            cut_off = CutOff.within(record.message)
            return ClientsCutOff(node=node, network=record.object, because=(cut_off or record).because)
        case "nlb.health":
            return FarmRefused(farm=record.object)
        case "group.deleted":
            return DeletedInService(group=name)
    return CauseUnknown()


def _reported(report: Record) -> str:
    ended = EndedOutage.within(report.message)
    return ended.because if ended else report.because


# --- Time in service --------------------------------------------------------------------------------------------------


def _changes(group: GroupSubject, history: GroupHistory, segment: _Segment) -> Iterator[ServiceRow]:
    """Yield the changes from the first time at which the group's state is known."""
    own = segment.events.own_events(group, "group")
    known_ms = [entry.at_ms for entry in own if entry.record.name in _CREATIONS] + history.switched_ms[:1]
    if history.initial and is_settled(history.initial.record):
        known_ms.append(history.initial.at_ms)
    states: list[tuple[int, ServiceState]] = [(min(known_ms), "offline")] if known_ms else []
    for position, at_ms in enumerate(history.switched_ms):
        states.append((at_ms, "offline" if position % 2 else "in-service"))
    if segment.is_last and not states:
        # Nothing has happened since the group's last event, so it has been in its present state all along.
        quiet_ms = max([segment.began_ms, *(entry.at_ms for entry in own)])
        states.append((quiet_ms if group.is_settled else segment.ended_ms, group.state))
    elif segment.is_last and states[-1][1] != group.state:
        states.append((segment.ended_ms, group.state))
    stops = {entry.at_ms: entry.record.author for entry in own if entry.record.name == "group.wanted_offline"}
    before: ServiceState = "absent"
    index = 0
    for at_ms, after in states:
        change = ServiceChange(
            subject=group.id, name=group.name, parent=group.parent, at_ms=at_ms, before=before, after=after
        )
        index = max(index, segment.index_at(at_ms))
        yield ServiceRow(change=change, index=index, author=stops.get(at_ms, NOBODY))
        before = after


def _changes_of_parallel(group: GroupSubject, changes: Sequence[ServiceRow], segment: _Segment) -> list[ServiceRow]:
    """A parallel group is known from the time of its first instance. Its instances say when it was in service."""
    at_ms = min((row.change.at_ms for row in changes if row.change.parent == group.id), default=None)
    if at_ms is None:
        return [*_changes(group, segment.events.history(group.name, group.resources), segment)]
    change = ServiceChange(subject=group.id, name=group.name, at_ms=at_ms, before="absent", after=group.state)
    return [ServiceRow(change=change, index=segment.index_at(at_ms))]
