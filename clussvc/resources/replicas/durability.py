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
from typing import Final

from clussvc.resources.replicas import sync_set
from clussvc.resources.replicas.exclusions import Values
from clussvc.resources.replicas.replica_lag import LAG_BYTES_MAX
from clussvc.resources.replicas.sync_set import Names, ReplicationView, SetPromotable, SetRequired

REMARK_PREFIX: Final = "commits wait for "


@dataclass(frozen=True, slots=True, kw_only=True)
class Durability:
    """The mode that an administrator has chosen."""

    count: int = 0
    """How many replicas a commit waits for. 0 means all that are in sync."""
    strict: bool = False
    asynchronous: bool = False
    lag_bytes_max: int = LAG_BYTES_MAX

    @classmethod
    def of(cls, values: Values) -> Durability:
        """Read the properties of a primary resource. If they contradict each other, the safer one wins."""
        count, strict = int(str(values.get("SynchronousCount") or 0)), bool(values.get("Strict"))
        return cls(
            count=count,
            strict=strict,
            asynchronous=bool(values.get("Asynchronous")) and not (count or strict),
            lag_bytes_max=int(str(values.get("MaxLagMB") or 0)) << 20 or LAG_BYTES_MAX,
        )

    @property
    def minimum(self) -> int:
        """The number of replicas without which no commit is acknowledged."""
        return max(self.count, 1) if self.strict else 0

    @property
    def remark(self) -> str:
        """The mode as the primary's status shows it. Empty for the default mode."""
        if self.asynchronous:
            loss = "a failover loses the commits that the next primary lacks"
            return f"{REMARK_PREFIX}no replica (Asynchronous=1): {loss}"
        if not self.count and not self.strict:
            return ""
        which = f"any {self.count} of the" if self.count else "all"
        return f"{REMARK_PREFIX}{which} in-sync replicas{' (strict)' if self.strict else ''}"

    def read_quorum(self, nodes: Names) -> int:
        """Return the read quorum that this mode needs for a synchronous set, which includes the primary."""
        return max(len(nodes) - self.count, 1) if self.count else 1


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
    """A commit waits for ``count`` of the ``replicas``, and blocks if they are fewer. As a step, it is to be set."""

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
    """Return the view in which excluded replicas, and asynchronous ones beyond the lag limit, count as lost."""
    unwanted = excluded | view.lagging if mode.asynchronous else excluded
    return replace(view, lost=view.lost | unwanted, streaming=view.streaming - unwanted)


def next_step(
    primary: str, mode: Durability, agreed: SyncSet, proposed: SyncSet | None, rule: CommitRule, view: ReplicationView
) -> CommitRule | SyncSet | None:
    """Return the next step, or None. ``rule`` is in effect, and ``proposed`` is a proposal without a known outcome."""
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
