"""State shared by all parts of the guard: the library node, its connections and the outgoing messages.

The library campaigns only while it sees a connected peer, so the guard controls which peers appear connected: all
reachable members while this node is the leader or has won a pre-vote, and none otherwise.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Any

from clussvc.consensus.raft import wire
from clussvc.consensus.raft.library import RaftPeer
from clussvc.consensus.raft.persistence.journal import Journal
from clussvc.consensus.raft.protocol.sync_times import SyncTimes
from clussvc.consensus.raft.values import RaftSettings
from clussvc.quorum.virtual_voter import is_virtual_voter

FOLLOWER, CANDIDATE, LEADER = 0, 1, 2
"""The library's roles."""


class RaftFatal(Exception):
    """A broken invariant or a disk failure that stops the node. The message is for the operator."""


class CommittedEntryLost(RaftFatal):
    """The other nodes have lost an entry that this node saw committed, and continue without it."""


class LibraryLink:
    """Connects the parts of one guard to its library node."""

    def __init__(
        self,
        node_id: int,
        settings: RaftSettings,
        journal: Journal,
        now_s: Callable[[], float],
        *,
        seen: int,
        deliver: Callable[[RaftPeer, dict[str, Any]], None],
        connect: Callable[[RaftPeer], None],
        disconnect: Callable[[RaftPeer], None],
    ) -> None:
        """``deliver``, ``connect`` and ``disconnect`` are the library's callbacks for a message and for peer
        connections.
        """
        self.node_id = node_id
        self.settings = settings
        self.journal = journal
        self.now_s = now_s
        self.syncs = SyncTimes(node_id, now_s)
        self._seen = seen
        self._deliver = deliver
        self._connect = connect
        self._disconnect = disconnect
        self.raft: Any = None
        """The library node; None until the guard is attached."""
        self.role = FOLLOWER
        self.campaigning = False
        """Whether an election is in progress after a successful pre-vote."""
        self.installing = False
        """Whether the library is currently loading a received snapshot."""
        self.reachable: set[int] = set()
        """The nodes to which the transport has a connection."""
        self.learners: frozenset[int] = frozenset()
        """The nodes outside the members to which this leader replicates."""
        self.drops: Counter[str] = Counter()
        self._peers: dict[int, RaftPeer] = {}
        self._opened: set[int] = set()
        self._nodes: set[RaftPeer] | None = None
        self._member_sets: tuple[frozenset[int], ...] = ()
        self._outbox: list[tuple[int, wire.Message]] = []

    # --- The library's state ------------------------------------------------------------------------------------------

    @property
    def term(self) -> int:
        """The library's current term."""
        return int(self.raft.raftCurrentTerm)

    @property
    def committed(self) -> int:
        """The last entry that this node knows to be committed."""
        return int(max(self.raft.raftCommitIndex, self.raft.raftLastApplied))

    @property
    def settled(self) -> int:
        """The last entry known to be committed in this or an earlier run of this node.

        Another node's log can differ up to this entry only if a node was reverted to an earlier state.
        """
        return max(self.committed, self._seen)

    @property
    def all_others(self) -> frozenset[int]:
        """The other members of the log, including virtual voters."""
        return self._members()[0]

    @property
    def other_members(self) -> frozenset[int]:
        """The other members, without virtual voters."""
        return self._members()[1]

    @property
    def followers(self) -> frozenset[int]:
        """The nodes to which a leader replicates: the other members and the learners."""
        return self.other_members | self.learners if self.learners else self.other_members

    @property
    def virtual_voters(self) -> frozenset[int]:
        """The members that have no machine."""
        return self._members()[2]

    def _members(self) -> tuple[frozenset[int], ...]:
        """Return the three sets above. Every step needs them, so they are converted only when the library's change."""
        nodes = self.raft.otherNodes
        if nodes != self._nodes:
            others = frozenset(int(node.id) for node in nodes)
            virtual = frozenset(filter(is_virtual_voter, others))
            self._nodes, self._member_sets = nodes, (others, others - virtual, virtual)
        return self._member_sets

    def term_of(self, index: int) -> int:
        """Return the term of an entry that the journal contains."""
        term = self.journal.term_at(index)
        assert term is not None, f"entry {index} is not in the journal"
        return term

    # --- Input to the library -----------------------------------------------------------------------------------------

    def peer(self, node_id: int) -> RaftPeer:
        """Return the library's object for a node."""
        return self._peers.get(node_id) or self._peers.setdefault(node_id, RaftPeer(node_id))

    def deliver(self, sender: int, message: dict[str, Any]) -> None:
        """Pass a message to the library."""
        self.journal.raise_floor(self.committed)
        self._deliver(self.peer(sender), message)

    def open(self, peer: int) -> None:
        """Make the peer appear connected to the library."""
        if is_virtual_voter(peer) and not self.campaigning:
            # A leader has nothing to send to a virtual voter.
            return
        if peer not in self._opened:
            self._opened.add(peer)
            self._connect(self.peer(peer))

    def close(self, peer: int) -> None:
        """Make the peer appear disconnected to the library."""
        if peer in self._opened:
            self._opened.discard(peer)
            self._disconnect(self.peer(peer))

    def close_all(self) -> None:
        """End any campaign and make all peers appear disconnected."""
        self.campaigning = False
        for peer in sorted(self._opened):
            self.close(peer)

    # --- Outgoing messages --------------------------------------------------------------------------------------------

    def queue_message(self, peer: int, message: wire.Message) -> None:
        """Queue a message to be sent after the journal is synced."""
        self._outbox.append((peer, message))

    @property
    def only_appends_queued(self) -> bool:
        """Whether every queued message is a leader's append, which acknowledges nothing."""
        return all(type(message) is wire.Append for _, message in self._outbox)

    @property
    def only_heartbeats_queued(self) -> bool:
        """Whether every queued message is a leader's append without entries."""
        return all(type(message) is wire.Append and not message.entries for _, message in self._outbox)

    def take_outbox(self) -> list[tuple[int, wire.Message]]:
        """Remove and return all queued messages."""
        outbox, self._outbox = self._outbox, []
        return outbox
