"""A recorded outage: one period in which a client would not have been served."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

from clussvc.model.facts.fact import Text


@dataclass(frozen=True, slots=True, kw_only=True)
class Outage:
    """One row of the outage table. A later value with the same ``id`` replaces it. Times are wall-clock times."""

    id: str
    """The same on every node."""
    kind: Literal["group", "node", "cluster"]
    subject: str
    """The id of the group or the node, which a rename does not change. Empty for the cluster."""
    name: str
    """The subject's name at that time."""
    node: str
    """The node that failed to serve."""
    cause: Text
    planned: bool
    earliest_ms: int
    latest_ms: int
    """The outage began between these two times."""
    ended_ms: int | None
    """None while it lasts."""
