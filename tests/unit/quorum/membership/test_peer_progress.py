"""Tests of reminding reverted nodes of their earlier log index."""

from __future__ import annotations

from clussvc.model.ids import NodeId
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.heartbeat import Heartbeat
from clussvc.quorum.membership.peer_progress import PAUSE_MS, PeerProgress, was_reverted_to_single_node
from tests.unit.state.world import CREATE_CLUSTER, World


def heartbeat_of(boot: int, index: int, phase: NodePhase = NodePhase.MEMBER) -> Heartbeat:
    return Heartbeat(
        sender=NodeId(2),
        boot=boot,
        seq=1,
        incarnation=1,
        phase=phase,
        attempt=0,
        index=index,
        voters_version=1,
        reports=(),
    )


def test_a_new_boot_with_a_lower_index_is_reminded_until_it_catches_up() -> None:
    memory = PeerProgress()
    assert [memory.record(heartbeat_of(5, index), 0) for index in (10, 12)] == [0, 0]
    assert memory.record(heartbeat_of(5, 0, NodePhase.STOPPED), 1) == 0

    assert memory.record(heartbeat_of(6, 7), 1_000) == 12
    assert memory.record(heartbeat_of(6, 7), 1_000 + PAUSE_MS - 1) == 0
    assert memory.record(heartbeat_of(6, 8), 1_000 + PAUSE_MS) == 12
    assert memory.record(heartbeat_of(6, 12), 5_000) == 0
    assert memory.record(heartbeat_of(6, 0, NodePhase.STOPPED), 5_001) == 0


def test_an_unknown_node_is_not_reminded() -> None:
    assert PeerProgress().record(heartbeat_of(6, 0), 0) == 0


def test_a_node_replaying_the_start_of_the_log_is_not_considered_reverted():
    """The fourth node is contacted by the second while it has only read the founding entry."""
    beginning = World().do(CREATE_CLUSTER).config

    assert was_reverted_to_single_node(beginning, caller=2, highest_known=1)
    assert not was_reverted_to_single_node(beginning, caller=2, highest_known=4)
    assert not was_reverted_to_single_node(beginning, caller=5, highest_known=4)
