"""The metrics of the outage table."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from prometheus_client.core import Metric

from clussvc.admin.access import ClusterAccess
from clussvc.admin.metrics.builder import FamilyBuilder
from clussvc.diagnostics.history.availability import Availability
from clussvc.diagnostics.observed import is_current
from clussvc.groups.autonomy.observation import serving_since
from clussvc.model.outages.availability import GroupAvailability
from clussvc.model.outages.table import OutageQuery

PERIOD_MS: Final = 30 * 86_400_000
REFRESH_MS: Final = 60_000


class AvailabilityCache:
    """The figures of the last 30 days, summed up at most once a minute. Not thread-safe."""

    def __init__(self, access: ClusterAccess) -> None:
        self._access = access
        self._at_ms = 0
        self._figures: list[GroupAvailability] = []

    def figures(self, now_ms: int) -> list[GroupAvailability]:
        """Return the figures of all groups. The time for which this node has lacked quorum counts as downtime."""
        if not 0 <= now_ms - self._at_ms < REFRESH_MS:
            config, since_ms = self._access.config(), now_ms - PERIOD_MS
            sums = Availability(config, self._access.outages(OutageQuery(since_ms=since_ms, with_texts=False)), now_ms)
            groups = (group for group in config.groups.values() if group.instance_of is None)
            view = self._access.view()
            isolated_ms = None if is_current(view) or view.outage_ms is None else now_ms - view.outage_ms
            serving = serving_since(config, view, now_ms)
            self._figures = [
                sums.figures(group, (since_ms, now_ms), isolated_ms=isolated_ms, serving_since=serving)
                for group in groups
            ]
            self._at_ms = now_ms
        return self._figures


def availability_families(build: FamilyBuilder, figures: Sequence[GroupAvailability]) -> Iterator[Metric]:
    """Yield the families. A group that was never in service has no samples."""
    groups = [group for group in figures if group.percent is not None]
    ratios = [(group.name, (group.percent or 0) / 100) for group in groups]
    text = "The share of its time in service during which the group served, in the last 30 days."
    yield build.gauge("group_availability_ratio", text, "group", ratios)
    downtimes = [(group.name, "planned", group.planned_ms / 1_000) for group in groups]
    downtimes += [(group.name, "unplanned", group.unplanned_ms / 1_000) for group in groups]
    text = "The planned and the unplanned downtime of the group in the last 30 days."
    yield build.gauge("group_downtime_seconds", text, "group type", downtimes)
    counts = [(group.name, group.outages) for group in groups]
    yield build.gauge("group_outages", "The number of the group's outages in the last 30 days.", "group", counts)
