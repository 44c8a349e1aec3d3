"""Desired rule states apply whether or not the host is running, and a drainstop waits for a fresh connection count."""

from __future__ import annotations

from clussvc.nlb.protocol.messages import ConnectionsReported, Control, HostStatus, RuleState
from tests.unit.nlb.protocol.wire import RULES, Wire, settled


def set_states(wire: Wire, number: int, passing: dict[int, RuleState]) -> None:
    wire.perform(number, wire.hosts[number].set_rule_states(passing, wire.now_ms))
    wire.run(50)


def test_desired_rule_states_are_applied_and_reverted() -> None:
    """Other hosts take over a drained rule. A rule that is no longer listed is enabled again."""
    wire = settled(1, 2)
    set_states(wire, 1, {RULES[1].code(): RuleState.DRAINING})
    assert (0, 60, 30) == (wire.owned(1), wire.owned(2), wire.owned(1, slot=2))
    set_states(wire, 1, {RULES[1].code(): RuleState.DISABLED})
    assert RuleState.DISABLED is wire.tables[1].slots[1].passing
    set_states(wire, 1, {})
    assert (30, 30) == (wire.owned(1), wire.owned(2))


def test_rule_states_set_while_stopped_apply_after_the_start() -> None:
    wire = settled(1, 2)
    wire.control(1, Control.STOP)
    set_states(wire, 1, {RULES[1].code(): RuleState.DRAINING})
    wire.control(1, Control.START)
    wire.run(3_000)
    assert (0, 60) == (wire.owned(1), wire.owned(2))


def test_connection_report_from_before_a_drainstop_is_ignored() -> None:
    """A connection may have been opened since, so the host stops only after a new report."""
    wire = settled(1, 2)
    nothing = (0, 0, 0, 0)
    wire.send(1, ConnectionsReported(number=wire.tables[1].number, total=0, buckets=nothing))
    assert wire.control(1, Control.DRAINSTOP) is HostStatus.OK
    wire.run(50)
    assert wire.state(1) == "draining"
    wire.send(1, ConnectionsReported(number=wire.tables[1].number, total=1, buckets=(0, 1, 0, 0)))
    assert wire.state(1) == "draining"
    wire.send(1, ConnectionsReported(number=wire.tables[1].number, total=0, buckets=nothing))
    assert wire.state(1) == "stopped"
