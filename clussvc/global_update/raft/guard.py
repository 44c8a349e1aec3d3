"""The guard: the library's transport object, and what makes the library's protocol right.

The library speaks only to this object, and this object speaks only to other guards. On the way in, messages are
rewritten until the library can only do the right thing with them; on the way out they wait until the journal is synced.

What it guards against (each has a test of the same name):

===  ======================================================================  =========================================
S1   a snapshot chunk moves the commit index over unmatched entries          chunks stay here; commit only what matched
S3   an append truncates entries that match                                  held entries are trimmed from the append
S9   replies carry no term                                                   ours do; another term is dropped
S10  a late answer completes another command                                 own forwarding, named by boot and request
S11  votes are counted, voters are not                                       one vote per voter, members only
S12  a lagging peer is flooded while a snapshot is written                   own transfer with a window
–    no pre-vote, no stickiness, no lease                                    own election timer, pre-vote, echoed stamps
===  ======================================================================  =========================================

Here the parts are put together: ``link`` is what they share, and grants the library its connections; ``elections`` and
``promises`` say when this node asks for votes and whom it gives its own; ``leadership`` and ``transfers`` are its side
while it leads, ``follower`` and ``installing`` while another one does.

Invariant: no byte leaves the node before everything it could promise is on stable storage (:meth:`Guard.flush`).
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable, Mapping
from typing import Any

from pysyncobj.transport import Transport

from clussvc.global_update.raft import wire
from clussvc.global_update.raft.elections import Elections
from clussvc.global_update.raft.follower import Follower
from clussvc.global_update.raft.journal import Journal
from clussvc.global_update.raft.leadership import Leadership
from clussvc.global_update.raft.library import RaftPeer
from clussvc.global_update.raft.link import CANDIDATE, LEADER, Link
from clussvc.global_update.raft.merging import merged
from clussvc.global_update.raft.promises import Promises
from clussvc.global_update.raft.snapshot_file import Snapshot
from clussvc.global_update.raft.values import RaftSettings
from clussvc.quorum.stand_in import Decision, is_stand_in

BATCH_BYTES = 1280 * 1024
"""Longer than any encoded command (two bytes a character at worst), so the library never splits one entry."""


class Guard(Transport):  # type: ignore[misc]  # The library has no types.
    """Between one library node and the network. Single-threaded, driven by :class:`RaftNode`."""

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
        on_forward: Callable[[int, wire.Forward | wire.ForwardReply], None],
        on_reminder: Callable[[int], None],
        joining: bool,
        has_forgotten: bool,
        wall_s: Callable[[], float],
        seen: int,
    ) -> None:
        """``seen``: up to this entry this node has seen the log committed in an earlier life."""
        super().__init__(None, None, [])
        self._send_frame = send
        self._on_forward = on_forward
        self._on_reminder = on_reminder
        self._stepped_s = 0.0
        self._link = Link(
            node_id,
            settings,
            journal,
            now_s,
            seen=seen,
            deliver=self._onMessageReceived,
            connect=self._onNodeConnected,
            disconnect=self._onNodeDisconnected,
        )
        self._promises = Promises(self._link, forgotten=has_forgotten)
        self._leadership = Leadership(self._link, read_snapshot)
        self._elections = Elections(
            self._link,
            self._promises,
            self._leadership,
            rng=rng,
            wall_s=wall_s,
            joining=joining,
            time_out=lambda leader: self.time_out(leader),
        )
        self._follower = Follower(self._link, self._promises, self._elections, decode_snapshot)

    # --- what the node asks -----------------------------------------------------------------------------------------

    @property
    def has_forgotten(self) -> bool:
        """Whether the promises of this node are void."""
        return self._promises.forgotten

    def forget(self) -> None:
        """This node has promised more than it knows of."""
        self._promises.forget()
        if self._link.role != LEADER:
            self._elections.stand_down()

    def remember(self) -> None:
        """It holds again all that it can have promised. The next vote is for a later term than any before."""
        self._promises.remember()

    def attach(self, raft: Any) -> None:
        """Meet the library node; before this no message may arrive."""
        self._link.raft = raft

    def time_out(self, leader: RaftPeer | None = None) -> None:
        """Have the library campaign at once, as if that leader had said so."""
        self._onMessageReceived(leader, {"type": "timeout_now", "term": self._link.term})

    def raise_term(self) -> None:
        """See :meth:`Elections.raise_term`."""
        self._elections.raise_term()

    @property
    def installing(self) -> bool:
        """Whether the library is loading a received snapshot at this moment."""
        return self._link.installing

    @property
    def is_leader(self) -> bool:
        """Whether the library believes that this node leads; see :meth:`lease_until_s` for more than belief."""
        return self._link.role == LEADER

    @property
    def all_others(self) -> set[int]:
        """The other members of the log, stand-ins included."""
        return self._link.all_others

    @property
    def decision(self) -> Decision | None:
        """What the witness has decided, as far as this node knows."""
        return self._leadership.decision

    def use_decision(self, decision: Decision) -> None:
        """The witness has decided this; it counts while the log has the stand-in of that version."""
        self._leadership.decision = decision

    def leader(self) -> int | None:
        """Who leads, as far as this node has heard lately."""
        return self._elections.leader()

    def lease_until_s(self) -> float:
        """Until when no other node can have been elected; see :meth:`Leadership.lease_until_s`."""
        return self._leadership.lease_until_s()

    def peer(self, node_id: int) -> RaftPeer:
        """The library's object for a node."""
        return self._link.peer(node_id)

    def reachable(self, node_id: int) -> bool:
        """Whether the network below has a connection to that node."""
        return node_id in self._link.reachable

    @property
    def appended_s(self) -> float:
        """When this leader has spoken to a follower last."""
        return self._leadership.appended_s

    @property
    def owes_a_step(self) -> bool:
        """Whether the library can commit what it could not when it was asked last."""
        return self._leadership.owes_a_step

    @property
    def idle(self) -> bool:
        """Whether no snapshot is on its way and no election under way."""
        return not self._leadership.transfers and self._follower.installer.idle and not self._link.campaigning

    def next_wake_s(self) -> float:
        """When the guard or the library has something to do even if nothing happens."""
        link = self._link
        if link.role == LEADER:
            due = self._leadership.appended_s + link.settings.heartbeat_s
            # Without a reachable member nothing is sent, and what is overdue must not become a busy loop.
            return due if due > self._stepped_s else self._stepped_s + link.settings.heartbeat_s / 4
        if link.campaigning or not link.all_others:
            return link.now_s() + 0.01
        return self._elections.deadline_s

    @property
    def drops(self) -> Counter[str]:
        """How often something was not taken, or not let through, and why."""
        return self._link.drops

    @property
    def elections_started(self) -> int:
        """How often this node has campaigned."""
        return self._elections.started

    @property
    def last_refusal(self) -> str:
        """The last entry that was refused, and why; empty if there was none."""
        return self._follower.last_refusal

    # --- the library's transport interface --------------------------------------------------------------------------

    def send(self, node: Any, message: Mapping[str, Any]) -> bool:
        """Queue what the library wants to say."""
        peer = int(node.id)
        if is_stand_in(peer):
            return True
        match message["type"]:
            case "append_entries":
                self._leadership.send_append(peer, message)
            case "next_node_idx":
                self._follower.send_reply(peer, message)
            case "request_vote":
                asked = message["term"], message["last_log_term"], message["last_log_index"]
                self._link.say(peer, wire.VoteRequest(*asked))
            case "response_vote":
                self._elections.stand_down()
                self._elections.arm()
                self._link.say(peer, wire.VoteReply(message["term"]))
            case other:
                self.drops[f"sent {other}"] += 1
        return True

    def addNode(self, node: Any) -> None:
        """A node has become a member."""
        if self._link.role == LEADER:
            self._link.open(int(node.id))

    def dropNode(self, node: Any) -> None:
        """A node is no longer a member."""
        self._link.close(int(node.id))
        self._leadership.drop(int(node.id))

    def state_changed(self, old: int, new: int) -> None:
        """The library's role has changed; called before a new leader's first append."""
        self._link.role = new
        self._leadership.begin()
        for stand_in in sorted(self._link.stand_ins):
            self._link.close(stand_in)
        self._elections.role_changed(old, new)

    # --- what the node drives ---------------------------------------------------------------------------------------

    def peer_connected(self, node_id: int) -> None:
        """The network below can reach a node."""
        link = self._link
        link.reachable.add(node_id)
        if (link.role == LEADER or link.campaigning) and node_id in link.other_members:
            link.open(node_id)

    def peer_disconnected(self, node_id: int) -> None:
        """The network below has lost a node."""
        self._link.reachable.discard(node_id)
        self._link.close(node_id)
        self._leadership.transfers.drop(node_id)
        self._elections.lost(node_id)

    def set_settings(self, settings: RaftSettings) -> None:
        """Other times from now on; an election that is due by the former ones comes when it was due."""
        # The library has planned its next message by the former times.
        self._leadership.speaks_itself_until_s = self._link.now_s() + self._link.settings.heartbeat_s
        self._link.settings = settings

    def forget_leader(self, node_id: int) -> None:
        """The process of that node is certainly over; see :meth:`Elections.forget_leader`."""
        self._elections.forget_leader(node_id)

    def log_replaced(self, members: frozenset[int]) -> None:
        """A snapshot with these members is in force."""
        self._elections.log_replaced(members)

    def receive(self, sender: int, message: wire.Message) -> None:
        """One message from an authenticated node, in front of the library."""
        match message:
            case wire.Append() | wire.Alive() | wire.Chunk():
                self._follower.receive(sender, message)
            case wire.Reply() | wire.ChunkReply():
                self._receive_answer(sender, message)
            case wire.PreVote():
                self._elections.receive_pre_vote(sender, message)
            case wire.PreVoteReply():
                self._elections.receive_pre_vote_reply(sender, message)
            case wire.VoteRequest():
                self._elections.receive_vote_request(sender, message)
            case wire.VoteReply():
                self._elections.receive_vote(sender, message)
            case wire.Newer():
                self._elections.adopt_term(sender, message.term)
            case wire.Forward() | wire.ForwardReply():
                self._on_forward(sender, message)
            case wire.Reminder():
                self._on_reminder(message.applied)

    def _receive_answer(self, sender: int, message: wire.Reply | wire.ChunkReply) -> None:
        link = self._link
        if message.term > link.term:
            self._elections.adopt_term(sender, message.term)
        elif message.term < link.term or link.role != LEADER or sender not in link.other_members:
            self.drops["reply of another term, or nobody's"] += 1
        else:
            self._leadership.answered(sender, message)

    def timer(self) -> None:
        """Ask for an election when no leader is heard; move snapshot transfers on."""
        now = self._stepped_s = self._link.now_s()
        self._leadership.transfers.drive(now)
        self._follower.installer.forget_older_terms()
        self._leadership.speak(now)
        if self._link.role != LEADER and now >= self._elections.deadline_s:
            self._elections.ask()

    def flush(self) -> None:
        """Make the journal durable, then let everything leave. Raises OSError when the disk fails."""
        link, journal = self._link, self._link.journal
        self._promises.recollect()
        journal.sync()
        if link.stand_ins:
            self._leadership.speak_for_stand_ins(journal.last_index, self._elections.voters)
            journal.sync()
        for peer, message in merged(link.take()):
            self._send_frame(peer, wire.encode(message))
        self._leadership.reopen()
        if link.role == CANDIDATE and link.campaigning:
            # The vote requests have left; another try needs another pre-vote.
            self._elections.stand_down()

    def say(self, peer: int, message: wire.Message) -> None:
        """Queue a message of our own."""
        self._link.say(peer, message)
