"""Availability of groups over a period, from the event history.

It is the share of a group's time in service during which it was online. Time in which an administrator kept the group
offline, and time that the history does not cover, count neither for nor against it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Final

from clussvc.diagnostics.history.event_index import EventIndex, client_networks
from clussvc.diagnostics.history.membership import Membership
from clussvc.diagnostics.history.outages import FARM_HEALTH, Outage
from clussvc.diagnostics.history.replay import REPLAYED
from clussvc.diagnostics.history.states import is_settled
from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.objects.groups import Group
from clussvc.model.outages.availability import GroupAvailability
from clussvc.model.outages.retention import STATE, TRIMMED
from clussvc.model.records import GAP, HistoryEntry
from clussvc.model.service_log.lines import format_duration
from clussvc.model.states import ResourceState
from clussvc.state.resources.alternatives import is_idle

RENAMES: Final = ("group.renamed", "resource.renamed", "network.renamed", "node.renamed", "cluster.renamed")
EVENTS: Final = (*REPLAYED, *RENAMES, GAP, STATE, TRIMMED, FARM_HEALTH, "group.instance_added")
"""The events that the calculation needs."""

_OFFLINE_NOTES_MAX: Final = 3

Span = tuple[int, int]


@dataclass(slots=True)
class _Times:
    """What the history says about one group or instance."""

    covered: list[Span] = field(default_factory=list)
    in_service: list[Span] = field(default_factory=list)
    planned: list[Span] = field(default_factory=list)
    unplanned: list[Span] = field(default_factory=list)
    uncertain: list[Span] = field(default_factory=list)
    at_least: list[Span] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class _Segment:
    """A part of the history that has no gap."""

    index: EventIndex
    began_ms: int
    ended_ms: int
    is_last: bool


def availability(
    config: Config,
    groups: Iterable[Group],
    entries: Sequence[HistoryEntry],
    known: Span,
    period: Span,
    *,
    isolated_ms: int | None = None,
    serving_since: Mapping[GroupId, int] | None = None,
    membership: Membership | None = None,
) -> list[GroupAvailability]:
    """Return the figures of these groups. ``entries`` are all events named in EVENTS during the time ``known``.

    A parallel group counts as online while any of its instances is, unless it is a farm in which no host accepts
    clients. From ``isolated_ms`` on, the answering node has not been a member, and every group counts as down,
    except for the instances that it runs without quorum, from their time in ``serving_since``.
    """
    segments, found = list(_segments(entries, known, membership or Membership(entries))), []
    assumed = [] if isolated_ms is None else _merged([(isolated_ms, known[1])])
    for group in groups:
        instances = config.instances_of(group.id) or [group]
        parts = [_times(config, each, segments) for each in instances]
        unserved = [(segment.index.farm_outages(config, group), segment.ended_ms) for segment in segments]
        for instance, times in zip(instances, parts, strict=True):
            times.unplanned += assumed
            for outages, end_ms in unserved:
                _add(times, outages, end_ms)
            if serving_since and instance.id in serving_since:
                served = _within(assumed, [(serving_since[instance.id], known[1])])
                times.planned = _without(_merged(times.planned), served)
                times.unplanned = _without(_merged(times.unplanned), served)
        found.append(_figures(group, parts, period, assumed))
    return found


def describe_offline_time(rows: Iterable[GroupAvailability]) -> list[str]:
    """Point out the groups whose percentage rests on less than half of the covered time."""
    notes = [
        f"{row.name} was offline for most of the observed time. Its percentage refers to the other "
        f"{format_duration(row.covered_ms - row.offline_ms)}."
        for row in rows
        if row.percent is not None and 2 * row.offline_ms > row.covered_ms
    ]
    if len(notes) > _OFFLINE_NOTES_MAX:
        return [f"{len(notes)} groups were offline for most of the observed time. Their percentages refer to the rest."]
    return notes


def _segments(entries: Sequence[HistoryEntry], known: Span, membership: Membership) -> Iterator[_Segment]:
    gaps = [at for at, entry in enumerate(entries) if entry.record.name == GAP]
    for start, end in pairwise([-1, *gaps, len(entries)]):
        part, is_last = entries[start + 1 : end], end == len(entries)
        began_ms = known[0] if start < 0 else entries[start].at_ms
        ended_ms = known[1] if is_last else part[-1].at_ms if part else began_ms
        yield _Segment(EventIndex(part, began_ms, membership), began_ms, ended_ms, is_last)


def _times(config: Config, group: Group, segments: Iterable[_Segment]) -> _Times:
    times, resources = _Times(), list(config.resources_of(group.id))
    for segment in segments:
        index, end_ms = segment.index, segment.ended_ms
        names = [resource.name for resource in resources]
        history = index.history(group.name, names, client_networks(config, resources), group.instance)
        own = index.own_events(config, group, "group")
        created = [each.at_ms for each in own if each.record.name in ("group.created", "group.instance_added")]
        created += [history.initial.at_ms] if history.initial and is_settled(history.initial.record) else []
        if first := [*created, *history.switched_ms[:1]]:
            times.covered.append((min(first), end_ms))
            switched = [*history.switched_ms, end_ms]
            times.in_service += zip(switched[::2], switched[1::2], strict=False)
            _add(times, history.outages, end_ms)
        elif segment.is_last:
            # Nothing has happened since the group's last event, so it has been in its present state all along.
            span = max([segment.began_ms, *(each.at_ms for each in own)]), end_ms
            states = {each.state for each in resources if each.persistent_state and not is_idle(each)}
            times.covered += [span] if states <= {ResourceState.ONLINE} else []
            times.in_service += [span] if states == {ResourceState.ONLINE} else []
    return times


def _add(times: _Times, outages: Iterable[Outage], end_ms: int) -> None:
    for outage in outages:
        began_ms, ended_ms = outage.began_ms, outage.ended_ms or end_ms
        failed_ms = outage.failed_ms or (ended_ms if outage.planned else began_ms)
        uncertainty_ms = outage.uncertainty_ms(end_ms)
        times.unplanned.append((failed_ms, ended_ms))
        if began_ms < failed_ms:
            times.planned.append((began_ms, failed_ms))
        if uncertainty_ms:
            times.uncertain.append((began_ms, began_ms + uncertainty_ms))
        for _, from_ms, to_ms in outage.unrecorded:
            times.uncertain.append((from_ms, to_ms))
        if outage.onset.is_lower_bound:
            times.at_least.append((began_ms, ended_ms))


def _figures(group: Group, parts: Sequence[_Times], period: Span, assumed: Sequence[Span]) -> GroupAvailability:
    covered = _within(_merged(span for each in parts for span in each.covered), [period])
    in_service = _within(_merged(span for each in parts for span in each.in_service), covered)
    online = _merged(
        span for each in parts for span in _without(_merged(each.in_service), _merged(each.planned + each.unplanned))
    )
    down = _without(in_service, online)
    unplanned_ms = _total(_within(down, _merged(span for each in parts for span in each.unplanned)))
    service_ms, down_ms = _total(in_service), _total(down)
    return GroupAvailability(
        name=group.name,
        percent=100 * (service_ms - down_ms) / service_ms if service_ms else None,
        covered_ms=_total(covered),
        offline_ms=_total(covered) - service_ms,
        planned_ms=down_ms - unplanned_ms,
        unplanned_ms=unplanned_ms,
        outages=len(down),
        longest_ms=max((end - start for start, end in down), default=0),
        uncertainty_ms=_total(_within(down, _merged(span for each in parts for span in each.uncertain))),
        at_least=bool(_within(down, _merged(span for each in parts for span in each.at_least))),
        down_now=bool(down) and down[-1][1] == period[1],
        unconfirmed_ms=_total(_within(down, assumed)),
    )


def _merged(spans: Iterable[Span]) -> list[Span]:
    """Return the union of the spans, sorted and without overlaps. The functions below need that form."""
    merged: list[Span] = []
    for start, end in sorted(spans):
        if merged and start <= merged[-1][1]:
            merged[-1] = merged[-1][0], max(end, merged[-1][1])
        elif start < end:
            merged.append((start, end))
    return merged


def _without(spans: Sequence[Span], holes: Sequence[Span]) -> list[Span]:
    if not holes:
        return list(spans)
    left, at = [], 0
    for start, end in spans:
        from_ms = start
        while at < len(holes) and holes[at][0] < end:
            left.append((from_ms, holes[at][0]))
            from_ms = max(from_ms, holes[at][1])
            if from_ms > end:
                break
            at += 1
        left.append((from_ms, end))
    return [(start, end) for start, end in left if start < end]


def _within(spans: Sequence[Span], limits: Sequence[Span]) -> list[Span]:
    if not spans or not limits:
        return []
    return list(spans) if spans == limits else _without(spans, _without(spans, limits))


def _total(spans: Iterable[Span]) -> int:
    return sum(end - start for start, end in spans)
