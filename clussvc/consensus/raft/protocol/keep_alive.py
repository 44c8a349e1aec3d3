"""Raft heartbeats of an idle log, sent and answered without a tick of the library.

While every entry is applied and nothing is pending, a heartbeat only restarts the followers' election timers and
extends the leader lease. This module handles exactly that case, with the same messages as the library. Anything else
is left to a full step. Nothing here writes to the journal, and everything that a reply acknowledges is already synced.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from clussvc.consensus.raft import wire
from clussvc.consensus.raft.protocol.elections import Elections
from clussvc.consensus.raft.protocol.leader import RaftLeader
from clussvc.consensus.raft.protocol.link import LEADER, LibraryLink

IDLE_S_MAX = 2.0
"""The longest time without a full step, which also does the library's housekeeping, such as trimming the journal."""


class KeepAlive:
    """The heartbeats of one node between two full steps."""

    def __init__(
        self, link: LibraryLink, elections: Elections, leadership: RaftLeader, send: Callable[[int, bytes], None]
    ) -> None:
        self._link, self._elections, self._leadership, self._send = link, elections, leadership, send
        self._until_s = float("-inf")
        self._term = self._index = self._index_term = 0
        self._leader: int | None = None
        self._followers: frozenset[int] = frozenset()

    def begin(self) -> None:
        """Take over after a full step that has left every entry applied and nothing pending."""
        link = self._link
        self._leader = self._elections.leader()
        self._followers = link.followers if link.role == LEADER else frozenset()
        if link.role == LEADER and (link.virtual_voters or not self._followers or not self._all_answer()):
            return
        if self._leader is not None:
            self._until_s = link.now_s() + IDLE_S_MAX
            self._term, self._index, self._index_term = link.term, link.journal.last_index, link.journal.last_term

    def _all_answer(self) -> bool:
        """Return whether every follower has answered the last heartbeat, or the one before if that was just sent."""
        link = self._link
        return self._leadership.answered_since(self._followers, link.now_s() - 3 * link.settings.heartbeat_s / 2)

    def end(self) -> None:
        """Leave everything to full steps until the next :meth:`begin`."""
        self._until_s = float("-inf")

    def answer(self, sender: int, frame: bytes) -> bool:
        """As a follower, answer the frame if it is a heartbeat without news. Return whether it was."""
        now_s = self._link.now_s()
        if (
            now_s >= self._until_s
            or sender != self._leader
            or self._followers
            or now_s >= self._elections.sticky_until_s
        ):
            return False
        message = _decoded(frame)
        if type(message) is not wire.Append or message.entries:
            return False
        term, index = self._term, self._index
        if (message.term, message.prev_index, message.prev_term) != (term, index, self._index_term):
            return False
        self._elections.leader_seen(sender, term)
        self._send(sender, wire.encode(wire.AppendReply(term, index + 1, False, True, message.stamp)))
        return True

    def step(self, frames: Iterable[tuple[int, bytes]]) -> bool:
        """Read the replies to heartbeats, and send a heartbeat if one is due.

        Return False if a full step is needed. It must then be given the same frames.
        """
        now_s, leadership = self._link.now_s(), self._leadership
        if now_s >= self._until_s:
            return False
        for sender, frame in frames:
            reply = _decoded(frame)
            if type(reply) is not wire.AppendReply or sender not in self._followers or reply.reset or not reply.success:
                return False
            if (reply.term, reply.next_index) != (self._term, self._index + 1):
                return False
            leadership.answered(sender, reply)
        if not self._followers:
            return now_s < self._elections.sticky_until_s
        if now_s < leadership.appended_s + self._link.settings.heartbeat_s:
            return True
        # Only the library deposes a leader that nobody answers, so a missing reply needs a full step.
        if not self._all_answer():
            return False
        leadership.appended_s = now_s
        heartbeat = wire.encode(wire.Append(self._term, self._index, self._index, self._index_term, (), now_s))
        for peer in self._followers:
            self._send(peer, heartbeat)
        return True

    def next_wake_s(self) -> float:
        """Return when :meth:`step` is due; infinity if it has nothing to do.

        Each heartbeat draws a new election timeout, so a follower must look again when the shortest one has passed.
        """
        now_s = self._link.now_s()
        if now_s >= self._until_s:
            return float("inf")
        if self._followers:
            return self._leadership.appended_s + self._link.settings.heartbeat_s
        return self._elections.sticky_until_s if now_s < self._elections.sticky_until_s else float("inf")


def _decoded(frame: bytes) -> wire.Message | None:
    """Return the message in a frame that is short enough for a heartbeat or its reply."""
    try:
        return wire.decode(frame) if len(frame) <= wire.HEARTBEAT_BYTES_MAX else None
    except wire.FrameError:
        return None
