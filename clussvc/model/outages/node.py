"""Node outages: periods in which a node could not run groups, from the end of one incarnation to its next admission.

Nothing can be written to the replicated log without quorum or power. A node therefore reports each outage afterwards,
and the events ``node.outage`` and ``cluster.outage`` give its real duration.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc.model.facts.fact import Text

NODE_OUTAGE: Final = "node.outage"
CLUSTER_OUTAGE: Final = "cluster.outage"

SIGN_OF_LIFE_MS: Final = 5_000
"""The interval at which a service writes its sign of life. A start that is this uncertain is only an estimate."""

POWER_LOSS: Final = "it lost power or was reset"
WATCHDOG_RESET: Final = "its watchdog reset it"
SERVICE_EXIT: Final = "its cluster service exited without a shutdown"
UNCLEAN_STOPS: Final = (POWER_LOSS, WATCHDOG_RESET, SERVICE_EXIT)

STOPPED_EARLIER: Final = "; it may have been out of service for longer"
"""Ends the reason of ``node.down`` if the silence did not begin while the node was known to serve. Stored events are
matched against this text.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class OpenOutage:
    """An outage of this node that is not in the event history yet."""

    began_ms: int
    """The last time at which the node is known to have been in service, on its boot-time clock. It may be negative."""
    uncertainty_ms: int = 0
    """How much later the outage may have begun."""
    because: Text
    planned: bool = False
    crashed: bool = False
    """The previous service process ended without a shutdown."""


def with_times(because: str, duration_ms: int, uncertainty_ms: int) -> str:
    """Return the reason of an outage event. It ends with the exact times, in a format that must not change."""
    return f"{because} (duration {duration_ms} ms, uncertainty {uncertainty_ms} ms)"
