"""Raft learners: nodes that receive the log without being members of it (docs/decisions/membership.md).

A learner counts for no election, commit or leader lease, so adding or losing one needs no agreement. The leader passes
it to the library as a read-only node.

A learner never campaigns, or two learners could each form a majority with a different member. It makes no witness
decision, or a fault of its links could cost a voter its vote.
"""

from __future__ import annotations

from collections.abc import Callable

from clussvc.consensus.raft.library import RaftPeer
from clussvc.consensus.raft.protocol.leader import RaftLeader
from clussvc.consensus.raft.protocol.link import LEADER, LibraryLink


class Learners:
    """The learners of one node while it is the leader."""

    def __init__(
        self,
        link: LibraryLink,
        leadership: RaftLeader,
        *,
        register: Callable[[RaftPeer], None],
        unregister: Callable[[RaftPeer], None],
    ) -> None:
        """``register`` and ``unregister`` are the library's callbacks for a read-only node."""
        self._link, self._leadership = link, leadership
        self._register, self._unregister = register, unregister

    def set(self, wanted: frozenset[int]) -> None:
        """Replicate to exactly these learners, or to none if this node is not the leader. None may be a member."""
        link = self._link
        before, link.learners = link.learners, wanted if link.role == LEADER else frozenset()
        for node in sorted(before - link.learners):
            link.close(node)
            self._leadership.drop(node)
            self._unregister(link.peer(node))
        for node in sorted(link.learners - before):
            # The library regards a node that it has just registered as connected.
            self._register(link.peer(node))
            link.open(node)
            if node not in link.reachable:
                link.close(node)
