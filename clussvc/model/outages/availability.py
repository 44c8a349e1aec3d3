"""The availability of groups, and the periods in which something was down."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupAvailability:
    """The figures of one group. ``percent`` is None if it was never in service in the covered time."""

    name: str
    percent: float | None
    covered_ms: int
    """The part of the period in which the group existed and the history shows its state."""
    offline_ms: int
    """The part of the covered time in which it was not meant to run."""
    planned_ms: int
    unplanned_ms: int
    outages: int
    longest_ms: int
    uncertainty_ms: int
    """How much shorter the downtime may have been, after a power loss or a network fault that cannot be located."""
    at_least: bool
    """Whether an outage may have begun earlier than the history shows."""
    down_now: bool
    unconfirmed_ms: int = 0
    """The downtime that is only assumed, because the answering node has no quorum and other nodes may run the group."""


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
    cause: str
    uncertainty_ms: int = 0
    """How much later it may have begun."""
    at_least: bool = False
    """Whether it may have begun earlier."""
    code: str = ""
    """The code of the problem that began it, as status reported it then."""
    object: str = ""
    """The object of that problem."""


@dataclass(frozen=True, slots=True)
class TimelineRow:
    """The downtimes of the ``cluster``, or of one ``node`` or ``group``."""

    kind: str
    name: str
    gaps: list[Downtime]
