"""Tests of the node phase table and of which log entries admit a node."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from clussvc.core.shutdown import STOP_TIMEOUT_MS
from clussvc.model.ids import NodeId
from clussvc.model.objects.nodes import Node
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.admission import LEFTOVERS_TIMEOUT_MS, PHASES, Admission, Trigger

SAFETY = Path(__file__).resolve().parents[4] / "docs" / "safety.md"
BOOT = 5


def known(**changes):
    """Return the node's entry in the configuration."""
    given = {"up": True, "boot": BOOT, "attempt": 1, "incarnation": 3}
    return Node(
        id=NodeId(1), name="n1", addresses=("10.0.0.1",), port=1, voter=True, joining=False, **{**given, **changes}
    )


@pytest.fixture
def asking():
    """A node with an open admission request."""
    admission = Admission(leftovers=False, now_ms=0)
    admission.cleaned()
    admission.request_admission()
    return admission


def test_only_an_admission_makes_a_node_active():
    """Rule R2, checked against the table."""
    into_acting = {
        (phase, ending)
        for phase, row in PHASES.items()
        for ending, way in row.transitions.items()
        if PHASES[way.to].acts and not row.acts
    }

    assert into_acting == {(NodePhase.ASKING, Trigger.ADMITTED)}


def test_every_active_phase_can_release():
    for phase, row in PHASES.items():
        if row.acts:
            assert row.transitions[Trigger.OVER].to is NodePhase.RELEASING, phase


def test_every_phase_is_reached_and_every_rule_exists():
    ways = [way for row in PHASES.values() for way in row.transitions.values()]
    rules = {rule for way in ways for rule in re.findall(r"\bR\d", way.rule)}

    assert {way.to for way in ways} == {*NodePhase}
    assert rules <= set(re.findall(r"^### (R\d):", SAFETY.read_text(), re.MULTILINE))
    assert PHASES.keys() == {*NodePhase}


@pytest.mark.parametrize(
    ("said", "counts"),
    [
        (known(), True),
        (known(attempt=2), False),
        (known(boot=BOOT - 1), False),
        (known(up=False), False),
    ],
    ids=["the open question", "another question", "an earlier life", "declared down since"],
)
def test_only_an_answer_to_the_open_request_admits(asking, said, counts):
    assert asking.is_granted(said, BOOT) is counts


def test_a_lease_gap_cancels_the_request(asking):
    asking.cancel_request()

    assert not asking.is_granted(known(), BOOT)
    asking.request_admission()
    assert not asking.is_granted(known(), BOOT)
    assert asking.is_granted(known(attempt=2), BOOT)


@pytest.mark.parametrize(
    ("said", "over"),
    [(known(), False), (known(incarnation=4), True), (known(up=False, down_because="silence"), True), (None, True)],
    ids=["as admitted", "readmitted", "declared down", "evicted"],
)
def test_membership_lasts_as_long_as_the_log_records_it(asking, said, over):
    asking.admitted(3)

    assert bool(asking.membership_end_reason(said)) is over


def test_an_overdue_cleanup_is_reported_once():
    """The node must then be fenced (rule R4)."""
    admission = Admission(leftovers=True, now_ms=0)

    assert not admission.overdue(LEFTOVERS_TIMEOUT_MS - 1)
    assert "previous service process" in admission.overdue(LEFTOVERS_TIMEOUT_MS)
    assert not admission.overdue(LEFTOVERS_TIMEOUT_MS + 1)


def test_a_pause_extends_the_cleanup_deadline(asking):
    asking.admitted(3)
    asking.released("the lease was lost", 300)
    asking.paused(900)

    assert not asking.overdue(899)
    assert "not terminated in time" in asking.overdue(900)


def test_groups_have_a_timeout_to_leave_a_stopping_node(asking):
    asking.admitted(3)

    assert [
        asking.leave(now_ms, STOP_TIMEOUT_MS) for now_ms in (10, 10 + STOP_TIMEOUT_MS - 1, 10 + STOP_TIMEOUT_MS)
    ] == [
        False,
        False,
        True,
    ]


def test_a_transition_that_is_not_in_the_table_is_an_assertion_error(asking):
    asking.admitted(3)

    with pytest.raises(AssertionError):
        asking.cleaned()
