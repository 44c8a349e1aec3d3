"""Tests of the quorum lease during a quorum change, and of who may declare a node down meanwhile."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.config import Config
from clussvc.model.ids import ClusterId, NodeId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.nodes import Node
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.settings import LAN
from clussvc.quorum.disk.messages import DiskLeaseRenewed, DiskLost
from clussvc.quorum.lease import QuorumLease
from clussvc.quorum.membership.failure_quorum import FailureQuorum
from clussvc.quorum.membership.regroup import declare_down, settled
from clussvc.quorum.switch import log_switch_blocker
from tests.unit.groups.samples import BUILT_IN_TYPES
from tests.unit.quorum.membership.heartbeat_peer import HeartbeatPeer

N1, N2, N3 = NodeId(1), NodeId(2), NodeId(3)
ALL = frozenset({N1, N2, N3})
DISK = Quorum(kind=QuorumKind.DISK, device="/dev/sdb", disk="0" * 15 + "1", sectors=25_600, generation=1)
ON_DISK = DISK.timing_of("lan")
SUSPECT_MS = 250


def quorum_lease(quorum: Quorum, *, now_ms: int = 0) -> QuorumLease:
    return QuorumLease(N1, quorum, suspect_ms=SUSPECT_MS, drift_ppm=1_000, now_ms=now_ms)


def changed(before: QuorumLease, quorum: Quorum, table: HeartbeatPeer, now_ms: int, *, acts: bool = True) -> None:
    former = ON_DISK if before.disk is not None else LAN
    before.change(quorum, table, active=acts, former=former, suspect_ms=SUSPECT_MS, now_ms=now_ms, first=False)


def held(until_ms: int) -> DiskLeaseRenewed:
    return DiskLeaseRenewed(epoch=1, until_ms=until_ms, previous_owner=None, previous_over_ms=0)


def exchange(one: HeartbeatPeer, other: HeartbeatPeer, now_ms: int, *, grants: bool = False, version: int = 1) -> None:
    """Exchange one heartbeat in each direction. ``other`` may grant a lease."""
    other.receive(one.send(now_ms), now_ms)
    one.receive(other.send(now_ms, grants=grants, voters_version=version), now_ms)


@pytest.fixture
def table() -> HeartbeatPeer:
    return HeartbeatPeer(N1, ALL)


def test_a_majority_counts_until_the_first_grant_and_never_again(table: HeartbeatPeer) -> None:
    mine, other = quorum_lease(Quorum()), HeartbeatPeer(N2, ALL)
    exchange(table, other, 100)
    assert mine.until_ms(table, ALL, 100) == 100 + LAN.lease_ms
    changed(mine, DISK, table, 120)
    assert mine.until_ms(table, ALL, 120) == 100 + LAN.lease_ms
    assert not mine.try_settle(table, ON_DISK, 130, active=True)
    exchange(table, other, 200, grants=True)
    assert mine.try_settle(table, ON_DISK, 200, active=True)
    exchange(table, other, 300)
    assert mine.until_ms(table, ALL, 300) == 200 + LAN.lease_ms == table.granted_until_ms()
    assert not mine.settled(200 + ON_DISK.silence_ms() - 1)
    assert mine.settled(200 + ON_DISK.silence_ms())


def test_the_owner_of_the_new_disk_runs_on_its_disk_lease(table: HeartbeatPeer) -> None:
    mine = quorum_lease(Quorum())
    exchange(table, HeartbeatPeer(N2, ALL), 100)
    changed(mine, DISK, table, 100)
    assert mine.disk is not None
    mine.disk.handle(held(300), table, 110)
    assert mine.try_settle(table, ON_DISK, 110, active=True)
    assert mine.until_ms(table, ALL, 110) == 300


def test_an_inactive_node_carries_over_no_lease(table: HeartbeatPeer) -> None:
    mine = quorum_lease(Quorum())
    exchange(table, HeartbeatPeer(N2, ALL), 100)
    changed(mine, DISK, table, 100, acts=False)
    assert mine.until_ms(table, ALL, 100) <= 100
    assert mine.settled(100)


def test_the_last_grant_from_the_old_disk_expires(table: HeartbeatPeer) -> None:
    mine, other = quorum_lease(replace(DISK, generation=0)), HeartbeatPeer(N2, ALL)
    exchange(table, other, 100, grants=True)
    changed(mine, Quorum(generation=1, former_hold_ms=700), table, 120)
    exchange(table, other, 200, grants=True)
    assert mine.bridge_until_ms == 100 + LAN.lease_ms
    assert mine.until_ms(table, ALL, 200) == 200 + LAN.lease_ms, "two of three have heard each other"
    assert mine.until_ms(table, frozenset({N1, N3, NodeId(4)}), 200) == 100 + LAN.lease_ms


def test_the_last_owner_continues_for_one_lease(table: HeartbeatPeer) -> None:
    mine = quorum_lease(replace(DISK, generation=0))
    assert mine.disk is not None
    mine.disk.handle(held(700), table, 0)
    changed(mine, Quorum(generation=1, former_hold_ms=700), table, 100)
    assert mine.until_ms(table, ALL, 100) == 700 + ON_DISK.lease_ms
    # The deciding node reads the change later, and from then on waits for a disk lease, a lease and the budget.
    judge = quorum_lease(Quorum(generation=1, former_hold_ms=700), now_ms=100).failure_quorum(ALL)
    let_go_ms = judge.not_before_ms(N1, silence_ms=ON_DISK.silence_ms(), lease_ms=ON_DISK.lease_ms)
    assert let_go_ms > 700 + ON_DISK.lease_ms + ON_DISK.release_budget_ms


def test_an_owner_that_lost_the_disk_before_has_nothing_left(table: HeartbeatPeer) -> None:
    mine = quorum_lease(replace(DISK, generation=0))
    assert mine.disk is not None
    mine.disk.handle(held(700), table, 0)
    mine.disk.handle(DiskLost(because="x"), table, 50)
    changed(mine, Quorum(generation=1, former_hold_ms=700), table, 100)
    assert mine.until_ms(table, ALL, 100) <= 100


# --- declaring an unsettled node down ---------------------------------------------------------------------------------


def config(*, unsettled: bool, nodes: frozenset[NodeId] = ALL) -> Config:
    one = Node(id=N1, name="N", addresses=(), port=1, up=True, voter=True, incarnation=1, boot=1)
    each = {node: replace(one, id=node, name=f"N{node}", unsettled=unsettled and node != N1) for node in nodes}
    return Config(
        cluster=ClusterId("c"),
        name="C",
        level=LEVEL_MAX,
        types=BUILT_IN_TYPES,
        timing=ON_DISK,
        quorum=DISK,
        voters_version=2,
        settling_version=2,
        nodes=each,
    )


def declared_down(known: Config, *, until_ms: int, third_hears: bool) -> list[NodeId]:
    """Return the nodes that are down at the end. N1 owns the disk and reaches N3, which may reach N2."""
    judge, third, silent = (
        HeartbeatPeer(N1, known.nodes),
        HeartbeatPeer(N3, known.nodes),
        HeartbeatPeer(N2, known.nodes),
    )
    jury = FailureQuorum(voters=frozenset({N1}), over_ms=0)
    found: list[NodeId] = []
    for now_ms in range(100, until_ms, 100):
        if third_hears:
            third.receive(silent.send(now_ms), now_ms)
        if N3 in known.nodes:
            exchange(judge, third, now_ms, version=2)
        found = [down.node for down in declare_down(known, judge, node=N1, failure_quorum=jury, now_ms=now_ms)]
    return found


@pytest.mark.parametrize(
    ("unsettled", "third_hears", "nodes", "expected"),
    [
        (True, True, ALL, []),
        (True, False, ALL, [N2]),
        (False, True, ALL, [N2]),
        (True, False, frozenset({N1, N2}), [N2]),
    ],
    ids=["a voter hears it", "nobody hears it", "it is settled", "two nodes: its majority needs the owner"],
)
def test_an_unsettled_node_is_down_only_when_its_majority_lease_has_expired_too(
    unsettled: bool, third_hears: bool, nodes: frozenset[NodeId], expected: list[NodeId]
) -> None:
    known = config(unsettled=unsettled, nodes=nodes)
    assert declared_down(known, until_ms=8_000, third_hears=third_hears) == expected


def test_a_node_is_settled_only_by_its_own_announcement() -> None:
    known, judge, other = config(unsettled=True), HeartbeatPeer(N1, ALL), HeartbeatPeer(N2, ALL)
    exchange(judge, other, 100, version=1)
    assert settled(known, judge, node=N1, announced_version=2) == ()
    exchange(judge, other, 200, version=2)
    assert [each.node for each in settled(known, judge, node=N1, announced_version=2)] == [N2]
    restarted = replace(known.nodes[N2], boot=7)
    again = replace(known, nodes={**known.nodes, N2: restarted})
    assert settled(again, judge, node=N1, announced_version=2) == ()


def test_the_log_switches_only_when_all_nodes_are_reachable_and_current() -> None:
    known, judge = config(unsettled=False), HeartbeatPeer(N1, ALL)
    others = HeartbeatPeer(N2, ALL), HeartbeatPeer(N3, ALL)

    def why(now_ms: int, *, to_majority: bool) -> str:
        return log_switch_blocker(known, judge, node=N1, announced_version=2, to_majority=to_majority, now_ms=now_ms)

    assert "N2 is unreachable" in why(100, to_majority=False)
    for other in others:
        exchange(judge, other, 100, version=1)
    assert "N2 has not adopted the current" in why(100, to_majority=False)
    for other in others:
        exchange(judge, other, 200, version=2)
    assert why(200, to_majority=False) == ""
    assert "N2 gets no heartbeats from N3" in why(200, to_majority=True)
    exchange(others[0], others[1], 250, version=2)
    for other in others:
        exchange(judge, other, 300, version=2)
    assert why(300, to_majority=True) == ""
