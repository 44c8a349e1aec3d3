"""What ``apply`` remembers between log entries in order to record outages (docs/decisions/outages.md)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from clussvc.model.facts.fact import Text
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.outages.outage import Outage
from clussvc.model.settings import Timing

RECENT_MAX: Final = 3
"""How many outages and periods of one subject a late report can still correct."""
DOUBTS_MAX: Final = 4
IMPAIRMENTS_MAX: Final = 16
DELETIONS_MAX: Final = 20
RETIREMENTS_MAX: Final = 50


@dataclass(frozen=True, slots=True, kw_only=True)
class Track:
    """The recent past of one group or node."""

    periods: tuple[tuple[int, int | None], ...] = ()
    """Its latest periods in service, oldest first."""
    abandoned: tuple[tuple[int, int], ...] = ()
    """For a group: its latest first starts whose result the log lacks, because of a request or a lost owner."""
    outages: tuple[Outage, ...] = ()
    """Its latest outages, oldest first. Only the last can be open."""
    impairments: tuple[str, ...] = ()
    """The keys of everything that keeps the open outage from ending."""
    restored_ms: tuple[int, int] = (0, 0)
    """The bounds of the latest end of an impairment."""
    wanted_ms: int = 0
    """For a group: when it was requested to run; 0 while it is not."""
    requested_ms: int = 0
    """For a group: when its pending move or restart was requested."""
    confirmed_ms: int = 0
    """When a node last reported as a member, or when a group was assigned."""
    reported: Mapping[str, Text] = field(default_factory=dict)
    """The causes of the impairments that a group's owner has reported, by key. Some of them may have ended."""

    @property
    def reported_causes(self) -> list[str]:
        """Why the group does not serve now, according to its owner."""
        return [self.reported[key] for key in self.impairments if key in self.reported]


@dataclass(frozen=True, slots=True, kw_only=True)
class DeletedGroup:
    """What the rows of a deleted group need."""

    name: str
    parent: str
    owner: NodeId | None
    deleted_ms: int


@dataclass(frozen=True, slots=True, kw_only=True)
class RetiredResource:
    """A resource that a group needed until it was taken offline, deleted or given to another group."""

    group: GroupId
    name: str
    retired_ms: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Ledger:
    """The tracks of the groups and nodes. One that is missing is derived from the configuration."""

    groups: Mapping[GroupId, Track] = field(default_factory=dict)
    nodes: Mapping[NodeId, Track] = field(default_factory=dict)
    cluster: Outage | None = None
    """The latest outage of the whole cluster."""
    former_timing: Timing | None = None
    timing_changed_ms: int = 0
    """The slowest of the recent timings, and when the timing last changed. A node may have been lost under it."""
    deleted: Mapping[GroupId, DeletedGroup] = field(default_factory=dict)
    """The latest groups that were deleted. They keep their tracks, for an undo and for a loss that is noticed later."""
    retired: Mapping[ResourceId, RetiredResource] = field(default_factory=dict)
    """The latest resources that were retired, for failures that are reported later."""

    @property
    def open(self) -> tuple[Outage, ...]:
        """The outages that are in progress."""
        tracks = (*self.nodes.values(), *self.groups.values())
        return tuple(outage for track in tracks for outage in track.outages[-1:] if outage.ended_ms is None)


EMPTY_LEDGER: Final = Ledger()
