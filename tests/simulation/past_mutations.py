"""Mutations of clusters whose machines are put back to an earlier moment; see :mod:`tests.simulation.mutations`.

That such a node confirms nothing could not be seen as a broken rule within a dozen stories: for that a leader must be
left behind against which it has voted, and be heard by nobody else.
"""

from __future__ import annotations

from clussvc.global_update.raft.promises import Promises
from tests.simulation.mutation import Mutation, broken_by
from tests.simulation.temptations import tempting

_LOST = frozenset({"one log", "one leader", "acknowledged", "equal state", "applied once", "no exception"})
_PAST = {"machine put back": 4.0, "crash": 4.0, "isolation": 3.0, "administration": 6.0}


def _votes_for_everybody(promises: Promises, last_term: int, last_index: int) -> bool:
    return True


PAST_MUTATIONS: tuple[Mutation, ...] = (
    Mutation(
        name="votes of who has forgotten",
        breaks="the log",
        what="A node whose disk was put back votes for who lacks what it has forgotten.",
        caught_as=_LOST,
        broken=broken_by((Promises, "may_vote_for", _votes_for_everybody)),
        plot=tempting(_PAST, log="raft", rate_per_s=4.0, for_ms=(300, 5_000)),
        seeds_max=60,
    ),
)
