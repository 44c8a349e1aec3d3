"""What a node reports while it waits for a new Raft log, after losing its own."""

from dataclasses import replace

from clussvc.core.actions import LogRecord
from clussvc.core.events import QuorumChangeReceived
from clussvc.core.node import NodeCore
from clussvc.model.settings import LAN
from clussvc.quorum.membership.heartbeat import PeerReport
from tests.unit.core.test_node import N1, N2, N3, PEERS, NodeHarness


def waiting_node():
    node = NodeHarness()
    node.core = NodeCore(
        node=N1, boot=5, timing=LAN, peers=PEERS, index=0, config=node.config, now_ms=node.now_ms, lost_log=True
    )
    node.clean()
    return node


def listen(node):
    """Deliver 12 s of heartbeats of two healthy peers that receive none from the node. Return what it logs."""
    logged = []
    for _ in range(30):
        node.now_ms += 400
        received = []
        for peer, other in ((N2, N3), (N3, N2)):
            reports = (PeerReport(N1, 0, 0, 60_000), PeerReport(other, 1, 9, 50))
            each = node.heartbeat(peer, None, node.now_ms)
            received.append(replace(each, heartbeat=replace(each.heartbeat, healthy=True, reports=reports)))
        logged += [str(each) for each in node.receive(*received) if isinstance(each, LogRecord)]
    return " ".join(logged)


def test_the_node_names_the_lost_log_and_blames_no_port():
    node = waiting_node()

    logged = listen(node)

    view = node.core.view(node.now_ms)
    for text in (logged, view.note):
        assert "n1 has lost its Raft log" in text and "cluster quorum renew-log" in text
        assert "port" not in text
    assert "majority" not in view.note
    assert ["", ""] == [each.problem for each in view.peers.values()]


def test_ports_are_diagnosed_again_once_the_log_is_renewed():
    node = waiting_node()
    listen(node)
    quorum = replace(node.config.quorum, generation=node.config.quorum.generation + 1)

    node.handle(QuorumChangeReceived(index=9, config=replace(node.config, quorum=quorum)))
    listen(node)

    note = node.core.view(node.now_ms).note
    assert "Raft log" not in note
    assert "heartbeats from n1 to n2 and n3 are lost (UDP port" in note
