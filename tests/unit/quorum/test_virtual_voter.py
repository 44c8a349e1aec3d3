"""Tests that majorities intersect for one to nine nodes, with and without a tie-breaker, and across every change."""

from __future__ import annotations

import itertools
from collections.abc import Iterator

import pytest

from clussvc.model.ids import NodeId
from clussvc.quorum.virtual_voter import (
    WitnessDecision,
    change_refused,
    dropped_by,
    dropped_vote_voter,
    is_virtual_voter,
    split_members,
    version_of,
    voter_sets,
    witness_voter,
)

SIZES = range(1, 10)
W = witness_voter(7)


def nodes(count: int) -> frozenset[NodeId]:
    return frozenset(NodeId(number) for number in range(1, count + 1))


def majorities(sets: tuple[frozenset[NodeId], ...]) -> list[frozenset[NodeId]]:
    """Return the minimal majorities. Every other majority contains one of them."""
    return [
        frozenset(chosen)
        for electorate in sets
        for chosen in itertools.combinations(sorted(electorate), len(electorate) // 2 + 1)
    ]


def all_meet(one: tuple[frozenset[NodeId], ...], other: tuple[frozenset[NodeId], ...]) -> bool:
    return all(a & b for a in majorities(one) for b in majorities(other))


def decision(count: int, dropped: int) -> WitnessDecision:
    return WitnessDecision(version=7, voters=nodes(count), dropped=NodeId(dropped))


def situations(count: int) -> Iterator[tuple[frozenset[NodeId], WitnessDecision | None]]:
    """Yield the members of a log of ``count`` nodes, with every possible tie-breaker."""
    members = nodes(count)
    yield members, None
    if count % 2 == 0:
        yield members | {W}, None
        for dropped in members:
            yield members | {W}, decision(count, dropped)
            yield members | {dropped_vote_voter(dropped)}, None


def test_a_virtual_voters_id_encodes_its_meaning() -> None:
    assert (version_of(W), dropped_by(W), is_virtual_voter(W)) == (7, None, True)
    assert (version_of(dropped_vote_voter(NodeId(3))), dropped_by(dropped_vote_voter(NodeId(3)))) == (None, 3)
    assert not is_virtual_voter(NodeId(64))
    assert split_members({1, 2, W}) == (nodes(2), W)


@pytest.mark.parametrize("count", SIZES)
def test_any_two_majorities_intersect_whether_or_not_the_decision_is_known(count: int) -> None:
    """One node may have read the decision while another has not. Both have the same log members."""
    for members, known in situations(count):
        sets = voter_sets(members, known)
        assert all_meet(sets, sets)
        assert all_meet(sets, voter_sets(members, None))


@pytest.mark.parametrize("count", [2, 4, 6, 8])
def test_two_decisions_for_one_version_would_be_unsafe(count: int) -> None:
    """This is why the register is written only once."""
    members = nodes(count) | {W}

    assert not all_meet(voter_sets(members, decision(count, 1)), voter_sets(members, decision(count, 2)))


@pytest.mark.parametrize("count", SIZES)
def test_majorities_intersect_across_every_allowed_change(count: int) -> None:
    """Try every addition and removal in every situation, with the decision known or unknown before and after."""
    steps = 0
    for members, known in situations(count):
        candidates = [*nodes(count + 1), W, witness_voter(8), *map(dropped_vote_voter, nodes(count + 1))]
        for member in candidates:
            adding = member not in members
            if change_refused(members, known, member, adding=adding):
                continue
            after = members | {member} if adding else members - {member}
            if not split_members(after)[0]:
                continue
            steps += 1
            for before_known, after_known in itertools.product((None, known), repeat=2):
                assert all_meet(voter_sets(members, before_known), voter_sets(after, after_known)), (members, member)
    assert steps


def test_a_decision_counts_for_its_own_version_and_voters_only() -> None:
    known = decision(4, 4)
    four = nodes(4)

    assert voter_sets(four | {W}, known) == (four, nodes(3))
    assert voter_sets(four | {witness_voter(8)}, known) == (four,)
    assert voter_sets(nodes(2) | {W}, known) == (nodes(2),)
    assert voter_sets(nodes(3) | {W}, known) == (nodes(3),)
    assert voter_sets(four, known) == (four,)


def test_under_a_tie_breaker_only_the_dropped_node_or_the_virtual_voter_may_leave() -> None:
    members = nodes(4) | {W}

    assert change_refused(members, decision(4, 4), NodeId(4), adding=False) == ""
    assert change_refused(members, decision(4, 4), NodeId(3), adding=False)
    assert change_refused(members, None, NodeId(4), adding=False)
    assert change_refused(members, decision(4, 4), NodeId(5), adding=True)
    assert change_refused(members, None, W, adding=False) == ""
    assert change_refused(members, None, witness_voter(8), adding=True)
    assert change_refused(nodes(3), None, W, adding=True)
    assert change_refused(nodes(4), None, dropped_vote_voter(NodeId(9)), adding=True)
