"""Voting rules for a node that was reverted to an earlier state, such as a backup or VM snapshot.

Such a node's votes and acknowledgements, and the leases based on them, are void (docs/decisions/replicated-log.md). The
node therefore never acknowledges entries: its replies only give the index to continue from.

The time without a vote ends in one of two ways, and the node then votes only in terms later than any that it has
learned of.

**It reads its own admission under its current boot.** Let node X be reverted at time f. Its admission E was proposed
after f by leader L in term T, and confirmed by a majority Q without X. Any majority that includes X shares another node
y with Q.

- Suppose that X confirmed an entry e of term t before f, and that a majority with X holds e. If t > T, y would not have
  confirmed E. If t = T, L wrote e before E. If t < T, L has e as in Raft, because any vote of X for L was cast before
  f. So e precedes E, and X has it again.
- Suppose that X voted for C in term t before f. If t <= T, X does not vote in t again. If t > T, C needs the vote of
  some y, which refuses because C's log lacks E. The lost vote elects nobody.

**There is no leader, and every member has reported how far its log goes.** X may then vote for the newest log, which
has every committed entry that any node still has. It counts again once its own log is as long. Every former candidate
has reported its term.
"""

from __future__ import annotations

from clussvc.consensus.raft.protocol.link import LibraryLink

NO_LEASE_ECHO = -1e18
"""An echo timestamp that extends no lease."""


class VoteSafety:
    """Decides whether this node may vote and acknowledge entries."""

    def __init__(self, link: LibraryLink, *, reverted: bool) -> None:
        self._link = link
        self.reverted = reverted
        """Whether this node was reverted to an earlier state, which voids its votes and acknowledgements."""
        self._positions: dict[int, tuple[int, int]] = {}
        """The log positions that the other members have announced since this node was marked as reverted."""
        self._spent_term = 0
        """The highest term in which this node may have voted before it was reverted."""

    def mark_reverted(self) -> None:
        """Mark this node as reverted: it has acknowledged more than its files contain."""
        self.reverted = True
        self._positions.clear()

    def mark_recovered(self) -> None:
        """Mark this node as recovered: it again has everything it may have acknowledged. It next votes in a
        new term.
        """
        journal, term = self._link.journal, self._link.term
        self.reverted = False
        self._spent_term = term
        if journal.getVotedForNodeId() is None:
            journal.setCurrentTerm(term, str(self._link.node_id))

    def record_position(self, member: int, position: tuple[int, int]) -> None:
        """Record the log position that another member has announced."""
        self._positions[member] = position

    def recover_if_caught_up(self) -> None:
        """Recover once every member has announced its position and this node's log is at least as new as all
        of them.
        """
        journal = self._link.journal
        position = journal.last_term, journal.last_index
        if self.reverted and self._knows_all_positions and position >= max(self._positions.values()):
            self.mark_recovered()

    def may_vote_in(self, term: int) -> bool:
        """Return whether this node has certainly not voted in that term."""
        return term > self._spent_term

    def may_vote_for(self, last_term: int, last_index: int) -> bool:
        """Return whether this node may vote for that log. A reverted node votes only for a log as new as every
        member's.
        """
        newest = max(self._positions.values(), default=(0, 0))
        return not self.reverted or (self._knows_all_positions and (last_term, last_index) >= newest)

    @property
    def _knows_all_positions(self) -> bool:
        return bool(self._positions) and self._positions.keys() >= self._link.other_members
