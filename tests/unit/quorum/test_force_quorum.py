"""Tests of which listed node starts the new log when quorum is forced."""

from __future__ import annotations

from dataclasses import replace
from itertools import permutations

from hypothesis import given
from hypothesis import strategies as st

from clussvc.model.ids import NodeId
from clussvc.quorum.force_quorum import ForceQuorumElection, Offer

LISTED = (NodeId(1), NodeId(2), NodeId(5))
NUMBERS = st.integers(0, 3)


def offer(node: int, *, generation: int = 4, term: int = 1, index: int = 10) -> Offer:
    return Offer(node=NodeId(node), listed=LISTED, generation=generation, term=term, index=index)


def test_no_node_is_chosen_until_all_have_offered() -> None:
    forcing = ForceQuorumElection(offer(1, index=99))
    assert (forcing.missing, forcing.chosen) == ((2, 5), None)
    forcing.record(offer(2))
    assert (forcing.missing, forcing.chosen) == ((5,), None)
    forcing.record(offer(5))
    assert (forcing.missing, forcing.chosen) == ((), 1)


def test_the_newest_log_wins() -> None:
    """Offers compare by generation, then term, then index. The lowest node number wins a tie."""
    for better, worse in (
        (offer(5, generation=5, term=0, index=1), offer(1)),
        (offer(5, term=2, index=1), offer(1)),
        (offer(5, index=11), offer(1)),
        (offer(2), offer(5)),
    ):
        forcing = ForceQuorumElection(worse)
        forcing.record(better)
        forcing.record(offer(({1, 2, 5} - {better.node, worse.node}).pop(), generation=0))
        assert forcing.chosen == better.node


@given(st.tuples(*[st.tuples(NUMBERS, NUMBERS, NUMBERS) for _ in LISTED]))
def test_all_nodes_agree_in_any_order_of_offers(said: tuple[tuple[int, int, int], ...]) -> None:
    offers = [
        offer(node, generation=generation, term=term, index=index)
        for node, (generation, term, index) in zip(LISTED, said, strict=True)
    ]
    chosen_by = set()
    for own, *others in permutations(offers):
        forcing = ForceQuorumElection(own)
        for other in others:
            forcing.record(other)
        chosen_by.add(forcing.chosen)
    assert len(chosen_by) == 1


def test_an_offer_with_a_different_list_does_not_count() -> None:
    forcing = ForceQuorumElection(offer(1))
    forcing.record(offer(2))
    other = replace(offer(5), listed=(NodeId(1), NodeId(5)))
    forcing.record(other)
    assert (forcing.missing, forcing.chosen, forcing.mismatch) == ((5,), None, other)
    forcing.record(offer(5))
    assert (forcing.chosen, forcing.mismatch) == (1, None)
    # A node that offered and was restarted with a different list is missing again.
    forcing.record(replace(offer(2), listed=(NodeId(2),)))
    assert (forcing.missing, forcing.chosen) == ((2,), None)


def test_offers_of_unlisted_nodes_are_ignored() -> None:
    forcing = ForceQuorumElection(offer(1))
    forcing.record(replace(offer(3), listed=LISTED))
    forcing.record(offer(1, index=1_000))
    assert forcing.missing == (2, 5)
    assert forcing.own.index == 10
