"""A node that is not an active member first says what that means."""

from dataclasses import replace

from clussvc.diagnostics.status.inactive import describe_inactive_node
from clussvc.model.facts.nodes.combining import all_of
from clussvc.model.facts.nodes.networks import NoCarrier
from clussvc.model.facts.nodes.phases import AwaitsRelease, LeftCluster
from clussvc.model.facts.nodes.releasing import VotesMissing
from clussvc.model.ids import NodeId
from clussvc.model.states import NodePhase
from clussvc.model.view import LiveView, PeerView
from tests.unit.diagnostics.status.test_report import healthy

CUT_OFF = LiveView(
    node=NodeId(1),
    phase=NodePhase.RELEASING,
    incarnation=1,
    holds_quorum=False,
    quorum_lease_ms=0,
    votes_held=1,
    votes_needed=2,
    coordinator=None,
    index=1,
    peers={NodeId(number): PeerView(silent_ms=9_000, lease_ms=0) for number in (2, 3)},
    note=all_of(LeftCluster(because=VotesMissing()), AwaitsRelease()),
)


def test_the_missing_nodes_replace_the_reason_that_they_imply():
    expected = "NODE1 has no quorum and is stopping its groups. NODE2 and NODE3 are unreachable."

    assert describe_inactive_node(healthy(), CUT_OFF) == expected


def test_any_other_reason_is_kept():
    fault = NoCarrier(adapter="eth0")

    assert fault in describe_inactive_node(healthy(), replace(CUT_OFF, note=all_of(fault, CUT_OFF.note)))
