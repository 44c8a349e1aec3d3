"""Updates that report a node's measurements of time: the lease that it needs, and its stalls."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.facts.fact import Text
from clussvc.model.ids import NodeId
from clussvc.model.tags import tagged


@tagged("ReportLeaseNeed")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportLeaseNeed:
    """Record the lease that a node needs under the profile ``auto``, and lengthen the cluster's lease if necessary."""

    node: NodeId
    lease_ms: int
    because: Text
    """A phrase that follows the node's name."""
    shorten_at_version: int = 0
    """Also allows a shorter lease if ``voters_version`` still has this value. The coordinator sets it after a quiet
    period.
    """


@tagged("ReportStall")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportStall:
    """Add an event about a stall of a node."""

    node: NodeId
    message: Text
