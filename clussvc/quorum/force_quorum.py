"""Force quorum: selects the node with the newest state when the cluster is started without a majority.

The administrator starts each node of a list with that same list, and all other nodes must stay stopped. Each listed
node *offers* its quorum generation and the term and index of its last log entry. When all have offered, the newest
offer wins. The *chosen* node starts the log of a new generation from its state, and the others follow it like any node
that has missed a quorum change.

Nothing is decided until all have offered, because an acknowledged entry may exist on only one listed node. Entries on
none of them are lost (docs/decisions/change-of-quorum.md).
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from clussvc.model.ids import NodeId


@dataclass(frozen=True, slots=True, kw_only=True)
class Offer:
    """One node's log position. Offers compare by generation, then term, then index; the lower node number
    wins a tie.
    """

    node: NodeId
    listed: tuple[NodeId, ...]
    """The sorted node list that the node was started with."""
    generation: int
    term: int
    """0 for a log without terms."""
    index: int

    @property
    def rank(self) -> tuple[int, int, int, int]:
        """Sort key under which the newest offer is the greatest."""
        return self.generation, self.term, self.index, -self.node


class ForceQuorumElection:
    """Collects the offers on one node. Not thread-safe."""

    def __init__(self, own: Offer) -> None:
        assert own.node in own.listed
        self.own = own
        self._offers = {own.node: own}
        self.mismatch: Offer | None = None
        """The last offer from a listed node that was started with a different list."""

    def record(self, offer: Offer) -> None:
        """Record another node's offer, ignoring unlisted nodes. ``offer.node`` must be authenticated."""
        if offer.node not in self.own.listed or offer.node == self.own.node:
            return
        if offer.listed != self.own.listed:
            self._offers.pop(offer.node, None)
            self.mismatch = offer
            return
        self._offers[offer.node] = offer
        if self.mismatch is not None and self.mismatch.node == offer.node:
            self.mismatch = None

    @property
    def missing(self) -> tuple[NodeId, ...]:
        """The listed nodes that have not offered yet."""
        return tuple(node for node in self.own.listed if node not in self._offers)

    @property
    def chosen(self) -> NodeId | None:
        """The node that starts the new log, or None while an offer is missing."""
        return None if self.missing else newest(self._offers.values()).node


def newest(offers: Iterable[Offer]) -> Offer:
    """Return the winning offer."""
    return max(offers, key=lambda offer: offer.rank)
