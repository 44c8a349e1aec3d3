"""Durability modes: how many replicas a commit waits for, and the safe order in which that changes.

This extends :mod:`.sync_set` to quorum commit. With the synchronous set, the replicated log records its *read quorum*.
One invariant holds whenever a node fails:

    Among any ``read_quorum`` nodes of the synchronous set, one has every acknowledged commit.

With a read quorum of 1, every node of the set has them all. Otherwise a promotion compares that many nodes
(:mod:`.read_quorum`). The read quorum is raised before commits wait for fewer replicas. It is lowered only after they
wait for more, and enough replicas have received the earlier commits.

This module is pure.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from clussvc.model.resources.data.durability import Durability
from clussvc.state.replication import sync_set
from clussvc.state.replication.sync_set import Names, ReplicationView, SetPromotable, SetRequired


@dataclass(frozen=True, slots=True, kw_only=True)
class SyncSet:
    """What the replicated log records. As a step, it is to be proposed."""

    nodes: Names
    read_quorum: int = 1

    def with_nodes(self, nodes: Names) -> SyncSet:
        """Change the nodes. One of them must have every acknowledged commit, and so must those that are added."""
        return SyncSet(nodes=nodes, read_quorum=min(self.read_quorum, len(nodes)))


@dataclass(frozen=True, slots=True, kw_only=True)
class CommitRule:
    """A commit waits for ``count`` of the ``replicas``, and blocks if they are fewer. A count of 0 releases it."""

    replicas: Names = frozenset()
    count: int = 0

    @property
    def spare(self) -> int:
        """How many of the replicas a synchronous commit does not wait for."""
        return max(len(self.replicas) - self.count, 0) if self.count else 0


def commit_rule(mode: Durability, replicas: Names, agreed: SyncSet, proposed: SyncSet | None = None) -> CommitRule:
    """Return the weakest rule that both the mode and the replicated log allow."""
    if mode.asynchronous:
        return CommitRule(replicas=replicas)
    read_quorum = min(agreed.read_quorum, (proposed or agreed).read_quorum, mode.read_quorum(agreed.nodes))
    return CommitRule(replicas=replicas, count=max(len(replicas) - read_quorum + 1, mode.minimum))


def eligible(mode: Durability, view: ReplicationView, excluded: Names) -> ReplicationView:
    """Return the view in which the replicas that must stay out of the synchronous set count as lost.

    These are the excluded ones, asynchronous ones beyond the lag limit, and those on probation. A probation is waived
    if commits wait for no replica, or if strict mode would block them without it.
    """
    is_waived = mode.asynchronous or len(view.streaming - view.on_probation - excluded) < mode.minimum
    on_probation = frozenset() if is_waived else view.on_probation - excluded
    unwanted = excluded | (view.lagging if mode.asynchronous else on_probation)
    return replace(view, lost=view.lost | unwanted, streaming=view.streaming - unwanted, on_probation=on_probation)


def next_step(
    primary: str, mode: Durability, agreed: SyncSet, proposed: SyncSet | None, rule: CommitRule, view: ReplicationView
) -> CommitRule | SyncSet | None:
    """Return the next step, or None. ``rule`` is in effect, and ``proposed`` is a proposal without a known outcome."""
    staying = agreed.nodes - view.lost - {primary}
    smaller = SyncSet(nodes=staying | {primary}, read_quorum=mode.read_quorum(staying | {primary}))
    gone = len(agreed.nodes - smaller.nodes)
    if proposed is None and 0 < gone <= agreed.read_quorum - smaller.read_quorum and staying <= view.streaming:
        # The read quorum allows for these nodes lacking commits. They leave in the entry that lowers it, because the
        # smaller set with the old read quorum could not fail over.
        if rule != (wanted := commit_rule(mode, staying, smaller)):
            return wanted
        return smaller if len(staying - view.caught_up) < smaller.read_quorum else None
    step = sync_set.next_step(primary, agreed.nodes, proposed.nodes if proposed else None, view)
    if isinstance(step, SetRequired):
        new = step.replicas - rule.replicas - agreed.nodes
        if new and proposed is None and 0 < mode.count < len(agreed.nodes):
            # They join as nodes that may lack commits. No commit then has to wait until they have caught up.
            return SyncSet(nodes=agreed.nodes | new, read_quorum=agreed.read_quorum + len(new))
        return commit_rule(mode, step.replicas, agreed, proposed)
    if proposed is not None:
        return proposed
    if isinstance(step, SetPromotable) and step.nodes < agreed.nodes:
        return agreed.with_nodes(step.nodes)
    if rule != (wanted := commit_rule(mode, rule.replicas, agreed)):
        return wanted
    if step is not None:
        return agreed.with_nodes(step.nodes)
    read_quorum = mode.read_quorum(agreed.nodes)
    behind = agreed.nodes - {primary} - view.caught_up
    if read_quorum > agreed.read_quorum or len(behind) < read_quorum < agreed.read_quorum:
        return replace(agreed, read_quorum=read_quorum)
    return None
