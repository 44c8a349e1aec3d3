"""Tests of when a node queries the witness, whose vote it drops, and which voter sets then count."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.config import Config
from clussvc.model.ids import ClusterId, NodeId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.nodes import Node
from clussvc.model.settings import LAN
from clussvc.model.voting.witness import Witness
from clussvc.quorum.virtual_voter import WitnessDecision
from clussvc.quorum.witness import (
    FIRST_WAIT_MS,
    LEASE_SHARE,
    RETRY_MS,
    SECOND_HEARTBEATS,
    SILENT_HEARTBEATS,
    QueryWitness,
    WitnessAnswered,
    WitnessClient,
)
from tests.unit.groups.samples import BUILT_IN_TYPES
from tests.unit.quorum.membership.heartbeat_peer import HeartbeatPeer

N1, N2, N3, N4 = (NodeId(number) for number in (1, 2, 3, 4))
BEAT_MS = LAN.heartbeat_interval_ms
SILENT_MS = int(SILENT_HEARTBEATS * BEAT_MS)
WITNESS = Witness(path="/mnt/witness", token="0" * 16, opened=3)


def config_of(*voters: NodeId, opened: int = 3, version: int = 3) -> Config:
    one = Node(id=N1, name="N", addresses=(), port=1, up=True, voter=True, incarnation=1, boot=1)
    nodes = {node: replace(one, id=node, name=f"N{node}") for node in voters}
    witness = replace(WITNESS, opened=opened)
    return Config(
        cluster=ClusterId("c"),
        name="C",
        level=LEVEL_MAX,
        types=BUILT_IN_TYPES,
        timing=LAN,
        voters_version=version,
        nodes=nodes,
        witness=witness,
    )


class WitnessHarness:
    """N1 exchanges heartbeats with the others until they fall silent. Its start-up wait is already over."""

    def __init__(self, *others: NodeId, leader: NodeId | None = N1) -> None:
        self.config = config_of(N1, *others)
        self.me = HeartbeatPeer(N1, others)
        self.others = {node: HeartbeatPeer(node, (N1,)) for node in others}
        self.leader = leader
        self.watch = WitnessClient(N1, -FIRST_WAIT_MS)
        self.now_ms = 0
        self.hear(*others, for_ms=1_000)

    @property
    def until_ms(self) -> int:
        """Until when N1 has quorum."""
        sets = self.watch.voter_sets(self.config, self.config.voters)
        return max(self.me.quorum_until_ms(each, self.now_ms) for each in sets)

    def ask(self) -> QueryWitness | None:
        """Return the next query. While N1 has quorum or is in a tie, the witness answers its reads at once."""
        query = self.next_query()
        is_tie = self.watch._tie is not None
        if query is not None and query.drop is None and (is_tie or self.until_ms > self.now_ms):
            self.watch.record_answer(WitnessAnswered(version=query.version, decision=None), self.now_ms)
            return self.next_query()
        return query

    def next_query(self) -> QueryWitness | None:
        return self.watch.next_query(
            self.config, self.me, leader=self.leader, until_ms=self.until_ms, now_ms=self.now_ms
        )

    def hear(self, *nodes: NodeId, for_ms: int) -> QueryWitness | None:
        """Exchange heartbeats with ``nodes`` for a while, and return the first query, if any."""
        until_ms = self.now_ms + for_ms
        while self.now_ms < until_ms:
            self.now_ms += BEAT_MS
            mine = self.me.send(self.now_ms)
            for node in nodes:
                self.others[node].receive(mine, self.now_ms)
                self.me.receive(self.others[node].send(self.now_ms), self.now_ms)
            if (query := self.ask()) is not None:
                return query
        return None

    def silence(self, *, limit_ms: int = 2_000) -> tuple[int, QueryWitness]:
        """Stop all heartbeats, and return the milliseconds until N1's first query, and the query."""
        began_ms = self.now_ms
        while self.now_ms - began_ms < limit_ms:
            self.now_ms += 1
            if (query := self.ask()) is not None:
                return self.now_ms - began_ms, query
        raise AssertionError("it never asked")


def test_the_witness_is_read_before_the_claim_is_due_and_must_answer() -> None:
    harness = WitnessHarness(N2)
    harness.now_ms += 2 * BEAT_MS
    for problem in ("it hangs", "it hangs", ""):
        assert harness.next_query().drop is None
        harness.watch.record_answer(WitnessAnswered(version=3, decision=None, problem=problem), harness.now_ms)
        harness.now_ms += RETRY_MS

    assert harness.next_query().drop == N2


def test_no_claim_while_all_voters_are_reachable() -> None:
    assert WitnessHarness(N2).hear(N2, for_ms=5_000) is None


def test_the_half_with_the_leader_queries_first_and_both_query_in_time() -> None:
    """One half waits for two missed heartbeats and the other for four. Both have some of their lease left."""
    with_leader, query = WitnessHarness(N2).silence()
    without, _ = WitnessHarness(N2, leader=N2).silence()

    assert query == QueryWitness(witness=WITNESS, version=3, voters=frozenset({N1, N2}), drop=N2)
    assert with_leader == SILENT_MS
    assert with_leader < without <= SECOND_HEARTBEATS * BEAT_MS
    assert without <= LAN.lease_ms * (1 - LEASE_SHARE)


def test_a_node_whose_heartbeats_are_lost_queries_once_the_peer_misses_two() -> None:
    """In a one-way partition the peer's heartbeats still arrive, but acknowledge nothing new."""
    harness = WitnessHarness(N2)
    began_ms = harness.now_ms
    query = None
    while query is None and harness.now_ms - began_ms < LAN.lease_ms:
        harness.now_ms += 1
        if not harness.now_ms % BEAT_MS:
            harness.me.receive(harness.others[N2].send(harness.now_ms), harness.now_ms)
        query = harness.ask()

    assert query is not None
    assert 2 * BEAT_MS <= harness.now_ms - began_ms <= 3 * BEAT_MS


@pytest.mark.parametrize(("heard", "drop"), [((N2,), N4), ((N3,), N4), ((N4,), N3)])
def test_two_of_four_drop_the_highest_of_the_other_voters(heard: tuple[NodeId, ...], drop: NodeId) -> None:
    harness = WitnessHarness(N2, N3, N4)
    query = harness.hear(*heard, for_ms=1_000)

    assert query is not None
    assert query.drop == drop


def test_less_than_half_only_reads_and_more_than_half_needs_nothing() -> None:
    assert WitnessHarness(N2, N3, N4).hear(N2, N3, for_ms=3_000) is None
    alone = WitnessHarness(N2, N3, N4)
    passed_ms, query = alone.silence()
    assert query.drop is None
    assert passed_ms >= LAN.lease_ms - BEAT_MS


def test_no_query_with_an_odd_number_a_closed_witness_or_no_witness() -> None:
    for config in (
        config_of(N1, N2, N3),
        config_of(N1, N2, opened=2),
        config_of(N1, N2, opened=0),
        replace(config_of(N1, N2), witness=Witness()),
    ):
        harness = WitnessHarness(N2)
        harness.config = config
        harness.now_ms += 300
        assert harness.until_ms > harness.now_ms
        assert harness.ask() is None


def test_a_closed_witness_is_read_without_quorum_since_the_log_may_still_need_it() -> None:
    harness = WitnessHarness(N2)
    harness.config = config_of(N1, N2, opened=2)
    _, query = harness.silence()

    assert (query.version, query.drop) == (2, None)


def test_a_node_that_was_just_started_waits_for_the_others() -> None:
    harness = WitnessHarness(N2)
    harness.watch = WitnessClient(N1, harness.now_ms)
    harness.me = HeartbeatPeer(N1, (N2,), now_ms=harness.now_ms)
    passed_ms, query = harness.silence(limit_ms=2 * FIRST_WAIT_MS)

    assert passed_ms == FIRST_WAIT_MS
    assert query.drop == N2


def test_one_query_at_a_time_with_a_pause_before_the_retry() -> None:
    harness = WitnessHarness(N2)
    _, query = harness.silence()
    harness.now_ms += 10
    assert harness.ask() is None
    harness.watch.record_answer(WitnessAnswered(version=3, decision=None, problem="it hangs"), harness.now_ms)
    passed_ms, again = harness.silence()
    assert again == query
    assert passed_ms == RETRY_MS


def test_a_decision_counts_for_its_version_while_it_is_open() -> None:
    harness = WitnessHarness(N2)
    decision = WitnessDecision(version=3, voters=frozenset({N1, N2}), dropped=N2)
    assert harness.watch.record_answer(WitnessAnswered(version=3, decision=decision), harness.now_ms) == decision
    assert harness.watch.record_answer(WitnessAnswered(version=3, decision=decision), harness.now_ms) is None
    both, left = frozenset({N1, N2}), frozenset({N1})

    assert harness.watch.voter_sets(harness.config, both) == (both, left)
    assert harness.watch.voter_sets(config_of(N1, N2, version=4), both) == (both,)
    assert harness.watch.voter_sets(config_of(N1, N2, opened=4, version=4), both) == (both,)
    assert harness.watch.voter_sets(None, both) == (both,)
    harness.now_ms += LAN.lease_ms
    assert harness.until_ms > harness.now_ms
    assert harness.ask() is None
