"""The reports that sum up the outage table: availability, the timeline, and the incidents of nodes."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from clussvc.admin.access import ClusterAccess
from clussvc.admin.handlers.support.evidence import EvidenceCollector
from clussvc.api.requests import encoded
from clussvc.diagnostics.history import incidents
from clussvc.diagnostics.history.availability import Availability, describe_offline_time, has_wrong_dates
from clussvc.diagnostics.history.coverage import describe_gaps, describe_trimmed
from clussvc.diagnostics.history.outages import describe_range, is_planned, own_outage, with_own_outage
from clussvc.diagnostics.history.timeline import timeline_rows
from clussvc.diagnostics.observed import is_current
from clussvc.groups.autonomy.observation import serving_since
from clussvc.model.objects.groups import Group
from clussvc.model.outages.availability import GroupAvailability, TimelineRow
from clussvc.model.outages.outage import ServiceChange
from clussvc.model.outages.table import READ_MAX, OutageQuery, OutageTable, TableGap
from clussvc.model.records import Selection

if TYPE_CHECKING:
    from clussvc.api.results.history import AvailabilityReport, IncidentReport

NOTES_MAX: Final = 3
RECENT_MAX: Final = 100


class DowntimeReports:
    """Reads the outage table for one request."""

    def __init__(self, access: ClusterAccess, now_ms: int) -> None:
        self._access = access
        self._now_ms = now_ms

    def _read(self, query: OutageQuery) -> OutageTable:
        table = self._access.outages(query)
        if len(table.rows) < READ_MAX:
            return table
        oldest = table.rows[0]
        unread = TableGap(after=0, until=oldest.began_index, since_ms=0, until_ms=oldest.outage.began_ms)
        return replace(table, gaps=(unread, *table.gaps))

    def _with_own_outage(self, query: OutageQuery) -> OutageTable:
        return with_own_outage(self._read(query), self._access.config(), self._access.view(), self._now_ms)

    def timeline(self, since_ms: int, until_ms: int = 0, subjects: tuple[str, ...] = ()) -> list[TimelineRow]:
        """Return the downtimes of these subjects, or of all, in a period. An end of 0 means none."""
        table = self._with_own_outage(OutageQuery(subjects=subjects, since_ms=since_ms, until_ms=until_ms))
        rows = (row for row in table.rows if not subjects or row.outage.subject in subjects)
        begun = (row for row in rows if not until_ms or row.outage.began_ms <= until_ms)
        return timeline_rows(self._access.config(), begun, self._now_ms)

    def incidents(self, since_ms: int, until_ms: int) -> IncidentReport:
        """Return the incidents of all nodes in the part of the period that the table covers."""
        config = self._access.config()
        table = self._with_own_outage(OutageQuery(since_ms=since_ms, until_ms=until_ms))
        events = EvidenceCollector(self._access, self._now_ms).newest(
            Selection(names=incidents.EVENTS, since_ms=since_ms)
        )
        notes = describe_gaps(table.gaps, since_ms, until_ms)
        notes += describe_trimmed(table.gaps, {str(node.id): node.name for node in config.nodes.values()}, since_ms)
        if not is_current(self._access.view()):
            notes.append("This node is not a member with quorum, so it lacks the latest events of the others.")
        first_ms = max((gap.until_ms for gap in table.gaps if not gap.subject and not gap.since_ms), default=0)
        since_ms = max(since_ms, min(first_ms, until_ms))
        rows = incidents.node_incidents(config, [row.outage for row in table.rows], events, since_ms, until_ms)
        return {"since_ms": since_ms, "until_ms": until_ms, "nodes": [*map(encoded, rows)], "notes": notes}

    def availability(self, groups: Sequence[Group], since_ms: int, until_ms: int) -> AvailabilityReport:
        """Return the availability of these groups in the part of the period that the table covers."""
        config, view = self._access.config(), self._access.view()
        parents = tuple({group.instance_of or group.id for group in groups})
        query = OutageQuery(subjects=parents, parents=parents, since_ms=since_ms, until_ms=until_ms, with_texts=False)
        table = self._read(query)
        notes = describe_gaps(table.gaps, since_ms, until_ms)
        notes += describe_trimmed(table.gaps, {group.id: group.name for group in groups}, since_ms)
        notes += ["Time without a record is not counted."] if notes else []
        if has_wrong_dates(table, self._now_ms):
            notes.append("A clock was wrong or has been set back, so outages of that time may be missing or too long.")
        serving = serving_since(config, view, self._now_ms)
        own = None if is_current(view) else own_outage(config, view, self._now_ms)
        isolated_ms = own.outage.began_ms if own and own.outage.began_ms < until_ms else None
        if own and isolated_ms is not None:
            notes.append(
                f"{own.outage.cause}. That time counts as downtime of every {'other ' if serving else ''}group, "
                "although other nodes may have quorum and run them."
            )
        sums = Availability(config, table, self._now_ms)
        period = since_ms, until_ms
        rows = [sums.figures(group, period, isolated_ms=isolated_ms, serving_since=serving) for group in groups]
        notes += _describe_bounds(rows) + describe_offline_time(rows)
        shown = [*map(encoded, rows)]
        return {"since_ms": since_ms, "until_ms": until_ms, "at_ms": self._now_ms, "groups": shown, "notes": notes}

    def deletions(self, since_ms: int) -> list[ServiceChange]:
        """Return the last deletion since then of each name that no group has now."""
        config = self._access.config()
        changes = (
            row.change
            for row in self._access.outages(OutageQuery(since_ms=since_ms, limit=0, with_texts=False)).changes
        )
        latest = {change.name: change for change in changes if change.after == "absent" and not change.parent}
        gone = (change for name, change in latest.items() if config.group_named(name) is None)
        return [change for change in gone if change.at_ms >= since_ms]

    def last_move_ms(self, group: Group) -> int | None:
        """Return the downtime of the group's last move that was planned and went well, if the table has one."""
        query = OutageQuery(subjects=(group.id,), limit=RECENT_MAX, with_texts=False)
        for row in reversed(self._access.outages(query).rows):
            outage = row.outage
            has_moved = outage.new_node not in ("", outage.node) and outage.recovered and not row.is_cut
            if has_moved and is_planned(outage) and outage.ended_ms is not None:
                return outage.ended_ms - outage.began_ms
        return None


def _describe_bounds(rows: Sequence[GroupAvailability]) -> list[str]:
    """Give the bounds of the downtimes that are least certain."""
    confirmed = (row for row in rows if not row.unconfirmed_ms)
    widest = sorted(confirmed, key=lambda row: row.min_down_ms - row.max_down_ms)[:NOTES_MAX]
    ranges = ((row.name, describe_range(row.min_down_ms, row.max_down_ms)) for row in widest)
    notes = [
        f"{name} was down for {bounds} in all; the table has the best estimate." for name, bounds in ranges if bounds
    ]
    if any(row.at_least for row in rows):
        notes.append("Some outages may have begun before they were noticed.")
    return notes
