"""The availability of groups, and the periods in which something was down."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from clussvc.model.facts.fact import Text


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupAvailability:
    """The figures of one group. ``percent`` is None if it was never in service in the covered time."""

    name: str
    percent: float | None
    covered_ms: int
    """The part of the period in which the group existed and the outage table has its state."""
    offline_ms: int
    """The part of the covered time in which it was not meant to run."""
    planned_ms: int
    unplanned_ms: int
    outages: int
    longest_ms: int
    uncertainty_ms: int
    """How much shorter the downtime may have been."""
    at_least: bool
    """Whether an outage may have begun noticeably earlier than its estimate."""
    down_now: bool
    """Whether the period ends in an outage that still lasts."""
    unconfirmed_ms: int = 0
    """The downtime that is only assumed, because the answering node has no quorum and other nodes may run the group."""
    min_down_ms: int = 0
    max_down_ms: int = 0
    """The bounds of the planned and the unplanned downtime together."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MissingPeriod:
    """Events are missing between two cursors. ``after`` and ``since_ms`` are 0 if all earlier ones are missing."""

    after: int
    before: int
    since_ms: int
    until_ms: int


@dataclass(frozen=True, slots=True)
class Downtime:
    """One period of downtime. ``ended_ms`` is None while it lasts."""

    began_ms: int
    ended_ms: int | None
    planned: bool
    cause: Text
    uncertainty_ms: int = 0
    """How much later it may have begun."""
    at_least: bool = False
    """Whether it may have begun earlier."""
    code: str = ""
    """The code of the problem that began it, as status reported it then."""
    object: str = ""
    """The object of that problem."""
    earliest_ms: int = 0
    latest_ms: int = 0
    """The bounds of its start."""
    earliest_end_ms: int | None = None
    node: str = ""
    """The node that failed to serve."""
    facts: Mapping[str, Any] = field(default_factory=dict, compare=False)
    """The code and the fields of the cause, in JSON."""


@dataclass(frozen=True, slots=True)
class TimelineRow:
    """The downtimes of the ``cluster``, or of one ``node`` or ``group``."""

    kind: str
    name: str
    gaps: list[Downtime]
    instance_of: str = ""
    """The parallel group, if this is an instance."""
