"""Virtual voters: Raft members without a machine, which implement tie-breakers (docs/decisions/tie-breakers.md).

An even number of voters has no majority when half of them are lost. A *tie-breaker* drops one vote so that an odd
number remains. Either a witness outside the cluster does that, once per voters version (its *decision*), or the log has
done it in advance (dynamic votes).

The Raft library only counts members. While a tie-breaker is in force, the log therefore has one extra member, the
*virtual voter*. The guard of the leader or candidate answers yes on its behalf as soon as a majority of a *voter set*
has answered yes. The virtual voter's id encodes its meaning, so the log records exactly which entries a tie-breaker
covers. With an even number of real members:

* For the witness's virtual voter, the voter set is all members. Once the witness has dropped the vote of d, all members
  except d are a second voter set.
* For the virtual voter of a dropped vote, the only voter set is all members except the dropped one.

With an odd number of real members, a virtual voter changes nothing: the voter set is all members.

Any two majorities of these sets share a node, also across one membership change that ``change_refused`` allows. Safety
needs nothing more; the decision page has the arithmetic.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass

from clussvc.model.ids import NodeId

WITNESS_FROM = 100_000_000
"""A witness's virtual voter has this id plus the voters version. Real nodes have small ids."""
DROPPED_FROM = 200_000_000
"""The virtual voter of a dropped vote has this id plus the node's id."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WitnessDecision:
    """The witness's permanent decision for one voters version."""

    version: int
    voters: frozenset[NodeId]
    """All voters of that version, an even number."""
    dropped: NodeId
    """The node whose vote no longer counts."""

    @property
    def remaining(self) -> frozenset[NodeId]:
        """The voters without the one that lost its vote."""
        return self.voters - {self.dropped}


def witness_voter(version: int) -> NodeId:
    """Return the id of the witness's virtual voter for a voters version."""
    assert 0 < version < DROPPED_FROM - WITNESS_FROM, version
    return NodeId(WITNESS_FROM + version)


def dropped_vote_voter(node: NodeId) -> NodeId:
    """Return the id of the virtual voter that drops a node's vote."""
    return NodeId(DROPPED_FROM + node)


def is_virtual_voter(member: int) -> bool:
    """Return whether a log member is a virtual voter instead of a node."""
    return member >= WITNESS_FROM


def version_of(virtual_voter: int) -> int | None:
    """Return the voters version of a witness's virtual voter, or None for that of a dropped vote."""
    return virtual_voter - WITNESS_FROM if WITNESS_FROM <= virtual_voter < DROPPED_FROM else None


def dropped_by(virtual_voter: int) -> NodeId | None:
    """Return the node whose vote the virtual voter drops, or None for that of a witness."""
    return NodeId(virtual_voter - DROPPED_FROM) if virtual_voter >= DROPPED_FROM else None


def split_members(members: Iterable[int]) -> tuple[frozenset[NodeId], NodeId | None]:
    """Split the log members into the real nodes and the virtual voter, if any."""
    nodes, virtual_voter = set(), None
    for member in members:
        if is_virtual_voter(member):
            virtual_voter = NodeId(member)
        else:
            nodes.add(NodeId(member))
    return frozenset(nodes), virtual_voter


def voter_sets(members: Collection[int], decision: WitnessDecision | None) -> tuple[frozenset[NodeId], ...]:
    """Return the sets of which any majority decides. ``decision`` may be for any voters version."""
    nodes, virtual_voter = split_members(members)
    if virtual_voter is None or len(nodes) % 2:
        return (nodes,)
    dropped = dropped_by(virtual_voter)
    if dropped is not None:
        return (nodes - {dropped},) if dropped in nodes else (nodes,)
    if decision is not None and decision.version == version_of(virtual_voter) and decision.voters == nodes:
        return nodes, decision.remaining
    return (nodes,)


def change_refused(members: Collection[int], decision: WitnessDecision | None, member: int, *, adding: bool) -> str:
    """Return why the log must not add or remove this member now, or an empty string.

    While there is a virtual voter, only that voter or the node whose vote was dropped may leave. A node whose vote was
    dropped in advance may also join, because no commit depends on it.
    """
    nodes, virtual_voter = split_members(members)
    if not is_virtual_voter(member):
        if virtual_voter is None:
            return ""
        dropped = dropped_by(virtual_voter)
        if dropped is None and len(voter_sets(members, decision)) > 1:
            assert decision is not None
            dropped = decision.dropped
        if dropped == member and (not adding or (dropped_by(virtual_voter) is not None and len(nodes) % 2)):
            return ""
        return "a tie-breaker is in force and must be removed first"
    if not adding:
        return ""
    if virtual_voter is not None:
        return "another tie-breaker is in force"
    dropped = dropped_by(member)
    if dropped is None:
        return "an odd number of members needs no tie-breaker" if len(nodes) % 2 else ""
    if (dropped in nodes) == len(nodes) % 2:
        return f"with node {dropped} the number of members would be odd, which needs no tie-breaker"
    return ""
