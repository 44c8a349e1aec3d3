"""Raft leader election: the election timer, pre-votes, votes and leader stickiness.

PySyncObj has neither pre-votes nor stickiness, so the guard has its own timer. A node that has no leader asks the
others whether they would vote for it, and the library campaigns only if a majority would. A node that has recently
heard from a leader grants neither votes nor pre-votes (*stickiness*). Leader leases depend on that.

The messages are Raft's RequestVote and PreVote. The election timeout is randomized, so that a split vote rarely
repeats. For a leadership transfer, the leader resigns and names a successor, which gets a head start.
"""

from __future__ import annotations

import random
from collections.abc import Callable

from clussvc.consensus.raft import wire
from clussvc.consensus.raft.library import RaftPeer
from clussvc.consensus.raft.protocol.leader import RaftLeader
from clussvc.consensus.raft.protocol.link import CANDIDATE, LEADER, LibraryLink
from clussvc.consensus.raft.protocol.vote_safety import VoteSafety

FAST_ELECTION_FIRST = 0.03
FAST_ELECTION_STEP = 0.1
"""Delays, as fractions of the minimum election timeout, for nodes that know their leader is gone.

The first node waits FAST_ELECTION_FIRST so that the others learn of it too. Each further node waits one step longer.
"""

SUCCESSOR_ROUNDS = 3
"""The head start of a named successor is one election timeout, plus this many answers that wait for slow disks."""

VOTING_SHARE = 0.5
"""The fraction of the minimum election timeout for which a new connection does not interrupt a running election."""

TERM_S_MAX = 2**40
"""A wall-clock time beyond this is ignored as implausible."""

ABSTENTION_TIMEOUTS = 6
"""For how many minimum election timeouts a leader that has resigned leaves the election to the others."""

BACKOFF_S_MAX = 5.0
BACKOFF_KEPT_S = 30.0
"""The limit of the wait that fruitless elections add, and how long it applies after the last one."""

_ANOTHER_ROUND = "pre-vote of another round or a non-member"


class Elections:
    """The election state of one node."""

    def __init__(
        self,
        link: LibraryLink,
        votes: VoteSafety,
        leadership: RaftLeader,
        *,
        rng: random.Random,
        wall_s: Callable[[], float],
        joining: bool,
        is_member: Callable[[], bool],
        time_out: Callable[[RaftPeer | None], None],
    ) -> None:
        """``time_out`` makes the library campaign immediately, as if the given leader had told it to."""
        self._link = link
        self._votes = votes
        self._leadership = leadership
        self._rng = rng
        self._wall_s = wall_s
        self._joining = joining
        self._is_member = is_member
        self._abstain_until_s = float("-inf")
        self._time_out = time_out
        self._leader: int | None = None
        self._leader_term = 0
        # A restarted node does not know which leader it answered just before it went down. It acts as if it had just
        # heard from a leader, because a leader's lease may still depend on it.
        self._leader_seen_s = link.now_s()
        self.deadline_s = 0.0
        """When to start a pre-vote, unless a leader is heard from first."""
        self._undecided_until_s = 0.0
        """Until when a pre-vote or an election that this node takes part in may still succeed."""
        self._round = 0
        self._supporters: set[int] = set()
        self._voters: tuple[int, set[int]] = (0, set())
        self.started = 0
        self._settled_s = float("-inf")
        """Until when this node takes part in no pre-vote, because a slow sync has just ended."""
        self._favourite = 0, 0, 0.0
        """A term, the first node that was granted a pre-vote for it, and until when no other node is."""
        self._fruitless = 0, 0
        """A commit index, and the number of elections that this node has taken part in without seeing it advance."""
        self._backoff_s = self._backoff_until_s = 0.0
        self._named: tuple[int, float] | None = None
        """The successor that the last leader named when it resigned, and the time."""
        self.reset_timer()

    # --- The current leader -------------------------------------------------------------------------------------------

    def leader(self) -> int | None:
        """Return the leader that this node has recently heard from, or None."""
        link = self._link
        if link.role == LEADER:
            return link.node_id
        limit_s = link.settings.election_timeout_s_max + link.syncs.allowance_s(link.node_id, self._leader)
        fresh = link.now_s() - self._leader_seen_s <= limit_s
        return self._leader if fresh and self._leader_term == link.term else None

    @property
    def sticky_until_s(self) -> float:
        """When the minimum election timeout has passed since the last message from the leader."""
        return self._leader_seen_s + self._link.settings.election_timeout_s

    def leader_seen(self, leader: int, term: int) -> None:
        """Record a message from the leader."""
        self._leader_seen_s = self._link.now_s()
        self._leader, self._leader_term, self._named = leader, term, None
        self.cancel()
        self.reset_timer()

    def role_changed(self, old: int, new: int) -> None:
        """Handle a change of the library's role."""
        link = self._link
        if new == LEADER:
            self._leader, self._leader_term, self._named = link.node_id, link.term, None
            link.campaigning = False
            for peer in sorted(link.other_members & link.reachable):
                link.open(peer)
        elif old == LEADER:
            self._leader = None
            self.cancel()
            self.reset_timer()

    def peer_lost(self, node_id: int) -> None:
        """Handle the loss of the connection to a node."""
        if node_id == self._leader and self._link.role != LEADER:
            # The leader's process has probably exited, so wait only until the other nodes' stickiness expires.
            self._schedule_fast_election(self._leader_seen_s + self._link.settings.election_timeout_s)

    def peer_found(self) -> None:
        """Handle a new or revived connection. A node without a leader may now reach a majority, so it tries soon."""
        if self._link.role != LEADER and not self._has_live_leader():
            self._schedule_fast_election(self._undecided_until_s)

    def forget_leader(self, node_id: int) -> None:
        """Handle the news that a node's process has definitely exited.

        If that node was the leader, its lease is gone and leader stickiness ends.
        """
        if node_id == self._leader and self._link.role != LEADER:
            self._leader_seen_s = float("-inf")
            self._schedule_fast_election(self._link.now_s())

    def _has_live_leader(self) -> bool:
        """Return whether this node has a live leader. If so, it grants neither votes nor pre-votes."""
        link = self._link
        if link.role == LEADER:
            return self._leadership.has_support()
        return link.now_s() - self._leader_seen_s < link.settings.election_timeout_s and bool(link.other_members)

    def _refuses(self, candidate: int, term: int) -> bool:
        """Return whether stickiness forbids a vote or pre-vote for this candidate in this term.

        Stickiness protects the leader's lease. A leader that campaigns for a later term has given that up.
        """
        resigned = candidate == self._leader and term > self._leader_term and self._link.role != LEADER
        return self._has_live_leader() and not resigned

    # --- The election timer -------------------------------------------------------------------------------------------

    def reset_timer(self) -> None:
        """Restart the election timer with a random timeout.

        Only this node's own disk extends it. So faster nodes campaign first, and replace a leader that alone is slow.
        """
        link = self._link
        shortest = link.settings.election_timeout_s
        self.deadline_s = (
            link.now_s() + self._rng.uniform(shortest, 2 * shortest) + link.syncs.allowance_s(link.node_id)
        )

    @property
    def patience_s(self) -> float:
        """The extra time for answers that need a sync. The back-off covers nodes that do not report their syncs."""
        backoff_s = self._backoff_s if self._link.now_s() < self._backoff_until_s else 0.0
        return max(self._link.syncs.allowance_s(), backoff_s)

    def synced_slowly(self) -> None:
        """Restart the timers after a slow sync, because the messages that waited for it leave only now."""
        before_s = self.deadline_s
        self._settled_s = self._link.now_s() + VOTING_SHARE * self._link.settings.election_timeout_s
        self.reset_timer()
        self.deadline_s = max(self.deadline_s, before_s)
        self._await_outcome(VOTING_SHARE)
        if self._successor() == self._link.node_id and not self._link.campaigning:
            self._schedule_fast_election(self._settled_s)

    def voted(self) -> None:
        """Wait for the election in which this node has voted. From the third without a commit, the wait doubles."""
        link = self._link
        count = self._fruitless[1] + 1 if self._fruitless[0] == link.committed else 1
        self._fruitless = link.committed, count
        if count > 2:
            self._backoff_s = min(max(2 * self.patience_s, link.settings.election_timeout_s), BACKOFF_S_MAX)
            self._backoff_until_s = link.now_s() + BACKOFF_KEPT_S
        self.deadline_s += self.patience_s

    def _schedule_fast_election(self, from_s: float) -> None:
        """Schedule a pre-vote shortly after ``from_s``, staggered by node number.

        All nodes learn of the loss at nearly the same time, and simultaneous candidates could split the vote.
        """
        link = self._link
        turn = sum(1 for other in link.other_members - {self._leader} if other < link.node_id)
        turn = 0 if self._successor() == link.node_id else turn
        pause = min(FAST_ELECTION_FIRST + turn * FAST_ELECTION_STEP, 1.0)
        soon = max(from_s, link.now_s(), self._settled_s) + pause * link.settings.election_timeout_s
        self.deadline_s = min(self.deadline_s, soon)

    def _await_outcome(self, share: float) -> None:
        """Start no early pre-vote for this fraction of the election timeout."""
        self._undecided_until_s = (
            self._link.now_s() + share * self._link.settings.election_timeout_s + self._link.syncs.allowance_s()
        )

    def start_pre_vote(self) -> None:
        """Start a pre-vote because the election timer has expired."""
        link = self._link
        self.reset_timer()
        others = link.other_members
        if not link.all_others or (not self._may_campaign() and not self._votes.reverted):
            return
        self._round += 1
        self._await_outcome(FAST_ELECTION_STEP)
        # A reverted node only announces its log position and does not collect votes.
        self._supporters = set() if self._votes.reverted else {link.node_id}
        request = wire.PreVote(self._round, link.term + 1, link.journal.last_term, link.journal.last_index)
        for peer in sorted(others):
            link.queue_message(peer, request)
        if link.virtual_voters and self._leadership.is_majority(self._supporters):
            self._campaign()

    def _may_campaign(self) -> bool:
        """Return whether this node is a member that may stand for election. A learner's own vote must never count."""
        abstains = self._link.now_s() < self._abstain_until_s or self._successor() not in (None, self._link.node_id)
        return not self.must_wait_for_the_log() and self._is_member() and not abstains

    def successor_named(self, node_id: int) -> None:
        """Leave the next election to this node for a while."""
        self._named = node_id, self._link.now_s()

    def _successor(self) -> int | None:
        """Return the named successor while its head start lasts."""
        if self._named is None:
            return None
        link, (node_id, named_s) = self._link, self._named
        head_start_s = link.settings.election_timeout_s + SUCCESSOR_ROUNDS * link.syncs.allowance_s()
        return node_id if link.now_s() < named_s + head_start_s else None

    def resign(self, successor: int | None) -> None:
        """Step down as the leader, and give the other members time to elect one of themselves."""
        link = self._link
        timeout_s = link.settings.election_timeout_s + link.syncs.allowance_s()
        self._abstain_until_s = link.now_s() + ABSTENTION_TIMEOUTS * timeout_s
        self.adopt_term(link.node_id, link.term + 1)
        if successor is not None:
            self.successor_named(successor)
        for peer in sorted(link.other_members):
            if successor is not None:
                link.queue_message(peer, wire.Successor(successor))
            link.queue_message(peer, wire.NewerTerm(link.term))

    def receive_newer_term(self, sender: int, term: int) -> None:
        """Adopt a newer term. A leader that announces one has given up its lease, so stickiness ends."""
        if term > self._leader_term:
            self.forget_leader(sender)
        self.adopt_term(sender, term)

    def must_wait_for_the_log(self) -> bool:
        """Return whether this is a joining node whose member list is unconfirmed, because its log does not
        list it yet.
        """
        changes, me = self._link.journal.changes, self._link.node_id
        if self._joining and any(change.adding and change.node_id == me for change in changes):
            self._joining = False
        return self._joining

    def log_replaced(self, members: frozenset[int]) -> None:
        """Handle the installation of a snapshot with these members."""
        if self._link.node_id in members:
            self._joining = False

    # --- Pre-votes ----------------------------------------------------------------------------------------------------

    def receive_pre_vote(self, sender: int, message: wire.PreVote) -> None:
        """Answer a pre-vote request."""
        link, journal = self._link, self._link.journal
        position = message.last_term, message.last_index
        if self._votes.reverted and sender in link.other_members:
            self._votes.record_position(sender, position)
            # Before it was reverted, this node may have voted in any term that a peer knows of.
            if message.term - 1 > link.term:
                self.adopt_term(sender, message.term - 1)
            self._votes.recover_if_caught_up()
        log_is_fresh = position >= (journal.last_term, journal.last_index)
        granted = message.term > link.term and log_is_fresh and not self._refuses(sender, message.term)
        granted = granted and self._votes.may_vote_for(*position)
        # A request that has waited for a sync would disrupt the election or the commit that the sync was for.
        granted = granted and (link.now_s() >= self._settled_s or sender == self._successor())
        granted = granted and self._successor() in (None, sender) and self._favours(sender, message.term)
        link.queue_message(sender, wire.PreVoteReply(message.round, link.term, granted))
        if sender not in link.other_members or link.role == LEADER or self._votes.reverted:
            return
        if granted and (position, -sender) > ((journal.last_term, journal.last_index), -link.node_id):
            # After a stall all nodes ask at once. Only the best of them continues, or they would split the vote.
            self._supporters = set()
        elif not log_is_fresh:
            self.peer_found()

    def _favours(self, candidate: int, term: int) -> bool:
        """Give the first candidate of a term the time to sync its own vote. Return False for its rivals meanwhile."""
        now_s = self._link.now_s()
        if term > self._favourite[0] and (allowance_s := self._link.syncs.allowance_s(candidate)):
            self._favourite = term, candidate, now_s + allowance_s
            self.deadline_s = max(self.deadline_s, now_s + allowance_s)
        return candidate == self._favourite[1] or now_s >= self._favourite[2]

    def receive_pre_vote_reply(self, sender: int, message: wire.PreVoteReply) -> None:
        """Count a reply to this node's pre-vote request."""
        link = self._link
        if message.term > link.term:
            self.adopt_term(sender, message.term)
            return
        if not message.granted:
            return
        others = link.other_members
        mine = message.round == self._round and self._supporters and link.role != LEADER
        if self._votes.reverted or not mine or sender not in others:
            link.drops[_ANOTHER_ROUND] += 1
            return
        self._supporters.add(sender)
        if self._leadership.is_majority(self._supporters):
            self._campaign()

    # --- Votes --------------------------------------------------------------------------------------------------------

    def _campaign(self) -> None:
        link = self._link
        self.raise_term()
        self._supporters = set()
        self._await_outcome(VOTING_SHARE)
        link.campaigning = True
        self.started += 1
        self.voted()
        for peer in sorted(link.other_members & link.reachable | link.virtual_voters):
            link.open(peer)
        # The library's own timer may not have expired. It accepts timeout_now only from the node it regards as the
        # leader.
        for leader in (None, self._leader):
            self._time_out(link.peer(leader) if leader is not None else None)

    def cancel(self) -> None:
        """Cancel the election in progress."""
        self._supporters = set()
        self._link.close_all()

    def raise_term(self) -> None:
        """Raise the term to the wall-clock time, so that the next election uses a new term as long as clocks are
        correct.

        Terms normally only grow. But if a majority was reverted undetectably, a term could be used twice, and different
        entries could be taken as identical.
        """
        now_s = int(self._wall_s())
        if self._link.term + 1 < now_s < TERM_S_MAX:
            self.adopt_term(self._link.node_id, now_s - 1)

    def adopt_term(self, sender: int, term: int) -> None:
        """Make the library step down to a newer term, by sending it a vote request that it can never grant."""
        link = self._link
        if term > link.term:
            link.deliver(sender, {"type": "request_vote", "term": term, "last_log_term": -1, "last_log_index": -1})
            self.cancel()
        else:
            link.drops["term that is known already"] += 1

    def receive_vote_request(self, sender: int, message: wire.VoteRequest) -> None:
        """Pass a vote request to the library if this node may vote."""
        link, votes = self._link, self._votes
        if message.term < link.term:
            link.drops["message of an older term"] += 1
            link.queue_message(sender, wire.NewerTerm(link.term))
        elif self._refuses(sender, message.term):
            link.drops["vote request while a leader is known"] += 1
        elif not votes.may_vote_in(message.term) or not votes.may_vote_for(message.last_term, message.last_index):
            link.drops["vote request to a reverted node"] += 1
        else:
            self._await_outcome(VOTING_SHARE)
            link.deliver(
                sender,
                {
                    "type": "request_vote",
                    "term": message.term,
                    "last_log_term": message.last_term,
                    "last_log_index": message.last_index,
                },
            )

    def receive_vote(self, sender: int, message: wire.VoteReply) -> None:
        """Pass a vote to the library. It counts votes rather than voters, so each voter is passed only once."""
        link = self._link
        wanted = link.role == CANDIDATE and message.term == link.term and not self._votes.reverted
        if not wanted or sender not in link.other_members:
            link.drops["vote of another term or a non-member"] += 1
            return
        if self._voters[0] != message.term:
            self._voters = (message.term, set())
        if sender in self._voters[1]:
            link.drops["second vote of one voter"] += 1
            return
        self._voters[1].add(sender)
        link.deliver(sender, {"type": "response_vote", "term": message.term})

    @property
    def voters(self) -> set[int]:
        """The nodes that have voted for this node in the current term, including itself."""
        return {self._link.node_id} | (self._voters[1] if self._voters[0] == self._link.term else set())
