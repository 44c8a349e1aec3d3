"""Fitness: a node is fit only if it can act. Here a node judges itself.

Heartbeats prove that a service lives, and nothing more. They are small datagrams (UDP) of a thread of their own, and
they go on while the node can do nothing of what a member is for: read in the log what it was given (TCP, certificates),
write that down (its disk), and say what became of it. Such a node looks healthy to all others, is given groups, and
leaves them offline.

Nobody else can take its groups from it: they may run, and only its own word or its silence proves that they do not
(rules R1 and R3). So the node itself has to notice, let go, and not come back before it can act.

**What ails a node** (:class:`~clussvc.model.states.Ailment`), in the order in which it is looked at:

| ailment | it knows by |
|---|---|
| UNWRITABLE, STUCK | writing a small file in the data folder fails, or does not end |
| MUTE | no connection leads to the leader of its log, or to anybody |
| DEAF | its log hears no leader, while others do |
| BEHIND | the leader is ahead for a minute, and nothing new was taken up in that time |

**Others go on without it.** Nothing is better than something only where there is something better. Each heartbeat says
whether its sender is *fit*: its log is led and it can write. A node gives up only when a majority of the voters without
itself is fit, and these hear each other; where the quorum is a disk its owner is enough, and where a witness breaks
ties a half. So of several nodes with the same trouble as many go on as are needed, a cluster without a leader loses
nothing, and neither does one whose other nodes run a release that says nothing of all this and stands still. One that
moves on shows it by an index of the log that is ahead of this node's.

**Time.** An ailment is told in heartbeats when it has lasted for a second (``sure_ms``): whoever coordinates gives such
a node nothing new. When it has lasted for five (``patience_ms``) the node gives up: more than a broken connection takes
to be made anew, or an election. Both are longer with slow profiles. What is slow is not ill: a long replay, a snapshot
on its way, a busy disk.

**Giving up** ends the incarnation in the ordinary way (rule R2): everything is terminated within the release budget.
Then the node has to be declared down, though it may be heard by many. It says in its heartbeats that it holds nothing,
and a coordinator that hears this takes it at its word. One that does not, or of an older release, needs what it always
looks for (rule R3): a moment later the node falls *silent*.
Silence and speech take turns, since nobody may have coordinated in the meantime, and since the log takes in only nodes
that are heard. A node that leads the log goes on speaking, for the log needs its leader, and says in the log itself
that it has let go; so does every other one whose word still gets there.

**Coming back.** A node asks to be admitted only when nothing ails it and it has taken up what the leader had when their
contact began; after an ailment it has to be well for as long as giving up took. So it does not come and go with a bad
contact, and what it is given then it begins.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field

from clussvc.membership.heartbeat import HeartbeatTable
from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum, slowest_silence_ms
from clussvc.model.settings import Timing
from clussvc.model.states import Ailment

SURE_MS = 1_000
PATIENCE_MS = 5_000
"""A connection whose packets were lost is given up after 3 s, and another one is made within 1 s."""

BEHIND_MS = 60_000
"""A snapshot of the largest configuration takes no longer on a slow line."""

SILENCE_MORE_MS = 2_000
"""How much longer than necessary a node is silent, so that whoever coordinates can tell and decide."""


def sure_ms(timing: Timing) -> int:
    """How long an ailment lasts before others are told of it: longer than it takes to follow a new leader."""
    return max(SURE_MS, 5 * timing.raft_election_ms // 2)


def patience_ms(timing: Timing) -> int:
    """How long it lasts before the node gives up: longer than any election."""
    return max(PATIENCE_MS, 4 * timing.raft_election_ms)


@dataclass(frozen=True, slots=True, kw_only=True)
class Abilities:
    """What there is to see of a node's own ability to act, besides its log."""

    unwritable: str = ""
    """Why its data folder cannot be written, in a sentence; empty: it can."""
    stuck: bool = False
    """Not for an error, but since writing does not end."""
    unreached: Mapping[NodeId, str] = field(default_factory=dict)
    """The other nodes to which no connection leads, and has not led for a while, each with what became of the last
    attempt."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LogContact:
    """What this node's part of the log knows at this moment."""

    leader: NodeId | None
    leads: bool
    index: int
    """The newest entry that this node has applied."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Company:
    """Who has to be fit if the cluster is to go on without this node."""

    electorates: tuple[frozenset[NodeId], ...]
    """A majority of any of these."""
    half_will_do: bool = False
    """A witness breaks ties."""
    owner_will_do: bool = False
    """The quorum is a disk: whoever owns it needs nobody else."""


class Fitness:
    """Of one node; times are its own clock."""

    def __init__(self, node: NodeId, abilities: Abilities | None = None) -> None:
        self._node = node
        self.abilities = abilities or Abilities()
        self._ailment = Ailment.NONE
        self._ill_from_ms: int | None = None
        self._gone_from_ms: int | None = None
        """Since when the node has given up; until it is admitted again."""
        self._well_from_ms: int | None = None
        """Since when it is well again after that."""
        self._alone_from_ms: int | None = None
        """Since when the others go on without this node."""
        self._looked_ms = -1_000_000
        self._led_by: NodeId | None = None
        self._wanted_index = 0
        """What the leader had when their contact began."""
        self._index = 0
        self._index_from_ms = 0
        """Since when nothing new was taken up although the leader has more."""

    # --- what happens -----------------------------------------------------------------------------------------------

    def look(
        self, contact: LogContact, table: HeartbeatTable, company: Callable[[], Company], timing: Timing, now_ms: int
    ) -> None:
        """Judge by what is known at this moment; before every decision."""
        self._follow(contact, table, now_ms)
        ailment = self._find(contact, now_ms)
        if ailment is Ailment.NONE and contact.leader is not None:
            self._alone_from_ms = None
        elif now_ms - self._looked_ms >= timing.heartbeat_interval_ms // 2:
            # To look at everybody takes time where there are many, and only heartbeats bring news of it.
            self._looked_ms = now_ms
            since_ms = self._alone_from_ms if self._alone_from_ms is not None else now_ms
            goes_on = others_go_on(self._node, contact.index, table, company(), timing, now_ms)
            self._alone_from_ms = since_ms if goes_on else None
        if ailment is Ailment.NONE and contact.leader is None and self._alone_from_ms is not None:
            # A log may wait until it can take the node in, but never takes in one that could not answer.
            ailment = Ailment.DEAF if table.peers - self.abilities.unreached.keys() else Ailment.MUTE
        self._become(ailment, now_ms)

    def _follow(self, contact: LogContact, table: HeartbeatTable, now_ms: int) -> None:
        leader = self._node if contact.leads else contact.leader
        heartbeat = table.last(leader) if leader is not None else None
        known = heartbeat.index if heartbeat is not None else 0
        if leader != self._led_by:
            self._led_by, self._wanted_index = leader, known
        if contact.index != self._index or known <= contact.index:
            self._index, self._index_from_ms = contact.index, now_ms

    def _find(self, contact: LogContact, now_ms: int) -> Ailment:
        if self.abilities.unwritable:
            return Ailment.STUCK if self.abilities.stuck else Ailment.UNWRITABLE
        if contact.leads or contact.leader is None:
            return Ailment.NONE
        if contact.leader in self.abilities.unreached:
            return Ailment.MUTE
        return Ailment.BEHIND if now_ms - self._index_from_ms >= BEHIND_MS else Ailment.NONE

    def _become(self, ailment: Ailment, now_ms: int) -> None:
        self._ailment = ailment
        if ailment is Ailment.NONE:
            self._ill_from_ms = None
            self._well_from_ms = now_ms if self._well_from_ms is None else self._well_from_ms
        else:
            self._well_from_ms = None
            self._ill_from_ms = now_ms if self._ill_from_ms is None else self._ill_from_ms

    def gave_up(self, now_ms: int) -> None:
        """The node lets go of everything, has done so, or asks no more to be admitted, since it cannot act."""
        self._gone_from_ms = now_ms

    def admitted(self) -> None:
        """The node is a member again; what was before does not count any more."""
        self._gone_from_ms = None

    # --- what follows -----------------------------------------------------------------------------------------------

    def _ill_ms(self, now_ms: int) -> int:
        return now_ms - self._ill_from_ms if self._ill_from_ms is not None else -1

    def ailment(self, timing: Timing, now_ms: int) -> Ailment:
        """What others are to know of."""
        return self._ailment if self._ill_ms(now_ms) >= sure_ms(timing) else Ailment.NONE

    def fit(self, contact: LogContact) -> bool:
        """Whether others may count on this node to go on without them."""
        return self._ailment is Ailment.NONE and contact.leader is not None

    def may_ask(self, contact: LogContact, timing: Timing, now_ms: int) -> bool:
        """Whether a node that holds nothing may ask to be admitted."""
        if self._ailment is not Ailment.NONE or contact.index < self._wanted_index:
            return False
        if self._gone_from_ms is None:
            return True
        return self._well_from_ms is not None and now_ms - self._well_from_ms >= patience_ms(timing)

    def gives_up(self, timing: Timing, now_ms: int) -> bool:
        """Whether the node has to let go of everything, since others can run it and this one cannot."""
        enough_ms = patience_ms(timing)
        alone_ms = now_ms - self._alone_from_ms if self._alone_from_ms is not None else -1
        return self._ill_ms(now_ms) >= enough_ms and alone_ms >= enough_ms

    @property
    def gone(self) -> bool:
        """Whether the node has given up and was not admitted since."""
        return self._gone_from_ms is not None

    def silent(self, quorum: Quorum, timing: Timing, now_ms: int) -> bool:
        """Whether a node that gave up is not to be heard now."""
        if self._gone_from_ms is None or self._ailment is Ailment.NONE:
            return False
        # Those who judge may not know by which timing it has acted.
        turn_ms = slowest_silence_ms(quorum) + SILENCE_MORE_MS
        passed_ms = now_ms - self._gone_from_ms - sure_ms(timing)
        return passed_ms >= 0 and passed_ms // turn_ms % 2 == 0


def others_go_on(
    node: NodeId, index: int, table: HeartbeatTable, company: Company, timing: Timing, now_ms: int
) -> bool:
    """Whether enough other nodes are fit, and hear each other, to be a cluster without this one. ``index``: what this
    node has applied; who has more without being led by it is led by somebody else."""
    fit: dict[NodeId, Collection[NodeId]] = {}
    for peer in table.peers:
        heartbeat, silent_ms = table.last(peer), table.silent_ms(peer, now_ms)
        if heartbeat is None or silent_ms is None or silent_ms > timing.lease_ms:
            continue
        if heartbeat.fit or (heartbeat.ailment is Ailment.NONE and heartbeat.index > index):
            if company.owner_will_do and heartbeat.grants:
                return True
            fit[peer] = {each.node for each in heartbeat.heard if each.seq and each.silent_ms <= timing.lease_ms}
    if company.owner_will_do:
        return False
    together = {peer for peer, hears in fit.items() if _enough({peer} | (fit.keys() & hears), company)}
    return _enough(together, company)


def _enough(nodes: set[NodeId], company: Company) -> bool:
    for electorate in company.electorates:
        held = 2 * len(nodes & electorate)
        if held > len(electorate) or (company.half_will_do and held == len(electorate) > 0):
            return True
    return False
