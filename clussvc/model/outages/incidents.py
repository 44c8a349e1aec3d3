"""Incidents: the entries on the timeline of the nodes. The field names are public JSON keys."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum, unique


@unique
class IncidentKind(StrEnum):
    """What happened on a node."""

    PAUSE = "pause"
    OUTAGE = "outage"
    """It was not a member, after a crash or the loss of its lease, and has not reported a pause."""
    STOP = "stop"
    """It was stopped on purpose."""
    SUSPENSION = "suspension"
    FAILOVER = "failover"
    """Groups left it after a failure. This lasts from their assignment until they are online again."""


@dataclass(frozen=True, slots=True)
class Incident:
    """One incident. ``ended_ms`` is None while it lasts. Groups that are affected at the same time share one."""

    kind: IncidentKind
    began_ms: int
    ended_ms: int | None
    cause: str
    groups: tuple[str, ...] = ()
    group_count: int = 0


@dataclass(frozen=True, slots=True)
class NodeIncidents:
    """The incidents of one node, oldest first, and the number of older ones that are omitted."""

    name: str
    incidents: list[Incident]
    omitted: int
