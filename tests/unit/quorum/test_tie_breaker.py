"""Tests of the coordinator's tie-breaker steps as nodes are lost and return."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.config import Config
from clussvc.model.ids import ClusterId, NodeId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.nodes import Node
from clussvc.model.settings import FAST, LAN
from clussvc.model.states import NodePhase
from clussvc.model.voting.witness import Witness
from clussvc.quorum.tie_breaker import VoteStep, next_step
from clussvc.quorum.virtual_voter import WitnessDecision, dropped_vote_voter, witness_voter
from clussvc.state.updates import CloseWitness, DropVote, OpenWitness, SetVoter
from tests.unit.groups.samples import BUILT_IN_TYPES
from tests.unit.quorum.membership.heartbeat_peer import HeartbeatPeer

N1, N2, N3 = (NodeId(number) for number in (1, 2, 3))
BEAT_MS = LAN.heartbeat_interval_ms
WITNESS = Witness(path="/mnt/witness", token="0" * 16)
W7, W6 = witness_voter(7), witness_voter(6)
D2, D3 = dropped_vote_voter(N2), dropped_vote_voter(N3)
BOTH = WitnessDecision(version=6, voters=frozenset({N1, N2}), dropped=N2)


def config_of(
    *voters: NodeId,
    others: tuple[NodeId, ...] = (),
    down: tuple[NodeId, ...] = (),
    opened: int = 0,
    witness: bool = True,
    dynamic: bool = False,
) -> Config:
    """Return a configuration with voters version 7."""
    one = Node(id=N1, name="N", addresses=(), port=1, incarnation=1, boot=1)
    nodes = {
        node: replace(one, id=node, name=f"N{node}", voter=node in voters, up=node not in down)
        for node in sorted((*voters, *others))
    }
    return Config(
        cluster=ClusterId("c"),
        name="C",
        level=LEVEL_MAX,
        types=BUILT_IN_TYPES,
        timing=LAN,
        voters_version=7,
        nodes=nodes,
        witness=replace(WITNESS, opened=opened) if witness else Witness(),
        dynamic_votes=dynamic,
    )


def step(
    config: Config,
    *log_members: NodeId,
    decision: WitnessDecision | None = None,
    heard: tuple[NodeId, ...] | None = None,
    says: int = 7,
    phase: NodePhase = NodePhase.MEMBER,
    later_ms: int = 1,
) -> VoteStep:
    """Return N1's next step. The nodes that are up, or those in ``heard``, all exchange heartbeats."""
    present = tuple(n for n in config.nodes if config.nodes[n].up) if heard is None else (N1, *heard)
    stations = {node: HeartbeatPeer(node, tuple(config.nodes)) for node in present}
    for now_ms in range(BEAT_MS, 6 * BEAT_MS, BEAT_MS):
        for speaker in stations.values():
            beat = speaker.send(now_ms, voters_version=says, phase=phase)
            for listener in stations.values():
                if listener is not speaker:
                    listener.receive(beat, now_ms)
    return next_step(
        config,
        stations[N1],
        node=N1,
        log_members=frozenset(log_members),
        decision=decision,
        now_ms=5 * BEAT_MS + later_ms,
    )


def test_an_even_number_gets_the_virtual_voter_and_then_an_open_witness() -> None:
    config = config_of(N1, N2)

    assert step(config, N1, N2) == VoteStep(add_log_members=(W7,))
    assert step(config, N1, N2, W7) == VoteStep(update=OpenWitness(voters_version=7))
    assert step(config_of(N1, N2, opened=7), N1, N2, W7) == VoteStep()


def test_the_witness_opens_only_when_every_node_uses_the_current_voters() -> None:
    assert step(config_of(N1, N2), N1, N2, says=6) == VoteStep()
    assert step(config_of(N1, N2), N1, N2, W7, says=6) == VoteStep()


def test_no_tie_breaker_for_an_odd_number_or_without_a_witness() -> None:
    assert step(config_of(N1, N2, N3), N1, N2, N3) == VoteStep()
    assert step(config_of(N1, N2, witness=False), N1, N2) == VoteStep()


def test_the_witness_decision_is_applied() -> None:
    config = config_of(N1, N2, opened=7)
    decision = replace(BOTH, version=7)

    assert step(config, N1, N2, W7, decision=decision, heard=()) == VoteStep(update=DropVote(node=N2, voters_version=7))
    assert step(config, N1, N2, W7, decision=BOTH) == VoteStep()


def test_the_dropped_node_leaves_the_log_before_the_virtual_voter() -> None:
    """In the opposite order, the remaining nodes could not commit the change."""
    config = config_of(N1, others=(N2,), down=(N2,), opened=6)

    assert step(config, N1, N2, W6, decision=BOTH) == VoteStep(remove_log_members=(N2,))
    assert step(config, N1, W6, decision=BOTH) == VoteStep(remove_log_members=(W6,))
    assert step(config, N1) == VoteStep()


def test_a_returning_node_joins_the_log_with_its_vote_dropped() -> None:
    back = config_of(N1, others=(N2,))
    give = SetVoter(node=N2, voter=True, voters_version=7)

    assert step(back, N1) == VoteStep(update=give, add_log_members=(D2,))
    assert step(back, N1, D2) == VoteStep(update=give, add_log_members=(N2,))
    assert step(back, N1, N2, D2) == VoteStep(update=give)
    assert step(config_of(N1, N2), N1, N2, D2, says=6) == VoteStep()
    assert step(config_of(N1, N2), N1, N2, D2) == VoteStep(remove_log_members=(D2,))
    # That does not hold up another node that wants to join.
    assert step(config_of(N1, N2, others=(N3,)), N1, N2, D2).remove_log_members == (D2,)


def test_a_node_that_was_just_lost_does_not_rejoin_the_log() -> None:
    """Its last heartbeat is more than two intervals old."""
    config = config_of(N1, others=(N2,))
    me, other = HeartbeatPeer(N1, (N2,)), HeartbeatPeer(N2, (N1,))
    other.receive(me.send(100), 100)
    me.receive(other.send(101, voters_version=7), 101)

    def members(now_ms: int) -> tuple[NodeId, ...]:
        made = next_step(config, me, node=N1, log_members=frozenset({N1}), decision=None, now_ms=now_ms)
        return made.add_log_members

    assert members(101 + 2 * BEAT_MS) == (D2,)
    assert members(101 + 2 * BEAT_MS + 1) == ()


@pytest.mark.parametrize("heard", [(N2,), (N2, N3)])
def test_any_membership_change_closes_the_witness_first(heard: tuple[NodeId, ...]) -> None:
    evicting = config_of(N1, N2, opened=7)
    gone = replace(evicting.nodes[N2], up=False, evicting=True)
    joining = config_of(N1, N2, others=(N3,), opened=7)
    close = VoteStep(update=CloseWitness(voters_version=7))

    assert step(replace(evicting, nodes={**evicting.nodes, N2: gone}), N1, N2, W7, heard=()) == close
    assert step(joining, N1, N2, W7, heard=heard) == (close if N3 in heard else VoteStep())


def test_dynamic_votes_keep_an_odd_number_by_dropping_the_extra_vote() -> None:
    down = config_of(N1, N2, N3, down=(N3,), witness=False, dynamic=True)
    assert step(down, N1, N2, N3).update == SetVoter(node=N3, voter=False, voters_version=7)
    two = config_of(N1, N2, others=(N3,), down=(N3,), witness=False, dynamic=True)
    assert step(two, N1, N2, N3) == VoteStep(
        update=SetVoter(node=N2, voter=False, voters_version=7), remove_log_members=(N3,)
    )
    one = config_of(N1, others=(N2, N3), down=(N3,), witness=False, dynamic=True)
    assert step(one, N1, N2) == VoteStep(add_log_members=(D2,))
    assert step(one, N1, N2, D2) == VoteStep()


def test_dynamic_votes_with_a_witness_keep_an_even_number() -> None:
    two = config_of(N1, N2, others=(N3,), down=(N3,), dynamic=True)

    assert step(two, N1, N2) == VoteStep(add_log_members=(W7,))


def test_a_node_that_does_not_know_the_coordinator_rejoins_on_the_reports_of_others() -> None:
    """It was away while N1 joined and sends only to the nodes it knows. The coordinator has seen only an
    earlier boot.
    """
    config = config_of(N1, N2, others=(N3,), witness=False)
    me, other = HeartbeatPeer(N1, (N2, N3)), HeartbeatPeer(N2, (N1, N3))
    earlier, away = HeartbeatPeer(N3, (N1, N2)), HeartbeatPeer(N3, (N2,), boot=2, now_ms=5_000)
    me.receive(earlier.send(100), 101)

    def members(now_ms: int) -> tuple[NodeId, ...]:
        log_members = frozenset({N1, N2})
        return next_step(config, me, node=N1, log_members=log_members, decision=None, now_ms=now_ms).add_log_members

    other.receive(me.send(5_990), 5_990)
    me.receive(other.send(5_991), 5_991)
    assert members(6_000) == ()
    other.receive(away.send(6_000), 6_000)
    me.receive(other.send(6_001), 6_001)
    assert members(6_002) == (N3,)


def test_a_rejoining_node_stays_in_the_log_until_it_may_request_admission() -> None:
    """If it were removed and added repeatedly, it would never follow the log for long enough."""
    config = config_of(N1, others=(N2,), down=(N2,), dynamic=True)

    assert step(config, N1, N2, D2, heard=(N2,), phase=NodePhase.ASKING) == VoteStep()
    assert step(config, N1, N2, D2, heard=(N2,), phase=NodePhase.STOPPING).remove_log_members == (N2,)
    assert step(config, N1, N2, D2).remove_log_members == (N2,)


def test_a_node_that_has_missed_a_faster_profile_is_awaited_between_its_heartbeats() -> None:
    """The preparation is kept for a limited time, and the node is added only right after a heartbeat."""
    config = replace(config_of(N1, others=(N2,), down=(N2,), dynamic=True), timing=FAST, timing_version=7)
    slow = {"heard": (N2,), "phase": NodePhase.ASKING, "says": 6}

    assert step(config, N1, **slow, later_ms=BEAT_MS - 1) == VoteStep(add_log_members=(D2,))
    assert step(config, N1, D2, **slow, later_ms=BEAT_MS - 1) == VoteStep()
    assert step(config, N1, D2, **slow, later_ms=2_001) == VoteStep(remove_log_members=(D2,))
    assert step(config, N1, D2, **slow | {"says": 7}, later_ms=BEAT_MS - 1) == VoteStep(remove_log_members=(D2,))
    assert step(config, N1, D2, **slow) == VoteStep(add_log_members=(N2,))
