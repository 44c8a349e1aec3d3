"""The phases of a node as a table, and which answers of the log let it act."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from clussvc.membership.admission import LEFTOVERS_TIMEOUT_MS, PHASES, STOP_TIMEOUT_MS, Admission, Ending
from clussvc.model.config import Node
from clussvc.model.ids import NodeId
from clussvc.model.states import NodePhase

SAFETY = Path(__file__).resolve().parents[3] / "docs" / "safety.md"
BOOT = 5


def known(**changes):
    """What the log says of the node."""
    given = {"up": True, "boot": BOOT, "attempt": 1, "incarnation": 3}
    return Node(
        id=NodeId(1), name="n1", addresses=("10.0.0.1",), port=1, voter=True, joining=False, **{**given, **changes}
    )


@pytest.fixture
def asking():
    """Its question is open."""
    admission = Admission(leftovers=False, now_ms=0)
    admission.cleaned()
    admission.ask()
    return admission


def test_only_an_answer_of_the_log_lets_a_node_act():
    """Rule R2, read off the table."""
    into_acting = {
        (phase, ending)
        for phase, row in PHASES.items()
        for ending, way in row.ways.items()
        if PHASES[way.to].acts and not row.acts
    }

    assert into_acting == {(NodePhase.ASKING, Ending.ADMITTED)}


def test_whoever_acts_can_be_made_to_let_go():
    for phase, row in PHASES.items():
        if row.acts:
            assert row.ways[Ending.OVER].to is NodePhase.RELEASING, phase


def test_every_phase_is_reached_and_every_rule_exists():
    ways = [way for row in PHASES.values() for way in row.ways.values()]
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
def test_an_answer_counts_for_the_open_question(asking, said, counts):
    assert asking.answered(said, BOOT) is counts


def test_a_gap_in_the_lease_closes_the_question(asking):
    asking.close_question()

    assert not asking.answered(known(), BOOT)
    asking.ask()
    assert not asking.answered(known(), BOOT)
    assert asking.answered(known(attempt=2), BOOT)


@pytest.mark.parametrize(
    ("said", "over"),
    [(known(), False), (known(incarnation=4), True), (known(up=False, down_because="silence"), True), (None, True)],
    ids=["as admitted", "admitted anew", "declared down", "evicted"],
)
def test_a_member_is_one_as_long_as_the_log_says_so(asking, said, over):
    asking.admitted(3)

    assert bool(asking.why_over(said)) is over


def test_a_node_that_cannot_clean_up_says_so_once():
    """Then somebody else has to stop it (rule R4)."""
    admission = Admission(leftovers=True, now_ms=0)

    assert not admission.overdue(LEFTOVERS_TIMEOUT_MS - 1)
    assert "earlier life" in admission.overdue(LEFTOVERS_TIMEOUT_MS)
    assert not admission.overdue(LEFTOVERS_TIMEOUT_MS + 1)


def test_a_service_that_stood_still_hears_its_monitors_first(asking):
    asking.admitted(3)
    asking.released("the lease was lost", 300)
    asking.paused(900)

    assert not asking.overdue(899)
    assert "release budget" in asking.overdue(900)


def test_groups_have_a_while_to_leave_a_node_that_stops(asking):
    asking.admitted(3)

    assert [asking.leave(now_ms) for now_ms in (10, 10 + STOP_TIMEOUT_MS - 1, 10 + STOP_TIMEOUT_MS)] == [
        False,
        False,
        True,
    ]


def test_a_way_that_is_not_in_the_table_is_a_broken_invariant(asking):
    asking.admitted(3)

    with pytest.raises(AssertionError):
        asking.cleaned()
