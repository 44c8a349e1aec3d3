"""The guard: the transport object given to PySyncObj, which corrects the library's Raft protocol.

The library talks only to the guard, and the guard talks only to other guards. Incoming messages are rewritten so that
the library can only handle them correctly. Votes and replies wait until the journal is synced.

The guard works around these library defects, each of which has a test of the same name:

  ===  ==============================================================  ===========================================
  S1   a snapshot chunk moves the commit index over unmatched entries  chunks stay here; commit only what matched
  S3   an append truncates entries that match                          existing entries are trimmed from appends
  S9   replies carry no term                                           ours do, and other terms are dropped
  S10  a late answer completes another command                         own forwarding, keyed by boot and request
  S11  votes are counted, voters are not                               one vote per voter, members only
  S12  a lagging peer is flooded while a snapshot is written           own transfer with a window
  –    no pre-vote, no stickiness, no lease                            own election timer, pre-vote, echoed stamps
  ===  ==============================================================  ===========================================

This module connects the parts. ``link`` is their shared state and controls which peers the library sees as connected.
``elections`` and ``vote_safety`` decide when to request and grant votes. ``leader`` and ``snapshot_sender`` implement
the leader role, and ``follower`` and ``snapshot_receiver`` the follower role. ``keep_alive`` handles the heartbeats
of an idle log, ``commit_delay`` saves messages in a burst of commands, and ``learners`` serves non-voting nodes.

Invariant: no message leaves the node before everything that it acknowledges is on stable storage (:meth:`Guard.flush`).
A leader's appends acknowledge nothing, so the leader and its followers sync them at the same time.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable, Mapping
from typing import Any

import msgspec
from pysyncobj.transport import Transport

from clussvc.consensus.raft import wire
from clussvc.consensus.raft.library import RaftPeer
from clussvc.consensus.raft.persistence.journal import Journal
from clussvc.consensus.raft.persistence.snapshot_file import Snapshot
from clussvc.consensus.raft.protocol.commit_delay import CommitDelay
from clussvc.consensus.raft.protocol.elections import Elections
from clussvc.consensus.raft.protocol.follower import Follower
from clussvc.consensus.raft.protocol.keep_alive import KeepAlive
from clussvc.consensus.raft.protocol.leader import RaftLeader
from clussvc.consensus.raft.protocol.learners import Learners
from clussvc.consensus.raft.protocol.link import CANDIDATE, FOLLOWER, LEADER, LibraryLink
from clussvc.consensus.raft.protocol.merging import merged
from clussvc.consensus.raft.protocol.vote_safety import VoteSafety
from clussvc.consensus.raft.values import RaftSettings
from clussvc.quorum.virtual_voter import WitnessDecision, is_virtual_voter

BATCH_BYTES = 1280 * 1024
"""Larger than any encoded command (at most two bytes per character), so that the library never splits an entry."""


class Guard(Transport):  # type: ignore[misc]  # The library has no types.
    """The layer between one library node and the network. It is single-threaded and driven by :class:`RaftNode`."""

    def __init__(
        self,
        *,
        node_id: int,
        settings: RaftSettings,
        journal: Journal,
        now_s: Callable[[], float],
        rng: random.Random,
        send: Callable[[int, bytes], None],
        read_snapshot: Callable[[], tuple[Snapshot, bytes] | None],
        decode_snapshot: Callable[[bytes, int], Snapshot],
        on_forward: Callable[[int, wire.ForwardRequest | wire.ForwardReply], None],
        on_reminder: Callable[[int], None],
        joining: bool,
        is_member: Callable[[], bool],
        reverted: bool,
        wall_s: Callable[[], float],
        seen: int,
    ) -> None:
        """``seen`` is the last entry that this node saw committed in an earlier run."""
        super().__init__(None, None, [])
        self._send_frame = send
        self._on_forward = on_forward
        self._on_reminder = on_reminder
        self._stepped_s = 0.0
        self._link = LibraryLink(
            node_id,
            settings,
            journal,
            now_s,
            seen=seen,
            deliver=self._onMessageReceived,
            connect=self._onNodeConnected,
            disconnect=self._onNodeDisconnected,
        )
        self.syncs = self._link.syncs
        self._votes = VoteSafety(self._link, reverted=reverted)
        self._leadership = RaftLeader(self._link, read_snapshot)
        self._elections = Elections(
            self._link,
            self._votes,
            self._leadership,
            rng=rng,
            wall_s=wall_s,
            joining=joining,
            is_member=is_member,
            time_out=lambda leader: self.time_out(leader),
        )
        self._follower = Follower(self._link, self._votes, self._elections, decode_snapshot)
        self.learners = Learners(
            self._link,
            self._leadership,
            register=self._onReadonlyNodeConnected,
            unregister=self._onReadonlyNodeDisconnected,
        )
        self._commit_delay = CommitDelay()
        self.keep_alive = KeepAlive(self._link, self._elections, self._leadership, send)

    # --- Queries from RaftNode ----------------------------------------------------------------------------------------

    @property
    def reverted(self) -> bool:
        """Whether this node was reverted to an earlier state, which voids its votes and acknowledgements."""
        return self._votes.reverted

    def mark_reverted(self) -> None:
        """Mark this node as reverted: it has acknowledged more than its files contain."""
        self._votes.mark_reverted()
        if self._link.role != LEADER:
            self._elections.cancel()

    def mark_recovered(self) -> None:
        """Mark this node as recovered: it again has everything it may have acknowledged. It next votes in a
        new term.
        """
        self._votes.mark_recovered()

    def attach(self, raft: Any) -> None:
        """Attach the library node. No message may arrive before this."""
        self._link.raft = raft

    def time_out(self, leader: RaftPeer | None = None) -> None:
        """Make the library campaign immediately, as if that leader had told it to."""
        self._onMessageReceived(leader, {"type": "timeout_now", "term": self._link.term})

    def raise_term(self) -> None:
        """See :meth:`Elections.raise_term`."""
        self._elections.raise_term()

    def resign(self, successor: int | None) -> None:
        """See :meth:`Elections.resign`."""
        self._elections.resign(successor)

    def awaits_membership(self) -> bool:
        """Return whether this is a joining node that the log has never listed as a member."""
        return self._elections.must_wait_for_the_log()

    @property
    def installing(self) -> bool:
        """Whether the library is currently loading a received snapshot."""
        return self._link.installing

    @property
    def is_leader(self) -> bool:
        """Whether the library regards this node as the leader. Only :meth:`lease_until_s` gives a guarantee."""
        return self._link.role == LEADER

    @property
    def all_others(self) -> frozenset[int]:
        """The other members of the log, including virtual voters."""
        return self._link.all_others

    @property
    def decision(self) -> WitnessDecision | None:
        """The witness's decision, as far as this node knows."""
        return self._leadership.decision

    def use_decision(self, decision: WitnessDecision) -> None:
        """Apply the witness's decision. It is valid while the log contains the virtual voter of that version."""
        self._leadership.decision = decision
        # A pre-vote may just have failed for want of this decision, so do not wait for another election timeout.
        self._elections.peer_found()

    def leader(self) -> int | None:
        """Return the leader that this node has recently heard from, or None."""
        return self._elections.leader()

    def lease_until_s(self) -> float:
        """Return the time until which no other node can have been elected; see :meth:`RaftLeader.lease_until_s`."""
        return self._leadership.lease_until_s()

    @property
    def patience_s(self) -> float:
        """See :attr:`Elections.patience_s`."""
        return self._elections.patience_s

    def peer(self, node_id: int) -> RaftPeer:
        """Return the library's object for a node."""
        return self._link.peer(node_id)

    def reachable(self, node_id: int) -> bool:
        """Return whether the transport has a connection to that node."""
        return node_id in self._link.reachable

    @property
    def appended_s(self) -> float:
        """When this leader last sent to a follower."""
        return self._leadership.appended_s

    @property
    def can_commit_more(self) -> bool:
        """Whether the library can commit more entries than at its last tick."""
        return self._leadership.can_commit_more

    @property
    def idle(self) -> bool:
        """Whether no snapshot transfer or election is in progress."""
        return not self._leadership.transfers and self._follower.installer.idle and not self._link.campaigning

    @property
    def delays_commit(self) -> bool:
        """Whether the followers have yet to be sent the newest commit index."""
        return self._commit_delay.until_s is not None

    def next_wake_s(self) -> float:
        """Return when the guard or the library next has work to do without any input."""
        link = self._link
        if self._commit_delay.until_s is not None:
            return self._commit_delay.until_s
        if link.role == LEADER:
            due = self._leadership.appended_s + link.settings.heartbeat_s
            # Without a reachable member nothing is sent, and the overdue heartbeat must not cause a busy loop.
            return due if due > self._stepped_s else self._stepped_s + link.settings.heartbeat_s / 4
        if link.campaigning or not link.all_others:
            return link.now_s() + 0.01
        return self._elections.deadline_s

    @property
    def drops(self) -> Counter[str]:
        """Counters of dropped messages, by reason."""
        return self._link.drops

    @property
    def elections_started(self) -> int:
        """The number of elections that this node has started."""
        return self._elections.started

    @property
    def last_refusal(self) -> str:
        """The last refused entry and the reason; empty if there was none."""
        return self._follower.last_refusal

    # --- The library's transport interface ----------------------------------------------------------------------------

    def send(self, node: Any, message: Mapping[str, Any]) -> bool:
        """Translate and queue a message from the library."""
        peer = int(node.id)
        if is_virtual_voter(peer):
            return True
        match message["type"]:
            case "append_entries":
                self._leadership.send_append(peer, message)
            case "next_node_idx":
                self._follower.send_reply(peer, message)
            case "request_vote":
                requested = message["term"], message["last_log_term"], message["last_log_index"]
                self._link.queue_message(peer, wire.VoteRequest(*requested))
            case "response_vote":
                self._elections.cancel()
                self._elections.reset_timer()
                self._elections.voted()
                self._link.queue_message(peer, wire.VoteReply(message["term"]))
            case other:
                self.drops[f"sent {other}"] += 1
        return True

    def addNode(self, node: Any) -> None:
        """Handle the addition of a member."""
        if self._link.role == LEADER:
            self._link.open(int(node.id))

    def dropNode(self, node: Any) -> None:
        """Handle the removal of a member."""
        self._link.close(int(node.id))
        self._leadership.drop(int(node.id))

    def state_changed(self, old: int, new: int) -> None:
        """Handle a change of the library's role. Called before a new leader's first append."""
        self._link.role = new
        self.learners.set(frozenset())
        self._leadership.reset()
        for voter in sorted(self._link.virtual_voters):
            self._link.close(voter)
        self._elections.role_changed(old, new)

    # --- Input from RaftNode ------------------------------------------------------------------------------------------

    def peer_connected(self, node_id: int) -> None:
        """Handle a new transport connection to a node."""
        link = self._link
        link.reachable.add(node_id)
        if (link.role == LEADER or link.campaigning) and node_id in link.followers:
            link.open(node_id)
        if node_id in link.other_members:
            self._elections.peer_found()

    def peer_disconnected(self, node_id: int) -> None:
        """Handle the loss of the transport connection to a node."""
        self._link.reachable.discard(node_id)
        self._link.close(node_id)
        self._leadership.transfers.drop(node_id)
        self._elections.peer_lost(node_id)
        self.syncs.forget(node_id)

    def set_settings(self, settings: RaftSettings) -> None:
        """Use new times from now on. An election that is already scheduled keeps its deadline."""
        # The library has scheduled its next heartbeat with the old times.
        self._leadership.own_heartbeats_until_s = self._link.now_s() + self._link.settings.heartbeat_s
        self._link.settings = settings

    def forget_leader(self, node_id: int) -> None:
        """Handle the news that a node's process has definitely exited; see :meth:`Elections.forget_leader`."""
        self._elections.forget_leader(node_id)

    def log_replaced(self, members: frozenset[int]) -> None:
        """Handle the installation of a snapshot with these members."""
        self._elections.log_replaced(members)

    def receive(self, sender: int, message: wire.Message) -> None:
        """Handle a message from an authenticated node before the library sees it."""
        match message:
            case wire.Append() | wire.Alive() | wire.Chunk():
                self._follower.receive(sender, message)
            case wire.AppendReply() | wire.ChunkReply():
                self._receive_answer(sender, message)
            case wire.PreVote():
                self._elections.receive_pre_vote(sender, message)
            case wire.PreVoteReply():
                self._elections.receive_pre_vote_reply(sender, message)
            case wire.VoteRequest():
                self._elections.receive_vote_request(sender, message)
            case wire.VoteReply():
                self._elections.receive_vote(sender, message)
            case wire.Successor():
                self._elections.successor_named(message.node)
            case wire.NewerTerm():
                self._elections.receive_newer_term(sender, message.term)
            case wire.ForwardRequest() | wire.ForwardReply():
                self._on_forward(sender, message)
            case wire.Reminder():
                self._on_reminder(message.applied)
            case wire.SyncTime():
                self.syncs.receive(sender, message)

    def _receive_answer(self, sender: int, message: wire.AppendReply | wire.ChunkReply) -> None:
        link = self._link
        if message.term > link.term:
            self._elections.adopt_term(sender, message.term)
        elif message.term < link.term or link.role != LEADER or sender not in link.followers:
            self.drops["reply of another term or a non-member"] += 1
        else:
            self._leadership.answered(sender, message)

    def timer(self) -> None:
        """Start a pre-vote if the election timer has expired, and advance snapshot transfers."""
        now = self._stepped_s = self._link.now_s()
        self._report_sync_time()
        self._leadership.transfers.drive(now)
        self._follower.installer.forget_older_terms()
        self._leadership.send_due_heartbeat(now)
        if self._link.role != LEADER and now >= self._elections.deadline_s:
            self._elections.start_pre_vote()

    def sync(self) -> None:
        """Sync the journal and measure how long that takes. Raises OSError."""
        link, journal = self._link, self._link.journal
        if journal.is_synced:
            return
        if link.role == LEADER and journal.only_entries_unsynced and link.only_appends_queued:
            # The library counts the leader's own copy in its next tick, by which time that copy is durable (Raft
            # dissertation, section 10.2.1).
            self._send_queued()
        began_s = link.now_s()
        journal.sync()
        slow = self.syncs.measured(link.now_s() - began_s, link.settings.election_timeout_s)
        self._report_sync_time()
        if slow:
            self._elections.synced_slowly()

    def _report_sync_time(self) -> None:
        if (report := self.syncs.refresh()) is not None:
            for peer in sorted(self._link.reachable):
                self._send_frame(peer, wire.encode(report))

    def acknowledge(self) -> None:
        """Sync new entries, and send a follower's replies before it applies any, so the leader need not wait."""
        if self._link.campaigning and not self._link.journal.has_unsynced_entries:
            return  # The library is about to vote for itself. One sync then stores the term and the vote.
        self.sync()
        if self._link.role == FOLLOWER:
            self._send_queued()

    def flush(self) -> None:
        """Sync the journal, then send all queued messages. Raises OSError if the disk fails."""
        link, journal = self._link, self._link.journal
        self._votes.recover_if_caught_up()
        only_news = link.role == LEADER and link.only_heartbeats_queued
        held = self._commit_delay.holds(link.committed, self._stepped_s, only_news=only_news)
        self.sync()
        if link.virtual_voters:
            self._leadership.drive_virtual_voters(journal.last_index, self._elections.voters)
            self.sync()
        if not held:
            self._send_queued()
        self._leadership.reopen()
        if link.role == CANDIDATE and link.campaigning:
            # The vote requests have been sent. Another attempt needs a new pre-vote.
            self._elections.cancel()

    def _send_queued(self) -> None:
        # A follower that is sent the outcome of its command must apply it at once.
        may_lag = self._link.role == LEADER and self._link.only_appends_queued
        for peer, message in merged(self._link.take_outbox()):
            self._send_frame(peer, wire.encode(self._with_delayed_commit(message) if may_lag else message))

    def _with_delayed_commit(self, message: wire.Message) -> wire.Message:
        """Return an append with the commit index of :meth:`CommitDelay.announced`, if it has uncommitted entries."""
        assert isinstance(message, wire.Append)
        if not message.entries or message.entries[-1][1] <= self._link.committed:
            return message
        commit = min(message.commit, self._commit_delay.announced(self._stepped_s))
        return msgspec.structs.replace(message, commit=commit)

    def queue_message(self, peer: int, message: wire.Message) -> None:
        """Queue a message that does not come from the library."""
        self._link.queue_message(peer, message)
