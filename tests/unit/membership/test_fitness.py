"""A node judges itself: what ails it, whether others go on without it, when it gives up and when it asks again."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

import pytest

from clussvc.membership.fitness import (
    BEHIND_MS,
    Abilities,
    Company,
    Fitness,
    LogContact,
    patience_ms,
    sure_ms,
)
from clussvc.membership.heartbeat import Heard, Hearing, Heartbeat, HeartbeatTable
from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum, slowest_silence_ms
from clussvc.model.settings import LAN, PROFILES
from clussvc.model.states import Ailment, NodePhase

N1, N2, N3 = NodeId(1), NodeId(2), NodeId(3)
ALL = frozenset({N1, N2, N3})
LED = LogContact(leader=N2, leads=False, index=10)
UNLED = replace(LED, leader=None)
UNWRITABLE = Abilities(unwritable="no space left on device")


@dataclass
class Node:
    """Node 1, and two others that say the same every 100 ms."""

    fitness: Fitness = field(default_factory=lambda: Fitness(N1))
    table: HeartbeatTable = field(default_factory=lambda: HeartbeatTable(node=N1, timing=LAN))
    company: Company = field(default_factory=lambda: Company(electorates=(ALL,)))
    now_ms: int = 0
    says: dict[NodeId, dict[str, object]] = field(default_factory=lambda: {N2: {"fit": True}, N3: {"fit": True}})

    def __post_init__(self) -> None:
        self.table.set_peers((N2, N3), 0)

    def live(self, for_ms: int, contact: LogContact) -> None:
        end_ms = self.now_ms + for_ms
        while self.now_ms < end_ms:
            self.now_ms += 100
            for sender, words in self.says.items():
                self.table.hear(
                    Heard(heartbeat=self._heartbeat(sender, words), received_ms=self.now_ms, acknowledged_ms=None)
                )
            self.fitness.look(contact, self.table, lambda: self.company, LAN, self.now_ms)

    def _heartbeat(self, sender: NodeId, words: dict[str, object]) -> Heartbeat:
        heard = tuple(Hearing(node=each, boot=1, seq=self.now_ms, silent_ms=50) for each in ALL - {sender})
        said = {"index": 10, "heard": heard} | words
        return Heartbeat(
            sender=sender, boot=1, seq=self.now_ms, incarnation=1, phase=NodePhase.MEMBER, attempt=0, voters_version=1,
            **said,  # type: ignore[arg-type]
        )  # fmt: skip

    @property
    def ailment(self) -> Ailment:
        return self.fitness.ailment(LAN, self.now_ms)

    @property
    def gives_up(self) -> bool:
        return self.fitness.gives_up(LAN, self.now_ms)


@pytest.mark.parametrize(
    ("abilities", "contact", "ailment"),
    [
        (Abilities(), LED, Ailment.NONE),
        (Abilities(), UNLED, Ailment.DEAF),
        (Abilities(unreached={N3: "no answer"}), LED, Ailment.NONE),
        (Abilities(unreached={N2: "no answer"}), LED, Ailment.MUTE),
        (UNWRITABLE, LED, Ailment.UNWRITABLE),
        (replace(UNWRITABLE, stuck=True), LED, Ailment.STUCK),
    ],
)
def test_what_ails_a_node_is_told_after_a_moment_and_ends_in_giving_up(
    abilities: Abilities, contact: LogContact, ailment: Ailment
) -> None:
    node = Node(fitness=Fitness(N1, abilities))
    node.live(sure_ms(LAN) - 100, contact)
    assert node.ailment is Ailment.NONE
    node.live(300, contact)
    assert node.ailment is ailment
    assert not node.gives_up
    node.live(patience_ms(LAN), contact)
    assert node.gives_up == (ailment is not Ailment.NONE)


@pytest.mark.parametrize(
    "says",
    [
        # The only other one that is fit is no majority.
        {N2: {"fit": True}, N3: {"ailment": Ailment.UNWRITABLE}},
        # They do not hear each other.
        {N2: {"fit": True, "heard": ()}, N3: {"fit": True, "heard": ()}},
        # Nobody leads the log: an election, or a cluster without a majority.
        {N2: {}, N3: {}},
    ],
    ids=["one", "apart", "nobody"],
)
@pytest.mark.parametrize(("abilities", "contact"), [(Abilities(), UNLED), (UNWRITABLE, LED)], ids=["deaf", "full"])
def test_nobody_gives_up_where_nothing_is_better(
    says: dict[NodeId, dict[str, object]], abilities: Abilities, contact: LogContact
) -> None:
    node = Node(fitness=Fitness(N1, abilities), says=says)
    node.live(60_000, contact)

    assert not node.gives_up


def test_nodes_of_an_older_release_show_by_their_index_that_they_go_on() -> None:
    """They never say that they are fit."""
    node = Node(says={N2: {"index": 10}, N3: {"index": 10}})
    node.live(20_000, UNLED)
    assert not node.gives_up
    node.says = {N2: {"index": 11}, N3: {"index": 12}}
    node.live(patience_ms(LAN) + 200, UNLED)
    assert node.gives_up


def test_half_is_enough_with_a_witness_and_the_owner_with_a_quorum_disk() -> None:
    two = frozenset({N1, N2})
    for company, words, enough in [
        (Company(electorates=(two,)), {"fit": True}, False),
        (Company(electorates=(two,), half_will_do=True), {"fit": True}, True),
        (Company(electorates=(two,), owner_will_do=True), {"fit": True}, False),
        (Company(electorates=(two,), owner_will_do=True), {"fit": True, "grants": True}, True),
    ]:
        node = Node(company=company, says={N2: words})
        node.live(patience_ms(LAN) + 200, UNLED)
        assert node.gives_up == enough, company


def test_a_busy_node_is_not_ill() -> None:
    """It lags behind for as long as it takes, but goes on."""
    node = Node(says={N2: {"fit": True, "index": 10_000}, N3: {"fit": True, "index": 10_000}})
    for index in range(10, 20):
        node.live(BEHIND_MS - 1_000, replace(LED, index=index))
    assert node.ailment is Ailment.NONE
    node.live(BEHIND_MS + 2_000, replace(LED, index=20))
    assert node.ailment is Ailment.BEHIND


def test_a_node_asks_when_it_has_taken_up_what_the_leader_had() -> None:
    node = Node(says={N2: {"fit": True, "index": 500}, N3: {"fit": True, "index": 500}})
    node.live(100, replace(LED, index=10))
    assert not node.fitness.may_ask(replace(LED, index=499), LAN, node.now_ms)
    assert node.fitness.may_ask(replace(LED, index=500), LAN, node.now_ms)


def test_who_gave_up_falls_silent_in_turns_and_asks_when_it_was_well_for_a_while() -> None:
    node = Node()
    node.live(patience_ms(LAN) + 200, UNLED)
    node.fitness.gave_up(node.now_ms)
    assert not node.fitness.silent(Quorum(), LAN, node.now_ms), "it has to say first that it holds nothing"
    node.live(sure_ms(LAN), UNLED)
    turn_ms = slowest_silence_ms(Quorum())
    silent = []
    for _ in range(4):
        silent.append(node.fitness.silent(Quorum(), LAN, node.now_ms))
        node.live(turn_ms + 2_000, UNLED)
    assert silent == [True, False, True, False]

    node.live(100, LED)
    assert not node.fitness.silent(Quorum(), LAN, node.now_ms)
    assert not node.fitness.may_ask(LED, LAN, node.now_ms)
    node.live(patience_ms(LAN), LED)
    assert node.fitness.may_ask(LED, LAN, node.now_ms)
    node.fitness.admitted()
    node.live(200, UNLED)
    node.live(100, LED)
    assert node.fitness.may_ask(LED, LAN, node.now_ms)


def test_patience_outlasts_every_election() -> None:
    for timing in PROFILES.values():
        assert patience_ms(timing) >= 2 * (2 * timing.raft_election_ms)
        assert sure_ms(timing) > 2 * timing.raft_election_ms
