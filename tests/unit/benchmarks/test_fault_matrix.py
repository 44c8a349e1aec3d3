"""The verdicts of the fault matrix, ``benchmarks.faults``."""

from benchmarks.faults.catalogue import LINKS
from benchmarks.faults.servers import Span, moves, served_twice
from benchmarks.faults.trial import gaps, names_a_link


def test_the_link_patterns_are_those_that_leave_two_nodes_connected():
    assert len(LINKS) == 36
    assert "AB+AC+BA+CA" in LINKS
    assert "AB+BC+CA" not in LINKS


def test_an_outage_that_has_not_ended_counts():
    assert [(9, 2), (11, 19)] == gaps([1, 9, 11], since_s=10, now_s=30)


def test_a_move_and_back_is_no_overlap_and_a_resume_is_no_move():
    spans = [Span("N1", 0, 1), Span("N1", 2, 3), Span("N2", 4, 5), Span("N1", 6, 9)]

    assert (2, False) == (moves(spans), served_twice(spans))
    assert served_twice([*spans, Span("N3", 8, 8)])


def test_a_third_node_must_name_both_ends_of_a_link():
    problem = {"summary": "N2 is unreachable", "cause": "", "group": ""}

    assert names_a_link("N1", [problem], [("N1", "N2")])
    assert not names_a_link("N3", [problem], [("N1", "N2")])
    assert not names_a_link("N1", [problem | {"group": "WEB"}], [("N1", "N2")])
