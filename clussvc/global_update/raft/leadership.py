"""What a leader knows of its followers, and how long it may rely on them.

A member of the log may be a *stand-in*, which has no machine (:mod:`clussvc.quorum.stand_in`). The guard of who leads
or campaigns speaks for it, to its own library only: it votes once a majority of an electorate has voted, and has
matched what a majority of an electorate has matched, this node included as far as its journal is synced.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from clussvc.global_update.raft import wire
from clussvc.global_update.raft.link import CANDIDATE, LEADER, Link, RaftFatal
from clussvc.global_update.raft.snapshot_file import Snapshot
from clussvc.global_update.raft.transfers import Transfers
from clussvc.quorum.stand_in import Decision, electorates

LEASE_SHARE = 0.9
"""Part of the shortest election timeout that a leader may rely on; the rest covers differing clock rates."""


class Leadership:
    """Of one node, while it leads."""

    def __init__(self, link: Link, read_snapshot: Callable[[], tuple[Snapshot, bytes] | None]) -> None:
        self._link = link
        self.transfers = Transfers(link, read_snapshot)
        self.decision: Decision | None = None
        """What the witness has decided, as far as this node knows."""
        self.appended_s = 0.0
        """When this leader has spoken to a follower last."""
        self.speaks_itself_until_s = float("-inf")
        """Until then the guard says that the leader lives, when it is time by settings that were changed."""
        self._echoes: dict[int, float] = {}
        self._matched: dict[int, int] = {}
        """Up to which entry each follower has confirmed this leader's log."""
        self._answered: tuple[int, float] = (0, float("-inf"))
        """Up to which entry the stand-in has confirmed it, and when it has spoken last."""
        self._stood_in_term = 0
        """In which term the stand-in has voted for this node."""
        self._reopen: set[int] = set()

    def begin(self) -> None:
        """The role of this node has changed, and nobody has said anything yet."""
        self._echoes.clear()
        self._matched.clear()
        self._answered = (0, float("-inf"))
        self.transfers.clear()

    def drop(self, member: int) -> None:
        """A node is no longer a member."""
        self.transfers.drop(member)
        self._echoes.pop(member, None)

    # --- sending ----------------------------------------------------------------------------------------------------

    def send_append(self, peer: int, message: Mapping[str, Any]) -> None:
        """The library has entries for a follower, or wants it to have the snapshot."""
        now = self._link.now_s()
        self.appended_s = now
        if "serialized" in message:
            # The library would push the whole snapshot now, or spin while there is none. Break its loop by closing the
            # peer until the next flush, and send the snapshot in our own time.
            self.transfers.begin(peer)
            self._link.close(peer)
            self._reopen.add(peer)
            self._link.say(peer, wire.Alive(message["term"], now))
            return
        if "transmission" in message:
            raise RaftFatal("an entry longer than a batch entered the log")
        entries = tuple((command, index, term) for command, index, term in message["entries"])
        previous = message["prevLogIdx"], message["prevLogTerm"]
        self._link.say(peer, wire.Append(message["term"], message["commit_index"], *previous, entries, now))

    def speak(self, now: float) -> None:
        """Say that the leader lives, if the library would say it too late."""
        link = self._link
        due = self.appended_s + link.settings.heartbeat_s <= now < self.speaks_itself_until_s
        if link.role == LEADER and due:
            self.appended_s = now
            for peer in sorted(link.other_members):
                link.say(peer, wire.Alive(link.term, now))

    def reopen(self) -> None:
        """What had to leave has left; the library may go on with those that were closed for it."""
        link = self._link
        for peer in sorted(self._reopen):
            if peer in link.other_members and peer in link.reachable and link.role == LEADER:
                link.open(peer)
        self._reopen.clear()

    # --- answers ----------------------------------------------------------------------------------------------------

    def answered(self, sender: int, message: wire.Reply | wire.ChunkReply) -> None:
        """A follower answers to what this leader has sent in this term."""
        if message.echo <= self._link.now_s():
            self._echoes[sender] = max(self._echoes.get(sender, float("-inf")), message.echo)
        if isinstance(message, wire.ChunkReply):
            self.transfers.confirm(sender, message)
            success, reset, next_index = False, False, 1
        else:
            success, reset = message.success, message.reset
            next_index = max(1, min(message.next_index, self._link.journal.last_index + 1))
            if success:
                self._matched[sender] = max(self._matched.get(sender, 0), next_index - 1)
            if success or reset:
                self.transfers.reached(sender, next_index)
        self._tell(sender, next_index, reset=reset, success=success)

    def _tell(self, follower: int, next_index: int, *, reset: bool, success: bool) -> None:
        self._link.deliver(
            follower, {"type": "next_node_idx", "next_node_idx": next_index, "reset": reset, "success": success}
        )

    # --- majorities -------------------------------------------------------------------------------------------------

    def lease_until_s(self) -> float:
        """Until when no other node can have been elected: a majority heard this leader less than a lease ago.

        The majority's clocks started when they received what this node had sent at the echoed time or later, and none
        of them votes for another within the shortest election timeout (Raft dissertation, sections 4.2.3 and 6.4.1).
        """
        if self._link.role != LEADER:
            return float("-inf")
        best, me = float("-inf"), self._link.node_id
        for electorate in self._electorates():
            echoes = [self._echoes.get(peer, float("-inf")) for peer in electorate - {me}]
            if me in electorate:
                echoes.append(float("inf"))
            best = max(best, sorted(echoes, reverse=True)[len(electorate) // 2])
        return best + LEASE_SHARE * self._link.settings.election_timeout_s

    def has_support(self) -> bool:
        """Whether a majority has answered this leader within the shortest election timeout."""
        return self.lease_until_s() > self._link.now_s()

    def are_enough(self, voters: set[int]) -> bool:
        """Whether those are a majority of an electorate."""
        return any(2 * len(voters & electorate) > len(electorate) for electorate in self._electorates())

    def _electorates(self) -> tuple[frozenset[int], ...]:
        return electorates(self._link.all_others | {self._link.node_id}, self.decision)

    # --- stand-ins --------------------------------------------------------------------------------------------------

    def speak_for_stand_ins(self, synced: int, voters: set[int]) -> None:
        """Vote, and confirm entries, for the members without a machine. What this node has done itself is synced (its
        journal up to that entry), and what others have done was before they said so. ``voters``: who has voted for this
        node in this term, itself included."""
        link = self._link
        if link.role == CANDIDATE and self._stood_in_term != link.term and self.are_enough(voters):
            self._stood_in_term = link.term
            for stand_in in sorted(link.stand_ins):
                link.deliver(stand_in, {"type": "response_vote", "term": link.term})
        if link.role != LEADER:
            return
        now = link.now_s()
        index = self._matched_by_a_majority(synced)
        told, spoken_s = self._answered
        if index <= told and not (now - spoken_s >= link.settings.heartbeat_s / 2 and self.has_support()):
            return
        self._answered = max(index, told), now
        for stand_in in sorted(link.stand_ins):
            self._tell(stand_in, index + 1, reset=False, success=True)

    def _matched_by_a_majority(self, synced: int) -> int:
        best = 0
        for electorate in self._electorates():
            held = [synced if node == self._link.node_id else self._matched.get(node, 0) for node in electorate]
            best = max(best, sorted(held, reverse=True)[len(electorate) // 2])
        return best

    @property
    def owes_a_step(self) -> bool:
        """Whether the library can commit what it could not when it was asked last."""
        link = self._link
        return link.role == LEADER and min(self._answered[0], link.journal.last_index) > link.committed
