"""Failure quorum: the voters whose silence reports can declare a node down, and the earliest time for it (rule R3).

A node is *silent at* a voter while that voter receives no heartbeats from it. With a majority quorum, the failure
quorum is any majority of the voters; see :mod:`clussvc.quorum.membership.heartbeat`. With a quorum disk the owner
decides alone, because only an owner grants leases. That is safe because any lease of a node n comes from the current
owner or an earlier one:

* A lease from the current owner ends at most one lease after n fell silent there, because the heartbeat that it
  acknowledges arrived before the silence began.
* A lease from an earlier owner ends one lease after the previous owner's disk lease expired (`over_ms`). Still earlier
  disk leases expired before that.
* The previous owner itself ran on its disk lease alone, having discarded the leases granted to it.

So n has stopped its resources by the later of the two times plus the release budget.

After a switch to another quorum, the old disk granted its last lease at most one disk lease after the deciding node
read the change (`left_over_ms`). Its owner either stopped granting when it read the change, or could not renew its disk
lease because the log on that disk had ended (docs/decisions/change-of-quorum.md).
"""

from __future__ import annotations

from clussvc.model.hot_values import hot_value
from clussvc.model.ids import NodeId
from clussvc.quorum.membership.heartbeat import HeartbeatTable


@hot_value
class FailureQuorum:
    """The nodes that currently decide whether a silent node is down."""

    voters: frozenset[NodeId]
    """The node must be silent at a majority of these. An empty set declares no node down."""
    reduced_voters: frozenset[NodeId] = frozenset()
    """An alternative set: the voters without the one whose vote the witness has dropped."""
    previous_owner: NodeId | None = None
    """The previous owner of the quorum disk."""
    over_ms: int | None = None
    """When the previous owner's disk lease expired, on this node's clock; None without a quorum disk."""
    left_over_ms: int | None = None
    """When the last disk lease on the previous quorum's disk expired; None if the previous quorum had no disk."""
    spared: frozenset[NodeId] = frozenset()
    """Nodes whose silence does not count yet, because they are given more time to return."""

    def silence_ms(self, table: HeartbeatTable, node: NodeId, now_ms: int, *, newborn_grace_ms: int) -> int:
        """Return how long a node has been silent at this quorum; see HeartbeatTable.common_silence_ms."""
        if node in self.spared:
            return 0
        silence_ms = table.common_silence_ms(node, self.voters, now_ms, newborn_grace_ms=newborn_grace_ms)
        if self.reduced_voters:
            other_ms = table.common_silence_ms(node, self.reduced_voters, now_ms, newborn_grace_ms=newborn_grace_ms)
            silence_ms = max(silence_ms, other_ms)
        return silence_ms

    def not_before_ms(self, node: NodeId, *, silence_ms: int, lease_ms: int) -> int:
        """Return the earliest time at which a silent node is sure to have stopped its resources.

        ``silence_ms`` is the silence that rule R3 requires.
        """
        released_ms = 0 if self.left_over_ms is None else self.left_over_ms + silence_ms
        if self.over_ms is None:
            return released_ms
        return max(released_ms, self.over_ms + (silence_ms - lease_ms if node == self.previous_owner else silence_ms))
