"""Updates for replicated services: the synchronous set, replica status and forced promotion."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.resources.replicas import ReplicaStatus, WalPosition
from clussvc.model.tags import tagged


@tagged("SetCopies")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetSyncSet:
    """The owner of a primary resource sets the synchronous set; see
    :mod:`clussvc.state.apply.replicas.sync_set`.
    """

    resource: ResourceId
    node: NodeId
    epoch: int
    term: int = 0
    nodes: tuple[NodeId, ...] | None = None
    """None starts a new term and leaves the set unchanged."""
    timeline: int = 0
    """With ``nodes``, the timeline that the primary reserves for its promotion."""
    read_quorum: int = 0
    """With ``nodes``, the new ``WalHistory.read_quorum``. 0 leaves it unchanged."""


@tagged("ReportStandings")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportReplicaStatus:
    """The owner of a replica or primary resource reports replica statuses. Replicas that are not listed keep theirs."""

    resource: ResourceId
    node: NodeId
    standings: tuple[ReplicaStatus, ...]
    position: WalPosition | None = None
    """The position that all in-sync nodes have reached."""
    term: int = 0
    """The term in which ``position`` was observed."""


@tagged("ForceLeader")
@dataclass(frozen=True, slots=True, kw_only=True)
class ForcePrimary:
    """Allow a node to become the primary although it may lack commits, which are then lost."""

    resource: ResourceId
    node: NodeId
