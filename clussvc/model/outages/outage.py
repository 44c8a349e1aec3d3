"""Recorded outages, and the periods in which groups were in service (docs/decisions/outages.md).

``apply`` returns both with each log entry. Times are wall-clock times.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Literal

from clussvc.model.facts.fact import Text

ServiceState = Literal["absent", "offline", "in-service"]
"""A group is in service, serving or down, from the end of its first start until none of its resources is wanted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Outage:
    """One row of the outage table: a period in which a client would not have been served.

    A later value with the same ``id`` replaces it. The rows of one subject do not overlap, and
    ``earliest_ms <= began_ms <= latest_ms <= earliest_end_ms <= ended_ms``. The downtime is ``ended_ms - began_ms``.
    """

    id: str
    """The same on every node."""
    kind: Literal["group", "node", "cluster"]
    subject: str
    """The id of the group or the node, which a rename does not change. Empty for the cluster."""
    name: str
    """The subject's name at that time."""
    parent: str = ""
    """For an instance, the id of its parallel group. That is down while all its instances are, and during its own rows,
    in which the hosts of a farm accept no clients.
    """
    node: str
    """The node that failed to serve."""
    cause: Text
    planned: bool
    """It began on request. Only the part before ``failed_ms`` is planned downtime."""
    failed_ms: int | None = None
    """When a failure turned a planned outage into an unplanned one."""
    setback: Text = ""
    """That failure, or the latest loss of another owner during the outage."""
    earliest_ms: int
    began_ms: int
    """The best estimate of the start."""
    latest_ms: int
    certain: bool = True
    """False if clients may have been served all the time. ``latest_ms`` then follows the end."""
    earliest_end_ms: int | None = None
    ended_ms: int | None
    """The latest end, which is also its estimate. None while it lasts."""
    doubts: tuple[tuple[int, int], ...] = ()
    """The periods within the outage in which the group may have served without a record of it."""
    recovered: bool = True
    """False if it ended because the subject was taken offline, deleted or evicted."""
    noticed_ms: int | None = None
    """When the cluster first recorded it."""
    assigned_ms: int | None = None
    """When the group last got an owner during the outage."""
    new_node: str = ""
    """That owner."""
    continued: bool = False
    """It was open in a state that has no outages, such as a snapshot of level 4; see :func:`joined`."""
    withdrawn: bool = False
    """Delete the row: it did not happen, or has become part of another one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceChange:
    """A group was created or deleted, or has entered or left service. Without any, it has always had today's state."""

    subject: str
    name: str
    parent: str = ""
    at_ms: int
    before: ServiceState
    after: ServiceState


def joined(stored: Outage, continued: Outage) -> Outage:
    """Return a ``continued`` row with the start and the cause that the table knows.

    ``stored`` is the row with the same id, or else the subject's open row, which the result replaces.
    """
    return replace(
        stored,
        id=continued.id,
        earliest_end_ms=continued.earliest_end_ms and max(continued.earliest_end_ms, stored.latest_ms),
        ended_ms=continued.ended_ms and max(continued.ended_ms, stored.latest_ms),
        recovered=continued.recovered,
        assigned_ms=continued.assigned_ms or stored.assigned_ms,
        new_node=continued.new_node or stored.new_node,
    )
