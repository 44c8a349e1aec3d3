"""The reason that a withdrawn node gives for going down."""

from unittest.mock import Mock

import pytest

from clussvc.core.health import HealthSupervisor
from clussvc.model.states import HealthFault, NodePhase


@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        (HealthFault.MUTE, "it is unhealthy: it cannot reach the coordinator"),
        (HealthFault.NONE, "it was unhealthy"),
    ],
)
def test_the_reason_names_a_fault_only_while_it_lasts(fault, reason, monkeypatch):
    monkeypatch.setattr(HealthSupervisor, "fault", fault)
    context = Mock(phase=NodePhase.ASKING, now_ms=0, node=1)
    health = HealthSupervisor(context, Mock(), Mock(), None)
    health.own.mark_withdrawn(0)

    health.propose_withdrawal()

    assert f"it has stopped all its resources because {reason}" == context.propose.call_args.args[1].because
