"""When a node asks for an election, whom it votes for, and to which leader it keeps.

The library has neither pre-votes nor stickiness, so the guard has its own timer: who hears no leader asks the others
whether they would vote for it, and the library campaigns only when a majority would. Who hears a leader, or has heard
one a moment ago, neither votes nor encourages anyone; the leases of leaders rest on that.
"""

from __future__ import annotations

import random
from collections.abc import Callable

from clussvc.global_update.raft import wire
from clussvc.global_update.raft.leadership import Leadership
from clussvc.global_update.raft.library import RaftPeer
from clussvc.global_update.raft.link import CANDIDATE, LEADER, Link
from clussvc.global_update.raft.promises import Promises

HASTE_FIRST = 0.03
HASTE_STEP = 0.1
"""Parts of the shortest election timeout: how long the first waits of those that know that their leader is gone, so
that the others know it too, and each next one after it."""

TERM_S_MAX = 2**40
"""A clock on the wall that is beyond is not believed."""

_ANOTHER_ROUND = "pre-vote of another round, or nobody's"


class Elections:
    """As one node takes part in them."""

    def __init__(
        self,
        link: Link,
        promises: Promises,
        leadership: Leadership,
        *,
        rng: random.Random,
        wall_s: Callable[[], float],
        joining: bool,
        time_out: Callable[[RaftPeer | None], None],
    ) -> None:
        """``time_out``: the word of a leader to the library that it may campaign at once."""
        self._link = link
        self._promises = promises
        self._leadership = leadership
        self._rng = rng
        self._wall_s = wall_s
        self._joining = joining
        self._time_out = time_out
        self._leader: int | None = None
        self._leader_term = 0
        # A node that has just started cannot know whom it answered a moment before it went down; it therefore behaves
        # as if it had heard a leader now, or a lease counted on it could be broken.
        self._heard_s = link.now_s()
        self.deadline_s = 0.0
        """When an election is asked for, unless a leader is heard."""
        self._round = 0
        self._supporters: set[int] = set()
        self._voters: tuple[int, set[int]] = (0, set())
        self.started = 0
        self.arm()

    # --- leaders ----------------------------------------------------------------------------------------------------

    def leader(self) -> int | None:
        """Who leads, as far as this node has heard lately."""
        link = self._link
        if link.role == LEADER:
            return link.node_id
        fresh = link.now_s() - self._heard_s <= link.settings.election_timeout_s_max
        return self._leader if fresh and self._leader_term == link.term else None

    def hear(self, leader: int, term: int) -> None:
        """A leader has spoken."""
        self._heard_s = self._link.now_s()
        self._leader, self._leader_term = leader, term
        self.stand_down()
        self.arm()

    def role_changed(self, old: int, new: int) -> None:
        """That of the library."""
        link = self._link
        if new == LEADER:
            self._leader, self._leader_term = link.node_id, link.term
            link.campaigning = False
            for peer in sorted(link.other_members & link.reachable):
                link.open(peer)
        elif old == LEADER:
            self._leader = None
            self.stand_down()
            self.arm()

    def lost(self, node_id: int) -> None:
        """A node cannot be reached any more."""
        if node_id == self._leader and self._link.role != LEADER:
            # Probably its process is gone, and nobody has to wait longer than the others keep to it.
            self._hasten(self._heard_s + self._link.settings.election_timeout_s)

    def forget_leader(self, node_id: int) -> None:
        """The process of that node is certainly over. If it led, nobody has to keep to it: its lease died with it."""
        if node_id == self._leader and self._link.role != LEADER:
            self._heard_s = float("-inf")
            self._hasten(self._link.now_s())

    def _is_loyal(self) -> bool:
        """Whether this node keeps to a leader that lives: then it neither votes nor encourages anyone."""
        link = self._link
        if link.role == LEADER:
            return self._leadership.has_support()
        return link.now_s() - self._heard_s < link.settings.election_timeout_s and bool(link.other_members)

    # --- the timer --------------------------------------------------------------------------------------------------

    def arm(self) -> None:
        """Wait for a leader anew."""
        least = self._link.settings.election_timeout_s
        self.deadline_s = self._link.now_s() + self._rng.uniform(least, 2 * least)

    def _hasten(self, from_s: float) -> None:
        """Ask for an election soon after that moment, each node at its turn: all know of it at nearly the same time,
        and two that ask together may get in each other's way."""
        link = self._link
        turn = sum(1 for other in link.other_members - {self._leader} if other < link.node_id)
        pause = min(HASTE_FIRST + turn * HASTE_STEP, 1.0)
        soon = max(from_s, link.now_s()) + pause * link.settings.election_timeout_s
        self.deadline_s = min(self.deadline_s, soon)

    def ask(self) -> None:
        """No leader was heard in time: ask who would vote for this node."""
        link = self._link
        self.arm()
        others = link.other_members
        if not link.all_others or (self._must_wait_for_the_log() and not self._promises.forgotten):
            return
        self._round += 1
        # Who has forgotten only tells the others how far its log goes.
        self._supporters = set() if self._promises.forgotten else {link.node_id}
        ask = wire.PreVote(self._round, link.term + 1, link.journal.last_term, link.journal.last_index)
        for peer in sorted(others):
            link.say(peer, ask)
        if link.stand_ins and self._leadership.are_enough(self._supporters):
            self._campaign()

    def _must_wait_for_the_log(self) -> bool:
        """A node that was added to a running cluster knows its members by hearsay until the log has named itself."""
        changes, me = self._link.journal.changes, self._link.node_id
        if self._joining and any(change.adding and change.node_id == me for change in changes):
            self._joining = False
        return self._joining

    def log_replaced(self, members: frozenset[int]) -> None:
        """A snapshot with these members is in force."""
        if self._link.node_id in members:
            self._joining = False

    # --- pre-votes --------------------------------------------------------------------------------------------------

    def receive_pre_vote(self, sender: int, message: wire.PreVote) -> None:
        """Another node asks whether this one would vote for it."""
        link, journal = self._link, self._link.journal
        position = message.last_term, message.last_index
        if self._promises.forgotten and sender in link.other_members:
            self._promises.note(sender, position)
            # It may have voted in any election that somebody knows of.
            if message.term - 1 > link.term:
                self.adopt_term(sender, message.term - 1)
            self._promises.recollect()
        log_is_fresh = position >= (journal.last_term, journal.last_index)
        granted = message.term > link.term and log_is_fresh and not self._is_loyal()
        granted = granted and self._promises.may_vote_for(*position)
        link.say(sender, wire.PreVoteReply(message.round, link.term, granted))

    def receive_pre_vote_reply(self, sender: int, message: wire.PreVoteReply) -> None:
        """Another node would vote for this one, or would not."""
        link = self._link
        if message.term > link.term:
            self.adopt_term(sender, message.term)
            return
        if not message.granted:
            return
        others = link.other_members
        mine = message.round == self._round and self._supporters and link.role != LEADER
        if self._promises.forgotten or not mine or sender not in others:
            link.drops[_ANOTHER_ROUND] += 1
            return
        self._supporters.add(sender)
        if self._leadership.are_enough(self._supporters):
            self._campaign()

    # --- votes ------------------------------------------------------------------------------------------------------

    def _campaign(self) -> None:
        link = self._link
        self.raise_term()
        self._supporters = set()
        link.campaigning = True
        self.started += 1
        for peer in sorted(link.other_members & link.reachable | link.stand_ins):
            link.open(peer)
        # The library's own timer need not have run out. It takes this word from whom it holds for the leader only.
        for leader in (None, self._leader):
            self._time_out(link.peer(leader) if leader is not None else None)

    def stand_down(self) -> None:
        """End an election that is under way."""
        self._supporters = set()
        self._link.close_all()

    def raise_term(self) -> None:
        """Have the next election be held in a term that there certainly was not yet, as long as clocks are right.

        Terms grow by themselves. But where a majority has forgotten, and nobody could know it, a term might be held
        twice, and entries of both be taken for the same ones.
        """
        now_s = int(self._wall_s())
        if self._link.term + 1 < now_s < TERM_S_MAX:
            self.adopt_term(self._link.node_id, now_s - 1)

    def adopt_term(self, sender: int, term: int) -> None:
        """Step down to a newer term by a vote request that can never be granted."""
        link = self._link
        if term > link.term:
            link.deliver(sender, {"type": "request_vote", "term": term, "last_log_term": -1, "last_log_index": -1})
            self.stand_down()
        else:
            link.drops["term that is known already"] += 1

    def receive_vote_request(self, sender: int, message: wire.VoteRequest) -> None:
        """Another node wants this one's vote."""
        link, promises = self._link, self._promises
        if message.term < link.term:
            link.drops["message of an older term"] += 1
            link.say(sender, wire.Newer(link.term))
        elif self._is_loyal():
            link.drops["vote asked while a leader is heard"] += 1
        elif not promises.may_vote_in(message.term) or not promises.may_vote_for(message.last_term, message.last_index):
            link.drops["vote asked of a node that has forgotten"] += 1
        else:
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
        """Another node has voted for this one. The library counts votes, so each voter is let through once."""
        link = self._link
        wanted = link.role == CANDIDATE and message.term == link.term and not self._promises.forgotten
        if not wanted or sender not in link.other_members:
            link.drops["vote of another term, or nobody's"] += 1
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
        """Who has voted for this node in the present term, itself included."""
        return {self._link.node_id} | (self._voters[1] if self._voters[0] == self._link.term else set())
