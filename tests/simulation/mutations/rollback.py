"""Mutations of the handling of reverted machines (rollback); see :mod:`tests.simulation.mutations.catalog`.

There is no mutation for the rule that a reverted node confirms no entries, because a dozen scenarios did not expose it.
That needs a stale leader that the node has voted against and that no other node can reach.
"""

from __future__ import annotations

from clussvc.consensus.raft.protocol.vote_safety import VoteSafety
from tests.simulation.faults.targeted_plans import focused
from tests.simulation.mutations.base import Mutation, broken_by

_LOG_RULES = frozenset({"one log", "one leader", "acknowledged", "equal state", "applied once", "no exception"})
_REVERTS = {"reverted machine": 4.0, "crash": 4.0, "isolation": 3.0, "administration": 6.0}


def _vote_for_any_candidate(safety: VoteSafety, last_term: int, last_index: int) -> bool:
    return True


REVERT_MUTATIONS: tuple[Mutation, ...] = (
    Mutation(
        name="reverted node votes",
        breaks="log",
        description="A reverted node votes for a candidate that is missing the entries that the node has lost.",
        caught_as=_LOG_RULES,
        broken=broken_by((VoteSafety, "may_vote_for", _vote_for_any_candidate)),
        scenario=focused(_REVERTS, log="raft", rate_per_s=4.0, for_ms=(300, 5_000)),
        seeds_max=60,
    ),
)
