"""An outage of a group or a farm: its steps, its start and its end."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from clussvc.migrations.history.losses import Onset
from clussvc.migrations.history.sentences import DELETED, RECONNECTED, delay_of
from clussvc.model.objects.groups import configured_name
from clussvc.model.records import HistoryEntry, Record

NETWORK: Final = ""
"""What an outage is missing, beside resources, while clients cannot reach the group. No resource has this name."""
FARM_HEALTH: Final = "nlb.health"
FARM_FAILED: Final = "the health of the farm is failed"


@dataclass(slots=True)
class ReplayedOutage:
    """One outage. Its first step is its cause."""

    steps: list[HistoryEntry]
    missing: set[str] = field(default_factory=set)
    onset: Onset = field(default_factory=Onset)
    failed_ms: int | None = None
    """When a failure turned a planned outage into an unplanned one."""
    setbacks: list[ReplayedOutage] = field(default_factory=list)
    """That failure, and each later loss of an owner, as outages of one step. A node may have failed earlier."""
    unrecorded: list[tuple[str, int, int]] = field(default_factory=list)
    """The node, start and end of each period in which the group may have come online without quorum to record it."""
    doubtful_ms: int | None = None
    """When the group stopped running, or 0 while it has not, if clients may have reached it until then."""
    restarted_ms: int | None = None
    """When the group last came online without quorum."""

    @property
    def cause(self) -> Record:
        """The event that began the outage."""
        return self.steps[0].record

    @property
    def missing_resources(self) -> list[str]:
        """The resources that are not online again. There are none if only the clients' network is missing."""
        return sorted(self.missing - {NETWORK})

    @property
    def began_ms(self) -> int:
        """The start time. For a lost node that is its last sign of life, some time before the event."""
        return self.steps[0].at_ms - self.onset.earlier_ms

    @property
    def ended_ms(self) -> int | None:
        """The end time; None while the outage lasts."""
        if self.missing:
            return None
        if self.restarted_ms is not None:
            return max(self.restarted_ms, self.began_ms)
        last = self.steps[-1]
        late_ms = delay_of(last.record.because) if last.record.name == RECONNECTED else 0
        if not late_ms:
            return max(last.at_ms, self.began_ms)
        online = (step.at_ms for step in reversed(self.steps) if step.record.name == "resource.online")
        return max(last.at_ms - late_ms, next(online, 0), self.began_ms)

    def uncertainty_ms(self, now_ms: int) -> int:
        """Return how much of its beginning may not have been downtime."""
        if self.doubtful_ms is None:
            return self.onset.uncertainty_ms
        return max(0, (self.doubtful_ms or self.ended_ms or now_ms) - self.began_ms)

    @property
    def planned(self) -> bool:
        """Whether the outage began with a planned move, restart or stop, and nothing failed during it."""
        return self.onset.planned and self.failed_ms is None


def farm_outages(entries: Iterable[HistoryEntry]) -> list[ReplayedOutage]:
    """Return the periods in which no host of a farm accepted clients, from the events of its resource and instances.

    A host that comes online serves until it reports otherwise, and its start causes no event of the farm's health.
    """
    outages: list[ReplayedOutage] = []
    for entry in sorted(entries, key=lambda each: each.cursor):
        record, is_open = entry.record, bool(outages and outages[-1].missing)
        if (record.name, record.because) == (FARM_HEALTH, FARM_FAILED):
            if not is_open:
                outages.append(ReplayedOutage([entry], {NETWORK}, Onset(planned=bool(record.author.who))))
        elif is_open and _ends_farm_outage(record, outages[-1]):
            outages[-1].steps.append(entry)
            outages[-1].missing.clear()
    return outages


def _ends_farm_outage(record: Record, outage: ReplayedOutage) -> bool:
    if record.name == DELETED:
        return record.object in (outage.cause.object, configured_name(outage.cause.object))
    return record.name in (FARM_HEALTH, "resource.online")
