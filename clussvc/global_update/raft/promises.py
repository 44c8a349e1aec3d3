"""The promises of a node that has forgotten some of them: its files are those of an earlier moment.

Its vote, its word that it holds an entry, and the leases that rest on it are void (docs/decisions/nodes-put-back.md).
It says so in a way that every leader understands: it only answers where the leader is to go on.
"""

from __future__ import annotations

from clussvc.global_update.raft.link import Link

NEVER_HEARD = -1e18
"""An echo that extends no lease."""


class Promises:
    """Whether this node may make any."""

    def __init__(self, link: Link, *, forgotten: bool) -> None:
        self._link = link
        self.forgotten = forgotten
        """Whether the promises of this node are void."""
        self._positions: dict[int, tuple[int, int]] = {}
        """How far the logs of the others go, as they have said since this node has forgotten."""
        self._spent_term = 0
        """Up to this term it may have voted before it has forgotten that."""

    def forget(self) -> None:
        """This node has promised more than it knows of."""
        self.forgotten = True
        self._positions.clear()

    def remember(self) -> None:
        """It holds again all that it can have promised. The next vote is for a later term than any before."""
        journal, term = self._link.journal, self._link.term
        self.forgotten = False
        self._spent_term = term
        if journal.getVotedForNodeId() is None:
            journal.setCurrentTerm(term, str(self._link.node_id))

    def note(self, member: int, position: tuple[int, int]) -> None:
        """Another member has said how far its log goes."""
        self._positions[member] = position

    def recollect(self) -> None:
        """When every member has said how far its log goes, and this one goes as far, it has all that there is."""
        journal = self._link.journal
        position = journal.last_term, journal.last_index
        if self.forgotten and self._knows_everybody and position >= max(self._positions.values()):
            self.remember()

    def may_vote_in(self, term: int) -> bool:
        """Whether it certainly has not voted in that term."""
        return term > self._spent_term

    def may_vote_for(self, last_term: int, last_index: int) -> bool:
        """Who has forgotten votes for nobody who might lack something that there is."""
        newest = max(self._positions.values(), default=(0, 0))
        return not self.forgotten or (self._knows_everybody and (last_term, last_index) >= newest)

    @property
    def _knows_everybody(self) -> bool:
        return bool(self._positions) and self._positions.keys() >= self._link.other_members
