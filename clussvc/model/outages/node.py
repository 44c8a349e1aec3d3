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
