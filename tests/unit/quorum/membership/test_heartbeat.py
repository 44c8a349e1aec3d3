"""Tests of leases and silences, the arithmetic behind rules R2 and R3."""

from __future__ import annotations

from hypothesis import example, given
from hypothesis import strategies as st

from clussvc.model.ids import NodeId
from clussvc.model.settings import LAN
from clussvc.model.states import NodePhase
from tests.unit.quorum.membership.heartbeat_peer import HeartbeatPeer

N1, N2, N3 = NodeId(1), NodeId(2), NodeId(3)
VOTERS = frozenset((N1, N2, N3))


def table(node: NodeId, *, boot: int = 1) -> HeartbeatPeer:
    return HeartbeatPeer(node, VOTERS, boot=boot)


def beat(sender: HeartbeatPeer, now_ms: int) -> bytes:
    return sender.send(now_ms)


def test_a_lease_runs_from_the_moment_of_sending() -> None:
    """A heartbeat sent at 1000 and acknowledged at 1300 gives a lease until 1500, not 1800."""
    one, two = table(N1), table(N2)
    two.receive(beat(one, 1_000), 1_100)
    one.receive(beat(two, 1_200), 1_300)

    assert one.lease_until_ms(N2) == 1_000 + LAN.lease_ms


def test_a_silent_peer_is_missing_only_if_no_other_peer_hears_it() -> None:
    one, two, three = table(N1), table(N2), table(N3)
    three.receive(beat(two, 9_000), 9_001)
    one.receive(beat(three, 9_010), 9_011)
    assert not one.is_missing(N2, 9_020)

    one.receive(beat(three, 12_000), 12_001)
    assert (True, False) == (one.is_missing(N2, 12_010), one.is_missing(N3, 12_010))


def test_an_unacknowledged_heartbeat_gives_no_lease() -> None:
    one, two = table(N1), table(N2)
    beat(one, 1_000)
    one.receive(beat(two, 1_200), 1_300)

    assert one.lease_until_ms(N2) == -1


def test_an_acknowledgement_for_an_earlier_boot_gives_no_lease() -> None:
    """The peer has not received anything from the restarted process."""
    old, new, two = table(N1), table(N1, boot=2), table(N2)
    two.receive(beat(old, 1_000), 1_001)
    beat(new, 1_002)
    new.receive(beat(two, 1_003), 1_004)

    assert new.lease_until_ms(N2) == -1


def test_old_and_repeated_heartbeats_are_ignored() -> None:
    """Datagrams can be duplicated and reordered."""
    one, two = table(N1), table(N2)
    first, second = beat(two, 1_000), beat(two, 1_100)

    assert one.receive(second, 1_101)
    assert not one.receive(first, 1_102)
    assert not one.receive(second, 1_103)
    assert one.silent_ms(N2, 1_201) == 100


def test_quorum_needs_a_majority_of_leases() -> None:
    """With three voters one peer's lease suffices, and it lasts as long as the longest of them."""
    one, two, three = table(N1), table(N2), table(N3)
    for peer, at_ms in ((two, 1_000), (three, 1_100)):
        peer.receive(beat(one, at_ms), at_ms + 1)
        one.receive(beat(peer, at_ms + 2), at_ms + 3)

    assert one.quorum_until_ms(VOTERS, 1_200) == 1_100 + LAN.lease_ms
    assert one.votes_held(VOTERS, 1_200) == 3
    assert one.votes_held(VOTERS, 1_550) == 2


def test_a_single_voter_always_holds_quorum() -> None:
    """It gets one lease at a time, so that its deadman timers have a deadline."""
    assert table(N1).quorum_until_ms(frozenset((N1,)), 5_000) == 5_000 + LAN.lease_ms


def test_a_non_voter_needs_a_majority_of_the_voters() -> None:
    """A joining node gets its quorum entirely from other nodes."""
    four, one = table(NodeId(4)), HeartbeatPeer(N1, (NodeId(4),))
    one.receive(four.send(1_000, phase=NodePhase.ASKING, attempt=1), 1_001)
    four.receive(one.send(1_002), 1_003)

    assert four.quorum_until_ms(frozenset((N1,)), 1_100) == 1_000 + LAN.lease_ms
    assert four.quorum_until_ms(frozenset((N1, N2)), 1_100) == -1


def test_silences_that_do_not_overlap_prove_nothing() -> None:
    """N3 was silent at N2 first and at N1 later. It always had a majority and must not be declared down."""
    one, two, three = table(N1), table(N2), table(N3)
    one.receive(beat(three, 500), 501)
    two.receive(beat(one, 1_000), 1_001)
    # N2 reports one second of silence at 1010. It then receives from N3 again, but its next report is lost.
    one.receive(beat(two, 1_010), 1_011)
    one.receive(beat(three, 1_000), 1_001)

    assert one.common_silence_ms(N3, VOTERS, 2_011, newborn_grace_ms=0) < LAN.silence_ms()


def test_a_common_silence_of_a_majority_counts() -> None:
    """Neither survivor has received anything since 1000, and N2's report is fresh."""
    one, two, three = table(N1), table(N2), table(N3)
    last = beat(three, 1_000)
    one.receive(last, 1_001)
    two.receive(last, 1_002)
    for now_ms in range(1_100, 1_900, 100):
        two.receive(beat(one, now_ms), now_ms + 1)
        one.receive(beat(two, now_ms + 2), now_ms + 3)

    silence_ms = one.common_silence_ms(N3, VOTERS, 1_803, newborn_grace_ms=0)
    assert 790 <= silence_ms <= 801


def test_a_silence_from_before_the_current_incarnation_proves_nothing() -> None:
    """N3 returned after a long absence and was admitted. N2's earlier report must not count against it."""
    one, two, three = table(N1), table(N2), table(N3)
    last = beat(three, 1_000)
    one.receive(last, 1_001)
    two.receive(last, 1_002)
    for now_ms in range(1_100, 3_000, 100):
        two.receive(beat(one, now_ms), now_ms + 1)
        one.receive(beat(two, now_ms + 2), now_ms + 3)
    assert one.common_silence_ms(N3, VOTERS, 2_999, newborn_grace_ms=0) > LAN.silence_ms()

    one.record_incarnation(N3, 2, 2_950)
    assert one.common_silence_ms(N3, VOTERS, 2_999, newborn_grace_ms=0) < 50
    one.record_incarnation(N3, 2, 2_999)
    for now_ms in range(3_000, 4_000, 100):
        two.receive(beat(one, now_ms), now_ms + 1)
        one.receive(beat(two, now_ms + 2), now_ms + 3)
    assert one.common_silence_ms(N3, VOTERS, 3_950, newborn_grace_ms=0) > LAN.silence_ms()


def test_a_report_of_unknown_age_is_ignored() -> None:
    """N2 acknowledges none of our heartbeats, so its report could be arbitrarily old."""
    one, two, three = table(N1), table(N2), table(N3)
    beat(two, 0)
    one.receive(beat(three, 0), 1)
    one.receive(beat(two, 9_000), 9_001)

    assert one.common_silence_ms(N3, VOTERS, 9_002, newborn_grace_ms=0) == 0


def test_a_new_coordinator_gives_the_others_time_to_appear() -> None:
    """Right after the whole cluster starts, no heartbeats have arrived yet."""
    one, two = HeartbeatPeer(N1, VOTERS, now_ms=10_000), HeartbeatPeer(N2, VOTERS, now_ms=10_000)
    for now_ms in range(10_000, 12_100, 100):
        two.receive(beat(one, now_ms), now_ms + 1)
        one.receive(beat(two, now_ms + 2), now_ms + 3)

    assert one.common_silence_ms(N3, VOTERS, 12_003, newborn_grace_ms=3_000) == 0
    assert one.common_silence_ms(N3, VOTERS, 12_003, newborn_grace_ms=0) > LAN.silence_ms()


def test_silence_starts_anew_when_a_node_is_tracked_again() -> None:
    """Node 1 gave node 3 a lease, stopped tracking it (a replayed log starts with few members) and tracks it again."""
    one, two, three = table(N1), table(N2), table(N3)
    for now_ms in range(1_000, 2_000, 100):
        for sender, others in ((one, (two, three)), (two, (one,)), (three, (one,))):
            heartbeat = beat(sender, now_ms)
            for other in others:
                other.receive(heartbeat, now_ms)
    assert three.lease_until_ms(N1) == 1_800 + LAN.lease_ms
    one.track((N2,), 1_999)
    one.track(VOTERS, 2_000)
    for now_ms in (2_000, 2_100, 2_200):
        two.receive(beat(one, now_ms), now_ms)
        one.receive(beat(two, now_ms), now_ms)

    for judge in (one, two):
        assert judge.common_silence_ms(N3, frozenset((N1,)), 2_200, newborn_grace_ms=0) <= 200


@given(
    steps=st.lists(
        st.tuples(st.sampled_from([N1, N2, N3]), st.integers(1, 300), st.sets(st.sampled_from([N1, N2, N3]))),
        max_size=120,
    )
)
@example(steps=[(N1, 201, set()), (N1, 300, set()), (N1, 300, set()), (N2, 1, set()), (N3, 1, {N1}), (N2, 1, {N1})])
def test_a_node_has_no_quorum_after_a_common_silence_of_a_majority(
    steps: list[tuple[NodeId, int, set[NodeId]]],
) -> None:
    """Check the safety proof in the heartbeat module against any pattern of lost messages.

    Whenever one table allows declaring a node down, that node's own table shows that it has had no quorum for at least
    the release budget. A node that gains or regains quorum does so as a new incarnation, and earlier silences do not
    count against it.
    """
    tables = {node: table(node) for node in VOTERS}
    incarnations = dict.fromkeys(VOTERS, 0)
    holding: set[NodeId] = set()
    now_ms = 0
    for sender, pause_ms, lost in steps:
        now_ms += pause_ms
        holding = {node for node in holding if tables[node].quorum_until_ms(VOTERS, now_ms) > now_ms}
        heartbeat = beat(tables[sender], now_ms)
        for receiver in VOTERS - {sender} - lost:
            tables[receiver].receive(heartbeat, now_ms)
        for node in VOTERS - holding:
            if tables[node].quorum_until_ms(VOTERS, now_ms) > now_ms:
                holding.add(node)
                incarnations[node] += 1
                for other in VOTERS - {node}:
                    tables[other].record_incarnation(node, incarnations[node], now_ms)
        for judge in VOTERS:
            for judged in VOTERS - {judge}:
                silence_ms = tables[judge].common_silence_ms(judged, VOTERS, now_ms, newborn_grace_ms=0)
                if silence_ms >= LAN.silence_ms():
                    lost_at_ms = tables[judged].quorum_until_ms(VOTERS, now_ms)
                    assert lost_at_ms <= now_ms - LAN.release_budget_ms
