"""Raft leader: follower progress, the leader lease and virtual voters.

Progress is the match index of each follower, which log replication (AppendEntries) advances.

A member of the log may be a *virtual voter*, which has no machine (:mod:`clussvc.quorum.virtual_voter`). The guard of a
leader or candidate answers for it, to its own library only. An *electorate* is one of the voter sets defined in that
module. The virtual voter votes once a majority of an electorate has voted. It acknowledges the entries that a majority
of an electorate has, counting this node only as far as its journal is synced.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from clussvc.consensus.raft import wire
from clussvc.consensus.raft.persistence.snapshot_file import Snapshot
from clussvc.consensus.raft.protocol.link import CANDIDATE, LEADER, LibraryLink, RaftFatal
from clussvc.consensus.raft.protocol.snapshot_sender import SnapshotSender
from clussvc.quorum.virtual_voter import WitnessDecision, voter_sets

LEASE_SHARE = 0.9
"""The fraction of the minimum election timeout that a leader lease lasts. The rest covers clock drift."""


class RaftLeader:
    """The leader role of one node."""

    def __init__(self, link: LibraryLink, read_snapshot: Callable[[], tuple[Snapshot, bytes] | None]) -> None:
        self._link = link
        self.transfers = SnapshotSender(link, read_snapshot)
        self.decision: WitnessDecision | None = None
        """The witness's decision, as far as this node knows."""
        self.appended_s = 0.0
        """When this leader last sent to a follower."""
        self.own_heartbeats_until_s = float("-inf")
        """After a change of settings, the guard sends due heartbeats itself until this time."""
        self._echoes: dict[int, float] = {}
        self._matched: dict[int, int] = {}
        """The last entry that each follower has acknowledged to this leader."""
        self._virtual_ack: tuple[int, float] = (0, float("-inf"))
        """The last entry that the virtual voter has acknowledged, and the time of its last reply."""
        self._virtual_vote_term = 0
        """The term in which the virtual voter has voted for this node."""
        self._reopen: set[int] = set()
        self._electorates_of: tuple[frozenset[int], WitnessDecision | None] | None = None
        self._electorate_sets: tuple[frozenset[int], ...] = ()

    def reset(self) -> None:
        """Reset all follower progress after a change of role."""
        self._echoes.clear()
        self._matched.clear()
        self._virtual_ack = (0, float("-inf"))
        self.transfers.clear()

    def drop(self, member: int) -> None:
        """Handle the removal of a member."""
        self.transfers.drop(member)
        self._echoes.pop(member, None)

    # --- Sending ------------------------------------------------------------------------------------------------------

    def send_append(self, peer: int, message: Mapping[str, Any]) -> None:
        """Send the library's entries to a follower, or start a snapshot transfer if the library asks for one."""
        now = self._link.now_s()
        self.appended_s = now
        if "serialized" in message:
            # The library would now push the whole snapshot, or spin while there is none. Break its loop by closing the
            # peer until the next flush, and send the snapshot at our own pace.
            self.transfers.begin(peer)
            self._link.close(peer)
            self._reopen.add(peer)
            self._link.queue_message(peer, wire.Alive(message["term"], now))
            return
        if "transmission" in message:
            raise RaftFatal("an entry longer than a batch entered the log")
        entries = tuple(message["entries"])
        previous = message["prevLogIdx"], message["prevLogTerm"]
        self._link.queue_message(peer, wire.Append(message["term"], message["commit_index"], *previous, entries, now))

    def send_due_heartbeat(self, now: float) -> None:
        """Send a heartbeat if the library would send it too late."""
        link = self._link
        due = self.appended_s + link.settings.heartbeat_s <= now < self.own_heartbeats_until_s
        if link.role == LEADER and due:
            self.appended_s = now
            for peer in sorted(link.followers):
                link.queue_message(peer, wire.Alive(link.term, now))

    def reopen(self) -> None:
        """After a flush, reconnect the peers that were closed to interrupt the library."""
        link = self._link
        for peer in sorted(self._reopen):
            if peer in link.followers and peer in link.reachable and link.role == LEADER:
                link.open(peer)
        self._reopen.clear()

    # --- Replies ------------------------------------------------------------------------------------------------------

    def answered(self, sender: int, message: wire.AppendReply | wire.ChunkReply) -> None:
        """Handle a follower's reply to a message that this leader sent in the current term."""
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
        self._deliver_reply(sender, next_index, reset=reset, success=success)

    def _deliver_reply(self, follower: int, next_index: int, *, reset: bool, success: bool) -> None:
        self._link.deliver(
            follower, {"type": "next_node_idx", "next_node_idx": next_index, "reset": reset, "success": success}
        )

    # --- Majorities ---------------------------------------------------------------------------------------------------

    def lease_until_s(self) -> float:
        """Return the time until which no other node can have been elected (the leader lease).

        A majority received a message that this node sent at the echoed time or later. None of them votes for another
        node within the minimum election timeout after that (Raft dissertation, sections 4.2.3 and 6.4.1).

        Slow disks extend the lease, which is then not exclusive. It selects the coordinator, and two coordinators are
        safe under rule R1. Reads never rely on it.
        """
        if self._link.role != LEADER:
            return float("-inf")
        best, me = float("-inf"), self._link.node_id
        for electorate in self._electorates():
            echoes = [self._echoes.get(peer, float("-inf")) for peer in electorate - {me}]
            if me in electorate:
                echoes.append(float("inf"))
            best = max(best, sorted(echoes, reverse=True)[len(electorate) // 2])
        return best + LEASE_SHARE * self._link.settings.election_timeout_s + self._link.syncs.allowance_s()

    def answered_since(self, followers: frozenset[int], sent_s: float) -> bool:
        """Return whether all these followers have answered a message that was sent at that time or later."""
        return all(self._echoes.get(peer, float("-inf")) >= sent_s for peer in followers)

    def has_support(self) -> bool:
        """Return whether a majority has answered this leader within the minimum election timeout."""
        return self.lease_until_s() > self._link.now_s()

    def is_majority(self, voters: set[int]) -> bool:
        """Return whether these voters are a majority of an electorate."""
        return any(2 * len(voters & electorate) > len(electorate) for electorate in self._electorates())

    def _electorates(self) -> tuple[frozenset[int], ...]:
        others = self._link.all_others
        if self._electorates_of != (others, self.decision):
            self._electorates_of = others, self.decision
            self._electorate_sets = voter_sets(others | {self._link.node_id}, self.decision)
        return self._electorate_sets

    # --- Virtual voters -----------------------------------------------------------------------------------------------

    def drive_virtual_voters(self, synced: int, voters: set[int]) -> None:
        """Vote and acknowledge entries on behalf of the virtual voters.

        This node's journal is durable up to ``synced``, and other nodes sync before they reply. ``voters`` are the
        nodes that have voted for this node in the current term, including itself.
        """
        link = self._link
        if link.role == CANDIDATE and self._virtual_vote_term != link.term and self.is_majority(voters):
            self._virtual_vote_term = link.term
            for voter in sorted(link.virtual_voters):
                link.deliver(voter, {"type": "response_vote", "term": link.term})
        if link.role != LEADER:
            return
        now = link.now_s()
        index = self._matched_by_a_majority(synced)
        acknowledged, acknowledged_s = self._virtual_ack
        if index <= acknowledged and not (now - acknowledged_s >= link.settings.heartbeat_s / 2 and self.has_support()):
            return
        self._virtual_ack = max(index, acknowledged), now
        for voter in sorted(link.virtual_voters):
            self._deliver_reply(voter, index + 1, reset=False, success=True)

    def _matched_by_a_majority(self, synced: int) -> int:
        best = 0
        for electorate in self._electorates():
            held = [synced if node == self._link.node_id else self._matched.get(node, 0) for node in electorate]
            best = max(best, sorted(held, reverse=True)[len(electorate) // 2])
        return best

    @property
    def can_commit_more(self) -> bool:
        """Whether the library can commit more entries than at its last tick."""
        link = self._link
        return link.role == LEADER and min(self._virtual_ack[0], link.journal.last_index) > link.committed
