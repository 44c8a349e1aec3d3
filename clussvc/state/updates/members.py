"""Updates for membership: joining, node addresses, votes and eviction."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.ids import NodeId
from clussvc.model.tags import tagged


@tagged("AdmitNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class AdmitNode:
    """Consume a join token and add the node as number ``next_node_id``. It is not up and has no vote yet."""

    token: str
    secret_sha256: str
    node_name: str
    addresses: tuple[str, ...]
    port: int
    admin_port: int
    at_ms: int


@tagged("SetNodeAddresses")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetNodeAddresses:
    """A member reports its new addresses and ports after its configuration file was changed."""

    node: NodeId
    addresses: tuple[str, ...]
    port: int
    admin_port: int


@tagged("SetVoter")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetVoter:
    """Add or remove the vote of one node. ``voters_version`` is the precondition.

    The proposer has seen every up node report this version. So on every node that may act, any majority of the old
    voters overlaps any majority of the new ones.
    """

    node: NodeId
    voter: bool
    voters_version: int


@tagged("EvictNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class EvictNode:
    """Start evicting a node that is down. The coordinator removes its vote and then the node."""

    node: NodeId
    replace: bool = False
    """Keep its name and settings for a new machine."""


@tagged("RemoveNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class RemoveNode:
    """Remove a node that is being evicted, is down and no longer has a vote."""

    node: NodeId
