"""Agreement on one converted state among the voters of the old Raft log. It has no clock, socket or file.

Conversions by two nodes may differ, so exactly one may begin the new log, whichever nodes fail meanwhile. This is
single-decree Paxos. Every node keeps sending its :class:`Status` to all others, and makes it durable first.

1. The node with the newest log starts a ballot, and the others promise to ignore lower ballots.
2. With the promises of a majority, it accepts its own conversion, or the state that it has accepted earlier.
3. It sends that state to the others. A state that a majority has accepted in one ballot is chosen.

Every majority has a node with all committed entries, and a node with the chosen state if there is one. Such a node
outranks the others, so neither is lost.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from clussvc.model.ids import NodeId
from clussvc.model.tags import tagged
from clussvc.state.nodes.majority import is_majority


class Ballot(NamedTuple):
    """An attempt of one node to have a state chosen."""

    round: int
    node: int


NO_BALLOT: Final = Ballot(0, 0)


class Position(NamedTuple):
    """How new a node's log is. Among equal logs, that with the fewest entries to replay wins."""

    generation: int
    term: int
    last_index: int
    verified_index: int


@tagged("ConversionStatus")
@dataclass(frozen=True, slots=True, kw_only=True)
class Status:
    """The part of one node in the agreement."""

    position: Position
    votes: bool
    """False if the node may have lost entries that it had acknowledged."""
    promised: Ballot = NO_BALLOT
    accepted: Ballot = NO_BALLOT


@dataclass(frozen=True, slots=True, kw_only=True)
class Agreement:
    """One node's view: its own status, and the latest ones of the others."""

    node: NodeId
    own: Status
    others: Mapping[NodeId, Status]
    voters: frozenset[NodeId]
    """The members of this node's log, or the voters of the state that it has accepted."""

    def next_promise(self, *, may_lead: bool) -> Ballot:
        """Return the ballot that this node is to promise now, which may be the present one."""
        statuses = (self.own, *self.others.values())
        highest = max(status.promised for status in statuses)
        if may_lead and self._is_newest and highest.node != self.node:
            return Ballot(highest.round + 1, self.node)
        return highest

    @property
    def may_propose(self) -> bool:
        """Whether this node is to accept its own state in its ballot."""
        ballot = self.own.promised
        if ballot.node != self.node or self.own.accepted == ballot:
            return False
        return self._is_newest and self._is_majority(lambda status: status.promised == ballot)

    @property
    def recipients(self) -> list[NodeId]:
        """The nodes to which this node is to send the state that it has proposed."""
        ballot = self.own.accepted
        if ballot.node != self.node:
            return []
        return [node for node, status in self.others.items() if status.promised == ballot != status.accepted]

    def accepting(self, ballot: Ballot) -> Status | None:
        """Return this node's status after it has accepted the state of that ballot, or None if it must not."""
        return replace(self.own, accepted=ballot) if self.own.promised == ballot != self.own.accepted else None

    @property
    def is_chosen(self) -> bool:
        """Whether the state that this node has accepted is chosen."""
        ballot = self.own.accepted
        return ballot != NO_BALLOT and self._is_majority(lambda status: status.accepted == ballot)

    @property
    def _present(self) -> dict[NodeId, Status]:
        statuses = {**self.others, self.node: self.own}
        return {node: status for node, status in statuses.items() if status.votes and node in self.voters}

    @property
    def _is_newest(self) -> bool:
        """Whether a majority is present, in which this node has the highest rank."""
        ranks = {node: (status.accepted, status.position, -node) for node, status in self._present.items()}
        return is_majority(set(ranks), self.voters) and ranks.get(self.node) == max(ranks.values())

    def _is_majority(self, agrees: Callable[[Status], bool]) -> bool:
        return is_majority({node for node, status in self._present.items() if agrees(status)}, self.voters)
