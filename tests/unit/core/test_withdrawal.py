"""The reason that a withdrawn node gives for going down."""

from unittest.mock import Mock

import pytest

from clussvc.core.health import HealthSupervisor
from clussvc.model.facts.nodes.down import Withdrew
from clussvc.model.facts.nodes.health import Unhealthy, WasUnhealthy, own_fault
from clussvc.model.states import HealthFault, NodePhase


@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        (HealthFault.MUTE, Unhealthy(node="N1", fault=own_fault(HealthFault.MUTE))),
        (HealthFault.NONE, WasUnhealthy()),
    ],
)
def test_the_reason_names_a_fault_only_while_it_lasts(fault, reason, monkeypatch):
    monkeypatch.setattr(HealthSupervisor, "fault", fault)
    context = Mock(phase=NodePhase.ASKING, now_ms=0, node=1)
    context.name = "N1"
    health = HealthSupervisor(context, Mock(), Mock(), None)
    health.own.mark_withdrawn(0)

    health.propose_withdrawal()

    assert Withdrew(problem=reason) == context.propose.call_args.args[1].because
