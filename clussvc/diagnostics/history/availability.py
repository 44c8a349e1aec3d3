"""Availability of groups over a period: a sum over the outage table.

It is the share of a group's time in service during which it served. Time in which an administrator kept the group
offline, and time that the table does not cover, count neither for nor against it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Final

from clussvc.diagnostics.history.outages import NOTABLE_MS, certain_spans, end_of
from clussvc.diagnostics.history.spans import Span, merged, total, within, without
from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.objects.groups import Group
from clussvc.model.outages.availability import GroupAvailability
from clussvc.model.outages.outage import ServiceState
from clussvc.model.outages.table import OutageRow, OutageTable, ServiceRow, TableGap
from clussvc.model.service_log.lines import format_duration

SKEW_MS_MAX: Final = 3_600_000
"""Smaller contradictions are ignored: clocks differ, and an entry may be committed some time after its date."""
_OFFLINE_NOTES_MAX: Final = 3


@dataclass(slots=True)
class _Times:
    """What the table says about one group or instance."""

    covered: list[Span] = field(default_factory=list)
    in_service: list[Span] = field(default_factory=list)
    down: list[Span] = field(default_factory=list)
    """By the estimates. The next two are the lower and the upper bound."""
    certain: list[Span] = field(default_factory=list)
    possible: list[Span] = field(default_factory=list)
    unplanned: list[Span] = field(default_factory=list)
    at_least: list[Span] = field(default_factory=list)


def present_state(config: Config, group: Group) -> ServiceState:
    """Return the state of a group for which the table has no change."""
    return "in-service" if any(resource.persistent_state for resource in config.resources_of(group.id)) else "offline"


class Availability:
    """The figures that a part of the table gives."""

    def __init__(self, config: Config, table: OutageTable, now_ms: int) -> None:
        self._config = config
        self._now_ms = now_ms
        self._gaps = table.gaps
        self._rows: defaultdict[str, list[OutageRow]] = defaultdict(list)
        self._changes: defaultdict[str, list[ServiceRow]] = defaultdict(list)
        self._instances: defaultdict[str, set[str]] = defaultdict(set)
        for row in table.rows:
            self._rows[row.outage.subject].append(row)
        for service in table.changes:
            self._changes[service.change.subject].append(service)
            self._instances[service.change.parent].add(service.change.subject)

    def figures(
        self,
        group: Group,
        period: Span,
        *,
        isolated_ms: int | None = None,
        serving_since: Mapping[GroupId, int] | None = None,
    ) -> GroupAvailability:
        """Return the figures of a group.

        A parallel group serves while any of its instances does, unless it is a farm in which no host accepts clients.
        From ``isolated_ms`` on, the answering node has not been a member, and every group counts as down, except for
        the instances that it runs without quorum, from their time in ``serving_since``.
        """
        instances = {instance.id for instance in self._config.instances_of(group.id)} | self._instances[group.id]
        assumed = [] if isolated_ms is None else merged([(isolated_ms, self._now_ms)])
        parts = []
        for subject in (group.id, *instances):
            parent = group.instance_of if subject == group.id else group.id
            times = self._times(subject, [*self._rows[subject], *(self._rows[parent] if parent else ())])
            served_ms = (serving_since or {}).get(GroupId(subject))
            _assume_down(times, assumed, within(assumed, [(served_ms, self._now_ms)]) if served_ms else [])
            parts.append(times)
        # A parallel group has a service of its own only from the time before it had instances.
        parts[0].in_service = without(parts[0].in_service, merged(span for part in parts[1:] for span in part.covered))
        lacking = (gap for gap in self._gaps if not gap.subject or gap.subject in (group.id, *instances))
        known = without([period], merged((gap.since_ms, gap.until_ms) for gap in lacking))
        return _figures(group.name, parts, known, period[1], assumed, self._now_ms)

    def state_at(self, group: Group, at_ms: int) -> ServiceState:
        """Return whether the group was in service at that time. It is absent if the table does not know."""
        states = [state for (since_ms, _), state in self._states(group.id) if since_ms <= at_ms]
        lacking = (gap for gap in self._gaps if gap.subject in ("", group.id))
        return states[-1] if states and not any(gap.since_ms < at_ms < gap.until_ms for gap in lacking) else "absent"

    def _times(self, subject: str, rows: Iterable[OutageRow]) -> _Times:
        times = _Times()
        for span, state in self._states(subject):
            times.covered += [span] if state != "absent" else []
            times.in_service += [span] if state == "in-service" else []
        for row in rows:
            outage = row.outage
            if outage.began_ms > self._now_ms + SKEW_MS_MAX:
                continue
            ended_ms = end_of(outage, self._now_ms)
            ended_ms = outage.latest_ms if ended_ms > self._now_ms + SKEW_MS_MAX else ended_ms
            times.down.append((outage.began_ms, ended_ms))
            times.possible.append((outage.earliest_ms, ended_ms))
            times.certain += certain_spans(outage, ended_ms)
            times.unplanned.append((outage.failed_ms or (ended_ms if outage.planned else outage.began_ms), ended_ms))
            if row.is_unbounded or outage.began_ms - outage.earliest_ms >= NOTABLE_MS:
                times.at_least.append((outage.began_ms, ended_ms))
        times.in_service = merged(times.in_service)
        return times

    def _states(self, subject: str) -> Iterator[tuple[Span, ServiceState]]:
        """Yield the states of a group in order. A gap may hide changes, so what follows it is told by the next one."""
        group = self._config.groups.get(GroupId(subject))
        starts: list[tuple[int, ServiceState]] = []
        steps: list[tuple[int, int, ServiceState, ServiceState | None]] = [
            (row.index, row.change.at_ms, row.change.before, row.change.after) for row in self._changes[subject]
        ]
        steps.append((2**63, 0, present_state(self._config, group) if group else "absent", None))
        since_ms, known_index = 0, -1
        for index, at_ms, before, after in steps:
            gap = _last_gap(self._gaps, known_index, index)
            if gap is not None or not starts:
                since_ms = max(since_ms, self._possible(gap.until_ms) if gap else 0)
                starts.append((since_ms, before))
            if after is not None:
                since_ms = max(since_ms, self._possible(at_ms))
                starts.append((since_ms, after))
            known_index = index
        for (began_ms, state), (ended_ms, _) in pairwise([*starts, (self._now_ms, "absent")]):
            yield (began_ms, ended_ms), state

    def _possible(self, at_ms: int) -> int:
        """Return 0 for a time in the future, which a clock has given that was wrong or has been set back."""
        return at_ms if at_ms <= self._now_ms + SKEW_MS_MAX else 0


def _last_gap(gaps: Sequence[TableGap], after: int, before: int) -> TableGap | None:
    return next((gap for gap in reversed(gaps) if not gap.subject and after < gap.until <= before), None)


def _assume_down(times: _Times, assumed: Sequence[Span], served: Sequence[Span]) -> None:
    for spans in (times.down, times.possible, times.unplanned, times.certain):
        spans[:] = without(merged([*spans, *assumed]), served)


def _figures(
    name: str, parts: Sequence[_Times], known: Sequence[Span], until_ms: int, assumed: Sequence[Span], now_ms: int
) -> GroupAvailability:
    def of_any(spans_of: Callable[[_Times], list[Span]]) -> list[Span]:
        return merged(span for part in parts for span in spans_of(part))

    def downtime(spans_of: Callable[[_Times], list[Span]]) -> list[Span]:
        return without(in_service, of_any(lambda part: without(part.in_service, spans_of(part))))

    covered = within(of_any(lambda part: part.covered), known)
    in_service = within(of_any(lambda part: part.in_service), covered)
    down = downtime(lambda part: part.down)
    service_ms, down_ms = total(in_service), total(down)
    unplanned_ms = total(within(down, of_any(lambda part: part.unplanned)))
    certain_ms = total(downtime(lambda part: part.certain))
    serving = of_any(lambda part: without(part.in_service, merged(part.down)))
    has_served_since = bool(within(serving, merged([(until_ms, now_ms)])))
    is_lasting = any(end_ms >= now_ms for _, end_ms in of_any(lambda part: part.down))
    return GroupAvailability(
        name=name,
        percent=100 * (service_ms - down_ms) / service_ms if service_ms else None,
        covered_ms=total(covered),
        offline_ms=total(covered) - service_ms,
        planned_ms=down_ms - unplanned_ms,
        unplanned_ms=unplanned_ms,
        outages=len(down),
        longest_ms=max((end - start for start, end in down), default=0),
        uncertainty_ms=down_ms - certain_ms,
        at_least=bool(within(down, of_any(lambda part: part.at_least))),
        down_now=bool(down) and down[-1][1] == until_ms and is_lasting and not has_served_since,
        unconfirmed_ms=total(within(down, assumed)),
        min_down_ms=certain_ms - total(within(down, assumed)),
        max_down_ms=total(downtime(lambda part: part.possible)),
    )


def has_wrong_dates(table: OutageTable, now_ms: int) -> bool:
    """Return whether the table has dates in the future, or in another order than that of the log."""
    changes = [row.change.at_ms for row in table.changes]
    noticed = [row.outage.noticed_ms or row.outage.latest_ms for row in table.rows]
    ends = (row.outage.ended_ms or 0 for row in table.rows)
    pairs = (*pairwise([*changes, now_ms]), *pairwise([*noticed, now_ms]), (max(ends, default=0), now_ms))
    return any(earlier_ms > later_ms + SKEW_MS_MAX for earlier_ms, later_ms in pairs)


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
