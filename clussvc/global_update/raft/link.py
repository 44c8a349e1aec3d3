"""What all parts of the guard share: the library's node, what it is told, and what leaves for other guards.

The library campaigns only while it believes some peer connected; so "connected" is what the guard grants: to all
reachable members while leading or after a won pre-vote, to nobody otherwise.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Any

from clussvc.global_update.raft import wire
from clussvc.global_update.raft.journal import Journal
from clussvc.global_update.raft.library import RaftPeer
from clussvc.global_update.raft.values import RaftSettings
from clussvc.quorum.stand_in import is_stand_in

FOLLOWER, CANDIDATE, LEADER = 0, 1, 2
"""The library's roles."""


class RaftFatal(Exception):
    """A broken invariant or a failed disk: the node must end. Carries the sentence for the operator."""


class Overruled(RaftFatal):
    """The others have forgotten what this node has seen committed, and go on without it."""


class Link:
    """Between the parts of one guard and its library node."""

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
        """The last three are the library's: take a message, a peer is there, a peer is gone."""
        self.node_id = node_id
        self.settings = settings
        self.journal = journal
        self.now_s = now_s
        self._seen = seen
        self._deliver = deliver
        self._connect = connect
        self._disconnect = disconnect
        self.raft: Any = None
        """The library's node; there is none before the guard was attached."""
        self.role = FOLLOWER
        self.campaigning = False
        """Whether an election is under way that a pre-vote has allowed."""
        self.installing = False
        """Whether the library is loading a received snapshot at this moment."""
        self.reachable: set[int] = set()
        """Whom the network below has a connection to."""
        self.drops: Counter[str] = Counter()
        self._peers: dict[int, RaftPeer] = {}
        self._opened: set[int] = set()
        self._outbox: list[tuple[int, wire.Message]] = []

    # --- what the library knows -------------------------------------------------------------------------------------

    @property
    def term(self) -> int:
        """The library's present term."""
        return int(self.raft.raftCurrentTerm)

    @property
    def committed(self) -> int:
        """The last entry that this node knows to be committed."""
        return int(max(self.raft.raftCommitIndex, self.raft.raftLastApplied))

    @property
    def settled(self) -> int:
        """Up to here nobody can have other entries who has not forgotten."""
        return max(self.committed, self._seen)

    @property
    def all_others(self) -> set[int]:
        """The other members of the log, stand-ins included."""
        return {int(node.id) for node in self.raft.otherNodes}

    @property
    def other_members(self) -> set[int]:
        """The other nodes that count."""
        return {other for other in self.all_others if not is_stand_in(other)}

    @property
    def stand_ins(self) -> set[int]:
        """The members without a machine."""
        return {other for other in self.all_others if is_stand_in(other)}

    def term_held(self, index: int) -> int:
        """The term of an entry that the journal has."""
        term = self.journal.term_at(index)
        assert term is not None, f"entry {index} is not in the journal"
        return term

    # --- what it is told --------------------------------------------------------------------------------------------

    def peer(self, node_id: int) -> RaftPeer:
        """The library's object for a node."""
        return self._peers.setdefault(node_id, RaftPeer(node_id))

    def deliver(self, sender: int, message: dict[str, Any]) -> None:
        """Hand the library a message."""
        self.journal.raise_floor(self.committed)
        self._deliver(self.peer(sender), message)

    def open(self, peer: int) -> None:
        """Let the library believe that peer connected."""
        if is_stand_in(peer) and not self.campaigning:
            # A leader has nothing to send to it.
            return
        if peer not in self._opened:
            self._opened.add(peer)
            self._connect(self.peer(peer))

    def close(self, peer: int) -> None:
        """Let it believe so no more."""
        if peer in self._opened:
            self._opened.discard(peer)
            self._disconnect(self.peer(peer))

    def close_all(self) -> None:
        """No election is under way, and there is nobody to talk to."""
        self.campaigning = False
        for peer in sorted(self._opened):
            self.close(peer)

    # --- what leaves ------------------------------------------------------------------------------------------------

    def say(self, peer: int, message: wire.Message) -> None:
        """To leave when the journal is synced."""
        self._outbox.append((peer, message))

    def take(self) -> list[tuple[int, wire.Message]]:
        """Everything that is to leave, and forget it."""
        outbox, self._outbox = self._outbox, []
        return outbox
