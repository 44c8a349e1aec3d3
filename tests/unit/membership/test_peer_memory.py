"""Of what others are reminded."""

from __future__ import annotations

from clussvc.membership.heartbeat import Heartbeat
from clussvc.membership.peer_memory import PAUSE_MS, PeerMemory, has_forgotten_others
from clussvc.model.ids import NodeId
from clussvc.model.states import NodePhase
from tests.unit.global_update.world import FOUND, World


def said(boot: int, index: int, phase: NodePhase = NodePhase.MEMBER) -> Heartbeat:
    return Heartbeat(
        sender=NodeId(2),
        boot=boot,
        seq=1,
        incarnation=1,
        phase=phase,
        attempt=0,
        index=index,
        voters_version=1,
        heard=(),
    )


def test_a_new_life_with_less_is_reminded_until_it_has_as_much() -> None:
    memory = PeerMemory()
    assert [memory.hear(said(5, index), 0) for index in (10, 12)] == [0, 0]
    assert memory.hear(said(5, 0, NodePhase.STOPPED), 1) == 0

    assert memory.hear(said(6, 7), 1_000) == 12
    assert memory.hear(said(6, 7), 1_000 + PAUSE_MS - 1) == 0
    assert memory.hear(said(6, 8), 1_000 + PAUSE_MS) == 12
    assert memory.hear(said(6, 12), 5_000) == 0
    assert memory.hear(said(6, 0, NodePhase.STOPPED), 5_001) == 0


def test_who_was_not_known_before_is_reminded_of_nothing() -> None:
    assert PeerMemory().hear(said(6, 0), 0) == 0


def test_who_reads_the_beginning_of_the_log_was_not_put_back():
    """The fourth node of a cluster is called by the second while it has read of the founder alone."""
    beginning = World().do(FOUND).config

    assert has_forgotten_others(beginning, caller=2, highest_known=1)
    assert not has_forgotten_others(beginning, caller=2, highest_known=4)
    assert not has_forgotten_others(beginning, caller=5, highest_known=4)
