"""Tests of the majority arithmetic against a table."""

from __future__ import annotations

import pytest

from clussvc.model.ids import NodeId
from clussvc.state.nodes.majority import is_majority, votes_needed


@pytest.mark.parametrize(
    ("voters", "majority", "losses"),
    [(1, 1, 0), (2, 2, 0), (3, 2, 1), (4, 3, 1), (5, 3, 2), (6, 4, 2), (7, 4, 3), (8, 5, 3), (9, 5, 4)],
)
def test_votes_needed_and_losses_tolerated(voters: int, majority: int, losses: int) -> None:
    """An even number of voters tolerates no more losses than the odd number below it."""
    assert votes_needed(voters) == majority
    assert voters - votes_needed(voters) == losses


def test_only_voters_count() -> None:
    voters = {NodeId(1), NodeId(2), NodeId(3)}

    assert is_majority({NodeId(1), NodeId(2), NodeId(9)}, voters)
    assert not is_majority({NodeId(1), NodeId(8), NodeId(9)}, voters)
