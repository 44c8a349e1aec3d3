"""Mutations of clusters whose machines are put back to an earlier moment; see
:mod:`tests.simulation.mutations.catalog`.

That such a node confirms nothing could not be seen as a broken rule within a dozen stories: for that a leader must be
left behind against which it has voted, and be heard by nobody else.
"""

from __future__ import annotations

from clussvc.consensus.raft.protocol.vote_safety import VoteSafety
from tests.simulation.faults.targeted_plans import focused
from tests.simulation.mutations.base import Mutation, broken_by

_LOG_RULES = frozenset({"one log", "one leader", "acknowledged", "equal state", "applied once", "no exception"})
_REVERTS = {"machine put back": 4.0, "crash": 4.0, "isolation": 3.0, "administration": 6.0}


def _vote_for_any_candidate(safety: VoteSafety, last_term: int, last_index: int) -> bool:
    return True


REVERT_MUTATIONS: tuple[Mutation, ...] = (
    Mutation(
        name="votes of who has forgotten",
        breaks="the log",
        description="A node whose disk was put back votes for who lacks what it has forgotten.",
        caught_as=_LOG_RULES,
        broken=broken_by((VoteSafety, "may_vote_for", _vote_for_any_candidate)),
        scenario=focused(_REVERTS, log="raft", rate_per_s=4.0, for_ms=(300, 5_000)),
        seeds_max=60,
    ),
)
