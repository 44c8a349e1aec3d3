"""What the coordinator has alerted on. It is replicated, so that a successor can send the all-clear."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Final

from clussvc.model.tags import tagged

ALERT_STATE_LEVEL: Final = 5
ALERT_STATE_BYTES_MAX: Final = 200_000
"""Keeps the state within one log entry. A successor alerts once more on the problems that do not fit."""
_OVERHEAD_BYTES: Final = 100


@tagged("AlertKey")
@dataclass(frozen=True, slots=True, kw_only=True)
class AlertKey:
    """The identity of a problem, which stays the same while its cause and its wording change."""

    code: str
    object: str
    node: str = ""
    """Empty if the problem moves with its group."""
    ordinal: int = 0
    """Distinguishes problems that are otherwise alike, such as two warnings of a resource."""


@tagged("OpenIncident")
@dataclass(frozen=True, slots=True, kw_only=True)
class OpenIncident:
    """Problems that were sent in one alert, or have followed from them, and still await the all-clear."""

    id: str
    began_ms: int
    root: AlertKey
    summary: str
    """The summary of the root cause, without secrets."""
    nodes: tuple[str, ...] = ()
    """The nodes that have failed in it."""
    keys: tuple[AlertKey, ...] = ()
    """The problems that have not ended."""


@tagged("AlertState")
@dataclass(frozen=True, slots=True, kw_only=True)
class AlertState:
    """The open incidents, oldest first."""

    incidents: tuple[OpenIncident, ...] = ()
    cursor: int = 0
    """The events up to this one have been dealt with."""
    sender: int = 0
    """The id of the node that has written this state."""

    def bounded(self) -> AlertState:
        """Return as much of the state as fits into ALERT_STATE_BYTES_MAX."""
        room = ALERT_STATE_BYTES_MAX
        incidents = []
        for incident in self.incidents:
            room -= _size(incident.id, incident.summary, incident.root.object, *incident.nodes) + _OVERHEAD_BYTES
            keys = []
            for key in incident.keys:
                room -= _size(key.code, key.object, key.node)
                if room >= 0:
                    keys.append(key)
            if keys:
                incidents.append(replace(incident, keys=tuple(keys)))
        return replace(self, incidents=tuple(incidents))


def _size(*texts: str) -> int:
    return _OVERHEAD_BYTES + sum(len(text.encode(errors="replace")) for text in texts)
