"""What a starting node reports while it replays or receives the Raft log."""

from dataclasses import replace

import pytest

from clussvc.core.actions import LogRecord
from clussvc.core.events import Committed, LeadershipChanged
from clussvc.core.node import NodeCore
from clussvc.model.settings import LAN
from clussvc.quorum.membership.heartbeat import PeerReport
from clussvc.state.updates import SetClusterProperties
from tests.unit.core.test_node import N1, N2, N3, PEERS, NodeHarness


def starting_node(stored_index):
    node = NodeHarness()
    node.core = NodeCore(
        node=N1, boot=5, timing=LAN, peers=PEERS, index=stored_index, config=node.config, now_ms=node.now_ms
    )
    node.clean()
    return node


def run(node, *, applies):
    """Deliver 12 s of heartbeats of healthy peers at entry 204. Return what the node logs, and its note."""
    actions = []
    for index in range(1, 61):
        node.now_ms += 200
        for peer, other in ((N2, N3), (N3, N2)):
            reports = (PeerReport(N1, 5, 9, 50), PeerReport(other, 1, 9, 50))
            received = node.heartbeat(peer, None, node.now_ms)
            heartbeat = replace(received.heartbeat, healthy=True, reports=reports, index=204)
            actions += node.receive(replace(received, heartbeat=heartbeat))
        if applies:
            proposal = node.proposal(SetClusterProperties())
            entry = Committed(index=index, proposal=proposal, config=node.config, refusal=None, records=())
            actions += node.handle(entry)
    logged = " ".join(str(action) for action in actions if isinstance(action, LogRecord))
    return logged, node.core.view(node.now_ms).note


@pytest.mark.parametrize("stored_index", [204, 0], ids=["replays", "receives"])
def test_the_port_is_suspected_only_when_entries_stop_arriving(stored_index):
    node = starting_node(stored_index)

    logged, note = run(node, applies=True)
    assert 1 == logged.count("is catching up")
    assert "it is catching up with the replicated log (entry 60 of 204)" in note
    assert "port" not in logged + note

    logged, note = run(node, applies=False)
    assert "TCP port" in note and "catching up" not in note


def test_a_node_that_waits_for_a_snapshot_is_catching_up():
    node = starting_node(7)
    node.handle(LeadershipChanged(leader=N2, is_leader=False, members=frozenset((N1, N2, N3))))

    for text in run(node, applies=False):
        assert "entry 7 of 204" in text and "port" not in text
