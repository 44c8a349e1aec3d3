"""Short heartbeats: who gets them, what they carry, and that their size is independent of the cluster's."""

from __future__ import annotations

import pytest

from clussvc.consensus.transport.heartbeats import parse_heartbeat
from clussvc.model.ids import NodeId
from clussvc.model.settings import LAN
from clussvc.quorum.membership.heartbeat import OTHER_NODES, HeartbeatTable, ReceivedHeartbeat
from clussvc.system.native import Heartbeats
from tests.unit.system.native.test_heartbeats import heartbeats, vouch


def cluster(size: int) -> dict[int, Heartbeats]:
    """Return the nodes of a cluster."""
    nodes = range(1, size + 1)
    made = {node: heartbeats(node, peers=tuple(each for each in nodes if each != node)) for node in nodes}
    for each in made.values():
        vouch(each)
    return made


def report_to_first(nodes: dict[int, Heartbeats], now_ms: int, *, silent: tuple[int, ...] = ()) -> None:
    """Deliver a heartbeat of every other node to node 1."""
    for node, each in nodes.items():
        if node != 1 and node not in silent:
            assert nodes[1].receive(each.compose(now_ms), now_ms)[0] == "received"


def short_from_first(nodes: dict[int, Heartbeats], now_ms: int) -> ReceivedHeartbeat:
    """Return the short heartbeat of node 1 as node 2 reads it."""
    nodes[1].compose(now_ms)
    assert nodes[2].receive(nodes[1].compose_short(2), now_ms)[0] == "received"
    return parse_heartbeat(nodes[2].take()[-1])


@pytest.mark.parametrize(("size", "length"), [(15, 0), (16, 97), (64, 97), (256, 97)])
def test_size_is_independent_of_the_number_of_nodes(size: int, length: int) -> None:
    nodes = cluster(size)
    report_to_first(nodes, 10)
    nodes[1].compose(20)

    assert {len(nodes[1].compose_short(node)) for node in range(2, size + 1)} == {length}


def test_acknowledges_the_receiver_and_reports_every_long_silence() -> None:
    nodes = cluster(20)
    report_to_first(nodes, 10, silent=(9,))
    report_to_first(nodes, 900, silent=(7, 9))

    received = short_from_first(nodes, 1_000)

    assert received.acknowledged_ms == 900
    silences = [(each.node, each.silent_ms) for each in received.heartbeat.reports]
    assert silences == [(2, 100), (7, 990), (9, 1_000), (OTHER_NODES, 150)]
    assert [node for node in range(2, 21) if not received.heartbeat.receives(NodeId(node), 250)] == [7, 9]
    assert not received.heartbeat.receives(NodeId(3), 149)


def test_silent_nodes_and_nodes_with_other_peers_get_the_full_form() -> None:
    nodes = cluster(20)
    nodes[4].set_peers((1, 2, 3), 0)
    report_to_first(nodes, 10, silent=(5,))
    nodes[1].compose(20)

    assert [node for node in range(2, 21) if not nodes[1].compose_short(node)] == [4, 5]


def test_summary_says_nothing_about_a_node_that_the_sender_does_not_track() -> None:
    nodes = cluster(20)
    report_to_first(nodes, 10)
    nodes[2].set_peers((1, *range(3, 22)), 15)

    received = short_from_first(nodes, 20)

    assert received.acknowledged_ms == 10
    assert not received.heartbeat.receives(NodeId(21), 250)


def test_earlier_summary_says_nothing_about_a_node_that_is_added() -> None:
    nodes, table = cluster(20), HeartbeatTable(node=NodeId(2), timing=LAN)
    table.set_peers([NodeId(each) for each in nodes if each != 2], 0)
    report_to_first(nodes, 10)
    assert table.record(short_from_first(nodes, 20))

    table.set_peers([*table.peers, NodeId(21)], 30)

    heartbeat = table.last(NodeId(1))
    assert heartbeat is not None and not heartbeat.receives(NodeId(21), 250)


def test_nothing_is_sent_after_the_payload_has_expired() -> None:
    nodes = cluster(20)
    report_to_first(nodes, 10)
    vouch(nodes[1], until_ms=100)

    assert nodes[1].compose(99) and nodes[1].compose_short(2)
    assert not nodes[1].compose(100) and not nodes[1].compose_short(2)
